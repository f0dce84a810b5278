//! The rollout controller. From the replicated state and the fleet state (`tidegate-fleet`) it computes the commands that fire
//! triggers, advance or fail stages, grow rosters, record freezes and promote releases to following cohorts.
//!
//! It is pure: no I/O, clock or randomness. The leader and rollout tests propose what [`Controller::due`] returns until nothing is left. The
//! state machine rejects stale commands by compare-and-set.
//!
//! It must not decide what a device is offered (`tidegate-eligibility`) or what a command does (`tidegate-machine`). Start with
//! [`Controller`].

mod after;
mod ages;
mod batch;
mod contact;
mod controller;
mod device_failures;
mod device_outcomes;
mod device_reports;
mod diff;
mod domains;
mod due;
mod engine;
mod explain;
mod fleet;
mod freeze;
mod gate;
mod gate_counts;
mod grace;
mod held;
mod hold_origin;
mod judge;
mod late;
mod ledger;
mod ledgers;
pub mod limits;
mod metrics;
mod missing_files;
mod proven;
mod pruning;
mod queries;
mod quota;
mod restrictions;
mod retention;
mod rollbacks;
mod rollout_view;
mod roster;
mod sample;
pub mod scans;
mod sequential;
mod silence;
mod slice_stop;
mod stale;
pub mod status;
mod update_slots;

pub use contact::{awaits_check, is_informative};
pub use controller::{Controller, Lookup, has_counters, is_gate_failure};
pub use device_outcomes::{DeviceOutcomes, OutcomeCounts, count_outcomes};
pub use engine::{Finding, Limit, Reading, TestVerdict};
pub use explain::{CellProgress, Progress, StageProgress, explain};
pub use gate::{Verdict, requires_devices};
pub use gate_counts::Counts;
pub use grace::{Outage, is_any_rollout_gated};
pub use hold_origin::HoldOrigin;
pub use metrics::{MetricComparison, MetricVerdict, format_metric};
pub use missing_files::{FilePresence, attribute, ingest, missing_file_holds};
pub use pruning::plan_pruning;
pub use queries::{DueQuery, Series, has_query};
pub use quota::{Shedding, quota_percent};
pub use retention::{expired_attempts, inactive_devices};
pub use rollout_view::RolloutView;
