//! Chooses the policy of a release: the requested stages or ramp, else the cohort's default policy, else the built-in one.

use tidegate_machine::built_in::{DEFAULT_BAKE, DEFAULT_INTERVAL};
use tidegate_model::{Catalog, DefaultPolicy, Invalid, Release, continuous, environment, update_slots};

use super::{Names, Notice, Request};
use crate::staging::{self, Staging};
use crate::time_based;

pub(super) fn choose(request: &Request<'_>, notices: &mut Vec<Notice>) -> Result<DefaultPolicy, Invalid> {
    let mut policy = stages(request, notices)?;
    let wanted = &request.wanted;
    let mut gates: Vec<_> = policy.stages.iter_mut().flat_map(|stage| &mut stage.gate).collect();
    let needs_gate = [
        wanted.auto_rollback.then(|| ("auto_rollback", "true".to_owned())),
        wanted.max_unavailable.map(|limit| ("max_unavailable", limit.to_string())),
        wanted.metrics.keys().next().map(|name| ("metrics", name.clone())),
    ];
    if let Some((field, value)) = needs_gate.into_iter().flatten().next().filter(|_| gates.is_empty()) {
        return Err(Invalid::new(field, value, "needs a policy with a gate"));
    }
    for gate in &mut gates {
        if wanted.auto_rollback {
            (gate.auto_rollback, gate.trust_anonymous_reports) = (true, wanted.trust_anonymous_reports);
        }
        gate.max_unavailable = wanted.max_unavailable.or(gate.max_unavailable);
        gate.metrics.extend(wanted.metrics.clone());
        gate.validate().into_iter().find(|invalid| invalid.field == "metrics").map_or(Ok(()), Err)?;
    }
    let first_has_none = policy.stages.first().is_some_and(|stage| stage.gate.is_none());
    if let Some(limit) = wanted.max_unavailable.filter(|_| first_has_none) {
        return Err(Invalid::new("max_unavailable", limit.to_string(), "needs a gate in the first stage"));
    }
    Ok(policy)
}

/// Gives a policy without `max_unavailable` that of the rollout or rollback which continues `behind` it, because only the latest limit applies.
pub(super) fn keep_limit(catalog: &Catalog, behind: &Release, policy: Option<&mut DefaultPolicy>) -> Option<Notice> {
    let limit = update_slots::limit(catalog, continuous::latest(catalog, behind))?;
    let stages = policy.map(|policy| &mut policy.stages[..]).unwrap_or_default();
    let Some(first) = stages.first().and_then(|stage| stage.gate.as_ref()) else {
        return Some(Notice::LimitEnded(behind.id.clone(), limit));
    };
    let lacks_limit = first.max_unavailable.is_none();
    lacks_limit.then(|| {
        stages.iter_mut().flat_map(|stage| &mut stage.gate).for_each(|gate| _ = gate.max_unavailable.get_or_insert(limit));
        Notice::LimitKept(behind.id.clone(), limit)
    })
}

fn stages(request: &Request<'_>, notices: &mut Vec<Notice>) -> Result<DefaultPolicy, Invalid> {
    let Request { wanted, cx, source: (source, _), .. } = request;
    let cohort = cx.catalog.cohorts().get(&(wanted.product.clone(), source.clone()));
    let default = cohort.and_then(|cohort| environment::default_policy(cx.catalog, cohort));
    let flag = if wanted.time_based { Some("--time-based") } else { wanted.stages.as_ref().map(|_| "--stages") };
    match (default, flag) {
        (Some(default), None) => return inherit(request, default, notices),
        (Some(_), Some(flag)) => {
            notices.push(Notice::DefaultPolicyReplaced { cohort: request.environment.target.cohort.clone(), flag });
        }
        (None, _) => {}
    }
    let policy = build(request)?;
    policy.validate().into_iter().next().map_or(Ok(policy), Err)
}

fn build(request: &Request<'_>) -> Result<DefaultPolicy, Invalid> {
    let Request { wanted, cx, environment, source: (cohort, selector), .. } = request;
    if request.is_time_based() {
        let interval = wanted.bake.unwrap_or(DEFAULT_INTERVAL);
        return time_based::policy(interval, environment.selector.clone()).map_err(|invalid| invalid.at("bake_ms"));
    }
    let staging = Staging {
        stages: wanted.stages.as_deref().map(staging::parse_stages).transpose()?,
        bake: wanted.bake.unwrap_or(DEFAULT_BAKE),
        max_failure_share: wanted.max_failure_share,
        min_sample: wanted.min_sample,
        selector: environment.selector.clone(),
    };
    let known = || (cx.fleet)(&wanted.product, cohort, selector).devices;
    Ok(staging.policy(if staging.derives_sample() { known() } else { 0 }))
}

fn inherit(request: &Request<'_>, default: &DefaultPolicy, notices: &mut Vec<Notice>) -> Result<DefaultPolicy, Invalid> {
    let Request { wanted, environment, .. } = request;
    let is_narrowed = !environment.selector.is_everybody();
    notices.push(Notice::DefaultPolicyUsed { cohort: environment.target.cohort.clone(), is_narrowed });
    let ignored = [
        wanted.bake.map(|_| "--bake"),
        wanted.max_failure_share.map(|_| "--max-failure-percent"),
        wanted.min_sample.map(|_| "--min-sample"),
    ];
    notices.extend(Names::from_iter(ignored.into_iter().flatten()).non_empty().map(Notice::OptionsIgnored));
    staging::narrow(default, &environment.selector).map_err(|invalid| Invalid {
        rule: format!("{} of the cohort's default policy; to replace that policy, set --stages", invalid.rule),
        ..invalid
    })
}
