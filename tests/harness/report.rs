//! Prints measurements from passing tests, whose output the test runner would otherwise capture.

use std::io::Write as _;

/// Writes one line to stderr, bypassing the test runner's capture.
pub fn line(text: impl std::fmt::Display) {
    // A closed standard error is no reason to fail a test.
    writeln!(std::io::stderr(), "{text}").ok();
}
