//! The lifecycle of a device group: admission, check, installation and report.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_distr::{Binomial, Distribution as _};
use tidegate_controller::Ages;
use tidegate_model::{Ppm, Span, Timestamp};

use crate::fleet::{Failure, Fleet, Group};

pub(crate) fn sample_binomial(rng: &mut ChaCha8Rng, count: u64, chance: f64) -> u64 {
    match Binomial::new(count, chance.clamp(0.0, 1.0)) {
        Ok(binomial) => binomial.sample(rng).min(count),
        Err(_) => 0, // The probability is NaN only for an empty group.
    }
}

/// Devices admitted together, whose checks are spread uniformly up to `until`.
#[derive(Clone, Copy, Debug)]
struct PendingChecks {
    until: Timestamp,
    left: u64,
}

/// Devices that were offered the release while one stage was open.
#[derive(Clone, Copy, Debug, Default)]
struct Batch {
    healthy: u64,
    broken: u64,
}

/// Broken devices that have counted as healthy since `since`.
#[derive(Clone, Copy, Debug)]
struct PendingRollback {
    since: Timestamp,
    count: u64,
}

/// The stage in which devices started, and the stage and result of their outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReportedState {
    pub(crate) began_in: u32,
    pub(crate) ended_in: Option<u32>,
    pub(crate) has_failed: bool,
}

/// The devices of one group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Devices {
    pub(crate) group: Group,
    /// Admitted devices, whether or not they have checked since.
    pub(crate) admitted: u64,
    /// The admitted share of positions.
    positions: f64,
    pending: Vec<PendingChecks>,
    /// By report time and starting stage.
    installing: BTreeMap<(Timestamp, u32), Batch>,
    /// Broken devices that reported success, by rollback time.
    rollbacks: BTreeMap<(Timestamp, u32, u32), PendingRollback>,
    pub(crate) reported: BTreeMap<ReportedState, u64>,
    /// Since when devices have been healthy.
    pub(crate) healthy_since: BTreeMap<Timestamp, u64>,
    pub(crate) ages: Ages,
    /// Broken, silent devices by start time and stage.
    pub(crate) silent_since: BTreeMap<(Timestamp, u32), u64>,
    /// Devices that were offered the release.
    pub(crate) reached: u64,
    /// Of these, broken devices, detected or not.
    pub(crate) harmed: u64,
}

impl Devices {
    pub(crate) fn new(group: Group) -> Self {
        Self { group, ..Self::default() }
    }

    /// Admits `count` more devices; each checks within `interval`.
    pub(crate) fn admit(&mut self, count: u64, now: Timestamp, interval: Span) {
        let count = count.min(self.group.devices - self.admitted);
        if count > 0 {
            self.admitted += count;
            self.pending.push(PendingChecks { until: now.plus(interval), left: count });
        }
    }

    /// Admits all devices whose position is within the share.
    pub(crate) fn admit_share(&mut self, share: Ppm, now: Timestamp, interval: Span, rng: &mut ChaCha8Rng) {
        let share = f64::from(share.get()) / 1e6;
        // A roster holds the lowest positions.
        let positions = self.positions.max(self.admitted as f64 / self.group.devices.max(1) as f64);
        if share > positions {
            let joining = sample_binomial(rng, self.group.devices - self.admitted, (share - positions) / (1.0 - positions));
            self.admit(joining, now, interval);
            self.positions = share;
        }
    }

    /// True while checks or reports are pending.
    pub(crate) fn is_busy(&self) -> bool {
        !(self.pending.is_empty() && self.installing.is_empty() && self.rollbacks.is_empty())
    }

    /// Simulates an interval while `stage` is open. `offers` is the background failure rate, or `None` if the group is held.
    pub(crate) fn advance(
        &mut self,
        (from, to): (Timestamp, Timestamp),
        stage: u32,
        offers: Option<f64>,
        fleet: &Fleet,
        rng: &mut ChaCha8Rng,
    ) {
        let mut offered = 0;
        for pending in &mut self.pending {
            let part = to.since(from).as_millis() as f64 / pending.until.since(from).as_millis().max(1) as f64;
            let now = if pending.until <= to { pending.left } else { sample_binomial(rng, pending.left, part) };
            pending.left -= now;
            offered += now;
        }
        self.pending.retain(|pending| pending.left > 0);
        if let Some(background) = offers {
            self.begin(offered, to, stage, background, fleet, rng);
        }
        self.report_outcomes(to, stage, fleet);
    }

    fn begin(&mut self, count: u64, now: Timestamp, stage: u32, background: f64, fleet: &Fleet, rng: &mut ChaCha8Rng) {
        if count == 0 {
            return;
        }
        let share = self.group.failing.map_or(0.0, |share| f64::from(share.get()) / 1e6);
        let broken = sample_binomial(rng, count, share);
        // Background failures are immediate and do not count as harm.
        let unrelated = sample_binomial(rng, count - broken, background);
        self.reached += count;
        self.harmed += broken;
        let is_silent = fleet.failure == Failure::Silent;
        let batch = self.installing.entry((now.plus(fleet.install_in), stage)).or_default();
        batch.healthy += count - broken - unrelated;
        if is_silent {
            *self.silent_since.entry((now, stage)).or_default() += broken;
            *self.reported.entry(ReportedState { began_in: stage, ended_in: None, has_failed: false }).or_default() += broken;
        } else {
            batch.broken += broken;
        }
        *self.reported.entry(ReportedState { began_in: stage, ended_in: Some(stage), has_failed: true }).or_default() +=
            unrelated;
    }

    fn report_outcomes(&mut self, now: Timestamp, stage: u32, fleet: &Fleet) {
        while let Some(entry) = self.installing.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, began_in), Batch { healthy, broken }) = entry.remove_entry();
            let ending = |has_failed| ReportedState { began_in, ended_in: Some(stage), has_failed };
            if let Failure::After(after) = fleet.failure {
                *self.reported.entry(ending(false)).or_default() += healthy + broken;
                *self.healthy_since.entry(now).or_default() += broken;
                self.ages.add_installed(now, broken.cast_signed());
                let rollbacks =
                    self.rollbacks.entry((now.plus(after), began_in, stage)).or_insert(PendingRollback { since: now, count: 0 });
                rollbacks.count += broken;
            } else {
                *self.reported.entry(ending(false)).or_default() += healthy;
                *self.reported.entry(ending(true)).or_default() += broken;
            }
            *self.healthy_since.entry(now).or_default() += healthy;
            self.ages.add_installed(now, healthy.cast_signed());
        }
        while let Some(entry) = self.rollbacks.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, began_in, ended_in), PendingRollback { since, count }) = entry.remove_entry();
            self.ages.add_failed(now.since(since), count.cast_signed());
            self.healthy_since.entry(since).and_modify(|healthy| *healthy = healthy.saturating_sub(count));
            let before =
                self.reported.entry(ReportedState { began_in, ended_in: Some(ended_in), has_failed: false }).or_default();
            *before = before.saturating_sub(count);
            *self.reported.entry(ReportedState { began_in, ended_in: Some(stage), has_failed: true }).or_default() += count;
        }
    }

    /// Devices of this stage that have not reported yet, excluding silent ones.
    pub(crate) fn installing(&self, stage: u32) -> u64 {
        self.installing
            .iter()
            .filter(|((_, began_in), _)| *began_in == stage)
            .map(|(_, batch)| batch.healthy + batch.broken)
            .sum()
    }

    /// The next instant at which devices will have been healthy for the soak.
    pub(crate) fn next_soaked(&self, soak: Span, now: Timestamp) -> Option<Timestamp> {
        self.healthy_since.keys().map(|since| since.plus(soak)).find(|at| *at > now)
    }

    /// Devices that have been healthy for the soak.
    pub(crate) fn healthy_for(&self, soak: Span, now: Timestamp) -> u64 {
        self.healthy_since.iter().take_while(|(since, _)| since.plus(soak) <= now).map(|(_, count)| count).sum()
    }
}
