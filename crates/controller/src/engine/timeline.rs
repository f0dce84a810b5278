//! What one device's reports say about a release, now and as time passes without further reports.

use tidegate_fleet::attempt::{Attempt, Outcome};
use tidegate_fleet::bucket::end_of;
use tidegate_fleet::limits::SIGHTING_LAG;
use tidegate_fleet::{Ending, next_logged_wait};
use tidegate_model::{Span, Timestamp, cadence};

use super::standing::{Proof, Stall, Standing};
use super::timing::Timing;
use crate::contact::Contact;
use crate::limits::{LOST_AFTER_DEADLINES, PRESENCE_LAG};

/// A device's standings in order, each with the time from which it applies. The first has none.
pub(crate) type Timeline = [Option<(Option<Timestamp>, Standing)>; 5];

/// How and when a device stopped running the release well.
#[derive(Clone, Copy)]
pub(crate) enum End {
    Failure(Timestamp),
    Crashes(Timestamp),
}

/// What the server knows about the offer to a device.
#[derive(Clone, Copy)]
pub(crate) struct Offer {
    /// When the first offer was recorded.
    pub(crate) at: Option<Timestamp>,
    /// Whether the device has a slot on the roster.
    pub(crate) has_slot: bool,
}

const ACKNOWLEDGED: Standing = Standing::Acknowledged { has_rolled_back: false };

const fn always(standing: Standing) -> Timeline {
    [Some((None, standing)), None, None, None, None]
}

/// The same with a device that is in progress until `at`, or until its second standing. The last must be free.
fn delayed(mut timeline: Timeline, at: Timestamp) -> Timeline {
    if let Some((_, first)) = timeline[0].filter(|_| timeline[1].is_none_or(|(from, _)| from > Some(at))) {
        timeline.rotate_right(1);
        timeline[1] = Some((Some(at), first));
    }
    timeline[0] = Some((None, Standing::InProgress));
    timeline
}

impl Timing {
    pub(crate) fn standing(&self, attempt: Option<&Attempt>, offer: Offer, contact: Contact, now: Timestamp) -> Standing {
        let reached =
            self.timeline(attempt, offer, contact).into_iter().flatten().rfind(|(from, _)| from.is_none_or(|from| from <= now));
        let recurs = attempt.and_then(|attempt| self.late_crashes(attempt)).is_some_and(|late| late.is_strike);
        let crashed = if recurs {
            Some(Standing::Crashed { is_once: false })
        } else {
            attempt.and_then(|attempt| self.after_crashes(attempt))
        };
        crashed.or(reached.map(|(_, standing)| standing)).unwrap_or(Standing::Waiting)
    }

    /// Whether the device was not offered the release, or waits without having begun. Its slot can then go to another.
    pub(crate) fn needs_offer(&self, attempt: Option<&Attempt>, offer: Offer, contact: Contact) -> bool {
        let would_report = self.learned.reports_progress || attempt.is_some_and(|it| it.is_deferred);
        let has_begun = attempt.is_some_and(|attempt| attempt.reported_at.is_some() || !attempt.outcomes.is_empty());
        let timeline = self.timeline(attempt, offer, contact);
        let is_deferred = || timeline.iter().flatten().any(|(_, standing)| *standing == Standing::Deferred);
        timeline[0] == Some((None, Standing::Waiting)) || would_report && !has_begun && is_deferred()
    }

    /// The standings apart from [crashes](Self::after_crashes).
    pub(crate) fn timeline(&self, attempt: Option<&Attempt>, offer: Offer, contact: Contact) -> Timeline {
        let Some(attempt) = attempt else {
            return offer.at.map_or(always(Standing::Waiting), |at| self.not_installing(at, contact, false));
        };
        match (attempt.outcomes.last(), attempt.lifetime()) {
            (_, Some((since, None))) => self.after_success(since, contact),
            (Some(last), _) if !self.covers(last.ingested) => self.after_failure(attempt, last, offer, contact),
            (Some(last), _) if attempt.reported_at.is_none_or(|at| at <= last.ingested.at) => {
                always(Standing::Acknowledged { has_rolled_back: last.ending == Ending::RolledBack })
            }
            (Some(_), _) => self.without_outcome(attempt, attempt.reported_at, contact),
            (None, _) => {
                // Its deadline starts again when it begins, because it may have waited for a window since its offer.
                let offered_at = offer.at.filter(|_| attempt.reported_at.is_none());
                self.without_outcome(
                    attempt,
                    attempt.began_at.or(attempt.reported_at).into_iter().chain(offered_at).min(),
                    contact,
                )
            }
        }
    }

    /// When the device reported success, and how it ended. `None` if that is acknowledged.
    pub(crate) fn lifetime(&self, attempt: &Attempt) -> Option<(Timestamp, Option<End>)> {
        let (since, failed_at) = attempt.lifetime()?;
        let crashed = match self.after_crashes(attempt) {
            Some(Standing::Acknowledged { .. }) => return None,
            Some(Standing::Failed) => attempt.crashes.last().map(|crash| End::Crashes(crash.at)),
            _ => None,
        };
        Some((since, failed_at.map(End::Failure).or(crashed)))
    }

    /// The standings of a device that reported success at `since`, unless it checks again.
    fn after_success(&self, since: Timestamp, contact: Contact) -> Timeline {
        let soaked_at = end_of(since, self.soak);
        let proven =
            |proof| [Some((None, Standing::Soaking(proof))), Some((Some(soaked_at), Standing::Proven(proof))), None, None, None];
        if contact.last_at >= Some(soaked_at) {
            return proven(Proof::Check);
        }
        let awaiting =
            |missing: Option<_>| [Some((None, Standing::Soaking(Proof::Check))), self.silence.and(missing), None, None, None];
        let is_unchecked = contact.unchecked_since.is_some_and(|at| at <= since);
        // Passing a stage gives a device that has been missing since its update no new deadline.
        let missed_after = |after: Option<Span>| after.filter(|_| is_unchecked).map(|after| self.missing_at(soaked_at, after));
        let was_missing = |at| at <= self.continued_at && at > self.acknowledged.map(|(at, _)| at);
        let missed_at = missed_after(contact.overdue_after);
        if was_missing(missed_at) {
            return awaiting(Some((missed_at, Standing::Missing)));
        }
        // After completion only its first check is awaited. If that came before its report, the next is logged a little later.
        if let Some(overdue_after) = contact.overdue_after.filter(|_| self.is_completed() && is_unchecked) {
            let at = end_of(since, overdue_after.plus(cadence::CONFIRMATION_INTERVAL).plus(PRESENCE_LAG));
            let at = missed_at.filter(|_| missed_at <= self.settled_at).map_or(at, |missed_at| missed_at.min(at));
            return awaiting(Some((Some(at), self.lost_since(at))));
        }
        if self.is_completed() && contact.overdue_after.is_none() && contact.last_at <= Some(since) {
            return proven(Proof::Time { is_overdue: false });
        }
        // A check from before the success can be logged after it, and names the old release.
        let has_left = !contact.runs_release && contact.last_at > Some(since);
        let Some(logged_since) = self.logged_since.filter(|_| !has_left) else {
            return proven(Proof::Presumed);
        };
        let missing_at = |overdue_after| Some(self.missing_at(soaked_at.max(logged_since), overdue_after));
        if let Some(overdue_after) = contact.overdue_after {
            return awaiting(Some((missing_at(overdue_after), self.lost_since(self.missing_at(soaked_at, overdue_after)))));
        }
        let mut timeline = proven(Proof::Time { is_overdue: false });
        let overdue = Standing::Proven(Proof::Time { is_overdue: true });
        let usual = self.usual_overdue_after().filter(|after| !self.covers_loss(self.missing_at(soaked_at, *after)));
        let missed_at = missed_after(usual).filter(|at| was_missing(Some(*at)));
        timeline[2] = self.silence.and(usual).map(|after| (missed_at.or(missing_at(after)), overdue));
        timeline
    }

    fn lost_since(&self, at: Timestamp) -> Standing {
        if self.covers_loss(at) { ACKNOWLEDGED } else { Standing::Missing }
    }

    fn after_failure(&self, attempt: &Attempt, last: &Outcome, offer: Offer, contact: Contact) -> Timeline {
        let failures = || attempt.outcomes.iter().rev().take_while(|outcome| outcome.ending.is_failure());
        if failures().any(|outcome| outcome.ending == Ending::RolledBack) {
            return always(Standing::RolledBack);
        }
        let strikes = attempt.strikes();
        if strikes >= attempt.strikes_max(contact.uses_actions && !self.has_product_retry) {
            return always(Standing::Failed);
        }
        let is_late = attempt.began_at.is_some_and(|at| last.ingested.at > at.plus(self.stalled_after()));
        let reported_at = attempt.reported_at.unwrap_or(last.ingested.at);
        // It has counted as failed until this retry, whose mere start must not let the rollout grow.
        let retries_late = self.retry.is_some_and(|retry| reported_at > last.ingested.at.plus(retry));
        let retrying = Standing::Retrying { is_late: is_late || retries_late };
        let timeline = match strikes {
            0 if attempt.is_installing() => return self.without_outcome(attempt, Some(reported_at), contact),
            0 => {
                let stall = Stall::DownloadError;
                self.unfinished(Standing::Stalled(stall), attempt.began_at.unwrap_or(reported_at), stall)
            }
            _ if attempt.is_downloading || last.is_download_error => self.unfinished(retrying, reported_at, Stall::Other),
            _ => {
                let failed = self.retry.map(|retry| (Some(end_of(reported_at, retry)), Standing::Failed));
                [Some((None, retrying)), failed, None, None, None]
            }
        };
        // Failures reach the evidence before offers do. Counting them at once would compare them with too few devices.
        if offer.at.is_some() || offer.has_slot { timeline } else { delayed(timeline, end_of(last.ingested.at, SIGHTING_LAG)) }
    }

    /// An attempt that began at `began_at` and has no outcome.
    fn without_outcome(&self, attempt: &Attempt, began_at: Option<Timestamp>, contact: Contact) -> Timeline {
        if attempt.is_deferred {
            return always(Standing::Deferred);
        }
        let Some(began_at) = began_at else { return always(Standing::Waiting) };
        let Some(reported_at) = attempt.reported_at.filter(|_| attempt.is_installing()) else {
            return self.not_installing(began_at, contact, attempt.reported_at.is_some());
        };
        let Some(silence) = self.silence else { return always(Standing::InProgress) };
        // A device that still checks waits for a window, a lock or its user. After `rebooting`, it may have fallen back instead, and
        // is left stalled.
        let checked_at = contact.last_at.filter(|at| *at > reported_at);
        let awaited_from =
            if self.is_completed() { Some(next_logged_wait(self.configured, reported_at, checked_at)) } else { checked_at };
        let quiet_since = awaited_from.map_or(reported_at, |at| at.plus(SIGHTING_LAG)).max(began_at);
        let (overdue, limit) = self.silence_limits(silence, contact);
        let (missing_at, silent_at) = (end_of(quiet_since, overdue), end_of(quiet_since, limit));
        let is_acknowledged = self.covers_loss(missing_at) || self.acknowledged.is_some_and(|(at, _)| silent_at <= at);
        let lost = |at, standing| (Some(at), if is_acknowledged { ACKNOWLEDGED } else { standing });
        // After completion there is no control group, which would show that devices which were waiting have only been switched off.
        let silent =
            lost(silent_at, if self.is_completed() && checked_at.is_some() { Standing::Missing } else { Standing::Silent });
        // Only a device that is not silent outlasts this.
        let stalled_after = self.stalled_after().max(if checked_at.is_none() { self.own_silence } else { Span::ZERO });
        let stalled = (Some(end_of(began_at, stalled_after)), Standing::Stalled(Stall::Other));
        let may_defer = attempt.rebooted_at.is_none() || self.learned.leaves_unfinished();
        let deferred = self.deferred_at(began_at, checked_at).filter(|_| may_defer).map(|at| (Some(at), self.waiting(true)));
        let [stalled, deferred] = [Some(stalled).filter(|it| deferred.is_none_or(|deferred| it.0 < deferred.0)), deferred]
            .map(|step| step.filter(|(from, _)| *from < Some(missing_at)));
        if checked_at.is_some() && self.rolled_back_at.is_some_and(|at| at < missing_at) {
            return [Some((None, Standing::InProgress)), stalled, deferred, None, None];
        }
        let missing = (missing_at < silent_at).then_some(lost(missing_at, Standing::Missing));
        [Some((None, Standing::InProgress)), stalled, deferred, missing, Some(silent)]
    }

    /// From when a device counts as waiting by choice, if it has checked in the second half of the time until then. In a fleet
    /// that reports no progress, this is all that a failure would show, so it does only if its user decides.
    fn deferred_at(&self, began_at: Timestamp, checked_at: Option<Timestamp>) -> Option<Timestamp> {
        let learned = Some(self.learned).filter(|learned| learned.reports_progress || self.needs_user)?;
        let wait = self.deadline.times(if learned.leaves_unfinished() { 1 } else { LOST_AFTER_DEADLINES });
        (checked_at?.since(began_at).times(2) >= wait).then(|| end_of(began_at, wait))
    }

    /// Its standing from then on.
    const fn waiting(&self, has_begun: bool) -> Standing {
        if has_begun && !self.expects_waits { Standing::Hanging } else { Standing::Deferred }
    }

    /// An attempt that began at `since`, and has not come to the installation.
    fn not_installing(&self, since: Timestamp, contact: Contact, has_begun: bool) -> Timeline {
        let stall = if !has_begun && contact.last_at > Some(since) { Stall::NotBegun } else { Stall::Other };
        let mut timeline = self.unfinished(Standing::InProgress, since, stall);
        if let Some(at) = self.deferred_at(since, contact.last_at) {
            timeline[1].take_if(|(from, _)| *from >= Some(at));
            timeline[2] = Some((Some(at), self.waiting(has_begun)));
        }
        // In a fleet that reports no progress, it may have installed the release.
        let is_unreported = !self.learned.reports_progress && !self.is_completed();
        if let Some(overdue_after) = contact.overdue_after.filter(|_| is_unreported && self.silence.is_some()) {
            let at = end_of(next_logged_wait(self.configured, since, contact.last_at), overdue_after.plus(PRESENCE_LAG));
            timeline.iter_mut().for_each(|step| _ = step.take_if(|(from, _)| *from >= Some(at)));
            timeline[4] = Some((Some(at), self.lost_since(at)));
        }
        timeline
    }

    /// `first` until the deadline, then stalled, then lost.
    fn unfinished(&self, first: Standing, since: Timestamp, stall: Stall) -> Timeline {
        let stalled_at = end_of(since, self.deadline);
        let lost_at = stalled_at.plus(self.deadline.times(LOST_AFTER_DEADLINES - 1));
        [
            Some((None, first)),
            Some((Some(stalled_at), Standing::Stalled(stall))),
            Some((Some(lost_at), Standing::Lost { is_download_error: stall == Stall::DownloadError })),
            None,
            None,
        ]
    }
}
