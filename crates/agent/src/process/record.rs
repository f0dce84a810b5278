//! What a later agent needs to adopt a service: a record of its processes, and a named pipe for its output.
//!
//! Both are best effort and never synced. Without them, the next agent stops the service and starts it again.

// past the seam: `Vfs` has no named pipes
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tokio::net::unix::pipe;

use super::User;
use super::marks::Process;

/// Format version of a record. The service of another one is not adopted.
const FORMAT: u32 = 1;

/// The record and the pipe of one payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slot {
    /// Their path, without the extension.
    pub stem: PathBuf,
    /// The current boot id. Process ids and start times repeat in another boot.
    pub boot: Option<String>,
}

/// The content of `run/SHA256.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    format: u32,
    boot: String,
    /// Digest of the settings with which it was started.
    pub(super) launch: String,
    pub(super) mark: u64,
    /// Its process group, unless it has detached as a daemon.
    pub(super) group: Option<i32>,
    /// The service runs as long as one of these does.
    pub(super) mains: Vec<Process>,
}

impl Slot {
    /// Whether the recorded service runs.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.read().is_some()
    }

    /// The record, if its service still runs.
    pub(super) fn read(&self) -> Option<Record> {
        let record: Record = serde_json::from_slice(&fs::read(self.record_path()).ok()?).ok()?;
        let is_current = record.format == FORMAT && Some(&record.boot) == self.boot.as_ref();
        (is_current && record.mains.iter().any(Process::is_alive)).then_some(record)
    }

    pub(super) fn write(&self, launch: &str, mark: u64, group: Option<i32>, mains: Vec<Process>) {
        let Some(boot) = self.boot.clone() else { return };
        let record = Record { format: FORMAT, boot, launch: launch.to_owned(), mark, group, mains };
        if let Err(error) =
            serde_json::to_vec(&record).map_err(io::Error::from).and_then(|json| fs::write(self.record_path(), json))
        {
            tracing::warn!(%error, "cannot record the service: it restarts with the agent");
        }
    }

    pub(super) fn remove(&self) {
        drop((fs::remove_file(self.record_path()), fs::remove_file(self.pipe_path())));
    }

    /// Creates the pipe, and returns the service's end. That end is open for reading too, so a write never raises SIGPIPE: while no
    /// agent runs, the output waits in the pipe.
    pub(super) fn create_pipe(&self, user: Option<&User>) -> io::Result<File> {
        self.remove();
        make_fifo(&self.pipe_path())?;
        // A program may open `/dev/stdout`.
        user.map_or(Ok(()), |user| std::os::unix::fs::chown(self.pipe_path(), Some(user.uid), None))?;
        OpenOptions::new().read(true).write(true).open(self.pipe_path())
    }

    /// The agent's end of the pipe.
    pub(super) fn open_pipe(&self) -> io::Result<pipe::Receiver> {
        pipe::OpenOptions::new().open_receiver(self.pipe_path())
    }

    fn record_path(&self) -> PathBuf {
        self.stem.with_extension("json")
    }

    fn pipe_path(&self) -> PathBuf {
        self.stem.with_extension("out")
    }
}

#[cfg(target_os = "linux")]
fn make_fifo(path: &Path) -> io::Result<()> {
    Ok(rustix::fs::mkfifoat(rustix::fs::CWD, path, rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR)?)
}

#[cfg(not(target_os = "linux"))]
fn make_fifo(_: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_record_is_read_and_written() {
        let frozen = include_str!("../../../../tests/compat/agent-process-1.json");
        assert_eq!(serde_json::to_string(&serde_json::from_str::<Record>(frozen).unwrap()).unwrap(), frozen);
    }

    #[test]
    fn a_reused_process_id_is_not_adopted() {
        let temp = tempfile::tempdir().unwrap();
        let slot = Slot { stem: temp.path().join("service"), boot: Some("monday".to_owned()) };
        slot.write("", 1, None, vec![Process::own().unwrap()]);
        assert!(slot.is_running());
        assert!(!Slot { boot: Some("tuesday".to_owned()), ..slot.clone() }.is_running());
        let record = fs::read_to_string(slot.record_path()).unwrap();
        fs::write(slot.record_path(), record.replace("\"started\":", "\"started\":1")).unwrap();
        assert!(!slot.is_running());
    }
}
