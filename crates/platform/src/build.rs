//! Identifies the running build. The binary sets it, so that a new commit recompiles no library.

use std::sync::OnceLock;

static BUILD: OnceLock<&str> = OnceLock::new();

/// Sets it, once.
pub fn set(build: &'static str) {
    BUILD.get_or_init(|| build);
}

/// The version, and the commit if it is known, as in `0.1.0+g1a2b3c4d`.
#[must_use]
pub fn get() -> &'static str {
    BUILD.get().copied().unwrap_or(env!("CARGO_PKG_VERSION"))
}
