//! Preallocated, zeroed segments. Appends then sync no file metadata, and a full disk is detected early.
//!
//! On copy-on-write file systems a spare provides space only by being deleted: see [`Pool::release_one`].

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::OpenMode;

use crate::fault::Fault;
use crate::files::{Files, OpenFile};
use crate::limits::{ZERO_STEP_BYTES, ZERO_WRITE_BYTES};

#[derive(Debug)]
struct PartialSpare {
    spare: OpenFile,
    zeroed: u32,
}

/// Whether purged segments may become spares, which keeps their content on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reuse {
    AsSpares,
    Never,
}

/// The spare segments of one log.
#[derive(Debug)]
pub(crate) struct Pool {
    files: Files,
    dir: PathBuf,
    segment_bytes: u32,
    target: usize,
    ready: VecDeque<OpenFile>,
    making: Option<PartialSpare>,
    /// Recycled and renamed; ready once the directory is synced.
    returned: Vec<OpenFile>,
    next_number: u64,
    is_starved: bool,
}

const READY: &str = ".zero";
const UNFINISHED: &str = ".making";

impl Pool {
    /// The pool of the spares in `dir`: those ready are kept, unfinished ones removed.
    pub(crate) fn open(files: Files, dir: &Path, names: &[String], segment_bytes: u32, target: u32) -> Result<Self, Fault> {
        let mut pool = Self {
            files,
            dir: dir.to_owned(),
            segment_bytes,
            target: usize::try_from(target).unwrap_or(usize::MAX),
            ready: VecDeque::new(),
            making: None,
            returned: Vec::new(),
            next_number: 0,
            is_starved: false,
        };
        for name in names {
            let path = dir.join(name);
            if name.ends_with(UNFINISHED) {
                pool.files.remove(&path)?;
            } else if let Some(number) = name.strip_suffix(READY) {
                pool.next_number = pool.next_number.max(number.parse::<u64>().map_or(0, |n| n + 1));
                pool.keep_or_remove(path)?;
            }
        }
        Ok(pool)
    }

    fn keep_or_remove(&mut self, path: PathBuf) -> Result<(), Fault> {
        if self.files.len(&path)? == u64::from(self.segment_bytes) && self.ready.len() < self.target {
            self.ready.push_back(self.files.open(&path, OpenMode::Write)?);
            return Ok(());
        }
        self.files.remove(&path)
    }

    pub(crate) fn ready(&self) -> usize {
        self.ready.len()
    }

    /// Whether the last allocation hit a full disk.
    pub(crate) fn is_starved(&self) -> bool {
        self.is_starved
    }

    /// Lets the next step try again after the disk was full.
    pub(crate) fn forget_starvation(&mut self) {
        self.is_starved = false;
    }

    /// Takes a spare, creating one if necessary; `Full` if that fails.
    pub(crate) fn take(&mut self) -> Result<OpenFile, Fault> {
        self.is_starved = false;
        while self.ready.is_empty() && !self.is_starved {
            // With one sync, because a write is waiting.
            self.step_towards(1, self.segment_bytes)?;
        }
        self.ready.pop_front().ok_or_else(|| Fault::Full {
            path: self.dir.clone(),
            reason: format!("no segment of {} bytes can be made", self.segment_bytes),
        })
    }

    /// Deletes a spare to free disk space; false if there is none. Suspends allocation until [`Pool::forget_starvation`].
    pub(crate) fn release_one(&mut self) -> Result<bool, Fault> {
        self.is_starved = true;
        let Some(spare) = self.ready.pop_back() else { return Ok(false) };
        self.files.remove(&spare.path)?;
        // The space is freed once the file is closed and the removal is durable.
        drop(spare);
        self.files.sync_dir(&self.dir)?;
        Ok(true)
    }

    /// Durably overwrites what the spares held as segments. Retryable.
    pub(crate) fn zero_spares(&self) -> Result<(), Fault> {
        self.ready.iter().try_for_each(|spare| write_zeros(spare, 0, self.segment_bytes).and_then(|()| spare.sync()))
    }

    /// Performs one preallocation step; true if more remain.
    pub(crate) fn step(&mut self) -> Result<bool, Fault> {
        // In steps with a sync each, so that a group commit in between waits for one step only.
        self.step_towards(self.target, ZERO_STEP_BYTES)
    }

    fn step_towards(&mut self, target: usize, step_bytes: u32) -> Result<bool, Fault> {
        if self.ready.len() >= target || self.is_starved {
            return Ok(false);
        }
        let making = self.making.take().map_or_else(|| self.begin(), Ok);
        match making.and_then(|making| self.zero_some(making, step_bytes)) {
            Ok(()) => Ok(self.ready.len() < target),
            Err(fault) if fault.is_full() => {
                self.is_starved = true;
                Ok(false)
            }
            Err(fault) => Err(fault),
        }
    }

    fn begin(&mut self) -> Result<PartialSpare, Fault> {
        let path = self.dir.join(format!("{:020}{UNFINISHED}", self.next_number));
        self.next_number += 1;
        let spare = self.files.recreate(&path)?;
        if let Err(error) = spare.handle.allocate(u64::from(self.segment_bytes)) {
            // Frees whatever part of it the file system did reserve.
            self.files.remove(&path)?;
            return Err(Fault::io("allocating", &path, error));
        }
        Ok(PartialSpare { spare, zeroed: 0 })
    }

    fn zero_some(&mut self, mut making: PartialSpare, step_bytes: u32) -> Result<(), Fault> {
        let step = step_bytes.min(self.segment_bytes - making.zeroed);
        let spare = &making.spare;
        let written = write_zeros(spare, making.zeroed, step).and_then(|()| spare.sync());
        written.or_else(|fault| self.discard_if_full(&spare.path, fault))?;
        making.zeroed += step;
        if making.zeroed < self.segment_bytes {
            self.making = Some(making);
            return Ok(());
        }
        let ready = making.spare.path.with_extension(&READY[1..]);
        self.files.rename(&making.spare.path, &ready).or_else(|fault| self.discard_if_full(&making.spare.path, fault))?;
        self.files.sync_dir(&self.dir).or_else(|fault| self.discard_if_full(&ready, fault))?;
        self.ready.push_back(OpenFile { path: ready, ..making.spare });
        Ok(())
    }

    fn discard_if_full(&self, path: &Path, fault: Fault) -> Result<(), Fault> {
        if fault.is_full() {
            self.files.remove(path)?;
        }
        Err(fault)
    }

    /// Reuses purged segments as spares, or deletes them. Proceeds oldest first, so that a crash leaves no gap. Retryable.
    pub(crate) fn recycle(&mut self, segments: &mut VecDeque<OpenFile>, reuse: Reuse) -> Result<(), Fault> {
        if segments.is_empty() && self.returned.is_empty() {
            return Ok(());
        }
        while let Some(segment) = segments.front() {
            let fits = segment.len().is_ok_and(|len| len == u64::from(self.segment_bytes));
            if reuse == Reuse::AsSpares && fits && self.ready.len() + self.returned.len() < self.target {
                let path = self.dir.join(format!("{:020}{READY}", self.next_number));
                self.next_number += 1;
                self.files.rename(&segment.path, &path)?;
                self.returned.push(OpenFile { path, handle: Arc::clone(&segment.handle) });
            } else {
                self.files.remove(&segment.path)?;
            }
            segments.pop_front();
        }
        // Sync before reuse, or a crash could restore the old name with new content.
        self.files.sync_dir(&self.dir)?;
        self.ready.extend(self.returned.drain(..));
        self.is_starved = false;
        Ok(())
    }
}

/// Writes single pages: the page cache keeps the folio size of the first write, and each later write walks the entire folio.
fn write_zeros(file: &OpenFile, from: u32, count: u32) -> Result<(), Fault> {
    let zeros = [0; ZERO_WRITE_BYTES as usize];
    let mut written = 0;
    while written < count {
        let piece = (count - written).min(ZERO_WRITE_BYTES);
        file.write_at(u64::from(from + written), &zeros[..piece as usize])?;
        written += piece;
    }
    Ok(())
}
