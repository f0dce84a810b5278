//! Decisions behind operator commands: release plans, rollout reach, fleet comparison and cluster diagnosis.
//!
//! The crate is pure and knows no client. Callers fetch the inputs, pass the time, and present the results, so every front
//! end applies the same rules. Start with [`deployment::plan`].

pub mod audience;
pub mod build_output;
pub mod comparison;
pub mod deployment;
pub mod diagnosis;
pub mod diff;
mod digests;
pub mod findings;
#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod git_tests;
pub mod graph;
pub mod holds;
pub mod images;
mod inventory;
pub mod later_stages;
pub mod local_time;
pub mod machines;
pub mod obstacle;
pub mod overview;
mod plural;
pub mod promotion;
pub mod protocol_gaps;
pub mod prune;
pub mod publication;
pub mod reach;
pub mod release;
pub mod report;
pub mod rollback;
mod size;
mod stage_end;
pub mod staging;
pub mod status;
mod stranding;
pub mod targeting;
pub mod time_based;
pub mod unfreeze;
pub mod verdict;
mod view;
pub mod wait;

pub use digests::ExtraDigests;
pub use inventory::Inventory;
pub use plural::plural;
pub use size::Size;
pub use stage_end::StageEnd;
pub use view::RolloutView;
