//! The product under test: state machine, snapshots, checks, evidence and controller, wired as on a node but on a virtual clock.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use tidegate_check::{SnapshotGuard, Stop};
use tidegate_controller::{Controller, Outage, Series, plan_pruning};
use tidegate_eligibility::{Decision, Premises, Query, Reason, Request, Snapshot, Stamp, compile};
use tidegate_fleet::{CheckTiming, Event, EventKind, FleetState, ReleaseFinder, ReportedRelease, Sighting};
use tidegate_machine::settings::CONTROLLER;
use tidegate_machine::{NewEpoch, Origin, Precautions, Rejection, State, retention, rollback};
use tidegate_model::presence::Tracking;
use tidegate_model::{
    BundleId, BundleState, CatalogChange, Command, DeviceKey, Digest, Document, Entry, Object, Principal, ProductId,
    PruneReleases, ReleaseId, RequestId, RetentionRule, Seed, Span, Spec, Stored, Timestamp, Transition, Verb, pacing, policy_of,
};
use tidegate_virtual::Driver;

use crate::device::{Device, Offer, Response, Version};
use crate::fault::Fault;
use crate::history::{Group, TICK_SECS, Tick};
use crate::oracle::{Property, Verdict, Violation};

pub const PRODUCT: &str = "app";
const STALENESS_MAX: Duration = Duration::from_secs(5);
const SIGHTING_REFRESH: Span = Span::from_secs(6 * 60 * 60);

#[derive(Clone)]
pub struct Cluster {
    inner: tidegate_virtual::Cluster,
    pub fault: Option<Fault>,
    /// What Prometheus has for each version that a device has installed.
    pub memory_growth: BTreeMap<String, f64>,
    pub snapshot: Snapshot,
    /// The snapshot of the edge, and when it lost its upstream.
    cut_edge: Option<(Snapshot, Timestamp)>,
    refusing_since: Option<Timestamp>,
    /// Reports that devices will send again.
    refused: Vec<Event>,
    recent_checks: BTreeMap<usize, ((Version, u64), u64)>,
    events: u64,
}

/// What one server knows when it answers a check.
struct Server<'a> {
    snapshot: &'a Snapshot,
    staleness: Duration,
    monitoring_age: Duration,
    /// Whether it answers as if the device had an update slot.
    ignores_slots: bool,
    /// Whether it answers as if the cluster had heard from the device, and had given it a slot after the last gate.
    ignores_late_pacing: bool,
}

pub fn time_of(tick: Tick) -> Timestamp {
    Timestamp::from_secs(1_767_225_600).plus(Span::from_secs(u64::from(tick) * TICK_SECS))
}

pub fn product() -> ProductId {
    ProductId::new(PRODUCT).expect("a valid id")
}

pub fn bundle_of(version: Version) -> BundleId {
    BundleId::new(&format!("{PRODUCT}-{version}")).expect("a valid id")
}

pub fn release_id(id: &str) -> ReleaseId {
    ReleaseId::new(id).expect("a valid id")
}

pub fn principal(name: &str) -> Principal {
    Principal::new(name).expect("a valid name")
}

impl Cluster {
    pub fn new(seed: u64, fault: Option<Fault>) -> Self {
        let seed = Seed(Digest::of("history", &seed.to_be_bytes()).0);
        Self {
            inner: tidegate_virtual::Cluster::new(Controller::default(), time_of(0), move |_| seed),
            fault,
            memory_growth: BTreeMap::new(),
            snapshot: Snapshot::empty(),
            cut_edge: None,
            refusing_since: None,
            refused: Vec::new(),
            recent_checks: BTreeMap::new(),
            events: 0,
        }
    }

    pub fn write(&mut self, caller: &str, command: Command) -> Result<(), Box<Rejection>> {
        let entry = self.entry(caller, command);
        self.apply(&entry)
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), Box<Rejection>> {
        let applied = self.inner.apply(entry);
        let is_recall = |document: &Document| matches!(&document.spec, Spec::Bundle(it) if it.state == BundleState::Recalled);
        let is_recall = matches!(&entry.command, Command::Apply(documents) if documents.iter().any(is_recall));
        if !(is_recall && self.fault == Some(Fault::SnapshotMissesRecall)) {
            self.snapshot = compile(&self.snapshot, self.state.catalog(), &applied.changes, self.stamp());
        }
        applied.result.map(drop).map_err(Box::new)
    }

    pub fn entry(&mut self, caller: &str, command: Command) -> Entry {
        self.inner.entry(principal(caller), command)
    }

    /// Runs the controller now, and whenever it asks to be woken up to `until`.
    pub fn run_until(&mut self, until: Timestamp) -> Verdict {
        let result = if self.is_refusing_reports() { Ok(()) } else { self.converge().and_then(|()| self.advance_to(until)) };
        self.now = until;
        result.map_err(|error| Violation { property: Property::Termination, message: error.to_string() })
    }

    fn run_queries(&mut self) {
        let tidegate_virtual::Cluster { controller, state, now, .. } = &mut self.inner;
        for query in controller.take_due_queries(state, *now) {
            let planted = (self.fault == Some(Fault::QueriesAlwaysHold)).then_some(0.0);
            let value = planted.or(self.memory_growth.get(&query.promql).copied());
            let series = value.map(|value| Series { labels: String::new(), value });
            controller.record_query(&query, Ok(series.into_iter().collect()), *now);
        }
    }

    /// A check through the device's node or edge, which records the sighting if it can.
    pub fn check(&mut self, device: &Device) -> Response {
        let age = |since: Option<Timestamp>, ignored_by| {
            let since = since.filter(|_| self.fault != Some(ignored_by));
            Duration::from_millis(since.map_or(0, |since| self.now.since(since).as_millis()))
        };
        let edge = self.cut_edge.as_ref().filter(|_| device.is_in(Group::LargeSite));
        let server = Server {
            snapshot: edge.map_or(&self.snapshot, |(snapshot, _)| snapshot),
            staleness: age(edge.map(|(_, since)| *since), Fault::EdgeNeverExpires),
            monitoring_age: age(self.refusing_since, Fault::OffersWhileBlind),
            ignores_slots: self.fault == Some(Fault::NoUpdateSlots),
            ignores_late_pacing: self.fault == Some(Fault::PacingEndsAtCompletion),
        };
        let (response, is_recorded) = (self.respond(server, device), edge.is_none() && self.refusing_since.is_none());
        if is_recorded && (response.offer().is_some() || !self.is_suppressed(device) || matches!(response, Response::Queued(_))) {
            self.record_sighting(device, &response);
        }
        response
    }

    /// The premise that ignores the pacing after the last gate also opens the share of a stage, which must stay paced.
    fn respond(&self, server: Server<'_>, device: &Device) -> Response {
        let (catalog, response) = (self.state.catalog(), server.respond(device, self.now));
        let offered = response.offer().and_then(|offer| catalog.releases().get(offer.release.as_deref()?));
        if !server.ignores_late_pacing
            || !offered.is_some_and(|it| pacing::fills_share(&it.body, &policy_of(catalog, &it.body.id)))
        {
            return response;
        }
        let mut unpaced = catalog.clone();
        for stored in catalog.releases().values() {
            let mut stored = Stored::clone(stored);
            stored.body.rollout.late_pacing.iter_mut().for_each(|pacing| pacing.is_replaced = true);
            unpaced.apply(&CatalogChange::Put(Object::Release(stored.into())));
        }
        Server { snapshot: &Snapshot::of(&unpaced, self.stamp()), ignores_late_pacing: false, ..server }.respond(device, self.now)
    }

    /// What a healthy node would answer once it is the device's turn. Nothing is recorded.
    pub fn probe(&self, device: &Device) -> Response {
        let is_new = self.fleet_state.device(&product(), &DeviceKey::new(&device.key).expect("it is a key")).is_none();
        let response = self.respond(Server { ignores_late_pacing: is_new, ..Server::healthy(&self.snapshot) }, device);
        let is_copy = |release: &Option<String>| release.as_ref().is_some_and(|id| id.contains('@'));
        let follows_split = |offer: &Offer| offer.is_revert && is_copy(&offer.release) && !is_copy(&device.installed_from);
        let cohort = |id: &Option<String>| Some(&self.state.catalog().releases().get(id.as_deref()?)?.body.cohort);
        let follows_move = |offer: &Offer| {
            offer.is_revert
                && !is_copy(&offer.release)
                && cohort(&device.installed_from).is_some_and(|it| Some(it) != cohort(&offer.release))
        };
        let is_planted = self.fault == Some(Fault::RevertMissesSplit) && response.offer().is_some_and(follows_split)
            || self.fault == Some(Fault::RollbackMissesMoved) && response.offer().is_some_and(follows_move)
            || self.fault == Some(Fault::RollbackSkipsBroken)
                && device.unhealthy.is_some()
                && response.offer().is_some_and(|it| it.is_revert);
        if is_planted { Response::NoUpdate } else { response }
    }

    /// The same on a copy of the cluster in which an operator has completed the rollout.
    pub fn probe_without_stages<'d>(
        &mut self,
        release: &ReleaseId,
        devices: impl Iterator<Item = &'d Device>,
    ) -> Vec<(&'d Device, Response)> {
        let complete = Transition { reason: Some("test".to_owned()), ..Transition::new(release.clone(), Verb::Complete) };
        let complete = tidegate_machine::known_failure::acknowledged(Command::Transition(complete));
        let (mut copy, entry) = (self.state.clone(), self.entry(CONTROLLER, complete));
        let (_, changes) = tidegate_machine::preview(&mut copy, &entry).expect("the rollout is active");
        let snapshot = compile(&self.snapshot, copy.catalog(), &changes, self.stamp());
        devices.map(|device| (device, Server::healthy(&snapshot).respond(device, self.now))).collect()
    }

    /// Prunes a copy of the cluster, keeping no release that it need not. Returns how many it has deleted.
    pub fn probe_pruning(&self, fleet: &[Device]) -> Result<usize, Violation> {
        let rule = RetentionRule { keep: 0, min_age: Span::ZERO };
        let plan =
            plan_pruning(&self.state, (&self.fleet_state, &Default::default()), &product(), rule, &Default::default(), self.now);
        let releases = retention::first_batch(&self.state, &product(), &plan);
        if releases.is_empty() {
            return Ok(0);
        }
        let command = Command::PruneReleases(PruneReleases { product: product(), releases: releases.clone() });
        let (request_id, seed) = (RequestId::new("prune").expect("it is an id"), Seed([0; 32]));
        let entry = Entry { proposed_at: self.now, principal: principal(CONTROLLER), auth_epoch: 0, request_id, seed, command };
        let mut copy = self.state.clone();
        let (_, changes) = tidegate_machine::preview(&mut copy, &entry).expect("the plan is valid");
        let snapshot = compile(&self.snapshot, copy.catalog(), &changes, self.stamp());
        for device in fleet {
            let [before, after] = [&self.snapshot, &snapshot].map(|snapshot| Server::healthy(snapshot).respond(device, self.now));
            let describe = || format!("without {releases:?}, {} gets {after:?} instead of {before:?}", device.key);
            Property::Retention.require(before == after, describe)?;
        }
        for latest in copy.catalog().releases().values().filter(|stored| stored.body.linked && stored.body.next.is_none()) {
            let [before, after] =
                [&self.state, &copy].map(|it| rollback::last_healthy(it.catalog(), &latest.body).map(|it| &it.id));
            Property::Retention.require(before == after, || format!("without {releases:?}, a rollback leads to {after:?}"))?;
        }
        Ok(releases.len())
    }

    /// Like a gateway, this repeats an unchanged check once, and then suppresses it for an hour or until the catalog changes, unless
    /// its device soaks a release.
    fn is_suppressed(&mut self, device: &Device) -> bool {
        let content = (device.runs, self.state.config_version());
        let (last, repeats) = self.recent_checks.entry(device.index).or_default();
        let tidegate_virtual::Cluster { state, fleet_state, .. } = &self.inner;
        *repeats = if std::mem::replace(last, content) == content { (*repeats + 1) % (3_600 / TICK_SECS) } else { 0 };
        let key = DeviceKey::new(&device.key).expect("a valid key");
        *repeats > 1 && tidegate_controller::awaits_check(fleet_state, state.catalog(), &product(), &key).is_none()
    }

    fn record_sighting(&mut self, device: &Device, response: &Response) {
        let (catalog, now, version) = (self.state.catalog(), self.now, device.runs.to_string());
        let mut sighting = Sighting {
            report: None,
            product: product(),
            device: DeviceKey::new(&device.key).expect("a valid key"),
            attributes: device.reported().into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            tags: Default::default(),
            runs: None,
            offered: response.offer().and_then(|offer| offer.release.as_deref()).map(release_id),
            timing: (self.fault != Some(Fault::TimeProves))
                .then_some(CheckTiming { at: now, interval: Some(Span::from_secs(TICK_SECS)) }),
        };
        if let Response::Queued(cohort) = response {
            sighting.attributes.insert(tidegate_model::update_slots::QUEUED_ATTRIBUTE.to_owned(), cohort.clone());
        }
        sighting.attributes.retain(|name, _| self.fault != Some(Fault::MetricsAreLost) || !name.contains("metric"));
        let bundle = device.names_bundle.then(|| bundle_of(device.runs));
        let reported = ReportedRelease { release: "", bundle: bundle.as_ref().map_or("", BundleId::as_str), version: &version };
        ReleaseFinder::new(catalog).resolve(reported, &mut sighting);
        let refresh = Tracking::refresh_age(Tracking::by_product(catalog).into_values().next(), SIGHTING_REFRESH, now);
        self.inner.record_check(&mut sighting, now, refresh);
    }

    pub fn report(&mut self, device: &Device, offer: &Offer, kind: EventKind) {
        self.events += 1;
        let event = Event {
            event_id: format!("event-{}", self.events),
            product: product(),
            device: DeviceKey::new(&device.key).expect("a valid key"),
            release: offer.release.as_deref().map(release_id),
            bundle: Some(bundle_of(offer.version)),
            version: None,
            kind,
            at: self.now,
            code: String::new(),
            message: String::new(),
            run_minutes: 0,
            phase: None,
        };
        if self.refusing_since.is_some() {
            self.refused.push(event);
        } else {
            self.inner.ingest(&event);
        }
    }

    pub fn set_edge_cut(&mut self, is_cut: bool) {
        self.cut_edge = is_cut.then(|| self.cut_edge.take().unwrap_or_else(|| (self.snapshot.clone(), self.inner.now)));
    }

    pub fn set_refusing_reports(&mut self, is_refusing: bool) {
        if is_refusing {
            self.refusing_since.get_or_insert(self.inner.now);
        } else if let Some(since) = self.refusing_since.take() {
            let outage = Outage::ending(self.now, self.now.since(since)).map(|outage| outage.after(self.controller.outage));
            self.controller.outage = outage.or(self.controller.outage);
            for event in self.refused.drain(..) {
                self.inner.ingest(&event);
            }
        }
    }

    pub fn is_refusing_reports(&self) -> bool {
        self.refusing_since.is_some()
    }

    /// The time of the last entry in the event log, from which a restarted node measures an outage.
    pub fn last_logged_at(&self) -> Timestamp {
        self.refusing_since.unwrap_or(self.now)
    }

    pub fn change_leader(&mut self) {
        self.controller.outage = std::mem::take(&mut self.controller).outage;
    }

    /// Starts a new epoch from a backup, with the default precautions of `cluster restore`.
    pub fn restore(&mut self, state: &State, fleet_state: &FleetState, last_logged_at: Timestamp) {
        let new = NewEpoch {
            epoch: self.state.epoch() + 1,
            origin: Origin::Restored,
            at: self.now,
            principal: principal("restore"),
            request_id: RequestId::new(&format!("restore-{}", self.state.epoch())).expect("a valid id"),
            reason: String::new(),
            as_of: state.log_time(),
            precautions: Precautions { pause_rollouts: true, ..Precautions::default() },
        };
        self.state = tidegate_machine::begin_epoch(state, &new).expect("the epoch is higher").0;
        (self.fleet_state, self.snapshot) = (fleet_state.clone(), Snapshot::of(self.state.catalog(), self.stamp()));
        self.change_leader();
        self.controller.outage = Outage::ending(self.now, self.now.since(last_logged_at));
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            config_version: self.state.config_version(),
            epoch: self.state.epoch(),
            applied_index: self.state.applied_index(),
        }
    }
}

impl Driver for Cluster {
    const ROUNDS_MAX: usize = 200;

    fn cluster(&mut self) -> &mut tidegate_virtual::Cluster {
        &mut self.inner
    }

    fn round(&mut self) -> Vec<Command> {
        self.run_queries();
        let mut due = self.inner.due();
        self.fault.inspect(|fault| fault.alter_steps(self.state.catalog(), &mut due));
        due
    }

    fn apply_step(&mut self, entry: Entry) -> Result<(), Box<Rejection>> {
        self.apply(&entry)
    }
}

impl Deref for Cluster {
    type Target = tidegate_virtual::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}

impl<'a> Server<'a> {
    fn healthy(snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot,
            staleness: Duration::ZERO,
            monitoring_age: Duration::ZERO,
            ignores_slots: true,
            ignores_late_pacing: false,
        }
    }

    fn respond(&self, device: &Device, now: Timestamp) -> Response {
        let (version, bundle) = (device.runs.to_string(), device.names_bundle.then(|| bundle_of(device.runs)));
        let request = Request {
            product: PRODUCT,
            device: Some(&device.key),
            version: Some(&version),
            bundle: bundle.as_ref().map(BundleId::as_str),
            attributes: &device.reported(),
            ..Request::default()
        };
        let decided = tidegate_check::decide(self, &request, now, false);
        let with_slots = || {
            let premises = Premises { is_unpaced: self.ignores_late_pacing, ..Premises::default() };
            let decision = tidegate_eligibility::decide_under(self.snapshot, &request, Query::Update, premises, now);
            let Decision { target, reason, .. } = decision;
            target.filter(|_| decision.is_offer()).map(|target| Offer {
                version: Version::parse(target.version.expect("all releases have a version").as_str()),
                release: target.release.map(ToString::to_string),
                is_revert: reason == Reason::OfferRevert,
            })
        };
        if let Some(cohort) = decided.queued_in() {
            let offer = self.ignores_slots.then(with_slots).flatten();
            return offer.map_or_else(|| Response::Queued(cohort.to_string()), Response::Offer);
        }
        let is_healthy = self.staleness + self.monitoring_age == Duration::ZERO;
        let has_update_slot = |offer: &Offer| {
            self.ignores_slots
                || offer.release.as_ref().is_none_or(|id| self.snapshot.awaited_slot(&request, &release_id(id)).is_none())
        };
        if let Some(offer) = (self.ignores_late_pacing && is_healthy).then(with_slots).flatten().filter(has_update_slot) {
            return Response::Offer(offer);
        }
        let response = decided.response("node", None, |_| TICK_SECS).expect("the product exists");
        match response.version.filter(|_| response.eligible) {
            Some(version) => Response::Offer(Offer {
                version: Version::parse(version),
                release: response.target_release.map(str::to_owned),
                is_revert: response.reason == Reason::OfferRevert,
            }),
            None if response.reason == Reason::SnapshotStale => Response::Stale,
            None => Response::NoUpdate,
        }
    }
}

impl SnapshotGuard for Server<'_> {
    fn snapshot(&self) -> &Snapshot {
        self.snapshot
    }

    fn stopped(&self, _release: Option<&str>, _bundle: &str) -> Option<Stop> {
        None
    }

    fn max_staleness(&self) -> Option<Duration> {
        Some(STALENESS_MAX)
    }

    fn staleness(&self) -> Option<Duration> {
        Some(self.staleness)
    }

    fn monitoring_age(&self) -> Option<Duration> {
        Some(self.monitoring_age)
    }
}
