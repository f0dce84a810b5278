//! Marks child processes, and finds them and their descendants in `/proc`.
//!
//! A process group does not hold a daemon, and servers such as nginx and Redis overwrite their environment. So the mark is the soft
//! value of `RLIMIT_LOCKS`, which Linux does not enforce: every descendant inherits it, any user can read it, and setting it needs no
//! privilege. The environment carries it too, for systems with a hard limit.

use std::collections::BTreeSet;
// past the seam: reads /proc
use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The variable with the id of the agent. It is the only mark that older agents set.
const AGENT_VARIABLE: &str = "TIDEGATE_AGENT";
const MARK_VARIABLE: &str = "TIDEGATE_MARK";
/// The low bits of a mark number the children of one agent.
const CHILD_BITS: u32 = 24;

/// The number of the next child.
static CHILDREN: AtomicU64 = AtomicU64::new(0);

/// The agent that owns a child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    id: String,
    hash: u64,
}

/// Identifies one child and its descendants.
#[derive(Clone, Debug)]
pub(super) struct Mark {
    owner: Owner,
    pub(super) value: u64,
}

/// A live process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) pid: i32,
    pub(super) parent: i32,
    pub(super) group: i32,
    pub(super) session: i32,
    /// Its start time, which tells it from a later process with its id.
    started: u64,
}

impl Owner {
    /// The agent with this id.
    #[must_use]
    pub fn new(id: &str) -> Self {
        let hash = Sha256::digest(id).iter().take(4).fold(0, |hash, byte| hash << 8 | u64::from(*byte));
        // The high bit keeps a mark apart from limits that somebody chose.
        Self { id: id.to_owned(), hash: hash | 1 << 37 }
    }

    /// Whether any child of this agent, or a descendant of one, is alive.
    #[must_use]
    pub fn has_processes(&self) -> bool {
        Process::all().iter().any(|process| self.owns(process))
    }

    pub(super) fn new_mark(&self) -> Mark {
        Mark {
            owner: self.clone(),
            value: self.hash << CHILD_BITS | (CHILDREN.fetch_add(1, Ordering::Relaxed) % (1 << CHILD_BITS)),
        }
    }

    /// The mark of a child that an earlier agent started. New children get other numbers.
    pub(super) fn adopt_mark(&self, value: u64) -> Mark {
        CHILDREN.fetch_max(value % (1 << CHILD_BITS) + 1, Ordering::Relaxed);
        Mark { owner: self.clone(), value }
    }

    pub(super) fn owns(&self, process: &Process) -> bool {
        process.limit().is_some_and(|limit| limit >> CHILD_BITS == self.hash) || process.has_variable(AGENT_VARIABLE, &self.id)
    }
}

impl Mark {
    pub(super) fn variables(&self) -> [(&'static str, String); 2] {
        [(AGENT_VARIABLE, self.owner.id.clone()), (MARK_VARIABLE, self.value.to_string())]
    }

    /// Runs `spawn` while this process has the mark. Marking the child afterwards would miss what it forks in between.
    pub(super) fn inherit<T>(&self, spawn: impl FnOnce() -> T) -> T {
        static SPAWNING: Mutex<()> = Mutex::new(());
        let _guard = SPAWNING.lock().unwrap_or_else(PoisonError::into_inner);
        let own = getrlimit(Resource::Locks);
        let is_marked = setrlimit(Resource::Locks, Rlimit { current: Some(self.value), ..own }).is_ok();
        let spawned = spawn();
        if is_marked && let Err(error) = setrlimit(Resource::Locks, own) {
            tracing::warn!(%error, "cannot restore RLIMIT_LOCKS");
        }
        spawned
    }

    pub(super) fn is_on(&self, process: &Process) -> bool {
        process.limit() == Some(self.value) || process.has_variable(MARK_VARIABLE, &self.value.to_string())
    }
}

impl Process {
    /// All live processes outside our own process group; none without `/proc`.
    pub(super) fn all() -> Vec<Self> {
        let own = Self::own().map(|own| own.group);
        let pids =
            fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.filter_map(Self::read).filter(|process| Some(process.group) != own).collect()
    }

    /// This process. Its group and session are 0 if they are outside the PID namespace.
    pub(super) fn own() -> Option<Self> {
        Self::read(std::process::id().try_into().ok()?)
    }

    /// The processes of `all` that are in one of these groups, or descend from such a process.
    pub(super) fn trees(all: &[Self], groups: &[i32]) -> Vec<Self> {
        let mut found: BTreeSet<i32> =
            all.iter().filter(|process| groups.contains(&process.group)).map(|process| process.pid).collect();
        while let Some(child) = all.iter().find(|process| found.contains(&process.parent) && !found.contains(&process.pid)) {
            found.insert(child.pid);
        }
        all.iter().filter(|process| found.contains(&process.pid)).copied().collect()
    }

    pub(super) fn is_alive(&self) -> bool {
        Self::read(self.pid).is_some_and(|now| self.is(&now))
    }

    /// Whether both are the same process, whose parent or group may have changed.
    pub(super) fn is(&self, other: &Self) -> bool {
        (self.pid, self.started) == (other.pid, other.started)
    }

    /// Waits until a process that is not our child has exited.
    #[allow(deprecated, reason = "the replacement is unsafe, and an `OwnedFd` is sound")]
    pub(super) async fn exited(&self) {
        // The descriptor is of this process only if that is still alive after it was opened.
        #[cfg(target_os = "linux")]
        if let Some(pid) = rustix::process::Pid::from_raw(self.pid)
            && let Ok(descriptor) = rustix::process::pidfd_open(pid, rustix::process::PidfdFlags::empty())
            && let Ok(descriptor) = tokio::io::unix::AsyncFd::with_interest(descriptor, tokio::io::Interest::READABLE)
            && self.is_alive()
        {
            drop(descriptor.readable().await);
        }
        while self.is_alive() {
            tokio::time::sleep(super::DAEMON_POLL_INTERVAL).await;
        }
    }

    pub(super) fn read(pid: i32) -> Option<Self> {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The fields after the name, which may hold anything.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let number = |index: usize| fields.get(index)?.parse().ok();
        let process =
            Self { pid, parent: number(1)?, group: number(2)?, session: number(3)?, started: fields.get(19)?.parse().ok()? };
        (!matches!(fields[0], "Z" | "X")).then_some(process)
    }

    fn limit(&self) -> Option<u64> {
        let limits = fs::read_to_string(format!("/proc/{}/limits", self.pid)).ok()?;
        limits.lines().find_map(|line| line.strip_prefix("Max file locks"))?.split_whitespace().next()?.parse().ok()
    }

    fn has_variable(&self, name: &str, value: &str) -> bool {
        let (environment, wanted) =
            (fs::read(format!("/proc/{}/environ", self.pid)).unwrap_or_default(), format!("{name}={value}"));
        environment.split(|byte| *byte == 0).any(|variable| variable == wanted.as_bytes())
    }
}
