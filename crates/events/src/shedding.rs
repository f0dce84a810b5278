//! Refuses the reports of a product that nears its quota. `tidegate_controller::Shedding` has the levels.
//!
//! The node that receives a request decides, so that one product's refusal does not affect a batch with other products. A request is
//! taken or refused as a whole, and so a quota can be exceeded by the requests in flight.

use std::collections::BTreeMap;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use prost::Message as _;
use tidegate_controller::health::register_owner;
use tidegate_controller::{Event, Health, Shedding, Sighting, quota_percent};
use tidegate_gateway::event_rules::EventPriority;
use tidegate_machine::State;
use tidegate_model::{ProductId, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::storage::v1::{RebootGroup, RegisterWrite};
use tidegate_replica::{RequestError, Result};

use crate::discard_counter;
use crate::limits::{QUOTA_OVERRUN_PERCENT, SHARED_REGISTERS_BYTES_MAX};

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

/// Refuses a request if any of its products refuses its part. The most important event of a part decides.
pub(crate) fn check_events(
    state: &State,
    health: &Health,
    events: &[(InstallEvent, Event)],
    at: Timestamp,
    shed: &ShedCounter,
) -> Result<()> {
    let mut parts: BTreeMap<&ProductId, Vec<&(InstallEvent, Event)>> = BTreeMap::new();
    events.iter().for_each(|event| parts.entry(&event.1.product).or_default().push(event));
    for (product, part) in parts {
        let (refused_from, kind) = match EventPriority::of(part.iter().map(|(event, _)| event)) {
            EventPriority::Heartbeat => (Shedding::Heartbeats, "heartbeat"),
            EventPriority::Progress => (Shedding::Reports, "report"),
            EventPriority::Failure => (Shedding::Failures, "failure"),
        };
        let level = Shedding::of(state, health, product);
        if level >= refused_from && !part.iter().any(|(_, event)| level.admits_success(state.catalog(), health, event, at)) {
            shed.count(product.as_str(), kind, part.len());
            return Err(RequestError::QuotaFull(product.to_string()));
        }
    }
    Ok(())
}

/// The leader's check of forwarded events, in case the forwarding node's evidence is far behind.
pub(crate) fn is_far_over_quota(state: &State, health: &Health, events: &[InstallEvent]) -> bool {
    let products =
        events.chunk_by(|one, next| one.product == next.product).filter_map(|run| ProductId::new(&run[0].product).ok());
    products.into_iter().any(|product| quota_percent(state, health, &product) >= QUOTA_OVERRUN_PERCENT)
}

/// Refuses a write that its product has no room for. Clients name their reboot groups, so the shared registers have a limit too.
/// Their refusal names no product.
pub(crate) fn check_register(state: &State, health: &Health, write: &RegisterWrite, shed: &ShedCounter) -> Result<()> {
    let owner = register_owner(&write.key);
    let is_admitted = match &owner {
        Some(product) => Shedding::of(state, health, product).admits_register(health, &write.key, &write.value),
        None => health.shared_bytes() < SHARED_REGISTERS_BYTES_MAX || is_reserved(write),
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
        || write.key == DEFAULT_REBOOT_GROUP
        || RebootGroup::decode(&write.value[..]).is_ok_and(|group| group.slots > 0)
}

/// Admits the sightings of one batch, on the leader.
pub(crate) struct SightingBudget<'a> {
    state: &'a State,
    health: &'a Health,
    shed: &'a ShedCounter,
    /// The size of each product, including the sightings so far.
    bytes: BTreeMap<ProductId, u64>,
}

impl<'a> SightingBudget<'a> {
    pub(crate) const fn new(state: &'a State, health: &'a Health, shed: &'a ShedCounter) -> Self {
        Self { state, health, shed, bytes: BTreeMap::new() }
    }

    /// Whether to record a sighting. Without room, a known device keeps its previous attributes, and a new one is refused.
    pub(crate) fn admit(&mut self, sighting: &mut Sighting) -> bool {
        let product = &sighting.product;
        // It was admitted before its product was deleted.
        if self.state.catalog().products().get(product).is_none() {
            return false;
        }
        let bytes = self.bytes.entry(product.clone()).or_insert_with(|| self.health.usage(product).bytes);
        let growth = self.health.growth(sighting);
        if growth == 0 || Shedding::at(*bytes, self.state.fleet_limits(product).quota_bytes) < Shedding::Reports {
            *bytes += growth;
            return true;
        }
        self.shed.count(product.as_str(), "sighting", 1);
        let Some(Sighting { attributes, tags, .. }) = self.health.last_sighting(product, &sighting.device) else { return false };
        (sighting.attributes, sighting.tags) = (attributes, tags);
        true
    }
}
