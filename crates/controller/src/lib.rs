//! The controller: what is due in the rollouts, as commands. Triggers fire, stages and cells open, settle, pass or fail,
//! rosters grow, freezes are accounted for, releases are brought to the cohorts that follow; all of it decided from the
//! replicated state and from [`Health`], the evidence that devices send.
//!
//! Pure: it runs nothing, reads no clock, draws nothing and writes nothing. The server runs it on the leader, rollout tests
//! on a virtual clock; both propose what [`due`] returns and ask again until nothing is left. A command that has become
//! wrong on its way is refused by the machine (compare-and-set), never carried out.
//!
//! This crate must not decide what a device hears (`tidegate-eligibility`) nor what a command does (`tidegate-machine`).
//! Start with [`due()`], which names every duty in order; [`health`] is the evidence, `gate` the judgement on it.

mod after;
mod counting;
mod device_outcomes;
mod device_reports;
mod domains;
mod due;
mod event;
mod explain;
mod fleet;
mod freeze;
pub mod gate;
mod gate_counts;
pub mod health;
mod isolation;
mod judge;
mod known_devices;
mod late;
pub mod limits;
mod memory;
mod missing_files;
mod proven;
mod rollout_view;
mod roster;
mod sequential;
mod silence;

pub use device_outcomes::{DeviceOutcomes, OutcomeCounts, count_outcomes};
pub use device_reports::DeviceReports;
pub use due::{due, due_by, next_due, next_due_by};
pub use event::{Ending, Event, EventKind, Intake, Sighting};
pub use explain::{CellProgress, Progress, StageProgress, explain};
pub use gate::Verdict;
pub use gate_counts::{Counts, GateCounts, StageCounts, Tally};
pub use health::{Attribution, Finished, Health, ToldRelease, Troubles, VersionChange};
pub use isolation::held as held_values;
pub use judge::{EMPTY_STAGE, GATE_FAILED, MORE_CRASHES, MORE_SILENT, NEW_PROBLEM};
pub use known_devices::{DeviceFilter, KnownDevice, Scanned, count_versions, known_device, known_devices};
pub use missing_files::{FilePresence, missing_file_holds};
pub use proven::is_growing;
pub use rollout_view::RolloutView;
