//! Parquet sink: `day=2026-12-24/events-FIRST-LAST.parquet`.
//!
//! A file appears by a rename and carries all checkpoints. Exporters lock the directory for each write, and first read the files
//! that others have added.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::anyhow;
use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tidegate_model::Timestamp;
use tokio::time::{Instant, sleep};

use super::contents::Contents;
use super::error::{Error, Result};
use super::parquet::{self, Summary};
use super::sink::Sink;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::progress::Throttle;

/// Parquet readers ignore names that begin with a dot.
const LOCK: &str = ".lock";
/// Waiting longer for another exporter's write counts as an outage.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(60);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(50);
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// A directory of Parquet files.
pub struct Directory {
    path: PathBuf,
    filter: EventFilter,
    contents: Contents,
    /// The files that `contents` includes.
    known: BTreeSet<PathBuf>,
}

/// The files of a directory.
#[derive(Default)]
struct Listing {
    /// With the last position that each covers.
    complete: Vec<(u64, PathBuf)>,
    unfinished: Vec<PathBuf>,
}

impl Directory {
    /// Fails if `path` exists and is not a readable directory.
    pub fn open(path: &Path, filter: EventFilter) -> Outcome<Self> {
        match fs::read_dir(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Failure::usage(format!("--parquet: {}: {error}", path.display())))
            }
            _ => Ok(Self { path: path.to_owned(), filter, contents: Contents::default(), known: BTreeSet::new() }),
        }
    }

    /// Locks the directory, removes unfinished files, and reads new ones. Dropping the result unlocks it.
    async fn lock_and_load(&mut self) -> Result<File> {
        let lock = self.lock().await?;
        let Listing { mut complete, unfinished } = list(&self.path).map_err(|error| failed(&self.path, error))?;
        for path in unfinished {
            // A leftover does no harm.
            fs::remove_file(path).ok();
        }
        complete.sort_unstable();
        let mut progress = Throttle::new();
        for (count, (last, path)) in complete.into_iter().rev().enumerate() {
            if !self.known.contains(&path) {
                self.read(&path)?;
                self.known.insert(path);
            }
            if last <= self.contents.horizon(&self.filter) {
                break;
            }
            progress.note(|| format!("reading {}: {count} files", self.path.display()));
        }
        Ok(lock)
    }

    async fn lock(&self) -> Result<File> {
        fs::create_dir_all(&self.path).map_err(|error| failed(&self.path, error))?;
        let path = self.path.join(LOCK);
        // The file may belong to another user; local file systems also lock read-only files.
        let file = File::create(&path).or_else(|error| File::open(&path).map_err(|_| error));
        let (file, deadline) = (file.map_err(|error| failed(&path, error))?, Instant::now() + LOCK_WAIT_MAX);
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                // A single exporter also works on a file system without locks.
                Err(TryLockError::Error(error)) if error.kind() == ErrorKind::Unsupported => return Ok(file),
                Err(TryLockError::Error(error)) => return Err(failed(&path, error)),
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => sleep(LOCK_POLL_INTERVAL).await,
                Err(TryLockError::WouldBlock) => {
                    return Err(Error::local(anyhow!("{} is locked by another exporter", self.path.display()), false));
                }
            }
        }
    }

    fn read(&mut self, path: &Path) -> Result {
        let file = match File::open(path) {
            // Moved away since the listing.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            file => file.map_err(|error| failed(path, error))?,
        };
        match parquet::summarize(file) {
            Ok(Summary::Checkpoints(checkpoints)) => self.contents.checkpoints.merge(&checkpoints),
            Ok(Summary::Legacy(positions)) => self.contents.legacy.extend(positions),
            Err(error) => {
                let is_outage = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>()).any(is_outage);
                return Err(Error::local(error.context(format!("cannot resume from {}", path.display())), !is_outage));
            }
        }
        Ok(())
    }

    /// Writes the events of one day, which cover the filter up to `last`.
    fn write_file(&mut self, events: &[&RecordedEvent], last: u64) -> Result {
        let mut checkpoints = self.contents.checkpoints.clone();
        checkpoints.advance(&self.filter, last);
        let bytes = parquet::encode(events, &checkpoints).map_err(|error| Error::local(error, true))?;
        let day: String = Timestamp::from_millis(events[0].taken_in_at_ms).to_string().chars().take(10).collect();
        let partition = self.path.join(format!("day={day}"));
        let name = format!("events-{:020}-{last:020}.parquet", events[0].position);
        let (path, unfinished) = (partition.join(&name), partition.join(format!(".{name}.unfinished")));
        let store = || {
            fs::create_dir_all(&partition)?;
            File::open(&self.path)?.sync_all()?;
            let mut file = File::create(&unfinished)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            fs::rename(&unfinished, &path)?;
            File::open(&partition)?.sync_all()
        };
        store().map_err(|error| {
            fs::remove_file(&unfinished).ok();
            failed(&path, error)
        })?;
        note(format!("{}: {}", path.display(), tidegate_planning::plural(events.len(), "event")));
        self.contents.checkpoints = checkpoints;
        self.known.insert(path);
        Ok(())
    }
}

impl Sink for Directory {
    const FLUSH_INTERVAL: Duration = Duration::from_secs(300);

    fn contents(&mut self) -> &mut Contents {
        &mut self.contents
    }

    async fn load(&mut self) -> Result {
        self.lock_and_load().await.map(drop)
    }

    async fn write(&mut self, events: &[RecordedEvent], last: u64, written: &mut usize) -> Result {
        let _lock = self.lock_and_load().await?;
        let missing: Vec<_> = events.iter().filter(|recorded| !self.contents.contains(recorded)).collect();
        let day = |recorded: &RecordedEvent| recorded.taken_in_at_ms.div_euclid(DAY_MS);
        let mut days = missing.chunk_by(|a, b| day(a) == day(b)).peekable();
        while let Some(events) = days.next() {
            self.write_file(events, days.peek().map_or(last, |next| next[0].position - 1))?;
            *written += events.len();
        }
        self.contents.checkpoints.advance(&self.filter, last);
        Ok(())
    }
}

fn list(directory: &Path) -> io::Result<Listing> {
    let mut listing = Listing::default();
    for day in fs::read_dir(directory)? {
        let day = day?.path();
        // `lost+found` is unreadable, and exists if the directory is a mount point.
        if !day.is_dir() || day.ends_with("lost+found") {
            continue;
        }
        for file in fs::read_dir(day)? {
            let file = file?;
            let name = file.file_name().to_string_lossy().into_owned();
            let covers = name.strip_prefix("events-").and_then(|rest| rest.strip_suffix(".parquet"));
            if let Some(last) = covers.and_then(|covers| covers.split_once('-')).and_then(|(_, last)| last.parse().ok()) {
                listing.complete.push((last, file.path()));
            } else if name.starts_with(".events-") && name.ends_with(".unfinished") {
                listing.unfinished.push(file.path());
            }
        }
    }
    Ok(listing)
}

fn failed(path: &Path, error: io::Error) -> Error {
    let is_permanent = !is_outage(&error);
    Error::local(anyhow::Error::new(error).context(path.display().to_string()), is_permanent)
}

/// Whether the error may pass, like a full disk or an unreachable file server.
fn is_outage(error: &io::Error) -> bool {
    use ErrorKind::{
        AlreadyExists, InvalidFilename, InvalidInput, IsADirectory, NotADirectory, PermissionDenied, ReadOnlyFilesystem,
    };
    error.raw_os_error().is_some()
        && !matches!(
            error.kind(),
            AlreadyExists | InvalidFilename | InvalidInput | IsADirectory | NotADirectory | PermissionDenied | ReadOnlyFilesystem
        )
}
