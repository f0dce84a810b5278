//! What a device's crashes say about a release.
//!
//! Most software crashes now and then, and an outage crashes many devices at once. So a single crash is a strike only soon after the
//! update. A later one makes the gate wait, and becomes a strike if it recurs.

use tidegate_fleet::attempt::{Attempt, Moment};
use tidegate_fleet::bucket::end_of;
use tidegate_fleet::{Ending, History};
use tidegate_model::{Span, Timestamp};

use super::{Census, Standing, Timing};
use crate::limits::{FREQUENT_WINDOWS, RECURRENCE_LOOKBACKS, RECURRENCE_MAX, RECURRENCE_WINDOWS};
use crate::sequential::Weights;

/// A device's crashes that began after the [window](Timing::crash_window).
#[derive(Clone, Copy)]
pub(crate) struct LateCrashes {
    /// Whether they recur, and so are a strike.
    pub(crate) is_strike: bool,
    /// Until when they are recent.
    pub(crate) until: Timestamp,
}

/// The admitted devices that count as healthy, but may be about to crash or to crash again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Unsettled {
    /// They have run the release for less than the window.
    pub(crate) young: u64,
    /// They have crashed within the window, and that is no strike.
    pub(crate) crashed: u64,
}

impl Unsettled {
    /// Whether the release would look bad if the crashes were failures, and time will tell more. Young devices must not
    /// outvote those that have crashed.
    pub(super) fn is_in_doubt(self, admitted: &Census, failures: Weights) -> bool {
        let unsettled = self.young + self.crashed;
        unsettled > 0 && failures.sum(admitted.crashed + self.crashed, admitted.healthy().saturating_sub(unsettled)) > 0.0
    }
}

fn is_within(attempt: &Attempt, crash: &Moment, span: Span) -> bool {
    attempt.lifetime().is_none_or(|(since, _)| crash.at < end_of(since, span))
}

impl Timing {
    /// The window in which crashes are compared with the control group.
    pub(crate) fn crash_window(&self) -> Span {
        self.soak.plus(self.configured)
    }

    /// The longest time from the update to the first crash, and between two crashes, at which they recur.
    pub(crate) fn recurrence(&self) -> Span {
        self.crash_window().times(RECURRENCE_WINDOWS).min(RECURRENCE_MAX).max(self.crash_window())
    }

    /// Whether a device's crashes on its previous release show that those on this one are usual. One does not explain frequent ones.
    pub(crate) fn excuses(&self, history: &History, attempt: &Attempt) -> bool {
        let gap_max = self.crash_window().times(FREQUENT_WINDOWS);
        if matches!(self.new_crashes(attempt), [_, previous, last] if last.at <= previous.at.plus(gap_max)) {
            history.crashed_twice_before.is_some_and(|before| before <= self.recurrence())
        } else {
            history.crashed_before.is_some_and(|before| before <= self.recurrence().times(RECURRENCE_LOOKBACKS))
        }
    }

    /// The standing that early crashes, or a crash loop, give a device. It allows as much time for the first as it looks back
    /// before the update.
    pub(crate) fn after_crashes(&self, attempt: &Attempt) -> Option<Standing> {
        let standing = |crashes: &[Moment]| {
            let first = crashes.first()?;
            let is_repeated = |previous: &Moment, last: &Moment| last.at <= previous.at.plus(self.configured);
            if matches!(crashes, [.., previous, last] if is_within(attempt, first, self.soak) || is_repeated(previous, last)) {
                let has_gone_back = attempt.ending_since(None) == Some(Ending::RolledBack);
                return Some(if has_gone_back { Standing::RolledBack } else { Standing::Failed });
            }
            ((is_within(attempt, first, self.crash_window()) || self.was_stopped) && attempt.healthy_since().is_some())
                .then_some(Standing::Crashed { is_once: crashes.len() == 1 })
        };
        let has_new_failure = attempt.outcomes.last().is_some_and(|last| last.ending.is_failure() && !self.covers(last.ingested));
        let acknowledged = || standing(&attempt.crashes).filter(|_| !has_new_failure);
        standing(self.new_crashes(attempt))
            .or_else(|| acknowledged().and(Some(Standing::Acknowledged { has_rolled_back: false })))
    }

    /// The crashes that [`Self::after_crashes`] leaves out.
    pub(crate) fn late_crashes(&self, attempt: &Attempt) -> Option<LateCrashes> {
        attempt.healthy_since()?;
        let crashes = self.new_crashes(attempt);
        let (first, last) = crashes.first().zip(crashes.last())?;
        if matches!(self.after_crashes(attempt), Some(Standing::Crashed { .. } | Standing::Failed)) {
            return None;
        }
        let gap = if is_within(attempt, first, self.recurrence()) { self.recurrence() } else { self.crash_window() };
        let recurs_until = crashes.iter().nth_back(1).map(|previous| end_of(previous.at, gap)).filter(|until| last.at < *until);
        let until = end_of(last.at, self.crash_window());
        Some(LateCrashes { is_strike: recurs_until.is_some(), until: recurs_until.map_or(until, |recurs| recurs.max(until)) })
    }

    /// The crashes that no operator has acknowledged.
    fn new_crashes<'a>(&self, attempt: &'a Attempt) -> &'a [Moment] {
        &attempt.crashes[attempt.crashes.iter().take_while(|crash| self.covers(**crash)).count()..]
    }
}
