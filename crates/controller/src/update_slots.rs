//! Grants and frees the [update slots](tidegate_model::update_slots) of the cohorts that are under `max_unavailable`.
//!
//! A node or edge marks the sighting of a device that lacks only a slot. So slots go to devices that are online and can use them, whether
//! for a rollout, a completed release or a rollback.

mod holder;

use std::collections::{BTreeMap, BTreeSet};

use imbl::OrdMap;
use tidegate_fleet::FleetState;
use tidegate_model::update_slots::{HOLD_PREFIX, hold_id, holders, limit};
use tidegate_model::{
    Catalog, Command, DeviceKey, HoldId, HoldKind, HoldScope, HoldSpec, MaxUnavailable, Policy, Release, ReleaseId, Selector,
    Stored, Timestamp,
};

use self::holder::Holder;
use crate::batch;
use crate::diff::changed_keys;
use crate::ledgers::{Coverage, Ledgers};
use crate::limits::UPDATE_SLOT_COOLDOWN;

/// The hold ended long ago, so that it blocks nothing.
const HOLD_PERIOD: (Timestamp, Timestamp) = (Timestamp::from_secs(946_684_800), Timestamp::from_secs(946_684_801));
/// Devices that status names.
const NAMES_MAX: usize = 5;

/// The slots of all cohorts. A new leader starts their times again.
#[derive(Clone, Default)]
pub(crate) struct UpdateSlots {
    policies: OrdMap<ReleaseId, std::sync::Arc<Stored<Policy>>>,
    /// The releases whose policies have a limit.
    limited: BTreeSet<ReleaseId>,
    cohorts: BTreeMap<HoldId, CohortSlots>,
}

#[derive(Clone, Default)]
struct CohortSlots {
    /// When each holder got its slot.
    granted: BTreeMap<DeviceKey, Timestamp>,
    /// Former holders, whose slots stay empty for now.
    cooling: BTreeMap<DeviceKey, Cooling>,
    /// Queued devices that have missed a turn, and when they get another.
    missed: BTreeMap<DeviceKey, Timestamp>,
    next_due: Option<Timestamp>,
}

#[derive(Clone, Copy)]
struct Cooling {
    granted_at: Timestamp,
    until: Timestamp,
    was_offered: bool,
}

impl UpdateSlots {
    /// The changes of the holders that are due.
    pub(crate) fn due(&mut self, catalog: &Catalog, fleet_state: &FleetState, ledgers: &Ledgers, now: Timestamp) -> Vec<Command> {
        for id in changed_keys(&self.policies, catalog.policies()) {
            let mut gates = catalog.policies().get(id).into_iter().flat_map(|it| &it.body.stages).flat_map(|stage| &stage.gate);
            if gates.any(|gate| gate.max_unavailable.is_some()) {
                self.limited.insert(id.clone())
            } else {
                self.limited.remove(id)
            };
        }
        self.policies = catalog.policies().clone();
        let (mut before, mut commands) = (std::mem::take(&mut self.cohorts), Vec::new());
        for latest in self.limited.iter().filter_map(|id| catalog.releases().get(id)).map(|stored| &stored.body) {
            let Some(limit) = limit(catalog, latest) else { continue };
            let hold = hold_id(&latest.product, &latest.cohort);
            let Some(mut slots) = (!self.cohorts.contains_key(&hold)).then(|| before.remove(&hold).unwrap_or_default()) else {
                continue;
            };
            let current = holders(catalog, &hold).cloned().unwrap_or_default();
            let count = limit.of(devices(catalog, fleet_state, ledgers, latest));
            let wanted = slots.assign(catalog, fleet_state, latest, &current, count, now);
            commands.extend((wanted != current).then(|| store(&hold, latest, limit, wanted)));
            self.cohorts.insert(hold, slots);
        }
        let first = HoldId::new(&format!("{HOLD_PREFIX}0")).expect("letters, digits and dashes");
        let stored = catalog.holds().range(first..).take_while(|(id, _)| id.as_str().starts_with(HOLD_PREFIX));
        let unused = stored.filter(|(id, hold)| hold.body.until == Some(HOLD_PERIOD.1) && !self.cohorts.contains_key(*id));
        commands.extend(unused.map(|(id, _)| batch::delete_hold(id.clone())));
        commands
    }

    /// The devices of the release's cohort that did not use their last slot.
    pub(crate) fn missed_turns(&self, release: &Release) -> impl Iterator<Item = &DeviceKey> {
        self.cohorts.get(&hold_id(&release.product, &release.cohort)).into_iter().flat_map(|slots| slots.missed.keys())
    }

    /// When a slot may become free without a new report.
    pub(crate) fn next_due(&self, now: Timestamp) -> Option<Timestamp> {
        self.cohorts.values().filter_map(|slots| slots.next_due).filter(|at| *at > now).min()
    }
}

impl CohortSlots {
    /// The devices that should hold the `count` slots now.
    fn assign(
        &mut self,
        catalog: &Catalog,
        fleet_state: &FleetState,
        latest: &Release,
        current: &BTreeSet<DeviceKey>,
        count: u64,
        now: Timestamp,
    ) -> BTreeSet<DeviceKey> {
        let state = |key: &DeviceKey, granted_at| Holder::of(catalog, fleet_state, latest, key, granted_at, now);
        let (mut wanted, mut edges) = (BTreeSet::new(), Vec::new());
        self.granted.retain(|key, _| current.contains(key));
        self.cooling.retain(|key, cooling| now < cooling.until && !current.contains(key));
        for (key, cooling) in &self.cooling {
            let state = state(key, cooling.granted_at);
            let has_begun = matches!(state, Holder::Updating(_) | Holder::Down(None))
                || matches!(state, Holder::Offered(_)) && !cooling.was_offered;
            wanted.extend(has_begun.then(|| key.clone()));
        }
        for key in current {
            let granted_at = *self.granted.entry(key.clone()).or_insert(now);
            let state = state(key, granted_at);
            if state.keeps_slot(now) {
                wanted.insert(key.clone());
                edges.extend(state.ends_at());
            } else if !matches!(state, Holder::Finished | Holder::Down(_)) {
                let was_offered = matches!(state, Holder::Offered(_));
                self.cooling.insert(key.clone(), Cooling { granted_at, until: now.plus(UPDATE_SLOT_COOLDOWN), was_offered });
                // The longer a device has been away, the longer it waits for another turn.
                let away = fleet_state.device(&latest.product, key).map(|seen| now.since(seen.at)).unwrap_or_default();
                self.missed.insert(key.clone(), now.plus(away));
            }
        }
        let occupied = wanted.len() + self.cooling.keys().filter(|key| !wanted.contains(*key)).count();
        let free = usize::try_from(count).unwrap_or(usize::MAX).saturating_sub(occupied);
        let queue = fleet_state.queued(&latest.product, latest.cohort.as_str()).filter(|_| free > 0);
        if let Some(queue) = queue {
            let runs_on = |key: &DeviceKey| fleet_state.device(&latest.product, key).is_some_and(|seen| seen.has_pending_offer());
            self.missed.retain(|key, _| queue.contains(key) || self.cooling.contains_key(key) || runs_on(key));
            let mut again: Vec<_> =
                self.missed.iter().filter(|(key, _)| queue.contains(*key)).map(|(key, at)| (*at, key)).collect();
            again.sort_unstable();
            edges.extend(again.iter().map(|(at, _)| *at).find(|at| *at > now));
            let again = again.into_iter().take_while(|(at, _)| *at <= now).map(|(_, key)| key);
            let turns = queue.iter().filter(|key| !self.missed.contains_key(*key)).chain(again);
            wanted.extend(turns.filter(|key| !current.contains(*key) && !self.cooling.contains_key(*key)).take(free).cloned());
        }
        self.next_due = edges.into_iter().chain(self.cooling.values().map(|cooling| cooling.until)).min();
        wanted
    }
}

/// The devices to which a percentage refers: those on a release of the cohort, unless the latest one has fewer targets.
fn devices(catalog: &Catalog, fleet_state: &FleetState, ledgers: &Ledgers, latest: &Release) -> u64 {
    let is_of_cohort = |runs: &ReleaseId| catalog.releases().get(runs).is_some_and(|it| it.body.cohort == latest.cohort);
    let all = fleet_state.current_versions(&latest.product).filter(|(runs, _)| runs.is_none_or(is_of_cohort));
    let all = all.map(|(_, devices)| devices).sum::<u64>();
    // Retired devices are no capacity. They have missed their slot on the roster, or never tried the completed release.
    let attempted = || fleet_state.total_outcomes(&latest.id).attempted;
    let all = if latest.rollout.was_completed {
        let running =
            fleet_state.current_versions(&latest.product).filter(|(runs, _)| *runs == Some(&latest.id)).map(|it| it.1).sum();
        let queued = fleet_state.queued(&latest.product, latest.cohort.as_str()).map_or(0, |queue| queue.len() as u64);
        let holders = holders(catalog, &hold_id(&latest.product, &latest.cohort)).map_or(0, |all| all.len() as u64);
        all.min(attempted().max(running) + if latest.rollout.revert_to.is_some() { 0 } else { queued + holders })
    } else {
        all.saturating_sub(latest.rollout.dismissed.len() as u64)
    };
    let stages = catalog.policies().get(&latest.id).map(|policy| &policy.body.stages[..]).unwrap_or_default();
    if stages.last().is_none_or(|stage| stage.selector.is_everybody()) {
        return all;
    }
    let ledger = ledgers.get(latest).filter(|_| ledgers.coverage(latest) == Some(Coverage::All));
    // This includes blocked targets: they do not update, but they serve.
    all.min(ledger.map(|ledger| &ledger.summary().counts.stage).map_or_else(attempted, |counts| counts.known))
}

fn store(hold: &HoldId, latest: &Release, limit: MaxUnavailable, devices: BTreeSet<DeviceKey>) -> Command {
    if devices.is_empty() {
        return batch::delete_hold(hold.clone());
    }
    let scope = HoldScope::Selector(Selector { devices, ..Selector::default() });
    let spec = HoldSpec {
        from: Some(HOLD_PERIOD.0),
        until: Some(HOLD_PERIOD.1),
        reason: format!(
            "blocks nothing: it lists the devices of cohort {} that may update now (max_unavailable {limit})",
            latest.cohort
        ),
        ..HoldSpec::new(hold.clone(), latest.product.clone(), scope, HoldKind::OptOut)
    };
    batch::apply_hold(spec)
}

/// The holders that will not free their slots by themselves, and the number of all holders.
fn down<'c>(catalog: &'c Catalog, fleet_state: &FleetState, latest: &Release, now: Timestamp) -> (Vec<&'c DeviceKey>, usize) {
    let all = holders(catalog, &hold_id(&latest.product, &latest.cohort));
    let is_down = |key: &&DeviceKey| Holder::of(catalog, fleet_state, latest, key, now, now) == Holder::Down(None);
    (all.into_iter().flatten().filter(is_down).collect(), all.map_or(0, BTreeSet::len))
}

/// Whether devices that are down hold all slots of the release's cohort.
pub(crate) fn is_stuck(catalog: &Catalog, fleet_state: &FleetState, release: &Release, now: Timestamp) -> bool {
    let latest = tidegate_model::continuous::latest(catalog, release);
    let (down, holders) = down(catalog, fleet_state, latest, now);
    holders > 0 && down.len() == holders
}

/// When the next holder of the release's cohort will be down, unless it reports.
pub(crate) fn next_down_at(catalog: &Catalog, fleet_state: &FleetState, release: &Release, now: Timestamp) -> Option<Timestamp> {
    let latest = tidegate_model::continuous::latest(catalog, release);
    let all = limit(catalog, latest).and_then(|_| holders(catalog, &hold_id(&latest.product, &latest.cohort)))?;
    let silent_at =
        |key| if let Holder::Updating(at) = Holder::of(catalog, fleet_state, latest, key, now, now) { Some(at) } else { None };
    all.iter().filter_map(silent_at).min()
}

/// Whether all slots are held by devices that went down on their way back from `bad`.
pub(crate) fn is_stuck_going_back(catalog: &Catalog, fleet_state: &FleetState, bad: &Release, now: Timestamp) -> bool {
    let Some(holders) = holders(catalog, &hold_id(&bad.product, &bad.cohort)) else { return false };
    let was_sent_back = |key| fleet_state.device(&bad.product, key).is_some_and(|seen| seen.offered == bad.rollout.revert_to);
    holders.iter().all(was_sent_back) && is_stuck(catalog, fleet_state, bad, now)
}

/// The hold with the slots, if the release limits its cohort and devices wait behind others that are down.
pub(crate) fn stuck_hold(catalog: &Catalog, fleet_state: &FleetState, latest: &Release, now: Timestamp) -> Option<HoldId> {
    limit(catalog, latest).and(fleet_state.queued(&latest.product, latest.cohort.as_str()))?;
    is_stuck(catalog, fleet_state, latest, now).then(|| hold_id(&latest.product, &latest.cohort))
}

/// The slots of the cohort in one line, if the release limits it.
pub(crate) fn describe(
    catalog: &Catalog,
    fleet_state: &FleetState,
    ledgers: &Ledgers,
    latest: &Release,
    now: Timestamp,
) -> Option<String> {
    let limit = limit(catalog, latest)?;
    let slots = limit.of(devices(catalog, fleet_state, ledgers, latest));
    let (down, holders) = down(catalog, fleet_state, latest, now);
    let queued = fleet_state.queued(&latest.product, latest.cohort.as_str()).map_or(0, |queue| queue.len());
    let mut line = format!("max_unavailable {limit}: {} of {slots} updating, {queued} queued", holders - down.len());
    if !down.is_empty() {
        let names: Vec<_> = down.iter().take(NAMES_MAX).map(|key| key.as_str()).collect();
        let (names, hold) = (names.join(", "), hold_id(&latest.product, &latest.cohort));
        line += &format!(", {} down since their update ({names}). To free all slots: tidegate delete hold {hold}", down.len());
    }
    Some(line)
}
