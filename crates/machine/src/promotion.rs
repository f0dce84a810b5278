//! The number, ID and policy of a promoted release. Planners use the same rules to predict them.

use tidegate_model::{
    Catalog, CohortId, DefaultPolicy, Gate, Policy, Release, Selector, Span, Stage, Timestamp, Version, VersionScheme,
    VersionText,
};

use crate::built_in;

/// One more than the greatest whole number among `versions`; `None` if there is no such number.
pub fn next_number(versions: impl Iterator<Item = VersionText>) -> Option<VersionText> {
    let numbers = versions.filter_map(|text| match Version::parse(VersionScheme::Integer, text.as_str()).ok()? {
        Version::Integer(number) => Some(number),
        Version::SemVer(_) | Version::Dotted(_) => None,
    });
    VersionText::new(&numbers.max().unwrap_or(0).checked_add(1)?.to_string()).ok()
}

/// `COHORT-VERSION`, or `COHORT-BUNDLE` without a version. It may be too long for an ID.
#[must_use]
pub fn default_id(source: &Release, to: &CohortId, version: Option<&VersionText>) -> String {
    format!("{to}-{}", version.map_or(source.bundle.as_str(), VersionText::as_str))
}

/// The gated policy of the release that `source` is a copy of, directly or not. It stands in if the source has no gate of its own.
fn origin_policy<'c>(catalog: &'c Catalog, source: &'c Release) -> Option<&'c Policy> {
    let origin = |copy: &&Release| {
        let mut releases = catalog.releases().values().map(|stored| &stored.body);
        releases
            .find(|other| other.bundle == copy.bundle && crate::follows::copy_name(&other.id, &copy.cohort) == copy.id.as_str())
    };
    let policies = std::iter::successors(origin(&source), origin).filter_map(|release| catalog.policies().get(&release.id));
    policies.map(|stored| &stored.body).find(|policy| first_gate(&policy.stages).is_some())
}

/// The policy with which a copy keeps the precautions of its source: its gates, or else its ramp. `None` if the source has neither, or
/// the `default` policy of the new cohort takes their place.
#[must_use]
pub fn policy(catalog: &Catalog, release: &Release, own: &Policy, default: Option<&DefaultPolicy>) -> Option<DefaultPolicy> {
    match (gated_source(catalog, release, own), default) {
        (Some((_, gate)), Some(default)) => first_gate(&default.stages).is_none().then(|| with_gate(default, gate)),
        (Some((source, gate)), None) => Some(with_canary(without_targets(source), gate.bake)),
        (None, Some(_)) => None,
        (None, None) => built_in::interval(&own.stages).map(built_in::time_based),
    }
}

/// What [`policy`] was in cluster version 8.
pub(crate) fn policy_of_version_8(
    catalog: &Catalog,
    release: &Release,
    own: &Policy,
    default: Option<&DefaultPolicy>,
) -> Option<DefaultPolicy> {
    let (source, gate) = gated_source(catalog, release, own)?;
    if default.is_some_and(|default| first_gate(&default.stages).is_some()) {
        return None;
    }
    let staged = default.filter(|default| !default.stages.first().is_some_and(admits_all_at_once));
    Some(staged.map_or_else(|| without_targets(source), |default| with_gate(default, gate)))
}

fn gated_source<'c>(catalog: &'c Catalog, release: &'c Release, own: &'c Policy) -> Option<(&'c Policy, &'c Gate)> {
    let source = if first_gate(&own.stages).is_some() { own } else { origin_policy(catalog, release)? };
    Some((source, first_gate(&source.stages)?))
}

/// All devices at once may suit the source's cohort, but nobody has asked for that in this one.
fn with_canary(mut policy: DefaultPolicy, bake: Span) -> DefaultPolicy {
    if policy.stages.first().is_some_and(admits_all_at_once) {
        let canary = built_in::gated(if bake > Span::ZERO { bake } else { built_in::DEFAULT_BAKE }).stages.swap_remove(0);
        policy.stages.insert(0, Stage { name: unused_name(&policy.stages, &canary.name, 1), ..canary });
    }
    policy
}

/// A stage name that none of `stages` has: `name` with a number from `first` on. The number 1 is left out.
#[must_use]
pub fn unused_name(stages: &[Stage], name: &str, first: u32) -> String {
    let mut names = (first..).map(|number| if number == 1 { name.to_owned() } else { format!("{name}-{number}") });
    names.find(|name| stages.iter().all(|stage| stage.name != *name)).expect("the numbers do not end")
}

/// The first gate of these stages.
#[must_use]
pub fn first_gate(stages: &[Stage]) -> Option<&Gate> {
    stages.iter().find_map(|stage| stage.gate.as_ref())
}

/// Whether a stage admits all devices as soon as it opens.
#[must_use]
pub fn admits_all_at_once(stage: &Stage) -> bool {
    let any = Timestamp::default();
    stage.selector.is_everybody() && stage.domains.is_none() && stage.exposure.is_everybody(Some(any), any)
}

/// Lets failures stop stages that have no gate. An operator still advances them.
fn with_gate(policy: &DefaultPolicy, gate: &Gate) -> DefaultPolicy {
    let mut gated = policy.clone();
    for (number, stage) in (1..).zip(&mut gated.stages) {
        // An adaptive gate does not support every stage with domains.
        let adaptive = gate.adaptive && stage.domains.is_none();
        stage.gate = Some(Gate { manual: gate.manual || number < policy.stages.len(), adaptive, ..gate.clone() });
    }
    gated
}

/// The source's selectors name devices of another cohort. So the copy gets the stages of the last targets, for all devices, unless
/// those rely on the stages before them.
fn without_targets(source: &Policy) -> DefaultPolicy {
    let last = source.stages.chunk_by(|one, next| one.selector == next.selector).next_back().unwrap_or_default();
    let earlier = &source.stages[..source.stages.len() - last.len()];
    let stages: Vec<Stage> = last.iter().map(|stage| Stage { selector: Selector::default(), ..stage.clone() }).collect();
    let has_canary = stages.first().is_some_and(|first| first.gate.is_some() && !admits_all_at_once(first));
    let needs_approval = earlier.iter().filter_map(|stage| stage.gate.as_ref()).any(|gate| gate.approvals > 0);
    let whole = DefaultPolicy::from(source.clone());
    if earlier.is_empty() || (has_canary && !needs_approval) { DefaultPolicy { stages, ..whole } } else { whole }
}
