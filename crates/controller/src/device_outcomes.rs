//! Install outcomes of a release, grouped by stage, attribute and previous release.

use std::collections::BTreeMap;

use tidegate_eligibility::Membership;
use tidegate_fleet::Ending;
use tidegate_fleet::attempt::Attempt;
use tidegate_fleet::census::silent_after;
use tidegate_fleet::join::join;
use tidegate_fleet::known::Loaded;
use tidegate_fleet::known_devices::value_of;
use tidegate_fleet::tables::Phase;
use tidegate_fleet::tally::{Group, State, Tally};
use tidegate_fleet::{FleetState, Seen};
use tidegate_model::{Catalog, DeviceKey, Product, ReleaseId, Timestamp};

use crate::contact::Contact;
use crate::engine::{Habits, Offer, Standing, Timing, WeakProof};
use crate::ledgers::Ledgers;
use crate::limits::TALLY_EXACT_DEVICES_MAX;
use crate::rollout_view::RolloutView;

/// Outcomes of one group. Each device counts once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutcomeCounts {
    /// The stage that was open at their first report, if any.
    pub stage: Option<String>,
    /// Value of the attribute; empty: they have none.
    pub value: String,
    /// The previous release, if reported.
    pub before: Option<ReleaseId>,
    /// Devices that were offered the release, and have not begun.
    pub offered: u64,
    /// Devices that download it, or have failed to and try again.
    pub downloading: u64,
    /// Devices that install it, or restart into it.
    pub installing: u64,
    /// Devices that run it.
    pub succeeded: u64,
    /// Devices that could not install it or, under a sequential test, crash repeatedly.
    pub failed: u64,
    /// Devices that rolled back locally.
    pub rolled_back: u64,
    /// Devices that went silent without reporting an outcome, or before they had proven their success. While the rollout is
    /// held, also the sampled ones that have stopped checking since.
    pub silent: u64,
}

/// Install outcomes of a release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceOutcomes {
    /// Sorted by stage, value and previous release.
    pub counts: Vec<OutcomeCounts>,
    /// Failure code, number of reports, and whether it is a new problem.
    pub codes: Vec<(String, u64, bool)>,
}

/// Counts the devices of a release at `now`; `None` if there is no such release. With an `attribute`, this reads all devices.
#[must_use]
pub fn count_outcomes(
    catalog: &Catalog,
    fleet_state: &FleetState,
    release: &ReleaseId,
    attribute: Option<&str>,
    now: Timestamp,
) -> Option<DeviceOutcomes> {
    let view = RolloutView::of(catalog, catalog.releases().get(release)?);
    let mut table = Table { held: view.rollout().held().map(|_| &view), ..Table::of(catalog, fleet_state, &view, now)? };
    if attribute.is_none() && fleet_state.usage(&table.product.id).devices > TALLY_EXACT_DEVICES_MAX {
        table.add_counters();
    } else {
        table.weak_proof = table.held.and(table.timing).and_then(|_| weak_proof(catalog, fleet_state, release, now));
        table.add_devices(attribute);
    }
    table.add_evicted();
    let stage = |index: u32| Some(view.policy.stages.get(usize::try_from(index).ok()?)?.name.clone());
    let named = table.counts.into_iter().map(|((index, value, before), counted)| OutcomeCounts {
        stage: index.and_then(stage),
        value,
        before,
        ..counted
    });
    Some(DeviceOutcomes { counts: named.collect(), codes: fleet_state.all_codes(release) })
}

/// Like [`count_outcomes`], but always from counters, which notice silence later. The groups are not named.
pub(crate) fn estimate_outcomes(
    catalog: &Catalog,
    fleet_state: &FleetState,
    release: &ReleaseId,
    now: Timestamp,
) -> Option<Vec<OutcomeCounts>> {
    let view = RolloutView::of(catalog, catalog.releases().get(release)?);
    let mut table = Table::of(catalog, fleet_state, &view, now)?;
    table.add_counters();
    Some(table.counts.into_values().collect())
}

/// What the rollout's gate makes of devices that only time has proven. Reads all devices.
fn weak_proof(catalog: &Catalog, fleet_state: &FleetState, release: &ReleaseId, now: Timestamp) -> Option<WeakProof> {
    let stored = catalog.releases().get(release)?;
    let ledgers = Ledgers::of_one(catalog, fleet_state, RolloutView::of(catalog, stored), now);
    Some(ledgers.get(&stored.body)?.summary().weak_proof)
}

/// The counts of one query, by stage, value and previous release.
struct Table<'a> {
    catalog: &'a Catalog,
    fleet_state: &'a FleetState,
    product: &'a Product,
    release: &'a ReleaseId,
    timing: Option<Timing>,
    /// The rollout, while it is held.
    held: Option<&'a RolloutView<'a>>,
    weak_proof: Option<WeakProof>,
    now: Timestamp,
    counts: BTreeMap<(Option<u32>, String, Option<ReleaseId>), OutcomeCounts>,
}

impl<'a> Table<'a> {
    fn of(catalog: &'a Catalog, fleet_state: &'a FleetState, view: &RolloutView<'a>, now: Timestamp) -> Option<Self> {
        let (release, product) = (&view.release().id, &catalog.products().get(&view.release().product)?.body);
        let timing = Timing::of(catalog, view, fleet_state, || Habits::of(catalog, fleet_state, product).learned_by(release));
        Some(Self { catalog, fleet_state, product, release, timing, held: None, weak_proof: None, now, counts: BTreeMap::new() })
    }

    fn add_counters(&mut self) {
        let (fleet_state, attempts) = (self.fleet_state, self.fleet_state.attempts_at(self.release));
        let tallies =
            attempts.map(|attempts| &attempts.tally).into_iter().chain(fleet_state.offers(&self.product.id, self.release));
        for (Group { first_in, before, state }, devices) in tallies.flat_map(Tally::iter) {
            let column = match *state {
                State::Ended(ending) => Column::Ended(ending),
                State::Open { phase, since, seen_at } => {
                    self.column(Some(&Attempt::like(phase, since)), None, Contact::default(), Some(seen_at))
                }
            };
            self.add((*first_in, String::new(), before.clone()), column, devices);
        }
        for ((first_in, before), devices) in attempts.into_iter().flat_map(|attempts| &attempts.failed_downloads) {
            let counts = self.counts.entry((*first_in, String::new(), before.clone())).or_default();
            (counts.failed, counts.downloading) = (counts.failed.saturating_sub(*devices), counts.downloading + devices);
        }
        for key in attempts.into_iter().flat_map(|attempts| &attempts.crashing) {
            self.add_device(
                key,
                fleet_state.device(&self.product.id, key).as_deref(),
                fleet_state.attempt(self.release, key).as_deref(),
                "",
            );
        }
    }

    fn add_devices(&mut self, attribute: Option<&str>) {
        let Self { catalog, fleet_state, product, release, .. } = *self;
        let membership = Membership::of(catalog, product);
        let mut count = |device: &Loaded<'_>, attempt: Option<&Attempt>| {
            let known = device.known();
            self.add_device(
                known.key,
                known.seen,
                attempt,
                value_of(&membership, &known, ran_before(known.seen, attempt), attribute),
            );
        };
        let is_offered = |seen: &Seen| seen.offered.as_ref() == Some(release) && seen.is_offer_open;
        // Both are in key order. Older builds stored attempts without a device once they had reached their limit of devices.
        let devices = Loaded::scan(catalog, fleet_state, &product.id, None);
        for pair in join(devices, fleet_state.attempts(release), |device, (key, _)| device.key.cmp(key)) {
            match pair {
                (device, Some((key, attempt))) => {
                    count(&device.unwrap_or_else(|| Loaded::find(catalog, fleet_state, &product.id, &key)), Some(&attempt));
                }
                (Some(device), None) if device.known().seen.is_some_and(is_offered) => count(&device, None),
                (_, None) => {}
            }
        }
    }

    /// Of expired attempts and forgotten devices only the totals remain. Those without an outcome count as installing.
    fn add_evicted(&mut self) {
        for (stage, totals) in
            self.fleet_state.attempts_at(self.release).into_iter().flat_map(|attempts| attempts.forgotten.iter())
        {
            let counts = self.counts.entry((stage, String::new(), None)).or_default();
            counts.succeeded += totals.succeeded;
            counts.failed += totals.failed.saturating_sub(totals.rolled_back);
            counts.rolled_back += totals.rolled_back;
            counts.installing += totals.running;
        }
    }

    fn add_device(&mut self, key: &DeviceKey, seen: Option<&Seen>, attempt: Option<&Attempt>, value: &str) {
        let before = ran_before(seen, attempt).cloned();
        let offered_at = seen.and_then(|seen| seen.offer_of(self.release));
        let is_lost = || {
            self.held.zip(seen).is_some_and(|(view, seen)| crate::contact::is_lost(self.fleet_state, view, key, seen, self.now))
        };
        let column = match self.column(attempt, offered_at, Contact::of(seen, self.release), seen.map(|seen| seen.at)) {
            Column::Ended(Ending::Succeeded) if is_lost() => Column::Silent,
            column => column,
        };
        self.add((attempt.and_then(|attempt| attempt.first_in), value.to_owned(), before), column, 1);
    }

    fn add(&mut self, row: (Option<u32>, String, Option<ReleaseId>), column: Column, devices: u64) {
        let counts = self.counts.entry(row).or_default();
        *match column {
            Column::Ended(Ending::Succeeded) => &mut counts.succeeded,
            Column::Ended(Ending::Failed) => &mut counts.failed,
            Column::Ended(Ending::RolledBack) => &mut counts.rolled_back,
            Column::Silent => &mut counts.silent,
            Column::Open(Phase::Offered) => &mut counts.offered,
            Column::Open(Phase::Downloading) => &mut counts.downloading,
            Column::Open(Phase::Installing) => &mut counts.installing,
        } += devices;
    }

    /// A sequential test takes precedence where it sees a failure that no outcome shows.
    fn column(
        &self,
        attempt: Option<&Attempt>,
        offered_at: Option<Timestamp>,
        contact: Contact,
        seen_at: Option<Timestamp>,
    ) -> Column {
        let standing =
            self.timing.map(|timing| timing.standing(attempt, Offer { at: offered_at, has_slot: false }, contact, self.now));
        let standing = standing.map(|standing| self.weak_proof.unwrap_or_default().apply(standing));
        let has_gate_failed = || self.catalog.releases().get(self.release).is_some_and(|it| it.body.rollout.gate_failed);
        let is_silent = seen_at.is_some_and(|at| at.plus(silent_after(self.product)) <= self.now);
        match attempt.and_then(|attempt| attempt.outcomes.last()).map(|outcome| outcome.ending) {
            Some(_) if attempt.is_some_and(Attempt::has_only_failed_to_download) => Column::Open(Phase::Downloading),
            Some(Ending::Succeeded) | None if standing == Some(Standing::Failed) => Column::Ended(Ending::Failed),
            // As status counts it.
            Some(Ending::Succeeded) if matches!(standing, Some(Standing::Crashed { .. })) && has_gate_failed() => {
                Column::Ended(Ending::Failed)
            }
            Some(_) if standing == Some(Standing::Missing) => Column::Silent,
            Some(ending) => Column::Ended(ending),
            // Counters know no checks, so they cannot tell that a device is missing.
            None if standing == Some(Standing::Missing) && contact.last_at.is_some() => Column::Silent,
            None if is_silent || matches!(standing, Some(Standing::Silent | Standing::Lost { .. })) => Column::Silent,
            None => Column::Open(attempt.map_or(Phase::Offered, Attempt::phase)),
        }
    }
}

#[derive(Clone, Copy)]
enum Column {
    Ended(Ending),
    Silent,
    Open(Phase),
}

/// The release from which a device updates, or would.
fn ran_before<'a>(seen: Option<&'a Seen>, attempt: Option<&'a Attempt>) -> Option<&'a ReleaseId> {
    attempt.map_or_else(|| seen?.runs.as_ref(), |attempt| attempt.before.as_ref())
}
