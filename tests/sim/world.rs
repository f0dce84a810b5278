//! The shared record of a run and its invariants. They are checked as events happen, and the first violation is reported.
//!
//! - Each index has the same command and resulting state on every node and across restarts (P-03).
//! - A command has one effect however often it is sent: a duplicate changes nothing and returns the first result (P-07).
//! - Every response matches the applied result, which is never lost.
//! - Equal config versions have equal catalog and compiled snapshot digests on every node (P-01).
//! - Config versions never decrease within a process, nor in a node's responses across restarts (P-05).
//! - Each term has at most one leader.
//! - A linearizable read sees every write acknowledged before it began.
//! - No staleness claim is false, and no stopped release is offered past the bound (P-41, `oracle`).
//!
//! The invariants of events and files are in `event_oracle` and `audit`.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tidegate_machine::settings::CONTROLLER;
use tidegate_proto::admin::v1::RecordInstallEventResponse;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_store::ContentId;

use crate::event_oracle::EventOracle;
use crate::oracle::{Claim, Oracle};
use crate::trace::{Kind, Trace};

pub const NODES: u64 = 3;
/// Clients outlast the faults, so that the recovered cluster has to serve them again.
pub const CLIENTS_END: Duration = Duration::from_secs(38);

/// A SHA-256.
pub type Digest = [u8; 32];

/// Counters for the report and for the minimum activity of a run.
#[derive(Clone, Debug, Default)]
pub struct RunCounts {
    pub crashes: u64,
    pub power_losses: u64,
    pub partitions: u64,
    pub clock_steps: u64,
    pub transfers: u64,
    pub acknowledged: u64,
    pub rejected: u64,
    pub unknown: u64,
    pub repeated: u64,
    /// Entries proposed by the controller.
    pub steered: u64,
    pub reads: u64,
    pub checks: u64,
    pub offers: u64,
    pub stale_checks: u64,
    pub snapshots_built: u64,
    pub snapshots_installed: u64,
    /// Install events acknowledged as new.
    pub events: u64,
    pub duplicate_events: u64,
    pub event_snapshots_received: u64,
    pub event_entries_purged: u64,
    /// Hosted files of ready bundles.
    pub files: u64,
}

/// The version and digests of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub config_version: u64,
    /// Digest of the catalog.
    pub catalog: Digest,
    /// Digest of everything that entries change.
    pub state: Digest,
}

/// One applied entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The principal and request id.
    pub request: String,
    /// Digest of its result.
    pub result_digest: Digest,
    /// The state after it.
    pub position: Position,
}

struct State {
    now: Duration,
    trace: Trace,
    counts: RunCounts,
    violation: Option<String>,
    applied: BTreeMap<u64, Applied>,
    /// Per request, the index at which it was first applied and the digest of its result.
    first_of: BTreeMap<String, (u64, Digest)>,
    /// What callers received.
    responses: BTreeMap<String, Digest>,
    /// Highest config version acknowledged.
    acknowledged: u64,
    /// Digest of the catalog by config version.
    digests: BTreeMap<u64, Digest>,
    /// The config version that each node's current process has published.
    shown: BTreeMap<u64, u64>,
    /// Highest config version that each node ever answered with.
    answered: BTreeMap<u64, u64>,
    leaders: BTreeMap<u64, u64>,
    oracle: Oracle,
    events: EventOracle,
    /// The device and the release.
    last_offer: Option<(String, String)>,
    ready_files: Vec<ContentId>,
}

/// Shared by everything in a run. Its lock is held for single steps only.
pub struct World {
    state: Mutex<State>,
}

impl World {
    pub fn new(trace: Trace) -> Self {
        let state = State {
            now: Duration::ZERO,
            trace,
            counts: RunCounts::default(),
            violation: None,
            applied: BTreeMap::new(),
            first_of: BTreeMap::new(),
            responses: BTreeMap::new(),
            acknowledged: 0,
            digests: BTreeMap::new(),
            shown: BTreeMap::new(),
            answered: BTreeMap::new(),
            leaders: BTreeMap::new(),
            oracle: Oracle::default(),
            events: EventOracle::default(),
            last_offer: None,
            ready_files: Vec::new(),
        };
        Self { state: Mutex::new(state) }
    }

    fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock().expect("no panic happens under this lock");
        if let Some(now) = turmoil::sim_elapsed() {
            state.now = state.now.max(now);
        }
        act(&mut state)
    }

    /// Simulated time since the start. It advances only while a host runs.
    pub fn now(&self) -> Duration {
        self.with(|state| state.now)
    }

    pub fn trace(&self, kind: Kind, who: &str, text: &str, bytes: &[u8]) {
        self.with(|state| state.trace.line(state.now, kind, who, text, bytes));
    }

    pub fn count(&self, count: impl FnOnce(&mut RunCounts)) {
        self.with(|state| count(&mut state.counts));
    }

    pub fn counts(&self) -> RunCounts {
        self.with(|state| state.counts.clone())
    }

    pub fn violation(&self) -> Option<String> {
        self.with(|state| state.violation.clone())
    }

    /// Records a violation. Only the first is reported.
    pub fn violated(&self, violation: impl Into<String>) {
        self.with(|state| state.violate(violation.into()));
    }

    /// Records that a node's process has started.
    pub fn began(&self, node: u64) {
        self.with(|state| state.shown.remove(&node));
    }

    /// A node applied an entry.
    pub fn applied(&self, node: u64, index: u64, entry: Applied) {
        self.with(|state| {
            let text = format!("{index} {}", entry.request);
            state.trace.line(state.now, Kind::Applied, &format!("node-{node}"), &text, &entry.position.state);
            match state.applied.get(&index) {
                Some(first) if *first == entry => {}
                Some(first) if first.request != entry.request => {
                    let first = first.request.clone();
                    state.violate(format!("node {node} applied {} at index {index}, another node {first}", entry.request));
                }
                Some(_) => state.violate(format!("node {node} has a different state or response at index {index}")),
                None => state.apply_first(index, entry),
            }
        });
    }

    /// Checks that the state that a node publishes matches the log at that index.
    pub fn published(&self, node: u64, applied_index: u64, position: Position, snapshot: Digest) {
        self.with(|state| {
            if snapshot != position.catalog {
                state.violate(format!(
                    "node {node} has a compiled snapshot that differs from its catalog at index {applied_index}"
                ));
            }
            state.check_position(node, applied_index, &position);
            let shown = state.shown.insert(node, position.config_version).unwrap_or(0);
            if position.config_version < shown {
                let now = position.config_version;
                state.violate(format!("node {node} showed config version {now} after {shown}"));
            }
        });
    }

    /// Checks that the config version a node answers from, stale or not, has not decreased.
    pub fn answers_from(&self, node: u64, config_version: u64) {
        self.with(|state| {
            let before = state.answered.insert(node, config_version).unwrap_or(0);
            if config_version < before {
                state.violate(format!("node {node} answered from config version {config_version} after {before}"));
            }
        });
    }

    /// A caller received a definite response; `config_version` is that of an accepted command.
    pub fn responded(&self, request: &str, result_digest: Digest, config_version: Option<u64>) {
        self.with(|state| {
            state.responses.insert(request.to_owned(), result_digest);
            match config_version {
                None => state.counts.rejected += 1,
                Some(config_version) => {
                    state.counts.acknowledged += 1;
                    state.acknowledged = state.acknowledged.max(config_version);
                    state.oracle.acknowledged(state.now, config_version);
                }
            }
        });
    }

    /// Calls `note` with the freshness oracle and the current time.
    pub fn note(&self, note: impl FnOnce(&mut Oracle, Duration)) {
        self.with(|state| note(&mut state.oracle, state.now));
    }

    /// The lowest config version that a read starting now may return.
    pub fn acknowledged_so_far(&self) -> u64 {
        self.with(|state| state.acknowledged)
    }

    /// Checks that a linearizable read returned at least the config version `needed`.
    pub fn read(&self, node: u64, needed: u64, config_version: u64, catalog: Digest) {
        self.with(|state| {
            state.counts.reads += 1;
            if config_version < needed {
                state.violate(format!(
                    "a read on node {node} saw config version {config_version}, {needed} was acknowledged before it"
                ));
            }
            state.check_digest(node, config_version, catalog);
        });
    }

    /// An update check was answered.
    pub fn claimed(&self, claim: &Claim) {
        self.with(|state| {
            state.counts.checks += 1;
            state.counts.offers += u64::from(claim.offered.is_some());
            if let Err(violation) = state.oracle.check(claim) {
                state.violate(violation);
            }
        });
    }

    pub fn offered(&self, device: String, release: String) {
        self.with(|state| state.last_offer = Some((device, release)));
    }

    /// The device and release of the latest offer.
    pub fn last_offer(&self) -> Option<(String, String)> {
        self.with(|state| state.last_offer.clone())
    }

    /// Runs a check of the event log's oracle, and records its violation.
    pub fn check_events(&self, check: impl FnOnce(&mut EventOracle) -> Result<(), String>) {
        self.with(|state| check(&mut state.events).unwrap_or_else(|violation| state.violate(violation)));
    }

    pub fn events_acknowledged(&self, events: Vec<InstallEvent>, response: &RecordInstallEventResponse) {
        self.with(|state| {
            if (response.accepted + response.duplicates) as usize != events.len() {
                state.violate(format!("{} events were acknowledged with {response:?}", events.len()));
            }
            state.counts.events += u64::from(response.accepted);
            state.counts.duplicate_events += u64::from(response.duplicates);
            state.events.acknowledged.extend(events);
        });
    }

    pub fn events_acknowledged_so_far(&self) -> usize {
        self.with(|state| state.events.acknowledged.len())
    }

    /// A node's catalog has ready bundles with these files.
    pub fn files_ready(&self, files: impl Iterator<Item = ContentId>) {
        self.with(|state| {
            for file in files {
                if !state.ready_files.contains(&file) {
                    state.ready_files.push(file);
                    state.counts.files += 1;
                }
            }
        });
    }

    /// In the order in which they became ready.
    pub fn ready_files(&self) -> Vec<ContentId> {
        self.with(|state| state.ready_files.clone())
    }

    /// Records that a node is the leader of a term.
    pub fn leads(&self, node: u64, term: u64) {
        self.with(|state| {
            let name = format!("node-{node}");
            state.trace.line(state.now, Kind::Leader, &name, &term.to_string(), &[]);
            let first = *state.leaders.entry(term).or_insert(node);
            if first != node {
                state.violate(format!("nodes {first} and {node} both led term {term}"));
            }
        });
    }

    /// Checks, at the end, that every response matches an applied entry.
    pub fn check_responses(&self) {
        self.with(|state| {
            let wrong = state.responses.iter().find(|(request, result_digest)| {
                state.first_of.get(*request).is_none_or(|(_, applied)| applied != *result_digest)
            });
            if let Some(request) = wrong.map(|(request, _)| request.clone()) {
                let index = state.first_of.get(&request).map(|(index, _)| *index);
                state.violate(format!("{request} got a response that differs from its applied result (at index {index:?})"));
            }
        });
    }

    /// The highest index at which any node applied a command.
    pub fn last_applied(&self) -> u64 {
        self.with(|state| state.applied.keys().next_back().copied().unwrap_or(0))
    }

    /// Ends the trace.
    pub fn finish(&self) -> (u64, String) {
        self.with(|state| std::mem::replace(&mut state.trace, Trace::new(None)).finish())
    }
}

impl State {
    /// Records the first application of an index.
    fn apply_first(&mut self, index: u64, entry: Applied) {
        self.counts.steered += u64::from(entry.request.starts_with(CONTROLLER));
        if let Some((first, result_digest)) = self.first_of.get(&entry.request) {
            self.counts.repeated += 1;
            let before = self.applied.range(..index).next_back().map(|(_, before)| before.position.catalog);
            if *result_digest != entry.result_digest || before != Some(entry.position.catalog) {
                let violation = format!("{} had an effect at index {first} and another at {index}", entry.request);
                self.violate(violation);
            }
        } else {
            self.first_of.insert(entry.request.clone(), (index, entry.result_digest));
        }
        self.applied.insert(index, entry);
    }

    fn check_position(&mut self, node: u64, applied_index: u64, position: &Position) {
        let last = self.applied.range(..=applied_index).next_back().map(|(index, applied)| (*index, applied.position));
        if let Some((index, expected)) = last
            && expected != *position
        {
            self.violate(format!("node {node} at index {applied_index} is not in the state of index {index}"));
        }
        self.check_digest(node, position.config_version, position.catalog);
    }

    fn check_digest(&mut self, node: u64, config_version: u64, catalog: Digest) {
        if *self.digests.entry(config_version).or_insert(catalog) != catalog {
            self.violate(format!("node {node} has a divergent catalog at config version {config_version}"));
        }
    }

    fn violate(&mut self, violation: String) {
        let at = self.now.as_secs_f64();
        self.trace.line(self.now, Kind::Fault, "world", &violation, &[]);
        self.violation.get_or_insert(format!("at {at:.3} s: {violation}"));
    }
}
