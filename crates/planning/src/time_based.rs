//! Time-based rollouts, for clients that cannot supply evidence to a gate.

use std::collections::BTreeSet;

use tidegate_controller::requires_devices;
use tidegate_machine::built_in::{self, GROUPS};
use tidegate_model::{DefaultPolicy, Exposure, Invalid, Policy, Protocol, Ramp, RolloutState, Selector, Span, Stage, Timestamp};

use crate::RolloutView;

/// A ramp that admits another seventh of the devices every `interval`, and then completes.
///
/// # Errors
/// The interval is not in whole seconds, which a Sparkle feed cannot express.
pub fn policy(interval: Span, selector: Selector) -> Result<DefaultPolicy, Invalid> {
    if !interval.as_millis().is_multiple_of(1_000) {
        return Err(Invalid::new("interval", interval.to_string(), "must be whole seconds for a time-based rollout"));
    }
    let mut policy = built_in::time_based(interval);
    policy.stages[0].selector = selector;
    Ok(policy)
}

/// The rollout's policy, with `ramp` in place of the stages that have not opened. The current stage stays, because it is immutable
/// and a ramp in its place would count from the time at which it opened.
///
/// # Errors
/// Why the policy cannot be converted without dropping a restriction.
pub fn convert(view: &RolloutView<'_>, ramp: &DefaultPolicy) -> Result<Policy, &'static str> {
    if view.release.rollout.state == RolloutState::Paused {
        return Err("it is neither a draft nor active");
    }
    Ok(Policy { auto_complete: true, ..crate::later_stages::replace(view, &ramp.stages)? })
}

/// Whether only the stages of `ramp` remain.
pub fn is_converted(view: &RolloutView<'_>, ramp: &DefaultPolicy) -> bool {
    view.policy()
        .stages
        .iter()
        .skip(view.stage_index())
        .map(|stage| &stage.exposure)
        .eq(ramp.stages.iter().map(|stage| &stage.exposure))
}

/// Why clients of these protocols may never let `stages` advance; empty if they supply evidence or the stages need none.
pub fn evidence_gaps(protocols: &BTreeSet<Protocol>, stages: &[Stage]) -> Vec<&'static str> {
    if stages.iter().any(needs_evidence) { protocols.iter().copied().filter_map(gap).collect() } else { Vec::new() }
}

/// What clients without a device key get while `stages` admit only some devices, for each of these protocols that has such clients.
pub fn keyless_effects(protocols: &BTreeSet<Protocol>, stages: &[Stage]) -> Vec<(Protocol, String)> {
    let is_open = |stage: &Stage| stage.selector.is_everybody() && stage.domains.is_none();
    let is_phased =
        |stage: &Stage| is_open(stage) && matches!(stage.exposure, Exposure::Ramp(Ramp::Groups { groups: GROUPS, .. }));
    let is_for_all = |stage: &Stage| is_open(stage) && stage.exposure.is_everybody(None, Timestamp::default());
    let until = |index: Option<usize>| match index {
        Some(0) => None,
        Some(index) => Some(format!("until stage {} opens", stages[index].name)),
        None => Some("until it admits all devices".to_owned()),
    };
    let feed = until(stages.iter().position(|stage| is_for_all(stage) || is_phased(stage)));
    let effects = [
        (Protocol::Sparkle, "Sparkle clients get nothing: their feed cannot express a percentage, and omits the release", feed),
        (Protocol::Tauri, "Tauri apps without the header x-device-id get nothing", until(stages.iter().position(is_for_all))),
    ];
    let own = effects.into_iter().filter(|(protocol, ..)| protocols.contains(protocol));
    own.filter_map(|(protocol, effect, until)| Some((protocol, format!("{effect} {}", until?)))).collect()
}

/// Evidence is an install event, or a recorded check with a device key and the installed version.
fn gap(protocol: Protocol) -> Option<&'static str> {
    match protocol {
        Protocol::Ddi | Protocol::Omaha | Protocol::Cincinnati => None,
        Protocol::Sparkle => Some("sparkle clients do not identify themselves"),
        Protocol::Openfeature => Some("openfeature clients report no outcomes"),
        Protocol::Tauri => Some("tauri clients are counted only if they send the header x-device-id"),
        Protocol::Electron => Some("electron clients are counted only if they send the header x-app-version"),
    }
}

fn needs_evidence(stage: &Stage) -> bool {
    matches!(stage.exposure, Exposure::Proven(_)) || stage.automatic_gate().is_some_and(requires_devices)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_machine::built_in::DEFAULT_BAKE;

    use super::*;
    use crate::fixtures::{self, release, view};

    #[test]
    fn a_feed_omits_a_release_until_its_stage_is_for_all_or_phased() {
        let effects = |policy: DefaultPolicy| keyless_effects(&[Protocol::Sparkle, Protocol::Ddi].into(), &policy.stages);
        let staged = effects(crate::fixtures::staging(Some("canary=10,broad=100")).policy(0));
        assert!(matches!(&staged[..], [(_, line)] if line.ends_with("omits the release until stage broad opens")), "{staged:?}");
        assert_eq!(super::policy(Span::from_days(1), Selector::default()).map(effects), Ok(Vec::new()));
    }

    #[test]
    fn only_stages_that_count_devices_need_evidence() {
        let gaps = |protocols: &[Protocol], stages: &[Stage]| evidence_gaps(&protocols.iter().copied().collect(), stages).len();
        let gated = built_in::gated(DEFAULT_BAKE).stages;
        assert_eq!(gaps(&[Protocol::Ddi, Protocol::Omaha, Protocol::Cincinnati], &gated), 0);
        assert_eq!(gaps(&[Protocol::Ddi, Protocol::Sparkle, Protocol::Electron], &gated), 2);
        let ungated = fixtures::policy("{name: a, gate: {bake: 1h}}, {name: b, gate: {max_failures: 1, bake: 1h, manual: true}}");
        assert_eq!(gaps(&[Protocol::Sparkle], &ungated.stages), 0);
        assert_eq!(gaps(&[Protocol::Sparkle], &policy(DEFAULT_BAKE, Selector::default()).unwrap().stages), 0);
    }

    #[test]
    fn the_interval_must_fit_a_feed() {
        assert!(policy(Span::from_millis(1_500), Selector::default()).is_err());
    }

    #[test]
    fn conversion_keeps_open_stages_and_restrictions() {
        let ramp = policy(DEFAULT_BAKE, Selector::default()).unwrap();
        let converted = |state, stages: &str| {
            let (release, policy) = (release("r1", state, None), fixtures::policy(stages));
            convert(&RolloutView { policy: Some(&policy), ..view(&release) }, &ramp).ok()
        };
        let names =
            |state, stages| Some(converted(state, stages)?.stages.into_iter().map(|stage| stage.name).collect::<Vec<_>>());
        assert_eq!(names(RolloutState::Draft, "{name: a}, {name: b}").unwrap(), ["ramp"]);
        assert_eq!(names(RolloutState::Active, "{name: a}, {name: b}, {name: c}").unwrap(), ["a", "ramp"]);
        assert_eq!(names(RolloutState::Active, "{name: a}"), None);
        assert_eq!(names(RolloutState::Paused, "{name: a}, {name: b}"), None);
        assert_eq!(names(RolloutState::Active, "{name: a, gate: {approvals: 1}}, {name: b}"), None);
        assert_eq!(names(RolloutState::Draft, "{name: a, selector: {attributes: {env: [lab]}}}, {name: b}"), None);
        let targeted = converted(RolloutState::Draft, "{name: a, selector: {attributes: {env: [lab]}}}").unwrap();
        assert!(targeted.auto_complete && !targeted.stages[0].selector.is_everybody());
    }
}
