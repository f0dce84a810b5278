//! Step 9 with step 11: from the end of the path to its start, the first candidate that the device may have now.

use crate::compiled::{Node, SearchNext};
use crate::decide::context::Context;
use crate::decide::holds::{self, Active};
use crate::decide::verdict::Failure;
use crate::decide::{check, phase};
use crate::limits;
use crate::reason::Reason;
use crate::trace::{Entry, Tracer};

/// The result of a search.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Search {
    /// The target, and whether only being critical made it one.
    pub(super) target: Option<(usize, bool)>,
    /// The highest candidate that needs a prompt in an interactive check, as a fallback target. Only for client-phased products:
    /// Sparkle prefers an update that needs no prompt.
    needs_prompt: Option<(usize, bool)>,
    /// The soft hold on the highest candidate that passed all checks.
    pub(super) held: Option<Failure>,
    /// The highest candidate that only lacks the user's agreement.
    pub(super) needs_user: Option<usize>,
    /// The first failure of the highest candidate.
    pub(super) highest: Option<Failure>,
    /// Whether the device is on the waitlist of a candidate that has been tested.
    is_waitlisted: bool,
}

/// Searches the path that begins at `start`. What nobody could be offered is skipped.
pub(super) fn search<'s>(context: &Context<'s, '_>, active: &Active, start: usize, tracer: &mut Tracer<'_, 's>) -> Search {
    if tracer.is_on() {
        trace(context, start, tracer);
    }
    let mut search = Search::default();
    let Some(end) = context.graph().stop(start) else { return search };
    let next_step = search.test(context, active, end);
    if start != end {
        let limit = limits::CANDIDATES_TESTED_MAX;
        context.graph().search_below((start, end), next_step, limit, |node| search.test(context, active, node));
    }
    search.target = search.target.or(search.needs_prompt);
    search
}

impl Search {
    /// Tests the next lower candidate. A soft hold also blocks all lower candidates that lack urgency or consent, and outranks
    /// their other failures, so these are skipped.
    fn test(&mut self, context: &Context<'_, '_>, active: &Active, node: usize) -> SearchNext {
        let is_highest = self.highest.is_none() && self.held.is_none();
        let candidate = context.node(node);
        let mut verdict = check::check(context, candidate);
        if self.is_waitlisted {
            verdict = verdict.and_then(|past_checks| Ok(phase::past_later_waitlist(context, &candidate.view)? || past_checks));
        }
        match verdict {
            // Step 11 for one candidate.
            Ok(past_checks) => match check::test_holds(context, active, &candidate.view) {
                Ok(past_holds) => {
                    let found = Some((node, past_checks || past_holds));
                    if context.product.client_phased && context.needs_user(&candidate.view) {
                        self.needs_prompt = self.needs_prompt.or(found);
                    } else {
                        self.target = found;
                    }
                }
                Err(failure) => self.held = self.held.or(Some(failure)),
            },
            Err(failure) => {
                if is_highest {
                    self.highest = Some(if active.is_free() { failure } else { root_cause(context, active, candidate, failure) });
                }
                if failure.reason == Reason::NeedsUser {
                    self.needs_user = self.needs_user.or(Some(node));
                }
                let lacks_slot = failure.reason == Reason::NotInPhase || is_highest && failure.reason == Reason::Paused;
                self.is_waitlisted |= lacks_slot && self.held.is_none() && check::awaits_slot(context, &candidate.view);
            }
        }
        match (&self.target, &self.held) {
            (Some(_), _) => SearchNext::Done,
            (None, Some(_)) => SearchNext::NextBypassing,
            (None, None) => SearchNext::Next,
        }
    }
}

/// A roster that reuses its slots gives no slot to a device under a hold, so the hold is the reason why the stage does not admit it.
#[cold]
fn root_cause(context: &Context<'_, '_>, active: &Active, Node { view, .. }: &Node, failure: Failure) -> Failure {
    let stage = view.policy.body.stages.get(view.release().rollout.stage_index as usize);
    let has_slots = stage.is_some_and(|stage| stage.reassigns_slots() && stage.exposure.needs_roster())
        || view.reached.last().is_some_and(|current| current.is_limited_to_slots);
    let lacks_slot = failure.reason == Reason::NotInPhase && has_slots;
    if lacks_slot { check::test_holds(context, active, view).err().unwrap_or(failure) } else { failure }
}

/// Traces every candidate, newest first, with the holds on its bundle.
fn trace<'s>(context: &Context<'s, '_>, start: usize, tracer: &mut Tracer<'_, 's>) {
    let end = context.graph().stop(start).unwrap_or(start);
    let path: Vec<_> = std::iter::successors(Some(start), |node| context.node(*node).next.filter(|_| *node != end)).collect();
    for node in path.into_iter().rev().map(|node| context.node(node)) {
        if let Some(limited) = context.view.holds.limited.get(node.view.release().bundle.as_str()) {
            holds::visit_active(limited, &context.facts, context.now, |hold| {
                tracer.record(Entry::Hold { hold: &hold.hold().id, reason: Reason::of_hold(hold.hold().kind) });
            });
        }
        let failure = check::check(context, node).err();
        tracer.record(Entry::Candidate {
            release: node.view.id(),
            failure: failure.map(|failure| failure.reason),
            next_eligible_at: failure.and_then(|failure| failure.next_eligible_at),
        });
    }
}
