//! How far a rollback has come, and which devices cannot go back.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::limits::POLL_INTERVAL_DEFAULT;
use tidegate_eligibility::{Reason, Snapshot, copies};
use tidegate_fleet::Ending;
use tidegate_fleet::LastCheck;
use tidegate_fleet::known::Known;
use tidegate_fleet::known_devices::DeviceFilter;
use tidegate_fleet::limits::OVERDUE_INTERVALS;
use tidegate_fleet::{FleetState, Seen, Software};
use tidegate_model::withdrawal::{self, UNHEALTHY_ATTRIBUTE};
use tidegate_model::{CohortId, DeviceFacts as _, DeviceKey, Product, Release, ReleaseId, Span, Timestamp, cadence, named_enum};

use super::{Cursor, Inputs, Scan};
use crate::contact::{installing_since, silence_limit};
use crate::limits::{ROLLBACK_FOLLOW_UP, ROLLBACK_INSTALL_MAX, ROLLBACK_INSTALL_MIN, ROLLBACK_NAMES_MAX, ROLLBACK_RETRY_CHECKS};
use crate::rollbacks::has_failed_since;

named_enum! {
    /// Where a device stands that has installed or attempted a release which is rolled back.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Return {
        /// It has been in contact since the rollback began, and does not have the release.
        Back = "BACK",
        /// It is installing, or will be offered the old version at its next check.
        Pending = "PENDING",
        /// It waits for its maintenance window.
        Window = "WINDOW",
        /// It waits for an update slot.
        Queued = "QUEUED",
        /// It waits for one, but devices that are down hold them all.
        NoSlot = "NO_SLOT",
        /// It has stopped checking.
        Offline = "OFFLINE",
        /// It began to install the release long ago, and still checks with its old version.
        Unfinished = "UNFINISHED",
        /// It was offered the old version, but does not say which one it runs.
        Unconfirmed = "UNCONFIRMED",
        /// It began to install the release or the old version, and has reported no outcome. It may be broken.
        Silent = "SILENT",
        /// The old version failed on it, or it refused that.
        Failed = "FAILED",
        /// It was offered the old version and has not begun, as with a protocol that cannot downgrade.
        NotStarted = "NOT_STARTED",
        /// It has run a higher security epoch.
        Epoch = "EPOCH",
        /// A hold or an override keeps the old version from it, or that does not suit it.
        Blocked = "BLOCKED",
    }
}

/// The devices in one state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Returns {
    /// Their number.
    pub devices: u64,
    /// The first few, each with the reason code of its next check.
    pub named: Vec<(DeviceKey, Reason)>,
    /// The time in which devices that are still offered the old version would retry it; zero if there are none.
    pub retry_within: Span,
}

/// Counts the active devices of a rollback.
pub struct RollbackScan {
    cursor: Cursor,
    subject: Subject,
    counts: BTreeMap<Return, Returns>,
}

struct Subject {
    /// Has the rollback in effect.
    snapshot: Snapshot,
    /// The bad release and its copies.
    own: BTreeSet<ReleaseId>,
    /// Those, and the releases that go back with them.
    releases: BTreeSet<ReleaseId>,
    /// The revert targets of those, and their bundles' releases in other cohorts, to which moved devices go back.
    targets: BTreeSet<ReleaseId>,
    /// `None` for a plain revert, whose time is not stored.
    since: Option<Timestamp>,
    /// For how long a device may be silent.
    patience: Span,
    /// Whether agents that verify signatures accept the rollback now.
    is_signed: bool,
}

impl Return {
    /// Whether the device is expected to go back without help.
    #[must_use]
    pub fn is_awaited(self) -> bool {
        matches!(self, Self::Pending | Self::Window | Self::Queued)
    }

    /// Whether it may still go back without help, at a time that nobody can tell.
    #[must_use]
    pub fn is_delayed(self) -> bool {
        matches!(self, Self::Offline | Self::Unfinished | Self::Unconfirmed)
    }

    /// Why a device is not expected to go back, as the rest of a sentence about it.
    #[must_use]
    pub fn obstacle<'a>(self) -> Option<&'a str> {
        match self {
            Self::Back | Self::Pending | Self::Window | Self::Queued => None,
            Self::NoSlot => {
                Some("gets no update slot, because devices that are down hold them all; `rollout status` names those")
            }
            Self::Offline => Some("is offline"),
            Self::Unfinished => {
                Some("still checks with its old version, but has not finished installing the release; it goes back if it does")
            }
            Self::Unconfirmed => Some("was offered the old version, but its checks do not say which one it runs"),
            Self::Silent => Some("has reported no outcome since it began to install; it may be broken, or wait for a restart"),
            Self::Failed => Some("has failed on the old version, or refused it"),
            Self::NotStarted => {
                Some("was offered the old version and has not begun; its updater may refuse a downgrade, or the signature")
            }
            Self::Epoch => Some("has run a higher security epoch, so it needs a fix"),
            Self::Blocked => Some("is not offered the old version"),
        }
    }

    /// The same with a remedy, if the `reason` of the device's next check has one.
    #[must_use]
    pub fn obstacle_for<'a>(self, reason: &str) -> Option<&'a str> {
        match (self, Reason::parse(reason)) {
            (Self::Blocked, Some(Reason::UpToDateOverride | Reason::OfferOverride)) => {
                Some("is pinned by an override, and goes back once that is deleted")
            }
            (Self::Blocked, Some(Reason::PositionUnknown | Reason::NoReleases | Reason::NoCohort)) => Some(
                "is in a cohort that does not offer the old version; resume that if it is paused there, move the device back, or give it an override that allows a lower version",
            ),
            (Self::Blocked, Some(Reason::UpToDate)) => Some(
                "is in a cohort that still offers this version; roll that back too, deploy a fix there, or move the device back",
            ),
            _ => self.obstacle(),
        }
    }
}

impl RollbackScan {
    /// For the rollback of `bad`, which withdraws `releases` and their copies.
    #[must_use]
    pub fn new(snapshot: Snapshot, bad: &ReleaseId, releases: &[ReleaseId], is_signed: bool) -> Option<Self> {
        let catalog = snapshot.catalog();
        let bad = &catalog.releases().get(bad)?.body;
        let own = copies(catalog, &bad.id).into_iter().chain([bad.id.clone()]).collect();
        let releases: BTreeSet<_> = releases.iter().flat_map(|id| copies(catalog, id)).chain(releases.iter().cloned()).collect();
        let release = |id| catalog.releases().get(id).map(|stored| &stored.body);
        let own_targets = Vec::from_iter(releases.iter().filter_map(|id| release(release(id)?.rollout.revert_to.as_ref()?)));
        let is_target =
            |it: &&Release| own_targets.iter().any(|to| to.bundle == it.bundle && (to.id == it.id || to.cohort != it.cohort));
        let targets = catalog.releases().values().map(|stored| &stored.body).filter(is_target).map(|it| it.id.clone()).collect();
        let (cursor, since) = (Cursor::new([bad.product.clone()]), withdrawal::rollback_since(&bad.rollout));
        let subject =
            Subject { patience: withdrawal::patience(catalog, bad), snapshot, own, releases, targets, since, is_signed };
        Some(Self { cursor, subject, counts: BTreeMap::new() })
    }
}

impl Scan for RollbackScan {
    type Output = BTreeMap<Return, Returns>;

    fn step(&mut self, inputs: Inputs<'_>) -> Option<u64> {
        let mut releases = self.subject.releases.iter().filter_map(|id| inputs.catalog.releases().get(id));
        let is_stuck = releases.any(|it| crate::update_slots::is_stuck(inputs.catalog, inputs.fleet_state, &it.body, inputs.now));
        self.cursor.advance(inputs, &DeviceFilter::default(), |product, known, cohort| {
            let is_active = known.seen.is_some_and(|seen| inputs.now <= seen.at.plus(product.active_window));
            let standing = is_active.then(|| self.subject.standing(inputs, product, known, cohort));
            let Some((state, reason)) = standing.flatten() else { return };
            let state = if state == Return::Queued && is_stuck { Return::NoSlot } else { state };
            let counted = self.counts.entry(state).or_default();
            counted.devices += 1;
            // A failed hawkBit action is repeated only under the product's `retry`.
            let may_retry = || product.retry.is_some() || !inputs.fleet_state.uses_ddi(&product.id, known.key);
            if matches!(state, Return::Failed | Return::NotStarted) && reason.is_offer() && may_retry() {
                let within = known.seen.map(|seen| self.subject.time_for(ROLLBACK_RETRY_CHECKS, product, seen));
                counted.retry_within = counted.retry_within.max(within.unwrap_or_default());
            }
            if state != Return::Back && counted.named.len() < ROLLBACK_NAMES_MAX {
                counted.named.push((known.key.clone(), reason));
            }
        })
    }

    fn output(&self) -> Self::Output {
        self.counts.clone()
    }
}

impl Subject {
    /// `None` if the rollback does not concern the device.
    fn standing(
        &self,
        inputs: Inputs<'_>,
        product: &Product,
        known: &Known<'_>,
        cohort: Option<&CohortId>,
    ) -> Option<(Return, Reason)> {
        let (Inputs { fleet_state, now, .. }, seen) = (inputs, known.seen?);
        let named = [seen.runs.as_ref().map(ReleaseId::as_str), known.attribute(UNHEALTHY_ATTRIBUTE)];
        let bad = named
            .into_iter()
            .flatten()
            .find_map(|id| self.releases.get(id))
            .or_else(|| self.same_software(fleet_state, known, cohort));
        let is_since = |at: Timestamp| self.since.is_some_and(|since| at >= since);
        let attempts: Vec<_> = self.releases.iter().filter_map(|id| fleet_state.attempt(id, known.key)).collect();
        let was_sent_back =
            seen.runs.as_ref().is_some_and(|runs| self.targets.contains(runs) && seen.offer_of(runs).is_some_and(is_since));
        let was_sent_back =
            was_sent_back && seen.history.previous.as_ref().is_some_and(|previous| self.releases.contains(previous));
        // It may have fetched the release without a report.
        let was_offered = seen.offered.as_ref().is_some_and(|offered| self.releases.contains(offered));
        if bad.is_none() && attempts.is_empty() && !was_sent_back && !was_offered {
            let is_sent_back =
                seen.offered.as_ref().is_some_and(|id| self.targets.contains(id)) && seen.offered_at.is_some_and(is_since);
            return (is_sent_back && seen.software() == Software::Unreported).then_some((Return::Unconfirmed, Reason::Withdrawn));
        }
        let is_target_unhealthy = known.attribute(UNHEALTHY_ATTRIBUTE).is_some_and(|id| self.targets.contains(id));
        let needs_target = bad.is_some() || seen.runs.as_ref().is_none_or(|runs| self.targets.contains(runs));
        let limit = silence_limit(self.patience, seen, attempts.iter().map(|it| &**it));
        let unfinished = match self.installing_since(fleet_state, known.key, seen) {
            // A device that has moved on to a fix no longer needs the target.
            _ if needs_target && self.has_failed(fleet_state, known.key, now) => Some(Return::Failed),
            // It reports that only once, also if the rollback starts again.
            _ if bad.is_some() && seen.history.has_refused && !self.is_retrying(fleet_state, known.key, now) => {
                Some(Return::Failed)
            }
            Some(at) if now <= at.plus(limit) => Some(Return::Pending),
            Some(at) if bad.is_none() && self.still_checks(seen, at, limit, now) => Some(Return::Unfinished),
            Some(_) if bad.is_none() && self.awaits_first_check(seen, limit, now) => Some(Return::Pending),
            Some(_) => Some(Return::Silent),
            None => is_target_unhealthy.then_some(Return::Failed),
        };
        let Some(bad) = bad else {
            // Only its next check says whether a failure has left the release on it.
            let mut outcomes = attempts.iter().filter_map(|attempt| attempt.outcomes.last());
            let is_unsure = outcomes.any(|last| {
                last.ending == Ending::Failed && !last.is_download_error && now < last.ingested.at.plus(ROLLBACK_FOLLOW_UP)
            });
            let state = unfinished.unwrap_or(if is_unsure { Return::Pending } else { Return::Back });
            // It left another of the releases without this rollback's help, for example in an earlier one.
            // Or it runs a third version, and has only downloaded this one, or left it before the rollback.
            let has_left_since = seen.runs.as_ref().and_then(|runs| seen.offer_of(runs)).is_none_or(is_since);
            let has_not_tried = |id| {
                fleet_state.attempt(id, known.key).is_none_or(|it| !needs_target && (it.outcomes.is_empty() || !has_left_since))
            };
            let is_unconfirmed =
                was_offered && seen.offered.as_ref().and_then(|id| self.withdrawn_at(id)) > Some(seen.checked_at());
            let state = match state {
                Return::Back if is_unconfirmed && self.is_overdue(seen.at, self.patience_with(product, seen), now) => {
                    Return::Offline
                }
                Return::Back if is_unconfirmed => Return::Pending,
                state => state,
            };
            let has_own_offer = needs_target && seen.offered.as_ref().is_some_and(|offered| self.own.contains(offered));
            let is_unaffected = state == Return::Back && !was_sent_back && !has_own_offer && self.own.iter().all(has_not_tried);
            return (!is_unaffected).then_some((state, Reason::Withdrawn));
        };
        let reason = LastCheck::reason(&self.snapshot, &product.id, known, now);
        let is_overdue = |last| self.is_overdue(last, self.patience_with(product, seen), now);
        let state = match reason {
            // It finds out in its window whether the signature allows it now.
            Reason::HoldWindow if seen.history.has_refused => Return::Window,
            // The same at its next turn.
            _ if seen.history.has_refused && self.is_signed && seen.queued_in().is_some() && !is_overdue(seen.at) => {
                Return::Queued
            }
            _ if let Some(state) = unfinished => state,
            Reason::HoldWindow => Return::Window,
            _ if reason.is_offer() && reason != Reason::OfferOverride => {
                let reports = self.targets.iter().filter_map(|target| fleet_state.attempt(target, known.key)?.reported_at);
                let began_at = reports.filter(|at| is_since(*at)).max();
                let offered_at = seen.offered_at.filter(|at| self.withdrawn_at(bad).is_some_and(|since| *at >= since));
                // Clearing its failures has emptied its attempt, so it has begun before.
                let was_cleared = self
                    .targets
                    .iter()
                    .any(|it| fleet_state.attempt(it, known.key).is_some_and(|attempt| attempt.began_at.is_none()));
                match began_at.or(offered_at) {
                    _ if seen.queued_in().is_some() && !is_overdue(seen.at) => Return::Queued,
                    Some(at) if is_overdue(at) && began_at.is_none() && !was_cleared => Return::NotStarted,
                    at if is_overdue(at.unwrap_or(seen.at).max(seen.at)) => Return::Offline,
                    None if self.was_missing(fleet_state, bad, known) => Return::Offline,
                    Some(_) | None => Return::Pending,
                }
            }
            _ if self.is_backed_off(known.key, now) => Return::Failed,
            _ if self.lowers_epoch(bad, known) => Return::Epoch,
            _ => Return::Blocked, // Its reason code says by what.
        };
        Some((state, reason))
    }

    /// When the rollback of one of the releases began. That can be an earlier rollback than this one.
    fn withdrawn_at(&self, release: &ReleaseId) -> Option<Timestamp> {
        withdrawal::rollback_since(&self.snapshot.catalog().releases().get(release)?.body.rollout)
    }

    /// The withdrawn release that a device runs under another cohort's ID, because it has changed cohorts: it is now in the cohort of
    /// the withdrawn release, or it got its software there.
    fn same_software(&self, fleet_state: &FleetState, known: &Known<'_>, cohort: Option<&CohortId>) -> Option<&ReleaseId> {
        let release = |id| self.snapshot.catalog().releases().get(id).map(|stored| &stored.body);
        let (runs, previous) = (release(known.seen?.runs.as_ref()?)?, known.seen?.history.previous.as_ref());
        let is_concerned = |bad: &Release| {
            Some(&bad.cohort) == cohort || Some(&bad.id) == previous || fleet_state.attempt(&bad.id, known.key).is_some()
        };
        let mut same = self.releases.iter().filter_map(release).filter(|it| it.bundle == runs.bundle && it.cohort != runs.cohort);
        same.find(|bad| is_concerned(bad)).map(|bad| &bad.id)
    }

    /// The device's last report, if it is installing one of the releases or targets. Its checks name the previous version meanwhile.
    fn installing_since(&self, fleet_state: &FleetState, device: &DeviceKey, seen: &Seen) -> Option<Timestamp> {
        let installed_at = seen.runs.as_ref().and_then(|runs| fleet_state.attempt(runs, device)?.reported_at);
        // It may install the target again although it runs that, as a repair.
        let others = self.releases.iter().filter(|id| seen.runs.as_ref() != Some(id));
        let attempts = others.chain(&self.targets).filter_map(|id| fleet_state.attempt(id, device));
        let reports = attempts.filter_map(|attempt| installing_since(&attempt, || Some(seen.at), self.patience));
        let is_repair = |at| self.since.is_some_and(|since| at >= since);
        let is_open = |at: &Timestamp| installed_at < Some(*at) || installed_at == Some(*at) && is_repair(*at);
        reports.filter(is_open).max()
    }

    /// Whether the device has survived the installation that it reported. Once the release is withdrawn, nodes may pass on only one of
    /// its checks an hour.
    fn still_checks(&self, seen: &Seen, reported_at: Timestamp, limit: Span, now: Timestamp) -> bool {
        let checked_at = seen.checked_at();
        let silent_at = checked_at.plus(limit);
        checked_at >= reported_at.plus(ROLLBACK_INSTALL_MIN)
            && silent_at >= self.since.unwrap_or(now)
            && silent_at.plus(ROLLBACK_INSTALL_MAX) >= now
    }

    /// Whether only its first check after the rollback can tell that. After completion, those before a restart were not logged.
    fn awaits_first_check(&self, seen: &Seen, limit: Span, now: Timestamp) -> bool {
        let was_completed = |id| self.snapshot.catalog().releases().get(id).is_some_and(|it| it.body.rollout.was_completed);
        let mut attempts = seen.open_attempts.iter().filter(|open| self.releases.contains(&open.release));
        self.since.is_some_and(|since| seen.at < since && now <= since.plus(limit))
            && attempts.any(|open| !open.has_rebooted && was_completed(&open.release))
    }

    /// Whether the gate had waited that long for its check after the soak. Other unchanged checks are not logged before a rollback.
    fn was_missing(&self, fleet_state: &FleetState, bad: &ReleaseId, known: &Known<'_>) -> bool {
        let catalog = self.snapshot.catalog();
        let is_missing = || {
            let (release, policy) = (&catalog.releases().get(bad)?.body, &catalog.policies().get(bad)?.body);
            let soaked_at = fleet_state.attempt(bad, known.key)?.healthy_since()?.plus(cadence::soak(release, policy)?);
            let awaited_from = soaked_at.max(release.rollout.stage_opened_at?);
            let last_at = known.seen?.checks?.last_at.max(known.seen?.at);
            Some(!release.rollout.was_completed && last_at < soaked_at && awaited_from.plus(self.patience) < self.since?)
        };
        is_missing().unwrap_or(false)
    }

    /// The time for this many checks of a device, within what an operator will wait. A short bake does not make it check sooner.
    fn time_for(&self, checks: u64, product: &Product, seen: &Seen) -> Span {
        let interval = seen.checks.and_then(|checks| checks.cadence.usual()).or(product.check_interval());
        interval.unwrap_or(POLL_INTERVAL_DEFAULT).times(checks).min(self.patience.max(withdrawal::PATIENCE_DEFAULT))
    }

    /// For how long a device may stay away before it is offline.
    fn patience_with(&self, product: &Product, seen: &Seen) -> Span {
        self.time_for(OVERDUE_INTERVALS, product, seen).max(self.patience)
    }

    fn is_overdue(&self, last: Timestamp, limit: Span, now: Timestamp) -> bool {
        self.since.is_some_and(|since| last.max(since).plus(limit) < now)
    }

    /// Whether its last attempt at a target has failed, and no retry is under way.
    fn has_failed(&self, fleet_state: &FleetState, device: &DeviceKey, now: Timestamp) -> bool {
        self.since.is_some_and(|since| self.targets.iter().any(|target| has_failed_since(fleet_state, target, device, since)))
            && !self.is_retrying(fleet_state, device, now)
    }

    fn is_retrying(&self, fleet_state: &FleetState, device: &DeviceKey, now: Timestamp) -> bool {
        let open = self
            .targets
            .iter()
            .filter_map(|target| fleet_state.attempt(target, device))
            .filter(|it| it.is_downloading || it.is_installing());
        open.filter_map(|attempt| attempt.reported_at)
            .any(|at| Some(at) >= self.since && !self.is_overdue(at, self.patience, now))
    }

    /// Whether a target is held from the device because it has failed there, perhaps before the rollback began or was acknowledged.
    fn is_backed_off(&self, device: &DeviceKey, now: Timestamp) -> bool {
        let catalog = self.snapshot.catalog();
        let targets = self.targets.iter().filter_map(|id| catalog.releases().get(id)).map(|stored| &stored.body);
        targets.filter_map(|it| catalog.failure(&it.bundle, device)).any(|failure| failure.is_in_force(now))
    }

    fn lowers_epoch(&self, bad: &ReleaseId, known: &Known<'_>) -> bool {
        let catalog = self.snapshot.catalog();
        let release = |id: &ReleaseId| catalog.releases().get(id).map(|stored| &stored.body);
        let epoch = |release: &Release| catalog.bundles().get(&release.bundle).map_or(0, |bundle| bundle.body.security_epoch);
        let Some((bad, target)) = release(bad).and_then(|bad| Some((bad, release(bad.rollout.revert_to.as_ref()?)?))) else {
            return false;
        };
        epoch(target) < epoch(bad).max(known.record.map_or(0, |record| record.security_epoch()))
    }
}
