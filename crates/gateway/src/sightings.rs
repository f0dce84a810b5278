//! Records which devices check, without delaying checks, and delivers the records to the next hop.
//!
//! A new or changed check is always recorded, and an unchanged one after the interval of `sighting_intervals`. If it gets an offer, it is
//! recorded once per batch interval, because the device may have installed that release and rolled back in between. A suppressed check
//! allocates nothing, and no check takes a lock. If the queue is full, the sighting is dropped and the device's next check records it.

use std::cell::LazyCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use arc_swap::ArcSwap;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use tidegate_eligibility::{Reason, Request, Snapshot};
use tidegate_model::cadence::{CHANGING_ATTRIBUTE, INTERVAL_ATTRIBUTE};
use tidegate_model::update_slots::QUEUED_ATTRIBUTE;
use tidegate_model::{Catalog, CohortId, Span, Timestamp, Updater, metrics};
use tidegate_proto::edge::v1::Sighting;
use tokio::time::MissedTickBehavior;

use crate::admission::{DeviceToken, Discard, screen};
use crate::limits::{
    SIGHTING_CONFIRMATIONS, SIGHTING_INDEX_TICKS, SIGHTING_REFRESH_MAX, SIGHTING_REPEAT_SHORT, SIGHTING_REPEATS_PER_REFRESH,
    SIGHTINGS_FLUSH_ATTEMPTS, SIGHTINGS_FLUSH_RETRY_DELAY, SIGHTINGS_FLUSH_TIMEOUT, SIGHTINGS_INTERVAL, UNDATED_SIGHTING_AGE_MAX,
};
use crate::recent_checks::{Novelty, RecentChecks};
use crate::sighting_intervals::SightingIntervals;
use crate::sighting_queue::{Delivery, Priority, SightingQueue};

/// The sightings of this process, from the check to the next hop.
pub struct Sightings {
    recent: ArcSwap<RecentChecks>,
    intervals: ArcSwap<SightingIntervals>,
    queue: SightingQueue,
    /// In the order of [`DropReason::ALL`].
    dropped: [Counter; DropReason::ALL.len()],
    dropped_by_label: Family<[(&'static str, &'static str); 1], Counter>,
}

/// What the response to a check means for its sighting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckOutcome<'a> {
    /// The device was offered this release.
    Offered(&'a str),
    /// There is nothing to install, so the device checks out of routine.
    Idle,
    /// It may be a script that polls only until it gets a release.
    Waiting,
    /// It lacks only an update slot of this cohort.
    Queued(&'a str),
}

impl<'a> CheckOutcome<'a> {
    pub(crate) fn of(reason: Reason, offered: Option<&'a str>, queued_in: Option<&'a CohortId>) -> Self {
        use Reason::{DeadEnd, NoReleases, Recalled, UpToDate, UpToDateOverride, Withdrawn};
        let is_idle = matches!(reason, UpToDate | UpToDateOverride | NoReleases | DeadEnd | Withdrawn | Recalled);
        let queued = queued_in.map(|cohort| Self::Queued(cohort.as_str()));
        offered.map(Self::Offered).or(queued).unwrap_or(if is_idle { Self::Idle } else { Self::Waiting })
    }

    fn offered(self) -> Option<&'a str> {
        if let Self::Offered(release) = self { Some(release) } else { None }
    }

    fn queued_in(self) -> Option<&'a str> {
        if let Self::Queued(cohort) = self { Some(cohort) } else { None }
    }
}

tidegate_model::named_enum! {
    /// Why a check was not recorded.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum DropReason {
        /// The product does not exist, or serves only registered devices.
        UnknownDevice = "unknown_device",
        /// The check was new or changed, and the queue was full.
        QueueFull = "queue_full",
        /// The check was unchanged or will be discarded, and the queue was half full.
        Backlog = "backlog",
        /// The sighting was malformed.
        Invalid = "invalid",
        /// The check was recorded without some of its metrics.
        InvalidMetric = "invalid_metric",
    }
}

impl Default for Sightings {
    fn default() -> Self {
        let dropped_by_label = Family::<_, Counter>::default();
        let dropped = DropReason::ALL.map(|reason| dropped_by_label.get_or_create(&[("reason", reason.as_str())]).clone());
        Self {
            recent: ArcSwap::default(),
            intervals: ArcSwap::default(),
            queue: SightingQueue::default(),
            dropped,
            dropped_by_label,
        }
    }
}

impl Sightings {
    /// Registers the metrics.
    pub fn register_metrics(&self, registry: &mut Registry) {
        registry.register(
            "tidegate_sightings_dropped",
            "Checks that were not recorded, by reason",
            self.dropped_by_label.clone(),
        );
        registry.register(
            "tidegate_sightings_queued_bytes",
            "Memory of sightings that wait for delivery",
            self.queue.bytes.clone(),
        );
    }

    /// Records a check that was decided on `catalog` at `at`, unless it is suppressed or dropped.
    pub fn record(
        &self,
        catalog: &Catalog,
        (request, updater): (&Request<'_>, Option<Updater>),
        outcome: CheckOutcome<'_>,
        token: &DeviceToken,
        at: Timestamp,
    ) {
        let (offered, queued_in) = (outcome.offered(), outcome.queued_in());
        let Some(device) = request.device.filter(|device| !device.is_empty()) else { return };
        let suppression = self.intervals.load().suppression(request);
        let mut hasher = DefaultHasher::new();
        // With the token, so that an unauthenticated check cannot suppress the device's own.
        (request.product, device, token).hash(&mut hasher);
        let sender = hasher.finish();
        request.attributes.iter().filter(|(name, _)| !metrics::is_metric(name)).for_each(|pair| pair.hash(&mut hasher));
        (request.tags, request.release, request.bundle, request.version, offered, queued_in, suppression.context)
            .hash(&mut hasher);
        (request.security_epoch, request.group, updater.map(|it| it as u8)).hash(&mut hasher);
        let (recent, content) = (self.recent.load(), hasher.finish());
        let mut lookup = recent.lookup(sender, content, at);
        // The node that records the sighting verifies its credential, off the path of the check.
        let screened = LazyCell::new(|| screen(catalog, request.product, device, token));
        // A discarded check is remembered as another one, so that it does not suppress the first that is admitted.
        if !matches!(lookup.novelty, Novelty::Repeat { .. }) && screened.is_err() {
            lookup = recent.lookup(sender, !content, at);
        }
        // Retries of an installation may be faster than the device's routine, so they must not shorten a known interval.
        let is_waiting = outcome != CheckOutcome::Idle && (offered.is_none() || !lookup.is_regular());
        let measured = lookup.measure(outcome == CheckOutcome::Idle, is_waiting, suppression.advised, at);
        let (priority, confirmations) = match lookup.novelty {
            Novelty::First => (Priority::High, 0),
            Novelty::Changed => (Priority::High, SIGHTING_CONFIRMATIONS),
            Novelty::Repeat { age, confirmations } => {
                let interval =
                    if confirmations > 0 { suppression.interval.min(SIGHTING_REPEAT_SHORT) } else { suppression.interval };
                let has_metrics = || request.attributes.iter().any(|(name, _)| metrics::is_metric(name));
                let is_sampled = suppression.with_metrics.is_some_and(|interval| age >= interval && has_metrics());
                let may_install = outcome != CheckOutcome::Idle && suppression.if_waiting.is_some_and(|interval| age >= interval);
                let is_due = age > Span::ZERO && (offered.is_some() || age >= interval || is_sampled || may_install);
                // The first measurement must survive a restart, and serve the nodes that have seen fewer checks.
                if !is_due && !measured.is_some_and(|measured| measured.is_new) {
                    return;
                }
                (Priority::Low, confirmations.saturating_sub(is_due.into()))
            }
        };
        let (priority, confirmations) = match *screened {
            Ok(()) => (priority, confirmations),
            // It takes no slot, so its first check after a registration is recorded.
            Err(Discard::UnknownDevice) => return self.count_dropped(DropReason::UnknownDevice, 1),
            // A node decides and counts these. They are repeated soon, because an operator may accept the credential.
            Err(Discard::Unauthenticated(_) | Discard::Decommissioned) => (Priority::Low, 1),
        };
        match (self.queue.has_room(priority), priority) {
            (true, _) => {
                // The table forgets a device that checks rarely. The gaps between its sightings then count instead.
                let may_poll = is_waiting && lookup.novelty != Novelty::First;
                let interval = measured.map(|it| it.interval).or(may_poll.then_some(Span::ZERO));
                let mut sighting = sighting(request, outcome, token, at, interval);
                sighting.protocol = updater.map(|it| it.as_str().to_owned()).unwrap_or_default();
                sighting.attributes.extend(lookup.keeps_changing().then(|| (CHANGING_ATTRIBUTE.to_owned(), String::new())));
                self.queue.push(&sighting);
                let reported = request.attributes.iter().filter(|(name, _)| metrics::is_metric(name));
                if reported.clone().count() > metrics::read(reported.copied()).count() {
                    self.count_dropped(DropReason::InvalidMetric, 1);
                }
                lookup.store(confirmations);
            }
            (false, Priority::High) => self.count_dropped(DropReason::QueueFull, 1),
            (false, Priority::Low) => self.count_dropped(DropReason::Backlog, 1),
        }
    }

    /// Queues all sightings of a downstream edge, or none if there is a backlog. Then that edge keeps them.
    #[must_use]
    pub fn try_enqueue(&self, sightings: Vec<Sighting>, now: Timestamp) -> bool {
        if !sightings.is_empty() && !self.queue.has_room(Priority::Low) {
            return false;
        }
        let earliest_ms = now.as_millis().saturating_sub_unsigned(UNDATED_SIGHTING_AGE_MAX.as_millis());
        for sighting in sightings {
            // Older edges send no time. After a long wait in the queue, such a check could be taken for a rollback.
            self.queue.push(&Sighting { checked_at_ms: sighting.checked_at_ms.or(Some(earliest_ms)), ..sighting });
        }
        true
    }

    /// Makes the next check of every device count as its first, because earlier ones may have been refused.
    pub fn forget_recent(&self) {
        self.recent.store(Arc::default());
    }

    /// Counts checks that were not recorded.
    pub fn count_dropped(&self, reason: DropReason, count: usize) {
        self.dropped[reason as usize].inc_by(count as u64);
    }

    /// Delivers the queue with `send`, as fast as it confirms batches. `current` returns the newest snapshot and the decision time.
    /// Never returns, and can be canceled without a loss.
    pub async fn run<F: Future<Output = Delivery>>(
        &self,
        current: impl Fn() -> Option<(Snapshot, Timestamp)>,
        send: impl Fn(Vec<Sighting>) -> F,
    ) {
        let deliver = async {
            let mut ticks = ticks();
            loop {
                ticks.tick().await;
                self.drain(&send).await;
            }
        };
        tokio::join!(self.maintain(current), deliver);
    }

    /// Delivers what is left at shutdown, within [`SIGHTINGS_FLUSH_TIMEOUT`]. Call it after the last check.
    pub async fn flush<F: Future<Output = Delivery>>(&self, send: impl Fn(Vec<Sighting>) -> F) {
        let attempts = async {
            for _ in 0..SIGHTINGS_FLUSH_ATTEMPTS {
                if self.drain(&send).await {
                    return true;
                }
                tokio::time::sleep(SIGHTINGS_FLUSH_RETRY_DELAY).await;
            }
            false
        };
        if tokio::time::timeout(SIGHTINGS_FLUSH_TIMEOUT, attempts).await != Ok(true) {
            tracing::warn!(bytes = self.queue.bytes.get(), "dropped undelivered sightings at shutdown");
        }
    }

    /// Returns false if a batch failed.
    async fn drain<F: Future<Output = Delivery>>(&self, send: &impl Fn(Vec<Sighting>) -> F) -> bool {
        let drained = self.queue.drain(send).await;
        self.count_dropped(DropReason::Invalid, drained.rejected);
        drained.is_complete
    }

    /// Follows the catalog, and keeps room in the table.
    async fn maintain(&self, current: impl Fn() -> Option<(Snapshot, Timestamp)>) {
        let slot_age_max = Span::from_millis(SIGHTING_REFRESH_MAX.as_millis() / SIGHTING_REPEATS_PER_REFRESH);
        let (mut ticks, mut next_index_round) = (ticks(), 0);
        for round in 0..usize::MAX {
            ticks.tick().await;
            let Some((snapshot, now)) = current() else { continue };
            if round >= next_index_round && !self.intervals.load().is_of(&snapshot) {
                self.intervals.store(Arc::new(SightingIntervals::of(&snapshot)));
                next_index_round = round + SIGHTING_INDEX_TICKS;
            }
            let recent = self.recent.load_full();
            recent.expire(round, slot_age_max, now);
            if let Some(grown) = recent.grown() {
                self.recent.store(Arc::new(grown));
            }
        }
    }
}

fn ticks() -> tokio::time::Interval {
    let mut ticks = tokio::time::interval(SIGHTINGS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

fn sighting(
    request: &Request<'_>,
    outcome: CheckOutcome<'_>,
    token: &DeviceToken,
    at: Timestamp,
    interval: Option<Span>,
) -> Sighting {
    let reported = request
        .attributes
        .iter()
        .rev()
        .filter(|(name, _)| ![INTERVAL_ATTRIBUTE, CHANGING_ATTRIBUTE, QUEUED_ATTRIBUTE].contains(name));
    let reported = reported.copied().chain(outcome.queued_in().map(|cohort| (QUEUED_ATTRIBUTE, cohort)));
    let measured = interval.map(|interval| (INTERVAL_ATTRIBUTE.to_owned(), interval.as_millis().to_string()));
    Sighting {
        product: request.product.to_owned(),
        device: request.device.unwrap_or_default().to_owned(),
        attributes: reported.map(|(name, value)| (name.to_owned(), value.to_owned())).chain(measured).collect(),
        tags: request.tags.iter().map(|tag| (*tag).to_owned()).collect(),
        release: request.release.unwrap_or_default().to_owned(),
        bundle: request.bundle.unwrap_or_default().to_owned(),
        version: request.version.unwrap_or_default().to_owned(),
        offered: outcome.offered().unwrap_or_default().to_owned(),
        authorization: token.expose().to_owned(),
        checked_at_ms: Some(at.as_millis()),
        protocol: String::new(),
        security_epoch: request.security_epoch,
        group: request.group.map(u32::from),
    }
}
