//! The process lifecycle shared by nodes and edges: directory lock, listeners, health, signals and graceful shutdown.
//!
//! It must not know what is served. Start with [`Supervisor`], which runs the listeners, and [`run`], the main loop.

mod certificate_metrics;
mod cup_keys;
mod dir_lock;
mod error;
pub mod limits;
mod listeners;
pub mod logging;
mod payload;
mod run;
mod shell;
mod signals;

pub use certificate_metrics::register_certificates;
pub use cup_keys::{CupKeyError, read_cup_keys};
pub use dir_lock::lock_dir;
pub use error::SetupError;
pub use listeners::{Bound, ListenerTls, Listeners, Networks};
pub use logging::LogFormat;
pub use payload::open_payload;
pub use run::{Process, run};
pub use shell::{ListenerFailure, Supervisor};
pub use signals::Signals;
