//! Chooses the policy of a new release: `--stages` or `--time-based`, else the cohort's default policy, else the built-in one.

use tidegate_client::Client;
use tidegate_machine::settings::ADAPTIVE_GATES;
use tidegate_model::{DefaultPolicy, Selector, Stage};
use tidegate_planning::release::Target;
use tidegate_planning::staging::{self, DEFAULT_BAKE, FIXED_SAMPLE, Staging};
use tidegate_planning::time_based;

use super::{Caller, Request, cluster_version, targets};
use crate::cli::release::ReleaseCreate;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{flags, lookup, time};

/// The policy of a new release.
pub enum Choice {
    /// None: all devices at once.
    Implicit,
    /// The cohort's default policy, which the cluster assigns.
    Inherited(DefaultPolicy),
    /// A policy that is created with the release.
    Own(DefaultPolicy),
}

impl Choice {
    /// The policy to create.
    pub fn own(&self) -> Option<&DefaultPolicy> {
        match self {
            Self::Own(policy) => Some(policy),
            Self::Implicit | Self::Inherited(_) => None,
        }
    }

    /// The policy that will apply.
    pub fn policy(&self) -> DefaultPolicy {
        match self {
            Self::Implicit => staging::template(vec![Stage::everybody()], false),
            Self::Inherited(policy) | Self::Own(policy) => policy.clone(),
        }
    }
}

/// Chooses the policy, and reports whatever it overrides.
pub(super) async fn choose(client: &Client, request: &Request<'_>) -> Outcome<Choice> {
    let (arguments, caller, target, (source, targets)) =
        (request.arguments, request.caller, &request.environment.target, &request.source);
    let staging = parse(arguments, caller, request.environment.selector.clone())?;
    let cohort = request.catalog.cohorts().get(&(target.product.clone(), source.clone()));
    let default = cohort.and_then(|cohort| cohort.body.default_policy.clone());
    let stage_flag = if arguments.time_based { Some("--time-based") } else { arguments.stages.as_ref().map(|_| "--stages") };
    if caller == Caller::ReleaseCreate && stage_flag.is_none() && arguments.bake.is_none() && staging.selector.is_everybody() {
        return Ok(default.map_or(Choice::Implicit, Choice::Inherited));
    }
    match (default, stage_flag) {
        (Some(default), None) => return inherit(default, target, arguments, &staging.selector),
        (Some(_), Some(flag)) => note(format!("{flag} replaces the default policy of cohort {}", target.cohort)),
        (None, _) => {}
    }
    let policy = if arguments.time_based {
        time_based::policy(staging.bake, staging.selector).map_err(Failure::flag("--bake"))?
    } else if cluster_version(client).await? < ADAPTIVE_GATES {
        fixed(client, target, &staging, caller).await?
    } else if staging.derives_sample() {
        staging.adaptive(targets::matching(client, &target.product, source, targets).await?.devices.len() as u64)
    } else {
        staging.adaptive(0)
    };
    Ok(Choice::Own(policy))
}

fn parse(arguments: &ReleaseCreate, caller: Caller, selector: Selector) -> Outcome<Staging> {
    let bake = arguments.bake.as_deref().map(|bake| time::duration("--bake", bake)).transpose()?;
    let percent = |text: &str| flags::percent("--max-failure-percent", text.trim_end_matches(['%', ' ']));
    Ok(Staging {
        bake: bake.unwrap_or(DEFAULT_BAKE),
        is_manual: bake.is_none() && caller == Caller::ReleaseCreate,
        max_failure_share: arguments.max_failure_percent.as_deref().map(percent).transpose()?,
        min_sample: arguments.min_sample,
        selector,
        stages: arguments.stages.as_deref().map(staging::parse_stages).transpose().map_err(Failure::flag("--stages"))?,
    })
}

fn inherit(default: DefaultPolicy, target: &Target, arguments: &ReleaseCreate, selector: &Selector) -> Outcome<Choice> {
    const HINT: &str = "to replace that policy, set --stages";
    let narrowed =
        staging::narrow(&default, selector).map_err(|error| Failure::usage(format!("{}; {HINT}", error.at("--to"))))?;
    let suffix = if selector.is_everybody() { "" } else { ", with every stage narrowed by --to" };
    note(format!("using the default policy of cohort {}{suffix}", target.cohort));
    let given = [
        ("--bake", arguments.bake.is_some()),
        ("--max-failure-percent", arguments.max_failure_percent.is_some()),
        ("--min-sample", arguments.min_sample.is_some()),
    ];
    let ignored: Vec<&str> = given.into_iter().filter_map(|(flag, is_given)| is_given.then_some(flag)).collect();
    if !ignored.is_empty() {
        note(format!("warning: ignoring {}: the default policy sets the gates; {HINT}", ignored.join(", ")));
    }
    Ok(if narrowed == default { Choice::Inherited(default) } else { Choice::Own(narrowed) })
}

/// The policy for a cluster without adaptive gates.
async fn fixed(client: &Client, target: &Target, staging: &Staging, caller: Caller) -> Outcome<DefaultPolicy> {
    let effect = if staging.is_manual { "failures do not pause this rollout" } else { "this rollout uses a fixed failure limit" };
    note(format!(
        "warning: {effect}, because adaptive gates need cluster version {ADAPTIVE_GATES}; once all nodes and edges are upgraded: \
         tidegate cluster settings cluster_version={ADAPTIVE_GATES}"
    ));
    if caller == Caller::ReleaseCreate && staging.stages.is_some() {
        return Ok(staging.fixed(FIXED_SAMPLE));
    }
    let counts = lookup::installed_versions(client, &target.product).await?;
    Ok(staging.fixed(staging::default_min_sample(counts.iter().map(|count| count.devices).sum())))
}
