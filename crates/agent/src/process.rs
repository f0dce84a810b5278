//! Child processes: the payload, the install command and the health command. `platform` has no seam for them.
//!
//! Each child leads its own process group, so that its descendants stop with it. A marker in its environment lets the next agent
//! find the orphans of a killed one.

use std::collections::VecDeque;
use std::ffi::OsString;
// past the seam: reads executables and /proc
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;

use crate::limits::OUTPUT_TAIL_BYTES;
use crate::machine::{Exit, ExitStatus};

/// The variable that marks the children of one agent.
const MARKER: &str = "TIDEGATE_AGENT";
/// Time limit for draining the output of an exited child. Its background processes may hold the pipe open.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(200);
/// Poll interval for `ETXTBSY` and for exiting orphans.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Retries after `ETXTBSY`. A concurrently forked child holds the file open briefly.
const BUSY_TRIES: u32 = 50;

/// How to start a child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildSpec {
    /// The executable.
    pub program: PathBuf,
    /// Its arguments.
    pub arguments: Vec<OsString>,
    /// Working directory; by default the agent's.
    pub dir: Option<PathBuf>,
    /// Variables added to the agent's environment.
    pub environment: Vec<(&'static str, OsString)>,
    /// Value of the marker variable.
    pub marker: String,
}

impl ChildSpec {
    /// A shell command.
    #[must_use]
    pub fn shell(command: &str, environment: Vec<(&'static str, OsString)>, marker: &str) -> Self {
        let arguments = vec!["-c".into(), command.into()];
        Self { program: PathBuf::from("/bin/sh"), arguments, dir: None, environment, marker: marker.to_owned() }
    }
}

/// A child that was started.
#[derive(Debug)]
pub struct Running {
    child: Child,
    group: Option<Pid>,
    output: Arc<Mutex<VecDeque<u8>>>,
    readers: Vec<JoinHandle<()>>,
}

impl Running {
    /// Starts a child.
    ///
    /// # Errors
    /// The spawn failure, as an [`Exit`] to report.
    pub async fn start(start: &ChildSpec) -> Result<Self, Exit> {
        let failed = |error: String| Exit { status: ExitStatus::NotStarted, output: error };
        check_executable(&start.program).map_err(failed)?;
        let mut command = Command::new(&start.program);
        command.args(&start.arguments).envs(start.environment.iter().cloned()).env(MARKER, &start.marker);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).kill_on_drop(true);
        if let Some(dir) = &start.dir {
            command.current_dir(dir);
        }
        let mut tries = 0;
        let mut child = loop {
            match command.spawn() {
                Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy && tries < BUSY_TRIES => tries += 1,
                spawned => break spawned.map_err(|error| failed(error.to_string()))?,
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        let output = Arc::new(Mutex::new(VecDeque::new()));
        // past the seam: these tasks only forward output, and end with the child
        let stdout = child.stdout.take().map(|pipe| tokio::spawn(forward_output(pipe, Arc::clone(&output))));
        let stderr = child.stderr.take().map(|pipe| tokio::spawn(forward_output(pipe, Arc::clone(&output))));
        Ok(Self { child, group, output, readers: stdout.into_iter().chain(stderr).collect() })
    }

    /// Waits for the child to exit. Cancel safe.
    pub async fn exited(&mut self) -> Exit {
        use std::os::unix::process::ExitStatusExt as _;
        let status = self.child.wait().await;
        let status = match status {
            Ok(status) => match (status.code(), status.signal()) {
                (Some(code), _) => ExitStatus::Code(code),
                (None, signal) => ExitStatus::Signal(signal.unwrap_or(0)),
            },
            Err(_) => ExitStatus::Unknown,
        };
        let rest = async {
            while let Some(reader) = self.readers.last_mut() {
                drop(reader.await);
                self.readers.pop();
            }
        };
        drop(tokio::time::timeout(OUTPUT_TIMEOUT, rest).await);
        self.readers.clear();
        Exit { status, output: self.output() }
    }

    /// The tail of its output so far.
    pub fn output(&self) -> String {
        let retained: Vec<u8> = self.output.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect();
        String::from_utf8_lossy(&retained).into_owned()
    }

    /// Sends SIGKILL to its process group.
    pub fn kill_group(&self) {
        signal_groups(self.group, Signal::KILL);
    }

    /// Sends SIGTERM to its process group, and SIGKILL after at most `grace`.
    pub async fn stop(mut self, grace: Duration) -> Exit {
        signal_groups(self.group, Signal::TERM);
        let exit = match tokio::time::timeout(grace, self.exited()).await {
            Ok(exit) => exit,
            Err(_) => {
                self.kill_group();
                self.exited().await
            }
        };
        self.kill_group();
        exit
    }
}

fn signal_groups(groups: impl IntoIterator<Item = Pid>, signal: Signal) {
    for group in groups {
        // The group may be empty by now.
        let _was_there = kill_process_group(group, signal).is_ok();
    }
}

/// Copies a child's output to stderr, and retains its tail.
async fn forward_output(mut pipe: impl AsyncRead + Unpin, output: Arc<Mutex<VecDeque<u8>>>) {
    let mut bytes = vec![0; 4_096];
    while let Ok(count @ 1..) = pipe.read(&mut bytes).await {
        // An unwritable log must not stop the payload.
        let _is_shown = io::stderr().write_all(&bytes[..count]).is_ok();
        let mut retained = output.lock().unwrap_or_else(PoisonError::into_inner);
        retained.extend(&bytes[..count]);
        let surplus = retained.len().saturating_sub(OUTPUT_TAIL_BYTES);
        retained.drain(..surplus);
    }
}

/// Rejects unknown executable formats, which `execvp` would run as shell scripts.
fn check_executable(path: &Path) -> Result<(), String> {
    let mut start = [0; 4];
    let file = fs::File::open(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let count = file.take(4).read(&mut start).map_err(|error| error.to_string())?;
    match &start[..count] {
        [b'#', b'!', ..] | b"\x7fELF" => Ok(()),
        [0xce | 0xcf, 0xfa, 0xed, 0xfe] | [0xca, 0xfe, 0xba, 0xbe] if cfg!(target_vendor = "apple") => Ok(()),
        [0x1f, 0x8b, ..] => Err("the file is an archive: name its executable with --entry".to_owned()),
        _ => Err("the file is neither a native binary nor a script that starts with #!".to_owned()),
    }
}

/// Stops the orphans of a killed agent, so that nothing runs twice, and returns their number. `only_leaders` spares the
/// background processes of an install command. Finds nothing without `/proc`.
pub async fn stop_orphans(marker: &str, only_leaders: bool, grace: Duration) -> usize {
    let marker = format!("{MARKER}={marker}");
    let found = orphans(&marker, only_leaders);
    signal_groups(found.iter().copied(), Signal::TERM);
    let waiting = async {
        while !orphans(&marker, only_leaders).is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if !found.is_empty() && tokio::time::timeout(grace, waiting).await.is_err() {
        signal_groups(orphans(&marker, only_leaders), Signal::KILL);
    }
    found.len()
}

/// Whether a process is a zombie, and its group: 0 if that is outside the PID namespace.
fn state(process: &Path) -> Option<(bool, i32)> {
    // After the name, which may hold anything: state, parent, group.
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let is_dead = fields.next()? == "Z";
    Some((is_dead, fields.nth(1)?.parse().ok()?))
}

/// The groups of all marked processes, except our own group.
fn orphans(marker: &str, only_leaders: bool) -> Vec<Pid> {
    let own = state(Path::new("/proc/self")).map(|(_, group)| group);
    let mut groups: Vec<Pid> = fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| {
            let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
            let environment = fs::read(entry.path().join("environ")).ok()?;
            environment.split(|byte| *byte == 0).find(|variable| *variable == marker.as_bytes())?;
            let (is_dead, group) = state(&entry.path())?;
            let counts = !is_dead && (!only_leaders || group == pid) && Some(group) != own;
            Pid::from_raw(group).filter(|_| counts)
        })
        .collect();
    groups.sort_unstable_by_key(|group| group.as_raw_nonzero());
    groups.dedup();
    groups
}
