//! Progress lines for long copies.

use std::time::{Duration, Instant};

use tidegate_server::backup::RequiredFile;

use crate::output::note;

/// Time between two progress lines.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// A callback for `(bytes done, bytes in total)` that prints at most one line per interval.
pub fn reporter(activity: &'static str) -> impl FnMut(u64, u64) {
    let mut printed = Instant::now();
    move |done, total| {
        if printed.elapsed() >= INTERVAL {
            printed = Instant::now();
            note(format!("{activity}: {} of {} MiB", done >> 20, total >> 20));
        }
    }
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
