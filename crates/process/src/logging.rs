//! Structured logs to standard error, as text or as one JSON object per line.

use std::sync::OnceLock;

use tracing_subscriber::EnvFilter;

/// Replaces the active filter.
type Replace = Box<dyn Fn(EnvFilter) + Send + Sync>;

/// Set once logging has started. Global, like the subscriber.
static REPLACE: OnceLock<Replace> = OnceLock::new();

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
    let filter = EnvFilter::new(level);
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let builder = tracing_subscriber::fmt().with_ansi(is_terminal).with_writer(std::io::stderr);
    // A failed write (full disk) would be reported on stderr too, which panics.
    let builder = builder.log_internal_errors(false);
    /// A macro, because the type of the reload handle depends on the format.
    macro_rules! start {
        ($builder:expr) => {{
            let builder = $builder.with_env_filter(filter).with_filter_reloading();
            let handle = builder.reload_handle();
            if builder.try_init().is_ok() {
                // Fails only after the subscriber is dropped.
                let replace = move |filter| {
                    let _is_reloaded = handle.reload(filter).is_ok();
                };
                let _is_first = REPLACE.set(Box::new(replace)).is_ok();
            }
        }};
    }
    match format {
        LogFormat::Text => start!(builder),
        LogFormat::Json => start!(builder.json()),
    }
}

/// Changes the log filter, if logging has started.
pub fn set_level(level: &str) {
    if let Some(replace) = REPLACE.get() {
        replace(EnvFilter::new(level));
    }
}
