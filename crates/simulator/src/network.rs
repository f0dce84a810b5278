//! The path from a device to the evidence: messages are lost, duplicated and delayed, then ingested as a node does it.

use tidegate_fleet::{Attribution, CheckTiming, Event, EventKind, Sighting};
use tidegate_model::presence::Tracking;
use tidegate_model::{DeviceKey, ProductId, ReleaseId, Span, Timestamp, metrics};

use crate::agenda::{Message, Random};
use crate::cluster::Cluster;
use crate::fleet::{Fleet, Group};
use crate::limits::SIGHTING_REFRESH;

/// The delay of each copy of `message` that arrives.
pub(crate) fn delays(message: Message, fleet: &Fleet, random: &mut Random) -> [Option<Span>; 2] {
    let conditions = &fleet.conditions;
    let is_event = matches!(message, Message::Event { .. });
    if is_event && random.happens(conditions.lost) {
        return [None, None];
    }
    let (is_delayed, is_duplicated) = (random.happens(conditions.delayed), is_event && random.happens(conditions.duplicated));
    let mut delay = || random.between(Span::ZERO, fleet.check_interval);
    [Some(if is_delayed { delay() } else { Span::ZERO }), is_duplicated.then(delay)]
}

/// Records a device's attempt at the previous release, which ended at `at`.
pub(crate) fn report_previous(cluster: &mut Cluster, key: &DeviceKey, outcome: Option<EventKind>, took: Span, at: Timestamp) {
    let began_at = Timestamp::from_millis(at.as_millis().saturating_sub_unsigned(took.as_millis()));
    for (kind, at) in [(EventKind::Downloading, began_at)].into_iter().chain(outcome.map(|kind| (kind, at))) {
        let event = event(format!("{key}/{}", kind.as_str()), &cluster.product, key, &cluster.previous, kind, at);
        // Its rollout was in progress then, so an attempt without an outcome counts too.
        let about = Attribution::of(cluster.state.catalog(), &event, at).map(|about| Attribution { stage: Some(0), ..about });
        cluster.fleet_state.record(&event, about.as_ref(), at);
    }
}

/// It has no code, so a gate cannot tell the fault from background failures.
fn event(event_id: String, product: &ProductId, key: &DeviceKey, release: &ReleaseId, kind: EventKind, at: Timestamp) -> Event {
    Event {
        event_id,
        product: product.clone(),
        device: key.clone(),
        release: Some(release.clone()),
        bundle: None,
        version: None,
        kind,
        at,
        code: String::new(),
        message: String::new(),
        run_minutes: 0,
        phase: None,
    }
}

/// What the cluster learned from a message.
pub(crate) struct Receipt {
    /// True if the device's next check may correct or complete it.
    pub(crate) may_be_outdated: bool,
    /// The event that it carried or implied.
    pub(crate) kind: Option<EventKind>,
}

/// Turns messages into evidence.
pub(crate) struct Inbox {
    /// A sighting per group, reused because copying its attributes would dominate a run.
    sightings: Vec<Sighting>,
    /// As the nodes have measured it.
    check_interval: Span,
}

impl Inbox {
    pub(crate) fn new(fleet: &Fleet, cluster: &Cluster) -> Self {
        let sighting = |group: &Group| Sighting {
            report: None,
            product: cluster.product.clone(),
            device: DeviceKey::new("none").expect("a plain word is a key"),
            attributes: group.attributes.clone(),
            tags: group.tags.clone(),
            runs: None,
            offered: None,
            timing: None,
        };
        Self { sightings: fleet.groups.iter().map(sighting).collect(), check_interval: fleet.check_interval }
    }

    /// Records a check of a device that the cluster does not know yet.
    pub(crate) fn introduce(&mut self, cluster: &mut Cluster, key: &DeviceKey, group: usize, at: Timestamp) {
        let sighting = &mut self.sightings[group];
        sighting.attributes.retain(|name, _| !metrics::is_metric(name));
        (sighting.device, sighting.runs, sighting.offered) = (key.clone(), Some(cluster.previous.clone()), None);
        sighting.timing = Some(CheckTiming { at, interval: Some(self.check_interval) });
        cluster.fleet_state.record_sighting(sighting, at);
    }

    pub(crate) fn receive(
        &mut self,
        cluster: &mut Cluster,
        key: &DeviceKey,
        group: usize,
        message: Message,
        now: Timestamp,
    ) -> Receipt {
        let tick_end = std::mem::replace(&mut cluster.now, now);
        let receipt = self.record(cluster, key, group, message);
        cluster.now = tick_end;
        receipt
    }

    fn record(&mut self, cluster: &mut Cluster, key: &DeviceKey, group: usize, message: Message) -> Receipt {
        match message {
            Message::Event { id, kind, at } => {
                let event = event(id.to_string(), &cluster.product, key, &cluster.release, kind, at);
                cluster.ingest(&event);
                Receipt { may_be_outdated: !kind.is_crash_or_restart(), kind: Some(kind) }
            }
            Message::Sighting { is_updated, is_offered, at, memory, .. } => {
                let sighting = &mut self.sightings[group];
                sighting.attributes.extend(memory.map(|bytes| ([metrics::PREFIX, metrics::MEMORY].concat(), bytes.to_string())));
                sighting.device = key.clone();
                sighting.runs = Some(if is_updated { &cluster.release } else { &cluster.previous }.clone());
                sighting.offered = is_offered.then(|| cluster.release.clone());
                // Without its time and with an unlimited interval, only a change is informative.
                sighting.timing = None;
                let (catalog, now) = (cluster.state.catalog(), cluster.now);
                let is_change = tidegate_controller::is_informative(&cluster.fleet_state, catalog, sighting, now, u64::MAX);
                sighting.timing = Some(CheckTiming { at, interval: Some(self.check_interval) });
                let tracking = catalog.releases().get(&cluster.release).and_then(|release| Tracking::of(catalog, &release.body));
                let implied = cluster.record_check(sighting, at, Tracking::refresh_age(tracking, SIGHTING_REFRESH, now));
                let is_change = is_change || implied.is_some();
                Receipt { may_be_outdated: is_change || sighting.runs.is_none(), kind: implied.map(|event| event.kind) }
            }
        }
    }
}
