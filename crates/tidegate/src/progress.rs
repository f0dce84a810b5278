//! Rate-limited progress lines for long operations.

use std::time::{Duration, Instant};

use tidegate_server::backup::RequiredFile;

use crate::output::note;

const INTERVAL: Duration = Duration::from_secs(1);

/// Allows one line per interval, starting after the first interval.
pub struct Throttle(Instant);

impl Throttle {
    pub fn new() -> Self {
        Self(Instant::now())
    }

    /// Prints the line if one is due.
    pub fn note(&mut self, line: impl FnOnce() -> String) {
        if self.0.elapsed() >= INTERVAL {
            self.0 = Instant::now();
            note(line());
        }
    }
}

/// A throttled callback for `(bytes done, bytes in total)`.
pub fn reporter(activity: impl std::fmt::Display) -> impl FnMut(u64, u64) {
    let mut throttle = Throttle::new();
    move |done, total| throttle.note(|| format!("{activity}: {} of {} MiB", done >> 20, total >> 20))
}

/// A callback that adds up the bytes of `files` as they are processed.
pub fn counter(activity: &'static str, files: &[RequiredFile]) -> impl FnMut(u64) + use<> {
    let (mut report, mut done) = (reporter(activity), 0);
    let total = RequiredFile::total_size(files);
    move |bytes| {
        done += bytes;
        report(done, total);
    }
}
