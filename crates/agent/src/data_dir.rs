//! The agent's data directory.
//!
//! ```text
//! lock              held by the running agent; holds its process id
//! state.json        the persistent state
//! wishes.json       the user's choices: `approve`, `confirm`, `defer`, `opt-out`, `opt-in`
//! install-complete  created by an install command that is about to be interrupted on purpose
//! files/SHA256      a verified file;  SHA256.part, SHA256.from: a partial download and its resume point
//! apps/SHA256/      an unpacked archive;  SHA256.new/: one being unpacked;  SHA256.named/NAME: a link to the file, in hook mode
//! apps/SHA256.unpacked  what was unpacked there
//! data/             the service's own; the agent never reads or deletes anything in it
//! kept/SHA256.N/    what was left of an unpacked archive after the agent had deleted its own files
//! run/SHA256.json   the processes of a payload, for the next agent;  SHA256.out: the named pipe of its output
//! self/             with `--self-update`, the data directory of the launcher
//! services/NAME/    with `--services`, the data directory of each service
//! ```
//!
//! Only digests become paths, and for the link the last component of a file name.

use std::collections::BTreeMap;
// past the seam: `Vfs` has no links
use std::fs::hard_link;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidegate_platform::{OpenMode, Random, Vfs, VfsFile};

use crate::limits::{LOCK_RETRIES_MAX, LOCK_RETRY_DELAY, STATE_BYTES_MAX};
use crate::machine::is_digest;
use crate::process::Slot;
use crate::state::{FORMAT, State, UserChoices};
use crate::unpack;

/// Path and length of the kernel's boot id.
const BOOT_ID: (&str, usize) = ("/proc/sys/kernel/random/boot_id", 36);

/// Why a data directory is unusable.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// An I/O error.
    #[error("{}", .path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Locked: two agents would undo each other's work.
    #[error("another agent is running in {}", .0.display())]
    Locked(PathBuf),
    /// Written by another version of the agent.
    #[error("{} has format {found}, but this agent supports {FORMAT}", .path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u64,
    },
    /// A file is not what the agent writes.
    #[error("{} is corrupt", .0.display())]
    Corrupt(PathBuf),
    /// No agent has ever run here.
    #[error("no agent has run in {}", .0.display())]
    Empty(PathBuf),
}

/// Access to the files of one agent.
#[derive(Clone, Debug)]
pub struct DataDir {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
}

impl DataDir {
    /// Does not access the file system.
    #[must_use]
    pub fn new(vfs: Arc<dyn Vfs>, path: PathBuf) -> Self {
        Self { vfs, path }
    }

    /// The directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The file system that it is on.
    #[must_use]
    pub fn vfs(&self) -> &dyn Vfs {
        &*self.vfs
    }

    /// A verified file.
    #[must_use]
    pub fn file(&self, sha256: &str) -> PathBuf {
        self.path.join("files").join(sha256)
    }

    /// An unpacked archive.
    #[must_use]
    pub fn app(&self, sha256: &str) -> PathBuf {
        self.path.join("apps").join(sha256)
    }

    /// The directory in which the service keeps its data, across all versions.
    #[must_use]
    pub fn service_data(&self) -> PathBuf {
        self.path.join("data")
    }

    /// Where the processes of a payload are recorded.
    pub(crate) fn slot(&self, sha256: &str) -> Slot {
        Slot { stem: self.path.join("run").join(sha256), boot: self.boot_id() }
    }

    /// The slots that have files, by the digest of their payload.
    pub(crate) fn slots(&self) -> BTreeMap<String, Slot> {
        let names = self.vfs.read_dir(&self.path.join("run")).unwrap_or_default();
        names.iter().filter_map(|name| name.split('.').next()).map(|sha256| (sha256.to_owned(), self.slot(sha256))).collect()
    }

    /// The file with which an install command declares its work complete.
    #[must_use]
    pub fn completion_file(&self) -> PathBuf {
        self.path.join("install-complete")
    }

    /// The data directory of one of several services.
    #[must_use]
    pub fn service(&self, name: &str) -> Self {
        Self::new(Arc::clone(&self.vfs), self.path.join("services").join(name))
    }

    /// The data directory of the launcher.
    #[must_use]
    pub fn launcher(&self) -> Self {
        Self::new(Arc::clone(&self.vfs), self.path.join("self"))
    }

    /// The sorted names of the services that have run here; none if the agent last ran a single one.
    #[must_use]
    pub fn service_names(&self) -> Vec<String> {
        let mut names = self.vfs.read_dir(&self.path.join("services")).unwrap_or_default();
        names.retain(|name| {
            !self.vfs.read_dir(&self.service(name).path).is_err_and(|error| error.kind() == io::ErrorKind::NotADirectory)
        });
        let is_single = || self.read_json::<State>(&self.path.join("state.json")).is_some_and(|state| state.device.is_some());
        if names.is_empty() || is_single() { Vec::new() } else { names }
    }

    /// Links a verified file under its own name: package managers go by the extension.
    ///
    /// # Errors
    /// I/O failed, or the name is not usable.
    pub fn link_by_name(&self, sha256: &str, name: &str) -> io::Result<()> {
        let name = Path::new(name).file_name().ok_or(io::ErrorKind::InvalidFilename)?;
        let dir = self.app(sha256).with_extension("named");
        drop(self.vfs.remove_dir_all(&dir));
        self.vfs.create_dir_all(&dir)?;
        hard_link(self.file(sha256), dir.join(name))
    }

    /// A verified file, under its own name if it was linked.
    #[must_use]
    pub fn named_file(&self, sha256: &str) -> PathBuf {
        let dir = self.app(sha256).with_extension("named");
        self.vfs.read_dir(&dir).ok().and_then(|names| Some(dir.join(names.first()?))).unwrap_or_else(|| self.file(sha256))
    }

    /// Creates the directory, and locks it until the result is dropped.
    ///
    /// # Errors
    /// Another agent holds the lock, or I/O failed.
    pub fn lock(&self) -> Result<Arc<dyn VfsFile>, DataDirError> {
        self.lock_pausing(|| std::thread::sleep(LOCK_RETRY_DELAY))
    }

    /// It retries, because [`Self::is_locked`] takes the lock for an instant.
    fn lock_pausing(&self, mut pause: impl FnMut()) -> Result<Arc<dyn VfsFile>, DataDirError> {
        for dir in ["files", "apps"] {
            let dir = self.path.join(dir);
            self.vfs.create_dir_all(&dir).map_err(|source| DataDirError::Io { path: dir, source })?;
        }
        // Services also start without it, on a full disk.
        drop(self.vfs.create_dir_all(&self.path.join("run")));
        let path = self.path.join("lock");
        let failed = |source| DataDirError::Io { path: path.clone(), source };
        let lock = self.open_or_create(&path).map_err(failed)?;
        let mut retries = 0..LOCK_RETRIES_MAX;
        while !lock.try_lock().map_err(failed)? {
            retries.next().ok_or_else(|| DataDirError::Locked(self.path.clone()))?;
            pause();
        }
        // Overwriting in place usually works on a full disk. If not, commands must not signal the previous process id.
        let pid = std::process::id().to_string();
        let written = lock.write_at(0, pid.as_bytes()).and_then(|()| lock.set_len(pid.len() as u64));
        if let Err(error) = written {
            tracing::warn!(%error, "cannot write the process id: commands take effect at the next SIGHUP");
            drop(lock.set_len(0));
        }
        // A killed agent may have replaced the state without syncing it.
        if let Err(error) = self.vfs.sync_dir(&self.path) {
            tracing::warn!(%error, "cannot sync the data directory");
        }
        Ok(lock)
    }

    fn open_or_create(&self, path: &Path) -> io::Result<Arc<dyn VfsFile>> {
        match self.vfs.open(path, OpenMode::Write) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => match self.vfs.open(path, OpenMode::CreateNew) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => self.vfs.open(path, OpenMode::Write),
                created => created,
            },
            opened => opened,
        }
    }

    /// Whether an agent holds the lock.
    #[must_use]
    pub fn is_locked(&self) -> bool {
        self.vfs.open(&self.path.join("lock"), OpenMode::Write).and_then(|lock| lock.try_lock()).is_ok_and(|is_free| !is_free)
    }

    /// The process id of the agent that holds the lock.
    #[must_use]
    pub fn lock_holder(&self) -> Option<i32> {
        let content = self.is_locked().then(|| self.read(&self.path.join("lock")))?;
        String::from_utf8(content.ok()??).ok()?.parse().ok()
    }

    /// The stored state, or a new one. A corrupt file is moved aside: a device that never checks again would be worse than one
    /// that has forgotten its version.
    ///
    /// # Errors
    /// I/O failed, or the file has an unsupported format.
    pub fn load(&self, random: &dyn Random) -> Result<State, DataDirError> {
        match self.read_state()? {
            Some(state) => Ok(state),
            None => Ok(State::new(format!("{:016x}{:016x}", random.u64(), random.u64()))),
        }
    }

    /// The stored state, if any.
    ///
    /// # Errors
    /// Like those of [`DataDir::load`].
    pub fn read_state(&self) -> Result<Option<State>, DataDirError> {
        let path = self.path.join("state.json");
        let failed = |source| DataDirError::Io { path: path.clone(), source };
        let Some(content) = self.read(&path).map_err(failed)? else { return Ok(None) };
        if let Some(state) = serde_json::from_slice(&content).ok().and_then(State::migrated) {
            return Ok(Some(state));
        }
        let format = serde_json::from_slice::<serde_json::Value>(&content).ok().and_then(|value| value["format"].as_u64());
        if let Some(found) = format.filter(|found| !(1..=u64::from(FORMAT)).contains(found)) {
            return Err(DataDirError::Format { path, found });
        }
        tracing::error!(file = %path.display(), "corrupt state file: moving it aside and starting with an empty state");
        self.vfs.rename(&path, &self.path.join("state.broken")).map_err(failed)?;
        Ok(None)
    }

    /// Replaces the state atomically and durably.
    ///
    /// # Errors
    /// The write failed; the old state remains.
    pub fn save(&self, state: &State) -> io::Result<()> {
        self.write_json(&self.path.join("state.json"), state)
    }

    /// The user's choices. A file that cannot be read counts as an opt-out.
    #[must_use]
    pub fn choices(&self) -> UserChoices {
        self.read_choices().unwrap_or(UserChoices { is_opted_out: true, ..UserChoices::default() })
    }

    /// The user's choices; the defaults if there is no file.
    ///
    /// # Errors
    /// The file is unreadable or corrupt.
    pub fn read_choices(&self) -> Result<UserChoices, DataDirError> {
        let path = self.path.join("wishes.json");
        match self.read(&path) {
            Ok(None) => Ok(UserChoices::default()),
            Ok(Some(content)) => serde_json::from_slice(&content).map_err(|_| DataDirError::Corrupt(path)),
            Err(source) => Err(DataDirError::Io { path, source }),
        }
    }

    /// Stores the user's choices.
    ///
    /// # Errors
    /// The write failed.
    pub fn save_choices(&self, choices: &UserChoices) -> io::Result<()> {
        self.write_json(&self.path.join("wishes.json"), choices)
    }

    /// Reads a small JSON file; `None` if it is missing or unreadable.
    #[must_use]
    pub fn read_json<T: DeserializeOwned>(&self, path: &Path) -> Option<T> {
        serde_json::from_slice(&self.read(path).ok()??).ok()
    }

    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        match self.vfs.read_bounded(path, STATE_BYTES_MAX) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            content => content.map(Some),
        }
    }

    /// Replaces a small JSON file atomically and durably.
    ///
    /// # Errors
    /// The write failed; the old file remains.
    pub fn write_json(&self, path: &Path, value: &impl Serialize) -> io::Result<()> {
        self.vfs.replace(path, &serde_json::to_vec(value)?)
    }

    /// Removes all downloads and unpacked archives except those with these digests. It deletes only what the agent has written.
    pub fn clean_up(&self, retained: &[&str]) {
        for area in ["files", "apps"] {
            for name in self.vfs.read_dir(&self.path.join(area)).unwrap_or_default() {
                let (digest, ending) = name.split_at(name.find('.').unwrap_or(name.len()));
                if !is_digest(digest) || retained.contains(&digest) {
                    continue;
                }
                let path = self.path.join(area).join(&name);
                let removed = match (area, ending) {
                    ("files", "" | ".part" | ".from" | ".from.new" | ".new") => self.vfs.remove_file(&path),
                    ("apps", ".new" | ".named") => self.vfs.remove_dir_all(&path),
                    ("apps", "" | ".unpacked") => self.remove_app(digest),
                    _ => Ok(()),
                };
                if let Err(error) = removed {
                    tracing::warn!(path = %path.display(), %error, "cannot remove an unused file");
                }
            }
        }
    }

    /// Deletes what was unpacked, and keeps the rest. The directory moves first, so that a partly deleted one is never started.
    fn remove_app(&self, sha256: &str) -> io::Result<()> {
        let (app, kept) = (self.app(sha256), self.path.join("kept"));
        if self.vfs.exists(&app)? {
            self.vfs.create_dir_all(&kept)?;
            let taken = self.vfs.read_dir(&kept)?;
            let name = (1..=taken.len() + 1).map(|number| format!("{sha256}.{number}")).find(|name| !taken.contains(name));
            let rest = kept.join(name.expect("there are more numbers than names"));
            self.vfs.rename(&app, &rest)?;
            self.vfs.sync_dir(&self.path.join("apps"))?;
            if !unpack::Inventory::read(&app).remove_from(&rest)? {
                tracing::warn!(dir = %rest.display(), "kept files that may be the service's; its data belongs in $TIDEGATE_DATA_DIR");
            }
        }
        unpack::Inventory::delete(&app)
    }

    /// Identifies the current boot.
    #[must_use]
    pub fn boot_id(&self) -> Option<String> {
        let (path, len) = BOOT_ID;
        let mut id = vec![0; len];
        self.vfs.open(Path::new(path), OpenMode::Read).ok()?.read_at(0, &mut id).ok()?;
        String::from_utf8(id).ok()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_platform::{SeededRandom, StdVfs};

    use super::*;

    #[test]
    fn a_corrupt_state_is_quarantined_and_a_newer_format_rejected() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::new(Arc::new(StdVfs), temp.path().to_owned());
        let random = SeededRandom::new(1);
        let state = dir.load(&random).unwrap();
        dir.save(&state).unwrap();
        assert_eq!(dir.load(&random).unwrap(), state);
        std::fs::write(temp.path().join("state.json"), "{\"format\":1,").unwrap();
        assert_ne!(dir.load(&random).unwrap().id, state.id);
        assert!(temp.path().join("state.broken").exists());
        std::fs::write(temp.path().join("state.json"), "{\"format\":3}").unwrap();
        let refused = dir.load(&random).unwrap_err().to_string();
        assert!(refused.ends_with("state.json has format 3, but this agent supports 2"), "{refused}");
        assert!(temp.path().join("state.json").exists());
    }

    #[test]
    fn a_stray_file_is_no_service() {
        let temp = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(temp.path().join("services/web")).unwrap();
        std::fs::write(temp.path().join("services/notes"), "").unwrap();
        assert_eq!(DataDir::new(Arc::new(StdVfs), temp.path().to_owned()).service_names(), ["web"]);
    }

    #[test]
    fn only_a_lock_that_stays_taken_keeps_an_agent_from_starting() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::new(Arc::new(StdVfs), temp.path().to_owned());
        let mut other = Some(dir.lock().unwrap());
        assert!(matches!(dir.lock_pausing(|| {}), Err(DataDirError::Locked(_))));
        let release = || {
            other = None;
            // A process that another test is starting shares the lock until its `exec`.
            while dir.is_locked() {
                std::thread::yield_now();
            }
        };
        dir.lock_pausing(release).unwrap();
    }

    #[test]
    fn cleanup_removes_unused_files() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::new(Arc::new(StdVfs), temp.path().to_owned());
        let _lock = dir.lock().unwrap();
        assert_eq!(dir.lock_holder(), i32::try_from(std::process::id()).ok());
        let [used, old] = ["a", "b"].map(|digit| digit.repeat(64));
        let kept = [used.clone(), format!("{used}.part"), format!("{old}.db"), "orders.db".to_owned()];
        for name in kept.iter().chain(&[old.clone(), format!("{old}.part"), format!("{old}.from")]) {
            std::fs::write(temp.path().join("files").join(name), "x").unwrap();
        }
        std::fs::create_dir_all(dir.app(&old).with_extension("new").join("deep")).unwrap();
        std::fs::create_dir_all(temp.path().join("apps/uploads")).unwrap();
        dir.clean_up(&[&used]);
        assert_eq!(dir.vfs().read_dir(&temp.path().join("files")).unwrap(), kept);
        assert_eq!(dir.vfs().read_dir(&temp.path().join("apps")).unwrap(), ["uploads"]);
    }

    #[test]
    fn cleanup_deletes_only_what_was_unpacked() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, sha256) = (DataDir::new(Arc::new(StdVfs), temp.path().to_owned()), "a".repeat(64));
        let (_lock, app) = (dir.lock().unwrap(), dir.app(&sha256));
        let mut archive = tar::Builder::new(Vec::new());
        for name in ["run", "seed.db", "lib/code", "var/empty"] {
            let mut header = tar::Header::new_gnu();
            header.set_size(4);
            archive.append_data(&mut header, name, &b"same"[..]).unwrap();
        }
        let archive = archive.into_inner().unwrap();
        // Unpacks, lets the service work, cleans up, and lists what is kept.
        let check = |number: u32, work: &dyn Fn()| {
            std::fs::write(dir.file(&sha256), &archive).unwrap();
            unpack::unpack(&dir.file(&sha256), &app, Path::new("run")).unwrap();
            work();
            dir.clean_up(&[]);
            assert_eq!(dir.vfs().read_dir(&temp.path().join("apps")).unwrap(), [""; 0]);
            let rest = temp.path().join(format!("kept/{sha256}.{number}"));
            let names = ["", "run", "seed.db", "lib", "var/empty", "var/orders.db"];
            Vec::from_iter(names.into_iter().filter(|name| rest.join(name).exists()))
        };
        assert_eq!(check(1, &|| {}), [""; 0]);
        let write = || ["seed.db", "var/orders.db"].iter().for_each(|name| std::fs::write(app.join(name), "data").unwrap());
        assert_eq!(check(1, &write), ["", "seed.db", "var/orders.db"]);
        let as_an_older_agent = || unpack::Inventory::delete(&app).unwrap();
        assert_eq!(check(2, &as_an_older_agent), ["", "run", "seed.db", "lib", "var/empty"]);
    }
}
