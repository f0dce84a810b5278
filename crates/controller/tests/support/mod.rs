//! A state machine and its controller on a virtual clock.

mod sliced;
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

use tidegate_controller::status::{Status, Statuses};
use tidegate_controller::{Controller, Progress, RolloutView, explain};
use tidegate_eligibility::{Request, Snapshot, decide};
use tidegate_fleet::{Event, EventKind, FleetState, Sighting};
use tidegate_machine::{Code, Rejection, sub_status};
use tidegate_model::{
    Basis, Bundle, BundleId, Cohort, CohortId, Command, Delete, Device, DeviceKey, Document, DomainOrder, Domains, Entry,
    Exclusion, ExclusionId, ExclusionScope, Exposure, Gate, HoldId, HoldKind, HoldScope, HoldSpec, ObjectRef, Policy, Ppm,
    Principal, Product, ProductId, Release, ReleaseId, ReleaseSpec, Retry, Seed, Selector, Span, Spec, Stage, Timestamp,
    Transition, Verb, VersionText,
};
use tidegate_virtual::{Cluster, Driver};

pub const HOUR: u64 = 3_600;
pub use self::sliced::Sliced;
pub use self::store::Store;

pub const START: Timestamp = Timestamp::from_secs(1_767_225_600);

pub fn release_id(id: &str) -> ReleaseId {
    ReleaseId::new(id).unwrap()
}

pub fn os() -> ProductId {
    ProductId::new("os").unwrap()
}

pub fn key(device: &str) -> DeviceKey {
    DeviceKey::new(device).unwrap()
}

pub fn cohort_id(id: &str) -> CohortId {
    CohortId::new(id).unwrap()
}

pub fn texts(values: &[&str]) -> BTreeSet<String> {
    values.iter().map(|value| (*value).to_owned()).collect()
}

/// `secs` after the start.
pub fn after(secs: u64) -> Timestamp {
    START.plus(Span::from_secs(secs))
}

pub fn share(percent: u32) -> Ppm {
    Ppm::new(percent * 10_000).unwrap()
}

pub fn percent(part: u32, basis: Basis) -> Exposure {
    Exposure::Percent { share: share(part), basis }
}

pub fn product() -> Product {
    Product { allow_unregistered: true, default_cohort: Some(cohort_id("stable")), ..Product::new(os()) }
}

pub fn retrying(limit: u32, hours: u64) -> Product {
    Product { retry: Some(Retry { limit, backoff: Span::from_secs(hours * HOUR) }), ..product() }
}

/// A cohort that offers a release without a policy to all devices at once.
pub fn cohort(id: &str) -> Cohort {
    Cohort { default_policy: Some(Policy::implicit(release_id("any")).into()), ..Cohort::new(cohort_id(id), os()) }
}

/// The same for a follower, whose copies also complete at once.
pub fn follower(id: &str, followed: &str) -> Cohort {
    let default_policy = Some(tidegate_machine::built_in::with_stages(vec![Stage::everybody()]));
    Cohort { follows: Some(cohort_id(followed)), default_policy, ..cohort(id) }
}

pub fn bundle(id: &str) -> Bundle {
    Bundle::new(BundleId::new(id).unwrap(), os())
}

/// Release `rN` of bundle `bN` and version `N.0.0`, in `stable`.
pub fn release(number: u8) -> ReleaseSpec {
    ReleaseSpec {
        version: Some(VersionText::new(&format!("{number}.0.0")).unwrap()),
        adopt: number == 0,
        ..ReleaseSpec::new(
            release_id(&format!("r{number}")),
            os(),
            cohort_id("stable"),
            BundleId::new(&format!("b{number}")).unwrap(),
        )
    }
}

pub fn stage(name: &str, exposure: Exposure, gate: Option<Gate>) -> Stage {
    Stage { name: name.to_owned(), selector: Selector::default(), exposure, domains: None, gate }
}

pub fn of_env(env: &str) -> Selector {
    Selector { attributes: BTreeMap::from([("env".to_owned(), texts(&[env]))]), ..Selector::default() }
}

/// A canary with this gate, and then everybody.
pub fn canary(release: &str, gate: Gate) -> Policy {
    staged(release, vec![stage("canary", Exposure::All, Some(gate)), stage("all", Exposure::All, None)])
}

pub fn staged(release: &str, stages: Vec<Stage>) -> Policy {
    Policy { stages, ..Policy::implicit(release_id(release)) }
}

pub fn domains(values: &[&str], parallel: u32) -> Option<Domains> {
    let values = values.iter().map(|value| (*value).to_owned()).collect();
    Some(Domains { key: "fd".to_owned(), values, order: DomainOrder::Listed, parallel, gate_each: true })
}

pub fn exclusion(id: &str, values: &[&str], scope: ExclusionScope) -> Exclusion {
    Exclusion { id: ExclusionId::new(id).unwrap(), key: "fd".to_owned(), groups: vec![texts(values)], scope }
}

pub fn hold(id: &str, kind: HoldKind, scope: HoldScope) -> HoldSpec {
    HoldSpec::new(HoldId::new(id).unwrap(), os(), scope, kind)
}

pub fn device(name: &str, cohort: Option<&str>, attributes: &[(&str, &str)]) -> Device {
    Device {
        cohort: cohort.map(cohort_id),
        attributes: attributes.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        ..Device::new(key(name), os())
    }
}

pub const PUBLISH: Verb = Verb::Publish { supersede: false, insert_unphased: false };
pub const SUPERSEDE: Verb = Verb::Publish { supersede: true, insert_unphased: false };
pub const WITHDRAW: Verb = Verb::Withdraw { revert_to: None, revert_share: Ppm::EVERYBODY, open_barrier: false };
pub const ADVANCE: Verb = Verb::Advance { domain: None };

/// A cluster of one, with its controller.
#[derive(Clone)]
pub struct Runner {
    pub cluster: Cluster,
    pub store: Store,
    had_blocked: bool,
    passes: u64,
    /// Runs beside `controller`, and is compared with it.
    pub sliced: Sliced,
    events: u64,
    /// Config versions at which the controller changed something.
    pub steered: Vec<u64>,
    /// The actions of the audit records.
    pub audited: Vec<String>,
}

impl Runner {
    /// Product `os`, cohort `stable` with the adopted release `r0`, drafts `r1` and `r2`.
    pub fn new() -> Self {
        let seeds = |entry: u64| {
            let mut seed = [7; 32];
            seed[..8].copy_from_slice(&entry.to_be_bytes());
            Seed(seed)
        };
        let mut runner = Self {
            cluster: Cluster::new(Controller::default(), START, seeds),
            store: Store::default(),
            had_blocked: false,
            passes: 0,
            sliced: Sliced::new(4),
            events: 0,
            steered: Vec::new(),
            audited: Vec::new(),
        };
        let mut specs = vec![Spec::Product(product()), Spec::Cohort(cohort("stable"))];
        specs.extend((0..3).map(|number| Spec::Bundle(bundle(&format!("b{number}")))));
        specs.extend((0..3).map(|number| Spec::Release(Box::new(release(number)))));
        runner.apply(specs);
        runner
    }

    /// As [`Runner::new`], with this policy and its release published.
    pub fn with(policy: Policy) -> Self {
        let mut runner = Self::new();
        let release = policy.release.clone();
        runner.apply(vec![Spec::Policy(policy)]);
        runner.act(release.as_str(), PUBLISH);
        runner
    }

    pub fn propose(&mut self, principal: &str, command: Command) -> Result<u64, Code> {
        let entry = self.cluster.entry(Principal::new(principal).unwrap(), command);
        self.apply_entry(&entry).map_err(|rejection| {
            eprintln!("refused: {rejection}");
            rejection.code
        })
    }

    fn apply_entry(&mut self, entry: &Entry) -> Result<u64, Box<Rejection>> {
        let applied = self.cluster.apply(entry);
        self.audited.push(applied.audit.action.clone());
        applied.result.map(|outcome| outcome.config_version).map_err(Box::new)
    }

    /// The commands that are due. Asserts that a new controller, which reads every device, agrees with the running one.
    pub fn due(&mut self) -> Vec<Command> {
        // Every test thus reads a mix of stored and unstored rows.
        self.passes += 1;
        if self.passes.is_multiple_of(3) {
            self.store.flush(&mut self.cluster.fleet_state);
        }
        let Cluster { state, fleet_state, controller, now, .. } = &mut self.cluster;
        let (state, fleet_state, now) = (&*state, &*fleet_state, *now);
        let mut new = Controller::default();
        (new.is_log_full, new.outage) = (controller.is_log_full, controller.outage);
        let commands = controller.due(state, fleet_state, now);
        // A new controller starts the leases of slots again, and does not know when a target stopped being blocked. Then only the
        // counts can be compared.
        let releases = Vec::from_iter(state.catalog().releases().keys().cloned());
        let has_stranded = controller.counters(state, fleet_state, &releases, now).values().any(|counters| counters.blocked > 0);
        self.had_blocked |= has_stranded || !state.catalog().holds().is_empty() || !state.catalog().failures().is_empty();
        // Nor does it have the results of queries.
        let has_query = |stage: &Stage| stage.gate.as_ref().is_some_and(|gate| gate.prometheus.is_some());
        // Nor does it know who has missed an update slot.
        let has_turns = |stage: &Stage| stage.gate.as_ref().is_some_and(|gate| gate.max_unavailable.is_some());
        let has_own_times = |stage: &Stage| {
            stage.reassigns_slots() || (self.had_blocked && stage.has_test()) || has_query(stage) || has_turns(stage)
        };
        // A rollout gives slots also in a share and after its last gate.
        let views = state.catalog().releases().values().map(|stored| RolloutView::of(state.catalog(), stored));
        let has_leases = views.into_iter().any(|view| view.policy.stages.iter().chain(view.stage()).any(has_own_times));
        self.sliced.check(controller, &commands, has_leases, (state, fleet_state, now));
        let new_commands = new.due(state, fleet_state, now);
        // It also learns from the fleet as that is now.
        let is_comparable = controller.has_learned_as(&new);
        let must_agree = is_comparable && !has_leases;
        assert!(!must_agree || commands == new_commands, "{commands:?}");
        for release in state.catalog().releases().keys() {
            let [running, new] =
                [&mut *controller, &mut new].map(|controller| controller.explain(state, fleet_state, release, now).unwrap());
            assert_eq!(running.known, new.known);
            assert!(!is_comparable || running.counts == new.counts, "{:?} != {:?}", running.counts, new.counts);
            assert!(!must_agree || running == new, "{running:?} != {new:?}");
        }
        commands
    }

    /// Starts again without evidence, and returns what there was.
    pub fn lose_evidence(&mut self) -> (FleetState, Store) {
        (std::mem::take(&mut self.fleet_state), std::mem::take(&mut self.store))
    }

    /// Runs the controller until it converges, and asserts that no command is rejected.
    pub fn settle(&mut self) {
        self.converge().unwrap();
    }

    /// Time passes; the controller acts at each instant at which something falls due.
    pub fn at(&mut self, secs: u64) -> &mut Self {
        assert!(after(secs) >= self.now, "time never goes back");
        self.advance_to(after(secs)).unwrap();
        assert_eq!(self.due(), [], "`next_due` must have predicted every time-driven command");
        self
    }

    pub fn apply(&mut self, specs: Vec<Spec>) -> &mut Self {
        self.try_apply(specs).unwrap();
        self
    }

    pub fn try_apply(&mut self, specs: Vec<Spec>) -> Result<(), Code> {
        let documents = specs.into_iter().map(|spec| Document { spec, expected_version: None }).collect();
        let result = self.propose("ops", Command::Apply(documents)).map(|_| ());
        self.settle();
        result
    }

    pub fn act(&mut self, release: &str, verb: Verb) -> &mut Self {
        self.try_act(release, verb, None).unwrap();
        self
    }

    pub fn act_because(&mut self, release: &str, verb: Verb, reason: &str) -> &mut Self {
        self.try_act(release, verb, Some(reason)).unwrap();
        self
    }

    pub fn try_act(&mut self, release: &str, verb: Verb, reason: Option<&str>) -> Result<(), Code> {
        let reason = reason.map(str::to_owned);
        let command = Command::Transition(Transition { release: release_id(release), expected_version: None, reason, verb });
        let result = self.propose("ops", command).map(|_| ());
        self.settle();
        result
    }

    pub fn delete(&mut self, object: ObjectRef) -> &mut Self {
        self.propose("ops", Command::Delete(Delete { object, expected_version: None })).unwrap();
        self.settle();
        self
    }

    /// Devices `from..to` check.
    pub fn sees(&mut self, devices: std::ops::Range<usize>, attributes: &[(&str, &str)]) -> &mut Self {
        self.offers(devices, attributes, None)
    }

    /// Devices `from..to` check, and are offered this release.
    pub fn offers(&mut self, devices: std::ops::Range<usize>, attributes: &[(&str, &str)], release: Option<&str>) -> &mut Self {
        for number in devices {
            let sighting = Sighting {
                report: None,
                product: os(),
                device: key(&format!("d{number}")),
                attributes: attributes.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
                tags: BTreeSet::new(),
                runs: None,
                offered: release.map(release_id),
                timing: None,
            };
            self.record(&sighting);
        }
        self.settle();
        self
    }

    /// Records that a known device was offered `r1`, without running the controller.
    pub fn offer(&mut self, device: usize) {
        let known = self.fleet_state.last_sighting(&os(), &key(&format!("d{device}"))).unwrap();
        self.record(&Sighting { offered: Some(release_id("r1")), ..known });
    }

    /// An unchanged check of the device is logged.
    pub fn refresh(&mut self, device: usize) {
        let known = self.fleet_state.last_sighting(&os(), &key(&format!("d{device}"))).unwrap();
        self.record(&known);
    }

    /// Each device reports one event for a release.
    pub fn reported(&mut self, devices: std::ops::Range<usize>, release: &str, kind: EventKind) -> &mut Self {
        for number in devices {
            self.events += 1;
            let event = event(&format!("e{}", self.events), &format!("d{number}"), release, kind, self.now);
            self.ingest(&event);
        }
        self.settle();
        self
    }

    /// A device reports a failure code, and the controller runs.
    pub fn reports(&mut self, device: usize, release: &str, kind: EventKind, code: &str) -> &mut Self {
        self.notes(device, release, kind, code);
        self.settle();
        self
    }

    /// Like [`Runner::reports`], without running the controller.
    pub fn notes(&mut self, device: usize, release: &str, kind: EventKind, code: &str) -> &mut Self {
        self.events += 1;
        let reported = event(&format!("e{}", self.events), &format!("d{device}"), release, kind, self.now);
        self.ingest(&Event { code: code.to_owned(), ..reported });
        self
    }

    pub fn record(&mut self, sighting: &Sighting) {
        self.cluster.fleet_state.record_sighting(sighting, self.cluster.now);
    }

    pub fn release(&self, id: &str) -> &Release {
        &self.state.catalog().releases().get(id).unwrap_or_else(|| panic!("no release {id}")).body
    }

    /// The slices for which the gate has stopped the release.
    pub fn stopped_slices(&self, id: &str) -> Vec<String> {
        let slices = tidegate_machine::stopped_slices::of(self.state.catalog(), &release_id(id));
        slices.into_iter().map(|(name, value)| format!("{name} {value}")).collect()
    }

    pub fn version(&self, id: &str) -> u64 {
        self.state.catalog().releases().get(id).unwrap().version
    }

    /// State, stage, sub-status and reason in one line.
    pub fn shows(&self, id: &str) -> String {
        let release = self.release(id);
        let rollout = &release.rollout;
        let policy = self.state.catalog().policies().get(id).map(|stored| &stored.body);
        let stage = policy.and_then(|policy| policy.stages.get(rollout.stage_index as usize)).map_or("-", |stage| &stage.name);
        let status = sub_status(release, self.now).map_or("-", |status| status.as_str());
        format!("{:?} {stage} {status} {}", rollout.state, rollout.reason).trim_end().to_owned()
    }

    #[track_caller]
    pub fn expect(&mut self, id: &str, shows: &str) -> &mut Self {
        assert_eq!(self.shows(id), shows, "{id} at {}", self.now);
        self
    }

    /// Reads the status that the leader would report.
    pub fn with_status<T>(&mut self, id: &str, read: impl FnOnce(&Status<'_>) -> T) -> T {
        let counters = self.counters(&release_id(id));
        read(&Statuses::new(&self.state, self.now).of(self.release(id), counters.as_ref()))
    }

    pub fn explain(&self, id: &str) -> Progress {
        explain(&self.state, &self.fleet_state, &release_id(id), self.now).unwrap()
    }

    /// The cells of a release by state.
    pub fn cells(&self, id: &str) -> String {
        let cells = self.release(id).rollout.cells.iter();
        cells.map(|(value, cell)| format!("{value}:{:?}", cell.state)).collect::<Vec<_>>().join(" ")
    }

    /// The decision for a device on r0.
    pub fn decision(&self, device: &str, attributes: &[(&str, &str)]) -> String {
        let snapshot = Snapshot::of(self.state.catalog(), self.state.stamp());
        let request = Request { product: "os", device: Some(device), release: Some("r0"), attributes, ..Request::default() };
        let decision = decide(&snapshot, &request, self.now);
        match decision.target.and_then(|target| target.release) {
            Some(release) => format!("{} {release}", decision.reason),
            None => decision.reason.to_string(),
        }
    }

    /// Devices `0..count` that are offered this release.
    pub fn offered(&self, count: usize, release: &str) -> BTreeSet<usize> {
        let snapshot = Snapshot::of(self.state.catalog(), self.state.stamp());
        let is_offered = |number: &usize| {
            let device = format!("d{number}");
            let request = Request { product: "os", device: Some(&device), release: Some("r0"), ..Request::default() };
            decide(&snapshot, &request, self.now)
                .target
                .and_then(|target| target.release)
                .is_some_and(|id| id.as_str() == release)
        };
        (0..count).filter(is_offered).collect()
    }
}

impl Driver for Runner {
    const ROUNDS_MAX: usize = 200;

    fn cluster(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    fn round(&mut self) -> Vec<Command> {
        self.due()
    }

    fn apply_step(&mut self, entry: Entry) -> Result<(), Box<Rejection>> {
        self.apply_entry(&entry).map(|version| self.steered.push(version))
    }
}

impl Deref for Runner {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Runner {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

pub fn event(id: &str, device: &str, release: &str, kind: EventKind, at: Timestamp) -> Event {
    Event {
        event_id: id.to_owned(),
        product: os(),
        device: key(device),
        release: Some(release_id(release)),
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
