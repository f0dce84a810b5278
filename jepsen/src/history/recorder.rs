//! Records events in memory for the checkers, and in a file that survives a killed run.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use anyhow::Context as _;
use serde_json::Value;

use super::{Event, Kind, Other, Process};

/// The history of a run in progress, shared by all clients and the nemesis.
pub struct Recorder {
    began: Instant,
    processes: AtomicU64,
    log: Mutex<Log>,
}

struct Log {
    file: BufWriter<File>,
    events: Vec<Event>,
}

impl Recorder {
    /// Starts a history in this file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn create(path: &Path) -> anyhow::Result<Arc<Self>> {
        let file = File::create(path).with_context(|| format!("cannot write {}", path.display()))?;
        let log = Mutex::new(Log { file: BufWriter::new(file), events: Vec::new() });
        Ok(Arc::new(Self { began: Instant::now(), processes: AtomicU64::new(0), log }))
    }

    /// Nanoseconds since the run began.
    pub fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Appends an event. Sets its index and time under one lock, so that both are monotonic.
    pub fn record(&self, mut event: Event) {
        let mut log = self.log.lock().expect("no panic under this lock");
        event.index = log.events.len() as u64;
        event.time = self.now();
        let line = serde_json::to_string(&event).expect("an event has plain keys");
        // `events` reports a full disk when it flushes.
        writeln!(log.file, "{line}").ok();
        log.events.push(event);
    }

    /// Records an `info` event of the nemesis or the harness.
    pub fn note(&self, who: Other, f: &str, value: Value) {
        self.record(Event {
            index: 0,
            time: 0,
            process: Process::Other(who),
            kind: Kind::Info,
            workload: String::new(),
            f: f.to_owned(),
            key: None,
            value,
            version: None,
            node: None,
            error: None,
        });
    }

    /// A client of this workload.
    pub fn caller(self: &Arc<Self>, workload: &'static str) -> Caller {
        Caller { recorder: Arc::clone(self), workload, process: self.next_process() }
    }

    fn next_process(&self) -> u64 {
        self.processes.fetch_add(1, Ordering::Relaxed)
    }

    /// Flushes the file and returns all events so far.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn events(&self) -> anyhow::Result<Vec<Event>> {
        let mut log = self.log.lock().expect("no panic under this lock");
        log.file.flush().context("cannot write the history")?;
        Ok(log.events.clone())
    }
}

/// A client process that records its operations, one at a time.
pub struct Caller {
    recorder: Arc<Recorder>,
    workload: &'static str,
    process: u64,
}

/// An operation to invoke.
pub struct Call<'a> {
    /// The operation's name, such as `read`.
    pub f: &'a str,
    /// The key, if the workload has several independent objects.
    pub key: Option<&'a str>,
    /// The argument.
    pub value: Value,
    /// The node or edge that the client contacted first.
    pub node: Option<&'a str>,
}

/// The outcome of an operation.
pub enum Completion {
    /// It took effect, with this result.
    Ok(Value),
    /// It took effect, with this result and version: see [`Event::version`].
    OkAt(Value, u64),
    /// It definitely did not take effect.
    Fail(String),
    /// The outcome is unknown.
    Info(String),
}

impl Caller {
    /// Records the invocation, runs `work`, and records the completion.
    pub async fn call<T>(&mut self, call: Call<'_>, work: impl Future<Output = (T, Completion)>) -> T {
        let event = |kind, value, version, error| Event {
            index: 0,
            time: 0,
            process: Process::Client(self.process),
            kind,
            workload: self.workload.to_owned(),
            f: call.f.to_owned(),
            key: call.key.map(str::to_owned),
            value,
            version,
            node: call.node.map(str::to_owned),
            error,
        };
        self.recorder.record(event(Kind::Invoke, call.value.clone(), None, None));
        let (result, done) = work.await;
        let (kind, value, version, error) = match done {
            Completion::Ok(value) => (Kind::Ok, value, None, None),
            Completion::OkAt(value, version) => (Kind::Ok, value, Some(version), None),
            Completion::Fail(error) => (Kind::Fail, Value::Null, None, Some(error)),
            Completion::Info(error) => (Kind::Info, Value::Null, None, Some(error)),
        };
        self.recorder.record(event(kind, value, version, error));
        if kind == Kind::Info {
            self.process = self.recorder.next_process();
        }
        result
    }
}
