//! Structured logs to standard error, as text or as one JSON object per line.

use std::sync::OnceLock;

use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

/// Replaces the active filter. Set once logging has started; global, like the subscriber.
static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Form of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For humans.
    Text,
    /// One JSON object per line.
    Json,
}

/// Starts logging; later calls have no effect. Invalid filter directives are ignored.
pub fn start(level: &str, format: LogFormat) {
    let (filter, handle) = reload::Layer::new(EnvFilter::new(level));
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    // A failed write (full disk) would be reported on stderr too, which panics.
    let lines = fmt::layer().with_ansi(is_terminal).with_writer(std::io::stderr).log_internal_errors(false);
    let lines = match format {
        LogFormat::Text => lines.boxed(),
        LogFormat::Json => lines.json().boxed(),
    };
    if tracing_subscriber::registry().with(filter).with(lines).try_init().is_ok() {
        FILTER.get_or_init(|| handle);
    }
}

/// Changes the log filter, if logging has started.
pub fn set_level(level: &str) {
    if let Some(filter) = FILTER.get() {
        // Fails only after the subscriber is dropped.
        let _is_reloaded = filter.reload(EnvFilter::new(level)).is_ok();
    }
}
