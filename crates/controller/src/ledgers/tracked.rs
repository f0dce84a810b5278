//! A ledger, and which devices it has counted so far.

use std::collections::BTreeSet;

use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::index::min_key;
use tidegate_fleet::known::Loaded;
use tidegate_model::{CohortId, DeviceKey, Release, Timestamp};

use crate::fleet::Fleet;
use crate::ledger::{Change, Claim, DeviceRow, Ledger, Rules};

/// How far a scan in key order has come.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cursor {
    /// It has passed all keys before this one.
    At(DeviceKey),
    End,
}

impl Cursor {
    pub(super) fn has_passed(&self, key: &DeviceKey) -> bool {
        self.next_key().is_none_or(|next| key < next)
    }

    pub(super) fn next_key(&self) -> Option<&DeviceKey> {
        match self {
            Self::At(key) => Some(key),
            Self::End => None,
        }
    }
}

/// The ledger counts exactly the devices that `devices` has passed, those with an attempt that `attempts` has passed, and those with a
/// reported failure that `failures` has passed.
#[derive(Clone)]
pub(super) struct Tracked {
    pub(super) ledger: Box<Ledger>,
    /// Devices outside the cohort that tried the release or are on its roster. A change to them is not found through the cohort.
    pub(super) outsiders: BTreeSet<DeviceKey>,
    pub(super) devices: Cursor,
    pub(super) attempts: Cursor,
    pub(super) failures: Cursor,
    /// Counted devices with an attempt.
    pub(super) attempted: u64,
    /// Counted devices that run the release, or have an open offer of it.
    pub(super) exposed: u64,
    /// The time up to which the ledger applies deadlines. It stands still during a grace period.
    pub(super) as_of: Timestamp,
}

impl Tracked {
    pub(super) fn new(rules: Rules, as_of: Timestamp, now: Timestamp) -> Self {
        let (ledger, start) = (Box::new(Ledger::new(rules, as_of, now)), Cursor::At(min_key()));
        let (devices, attempts, failures) = (start.clone(), start.clone(), start);
        Self { ledger, outsiders: BTreeSet::new(), devices, attempts, failures, attempted: 0, exposed: 0, as_of }
    }

    /// Starts an update at `now`.
    pub(super) fn begin(&mut self, as_of: Timestamp, now: Timestamp) {
        self.as_of = as_of;
        self.ledger.begin(as_of, now);
    }

    pub(super) fn is_complete(&self) -> bool {
        self.devices == Cursor::End
    }

    /// False if it must be rebuilt. A scan is never abandoned for lack of candidates, because the rest of it may find them.
    pub(super) fn is_usable_at(&self, now: Timestamp) -> bool {
        self.ledger.is_valid_at(now) && !(self.is_complete() && self.ledger.needs_candidates())
    }

    pub(super) fn covers(&self, key: &DeviceKey, attempt: Option<&Attempt>) -> bool {
        let is_read =
            |attempt: &Attempt| self.attempts.has_passed(key) || !attempt.failures.is_empty() && self.failures.has_passed(key);
        self.devices.has_passed(key) || attempt.is_some_and(is_read)
    }

    /// Adds or removes a device, with its cohort and its attempt.
    pub(super) fn apply(
        &mut self,
        fleet: &Fleet<'_>,
        release: &Release,
        device: &Loaded<'_>,
        cohort: Option<&CohortId>,
        attempt: Option<&Attempt>,
        change: Change,
    ) {
        let known = device.known();
        let (is_in_cohort, is_on_roster) = (cohort == Some(&release.cohort), release.rollout.admitted.contains(known.key));
        if !is_in_cohort {
            // A scan would not find any other, so it must count for nothing.
            if attempt.is_none() && !is_on_roster {
                return;
            }
            match change {
                Change::Add => self.outsiders.insert(known.key.clone()),
                Change::Remove => self.outsiders.remove(known.key),
            };
        }
        let runs = || fleet.catalog.releases().get(known.seen?.runs.as_ref()?);
        let claims_release = attempt.is_some() || known.seen.is_some_and(|seen| seen.runs.as_ref() == Some(&release.id));
        let row = DeviceRow {
            known,
            is_in_cohort,
            targeting: fleet.classify(&self.ledger.rules().targets, &known),
            attempt,
            is_stranger: claims_release && !self.ledger.rules().may_have_offered(&known, attempt, &release.rollout),
            is_on_roster,
            claim: Claim::None,
            is_dismissed: release.rollout.dismissed.contains(known.key),
            has_bundle: self.ledger.rules().has_passed && runs().is_some_and(|runs| runs.body.bundle == release.bundle),
        };
        let policy = release.rollout.late_pacing.and_then(|_| fleet.catalog.policies().get(&release.id));
        let claim = policy.map_or(Claim::None, |policy| self.ledger.rules().claim(&row, release, &policy.body));
        let row = DeviceRow { is_on_roster: self.ledger.rules().is_on_roster(&row), claim, ..row };
        self.ledger.apply(&row, change);
        let is_exposed = known.seen.filter(|_| row.is_in_cohort || attempt.is_some()).is_some_and(|seen| {
            seen.runs.as_ref() == Some(&release.id) || (seen.is_offer_open && seen.offered.as_ref() == Some(&release.id))
        });
        for (count, is_counted) in [(&mut self.exposed, is_exposed), (&mut self.attempted, attempt.is_some())] {
            match change {
                Change::Add => *count += u64::from(is_counted),
                Change::Remove => *count -= u64::from(is_counted),
            }
        }
    }
}
