//! Changes the stages of a rollout that have not opened. The others are immutable.

use tidegate_machine::built_in;
use tidegate_model::{Exposure, Gate, Invalid, Policy, Ppm, RolloutState, Span, Stage};

use crate::{RolloutView, staging};

/// The number of stages that have opened.
pub fn opened(view: &RolloutView<'_>) -> usize {
    if view.release.rollout.state == RolloutState::Draft { 0 } else { view.stage_index() + 1 }
}

/// The policy with `stages` in place of those that have not opened.
///
/// # Errors
/// Why that would drop a restriction, or is too late.
pub fn replace(view: &RolloutView<'_>, stages: &[Stage]) -> Result<Policy, &'static str> {
    let (mut policy, kept) = (view.policy().into_owned(), opened(view));
    if matches!(view.release.rollout.state, RolloutState::Completed | RolloutState::RolledBack) {
        return Err("it is neither a draft nor active");
    }
    let remaining = policy.stages.get(kept.saturating_sub(1)..).unwrap_or_default();
    let selector = remaining.first().map(|stage| stage.selector.clone()).unwrap_or_default();
    let needs_approval = |stage: &Stage| stage.gate.as_ref().is_some_and(|gate| gate.approvals > 0);
    if remaining.iter().any(|stage| stage.selector != selector || stage.domains.is_some() || needs_approval(stage)) {
        return Err("its stages have approvals, domains or different selectors; edit its policy with `tidegate apply`");
    }
    if kept >= policy.stages.len() {
        return Err("its last stage is already open; `pause` stops it, and `promote --full` offers it to all devices");
    }
    policy.stages.truncate(kept);
    policy.stages.extend(stages.iter().map(|stage| Stage { selector: selector.clone(), ..stage.clone() }));
    Ok(policy)
}

/// The policy with percentage stages from the next one on. They keep that stage's gate, with another `bake` if one is given.
///
/// # Errors
/// As for [`replace`], or the first share admits no more devices than the open stage.
pub fn with_shares(view: &RolloutView<'_>, shares: &[(String, Ppm)], bake: Option<Span>) -> Result<Policy, Invalid> {
    let policy = view.policy();
    let gate = policy.stages.get(opened(view)).and_then(|stage| stage.gate.clone());
    let gate = gate.map(|gate| Gate { bake: bake.unwrap_or(gate.bake), ..gate }).or_else(|| bake.map(built_in::gate));
    let stages = staging::shares(shares).into_iter().map(|stage| Stage { gate: gate.clone(), ..stage });
    let edited = replace(view, &Vec::from_iter(stages)).map_err(|rule| Invalid::new("stages", "", rule))?;
    shares.first().map_or(Ok(()), |(name, share)| require_growth(view, name, *share))?;
    Ok(edited)
}

/// Shares are cumulative, so the next stage must exceed the open one, or admit everybody.
fn require_growth(view: &RolloutView<'_>, name: &str, share: Ppm) -> Result<(), Invalid> {
    let policy = view.policy();
    let Some(open) = opened(view).checked_sub(1).and_then(|index| policy.stages.get(index)) else { return Ok(()) };
    let admitted = match open.exposure {
        Exposure::All => Some(Ppm::EVERYBODY),
        Exposure::Percent { share, .. } => Some(share),
        Exposure::Ramp(_) => view.release.share(&open.exposure, view.as_of),
        Exposure::Count(_) | Exposure::Tags(_) | Exposure::Proven(_) => None,
    };
    admitted.filter(|admitted| share <= *admitted && share != Ppm::EVERYBODY).map_or(Ok(()), |admitted| {
        let rule = format!("must exceed the {admitted}% of stage {}, which is already open", open.name);
        Err(Invalid::new("stages", format!("{name}={share}"), rule))
    })
}

/// The stages that have not opened, as `pilot=10,all=100`; `None` unless all are percentages.
pub fn shares(view: &RolloutView<'_>) -> Option<String> {
    staging::print_stages(view.policy().stages.get(opened(view)..).unwrap_or_default())
}
