//! The fleet state: what each device last reported, and its attempts to install releases.
//!
//! It is pure: no I/O, clock or randomness. It must not judge a rollout (`tidegate-controller`) or decide what a device is offered
//! (`tidegate-eligibility`). Start with [`FleetState`] and [`Seen`]. [`rows`] serializes the state, and [`tables`] lets its owner keep most
//! of it on disk.

pub mod attempt;
mod attribution;
pub mod bucket;
mod checks;
pub mod codes;
mod counters;
pub mod crashes;
mod digest;
mod event;
pub mod facts;
mod history;
mod ids;
pub mod index;
mod inference;
pub mod join;
pub mod known;
pub mod known_devices;
mod late_offer;
mod layered;
pub mod limits;
mod lookup;
mod metrics;
mod pack;
mod register_row;
mod registers;
mod removal;
mod reported_release;
pub mod rows;
mod rule_attributes;
mod running;
mod seen;
pub mod spans;
mod state;
pub mod tables;
pub mod tally;
pub mod totals;
mod usage;
mod version_counts;
mod write_buffer;
mod writes;

pub use attribution::Attribution;
pub use checks::Checks;
pub use crashes::CrashStats;
pub use event::{CheckTiming, Ending, Event, EventKind, FailurePhase, IngestResult, Sighting};
pub use history::{History, Skip};
pub use known_devices::{DeviceFilter, KnownDevice, Scanned, count_versions, known_device, known_devices};
pub use metrics::{MetricSeries, Metrics, Sample};
pub use register_row::Register;
pub use registers::{Written, register_owner};
pub use removal::Finished;
pub use reported_release::{ReleaseFinder, ReportedRelease};
pub use rule_attributes::RuleAttributes;
pub use seen::Seen;
pub use state::{FleetState, ReleaseAttempts};
pub use usage::{Sum, Usage};
pub use version_counts::VersionChange;
