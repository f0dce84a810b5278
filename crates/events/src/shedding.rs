//! Refuses the reports of a product that nears its quota. `tidegate_controller::Shedding` has the levels.
//!
//! The node that receives a request decides, so that one product's refusal does not affect a batch with other products. So a quota can be
//! exceeded by the requests in flight.

use std::collections::{BTreeMap, BTreeSet};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use prost::Message as _;
use tidegate_controller::{Shedding, quota_percent};
use tidegate_fleet::register_owner;
use tidegate_fleet::{Event, EventKind, FleetState, Sighting};
use tidegate_gateway::event_rules::EventPriority;
use tidegate_machine::State;
use tidegate_model::{DeviceKey, ProductId, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::storage::v1::{RebootGroup, RegisterWrite};
use tidegate_replica::{RequestError, Result};

use crate::discard_counter;
use crate::limits::{
    OUTCOME_GROWTH_BYTES, QUOTA_OVERRUN_PERCENT, ROW_GROWTH_BYTES, SHARED_REGISTERS_BYTES_MAX, SHED_SUCCESSES_PERCENT,
    SLICE_OVERRUN_PERCENT,
};

/// The register of the group that FleetLock clients use unless they are configured otherwise.
const DEFAULT_REBOOT_GROUP: &str = "reboot/default";

/// Counts what this node has refused, by product and kind.
#[derive(Default)]
pub(crate) struct ShedCounter(Family<[(&'static str, String); 2], Counter>);

impl ShedCounter {
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register("tidegate_fleet_shed", "Device reports refused because of a fleet quota", self.0.clone());
    }

    fn count(&self, product: &str, kind: &str, reports: usize) {
        self.0.get_or_create(&[("product", product.to_owned()), ("kind", kind.to_owned())]).inc_by(reports as u64);
    }
}

/// The events of one request that are not stored yet.
///
/// A request that could take its product far past a level is stored in slices, until the level is reached. Refusing it as a whole would
/// leave the usage below the level: no hold would be set, and a sender that cannot split it would never get through.
pub(crate) struct PendingEvents {
    events: Vec<(InstallEvent, Event)>,
    /// The most important event of each product decides for all its events.
    priorities: BTreeMap<ProductId, EventPriority>,
}

impl PendingEvents {
    pub(crate) fn new(events: Vec<(InstallEvent, Event)>) -> Self {
        let mut priorities = BTreeMap::new();
        for run in events.chunk_by(|one, next| one.1.product == next.1.product) {
            let highest = priorities.entry(run[0].1.product.clone()).or_insert(EventPriority::Heartbeat);
            *highest = EventPriority::of(run.iter().map(|(event, _)| event)).max(*highest);
        }
        Self { events, priorities }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Takes the events to store next, at least one of each product that is left. Fails if a product has room for none.
    pub(crate) fn next_slice(
        &mut self,
        state: &State,
        fleet_state: &FleetState,
        at: Timestamp,
        shed: &ShedCounter,
    ) -> Result<Vec<InstallEvent>> {
        let mut is_taken = vec![false; self.events.len()];
        for (product, priority) in &self.priorities {
            let part = self.events.iter().map(|(_, event)| event).enumerate().filter(|(_, event)| event.product == *product);
            let part: Vec<(usize, &Event)> = part.collect();
            let room = Room::of(state, fleet_state, product);
            let fitting = room.select(*priority, &part, |event| ends_attempt(state, fleet_state, event, at));
            if fitting.is_empty() && !part.is_empty() {
                let kind = match priority {
                    EventPriority::Heartbeat => "heartbeat",
                    EventPriority::Progress => "report",
                    EventPriority::Failure => "failure",
                };
                shed.count(product.as_str(), kind, part.len());
                return Err(RequestError::QuotaFull(product.to_string()));
            }
            fitting.into_iter().for_each(|index| is_taken[index] = true);
        }
        let mut is_taken = is_taken.into_iter();
        Ok(self.events.extract_if(.., |_| is_taken.next() == Some(true)).map(|(event, _)| event).collect())
    }
}

/// A product's size and quota.
#[derive(Clone, Copy)]
struct Room {
    bytes: u64,
    quota_bytes: u64,
}

impl Room {
    fn of(state: &State, fleet_state: &FleetState, product: &ProductId) -> Self {
        Self { bytes: fleet_state.usage(product).bytes, quota_bytes: state.fleet_limits(product).quota_bytes }
    }

    fn admits(self, priority: EventPriority) -> bool {
        let refused_from = match priority {
            EventPriority::Heartbeat => Shedding::Heartbeats,
            EventPriority::Progress => Shedding::Reports,
            EventPriority::Failure => Shedding::Failures,
        };
        Shedding::at(self.bytes, self.quota_bytes) < refused_from
    }

    /// Whether it admits the success of a recorded attempt.
    const fn admits_success(self) -> bool {
        self.bytes < self.share(SHED_SUCCESSES_PERCENT)
    }

    const fn share(self, percent: u64) -> u64 {
        self.quota_bytes.saturating_mul(percent) / 100
    }

    /// The indexes of those events of the product that may be stored at once.
    fn select(self, priority: EventPriority, events: &[(usize, &Event)], ends_attempt: impl Fn(&Event) -> bool) -> Vec<usize> {
        if self.admits(priority) {
            // A failure report carries its whole request.
            let level = if priority == EventPriority::Failure { u64::MAX } else { priority.share_of(self.quota_bytes) };
            return self.fill(level, events.iter());
        }
        if !self.admits_success() {
            return Vec::new();
        }
        // A success carries only the events of its own device.
        let devices: BTreeSet<&DeviceKey> =
            events.iter().filter(|(_, event)| ends_attempt(event)).map(|(_, event)| &event.device).collect();
        self.fill(self.share(SHED_SUCCESSES_PERCENT), events.iter().filter(|(_, event)| devices.contains(&event.device)))
    }

    /// The indexes of the first events, which end close to `level` bytes even if each adds a device and an attempt.
    fn fill<'a>(self, level: u64, events: impl Iterator<Item = &'a (usize, &'a Event)>) -> Vec<usize> {
        let (mut bytes, end) = (self.bytes, level.saturating_add(self.share(SLICE_OVERRUN_PERCENT)));
        let fits = |(_, event): &&(usize, &Event)| {
            let before = bytes;
            bytes += OUTCOME_GROWTH_BYTES + 2 * row_bytes(event);
            before <= end
        };
        events.take_while(fits).map(|(index, _)| *index).collect()
    }
}

/// Whether the event is a success that ends a recorded attempt.
fn ends_attempt(state: &State, fleet_state: &FleetState, event: &Event, at: Timestamp) -> bool {
    Shedding::Reports.admits_success(state.catalog(), fleet_state, event, at)
}

/// About what a new device or attempt takes.
fn row_bytes(event: &Event) -> u64 {
    ROW_GROWTH_BYTES + event.device.as_str().len() as u64
}

/// The leader's check of forwarded events, in case the forwarding node's evidence is far behind.
pub(crate) fn is_far_over_quota(state: &State, fleet_state: &FleetState, events: &[InstallEvent]) -> bool {
    let products =
        events.chunk_by(|one, next| one.product == next.product).filter_map(|run| ProductId::new(&run[0].product).ok());
    products.into_iter().any(|product| quota_percent(state, fleet_state, &product) >= QUOTA_OVERRUN_PERCENT)
}

/// Refuses a write that its product has no room for. Clients name their reboot groups, so the shared registers have a limit too.
/// Their refusal names no product.
pub(crate) fn check_register(state: &State, fleet_state: &FleetState, write: &RegisterWrite, shed: &ShedCounter) -> Result<()> {
    let owner = register_owner(&write.key);
    let is_admitted = match &owner {
        Some(product) => Shedding::of(state, fleet_state, product).admits_register(fleet_state, &write.key, &write.value),
        None => fleet_state.shared_bytes() < SHARED_REGISTERS_BYTES_MAX || is_reserved(write),
    };
    if !is_admitted {
        let product = owner.as_ref().map_or("", ProductId::as_str);
        shed.count(product, "register", 1);
        return Err(RequestError::QuotaFull(product.to_owned()));
    }
    Ok(())
}

/// Whether a write to a shared register always has room, because clients cannot add such registers. Only operators set `slots`.
fn is_reserved(write: &RegisterWrite) -> bool {
    write.expected_revision > 0
        || write.key.starts_with(discard_counter::KEY_PREFIX)
        || write.key.starts_with(tidegate_model::Enrolment::REGISTERS)
        || write.key == DEFAULT_REBOOT_GROUP
        || RebootGroup::decode(&write.value[..]).is_ok_and(|group| group.slots > 0)
}

/// Admits the sightings of one batch and the events that they imply, on the leader.
pub(crate) struct SightingBudget<'a> {
    state: &'a State,
    fleet_state: &'a FleetState,
    shed: &'a ShedCounter,
    /// The size of each product, including what was admitted so far.
    bytes: BTreeMap<ProductId, u64>,
}

impl<'a> SightingBudget<'a> {
    pub(crate) const fn new(state: &'a State, fleet_state: &'a FleetState, shed: &'a ShedCounter) -> Self {
        Self { state, fleet_state, shed, bytes: BTreeMap::new() }
    }

    /// Whether to record a sighting. Without room, a known device keeps its previous attributes, and a new one is refused.
    pub(crate) fn admit(&mut self, sighting: &mut Sighting) -> bool {
        let product = &sighting.product;
        // It was admitted before its product was deleted.
        if self.state.catalog().products().get(product).is_none() {
            return false;
        }
        let bytes = self.bytes.entry(product.clone()).or_insert_with(|| self.fleet_state.usage(product).bytes);
        let growth = self.fleet_state.growth(sighting);
        if growth == 0 || Shedding::at(*bytes, self.state.fleet_limits(product).quota_bytes) < Shedding::Reports {
            *bytes += growth;
            return true;
        }
        self.shed.count(product.as_str(), "sighting", 1);
        let Some(Sighting { attributes, tags, .. }) = self.fleet_state.last_sighting(product, &sighting.device) else {
            return false;
        };
        (sighting.attributes, sighting.tags) = (attributes, tags);
        true
    }

    /// Whether to record an inferred success or rollback. It has the level of a reported one, so that a gate does not count successes while
    /// failure reports are refused. A later sighting repeats a refused one.
    pub(crate) fn admit_inferred(&mut self, event: &Event, at: Timestamp) -> bool {
        let stored = Room::of(self.state, self.fleet_state, &event.product);
        let bytes = self.bytes.entry(event.product.clone()).or_insert(stored.bytes);
        let room = Room { bytes: *bytes, ..stored };
        let (is_admitted, new_row_bytes) = if event.kind != EventKind::Succeeded {
            (room.admits(EventPriority::Failure), 0)
        } else if ends_attempt(self.state, self.fleet_state, event, at) {
            (room.admits_success(), 0)
        } else {
            (room.admits(EventPriority::Progress), row_bytes(event))
        };
        if is_admitted {
            *bytes += OUTCOME_GROWTH_BYTES + new_row_bytes;
        } else {
            self.shed.count(event.product.as_str(), "inferred", 1);
        }
        is_admitted
    }
}
