//! Checks 14 to 16 of a release while it is rolling out: stage, domain, exposure.
//!
//! A device passes if any reached stage selects and admits it. Urgency, or an interactive check if the policy allows, bypasses
//! stage and exposure, but not the current stage's domains. (Using an earlier stage without domains would let every critical
//! release bypass them.)

use std::cell::OnceCell;

use tidegate_model::{
    Basis, CellState, DeviceFacts, Exposure, Position, Ppm, Ramp, Stage, Timestamp, is_nothing_installed, late_pacing,
    reinstatement,
};

use crate::bypass::Check;
use crate::compiled::{Reached, ReleaseView};
use crate::decide::context::Context;
use crate::decide::verdict::{Failure, Verdict};
use crate::facts::Facts;
use crate::reason::Reason;

/// True if only being critical gets the device past.
pub(super) fn admitted(context: &Context<'_, '_>, view: &ReleaseView) -> Verdict {
    let mut failure = Failure::from(Reason::NotInStage);
    // Hashed at most once.
    let known = OnceCell::new();
    let salt = view.release().rollout.salt;
    let position = || *known.get_or_init(|| context.facts.key.zip(salt).map(|((key, _), salt)| salt.position(key)));
    for reached in &view.reached {
        let stage = &view.policy.body.stages[reached.stage];
        if !reached.is_for_everybody && !stage.selector.matches(&context.facts) {
            continue;
        }
        if !domain_is_open(view, reached, stage, &context.facts) {
            failure = Reason::DomainClosed.into();
            continue;
        }
        match exposed(context, view, (reached, stage), position) {
            Ok(()) => return Ok(false),
            Err(not_yet) => failure = not_yet,
        }
    }
    let bypasses = context.bypasses(view);
    if !bypasses.allow(Check::Phase) {
        return Err(failure);
    }
    let is_current_open = view
        .reached
        .last()
        .is_none_or(|current| domain_is_open(view, current, &view.policy.body.stages[current.stage], &context.facts));
    let past_domain = |pierces_it: bool| is_current_open || pierces_it;
    let without = bypasses.without_urgency();
    if without.allow(Check::Phase) && past_domain(without.allow(Check::Domain)) {
        Ok(false)
    } else if past_domain(bypasses.allow(Check::Domain)) {
        Ok(true)
    } else {
        Err(Reason::DomainClosed.into())
    }
}

/// Check 16 after the last gate, whether or not the release is the latest. True if only being critical gets the device past.
pub(super) fn past_waitlist(context: &Context<'_, '_>, view: &ReleaseView) -> Verdict {
    if context.premises.is_unmonitored && view.has_waitlist && has_slot(context, view) {
        return Err(Reason::SnapshotStale.into());
    }
    if is_waitlisted(context, view) { without_slot(context, view) } else { Ok(false) }
}

/// The same for a device on the waitlist of a later release, which has taken over the list of this one.
#[cold]
pub(super) fn past_later_waitlist(context: &Context<'_, '_>, view: &ReleaseView) -> Verdict {
    let needs_slot = view.is_still_paced || is_board_closed(context, view);
    if needs_slot && !has_slot(context, view) { without_slot(context, view) } else { Ok(false) }
}

/// Whether the device waits for a slot.
pub(super) fn is_waitlisted(context: &Context<'_, '_>, view: &ReleaseView) -> bool {
    let is_paced = || view.is_closed || late_pacing::is_in_force(&view.release().rollout) && is_board_closed(context, view);
    view.needs_slots && (view.has_waitlist && is_dismissed(context, view) || is_paced() && !has_slot(context, view))
}

/// Whether a rollback offers a superseded release to this device again. Its rollout has ended, so it gives no more slots.
#[cold]
pub(super) fn is_reinstated(context: &Context<'_, '_>, view: &ReleaseView) -> bool {
    let is_proven = || {
        reinstatement::had_passed_for(view.release(), &view.policy.body, &context.facts)
            && (!is_board_closed(context, view) || has_slot(context, view))
    };
    view.reinstated_by.iter().any(|(bad, policy)| reinstatement::is_in_scope(&bad.body, &policy.body, &context.facts))
        && (context.facts.request.version.is_some_and(is_nothing_installed) || is_proven())
}

/// A device without software has nothing to lose.
fn is_board_closed(context: &Context<'_, '_>, view: &ReleaseView) -> bool {
    can_get_slot(context)
        && late_pacing::needs_slot(view.release(), &view.policy.body, &context.facts)
        && !context.facts.request.version.is_some_and(is_nothing_installed)
}

fn can_get_slot(context: &Context<'_, '_>) -> bool {
    !context.premises.is_unpaced && context.facts.key.is_some()
}

fn without_slot(context: &Context<'_, '_>, view: &ReleaseView) -> Verdict {
    let bypasses = context.bypasses(view);
    if bypasses.allow(Check::Phase) {
        Ok(!bypasses.without_urgency().allow(Check::Phase))
    } else {
        Err(Reason::NotInPhase.into())
    }
}

fn has_slot(context: &Context<'_, '_>, view: &ReleaseView) -> bool {
    context.facts.key.is_some_and(|(key, _)| view.release().rollout.admitted.contains(key))
}

fn is_dismissed(context: &Context<'_, '_>, view: &ReleaseView) -> bool {
    context.facts.key.is_some_and(|(key, _)| view.release().rollout.dismissed.contains(key))
}

/// Check 15. A stage has passed once all its listed cells have, and then also for devices that are in none.
fn domain_is_open(view: &ReleaseView, reached: &Reached, stage: &Stage, facts: &Facts<'_>) -> bool {
    let Some(domains) = &stage.domains else { return true };
    let cells = &view.release().rollout.cells;
    let cell_of = |value: &str| cells.get(value).map(|cell| cell.state);
    if reached.is_passed || domains.values.iter().all(|value| cell_of(value) == Some(CellState::Passed)) {
        return true;
    }
    let state =
        facts.attribute(&domains.key).filter(|value| domains.values.iter().any(|listed| listed == value)).and_then(cell_of);
    state.is_some_and(|state| match state {
        CellState::Open | CellState::Settled | CellState::Passed => true,
        CellState::Closed | CellState::Failed => false,
    })
}

/// Check 16. A passed stage keeps its final exposure.
fn exposed(
    context: &Context<'_, '_>,
    view: &ReleaseView,
    (reached, stage): (&Reached, &Stage),
    position: impl Fn() -> Option<Position>,
) -> Result<(), Failure> {
    let rollout = &view.release().rollout;
    let facts = &context.facts;
    let final_exposure = reached.passed.map(|place| &rollout.passed[place].exposure);
    let exposure = match final_exposure {
        Some(exposure) => exposure,
        None if reached.is_current => &stage.exposure,
        // The final exposure was not recorded, so admit no device.
        None => return Err(not_yet(facts, None)),
    };
    let on_roster = || has_slot(context, view);
    let is_admitted = match exposure {
        _ if view.is_closed => on_roster(),
        _ if reached.is_limited_to_slots && on_roster() => true,
        _ if reached.is_limited_to_slots && can_get_slot(context) => false,
        Exposure::All => !(reached.carries_waitlist && is_dismissed(context, view)),
        Exposure::Percent { share: Ppm::EVERYBODY, .. } => true,
        Exposure::Percent { share: Ppm::NOBODY, .. } => false,
        Exposure::Percent { share, basis: Basis::Hash } => {
            position().is_some_and(|position| share.admits(position)) || (reached.tops_up_share && on_roster())
        }
        Exposure::Percent { basis: Basis::Roster, .. } | Exposure::Count(_) | Exposure::Proven(_) => on_roster(),
        Exposure::Tags(any_of) => {
            // Tags need no device key, so this is never `NO_DEVICE_KEY`.
            let bears_one = any_of.iter().any(|tag| facts.has_tag(tag));
            return if bears_one { Ok(()) } else { Err(Reason::NotInPhase.into()) };
        }
        Exposure::Ramp(ramp) if final_exposure.is_some() => {
            let end = Timestamp::from_millis(0).plus(ramp.length());
            ramp.admission(Timestamp::from_millis(0), end).admits(position())
        }
        Exposure::Ramp(ramp) => return on_ramp(context, view, ramp, position),
    };
    if is_admitted { Ok(()) } else { Err(not_yet(facts, None)) }
}

/// Tests a running ramp. Client-phased products use the reported group. A frozen ramp has no known next step.
fn on_ramp(
    context: &Context<'_, '_>,
    view: &ReleaseView,
    ramp: &Ramp,
    position: impl Fn() -> Option<Position>,
) -> Result<(), Failure> {
    let facts = &context.facts;
    let rollout = &view.release().rollout;
    let Some(origin) = rollout.ramp_origin(view.release().published_at) else { return Err(not_yet(facts, None)) };
    let now = rollout.ramp_now(context.now);
    let announced = |at: Option<Timestamp>| at.filter(|_| rollout.frozen_since.is_none());
    let named = facts.request.group.filter(|_| context.product.client_phased).map(u32::from);
    if let (Some(group), Ramp::Groups { groups: 7, interval }) = (named, ramp) {
        let opens = origin.plus(interval.times(u64::from(group)));
        let failure = Failure { reason: Reason::NotInPhase, next_eligible_at: announced(Some(opens)) };
        return if now >= opens { Ok(()) } else { Err(failure) };
    }
    let position = position();
    if ramp.admission(origin, now).admits(position) {
        return Ok(());
    }
    Err(not_yet(facts, announced(ramp.admitted_from(origin, position))))
}

/// The failure of a device that the exposure does not admit.
fn not_yet(facts: &Facts<'_>, next_eligible_at: Option<Timestamp>) -> Failure {
    let reason = if facts.key.is_none() { Reason::NoDeviceKey } else { Reason::NotInPhase };
    Failure { reason, next_eligible_at }
}
