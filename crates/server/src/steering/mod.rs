//! The controller's hands: what devices send comes in, what falls due goes through the log.
//!
//! What is due is decided by `tidegate-controller`, from the replicated state and from the evidence of devices ([`Records`]). Every
//! node has it; only the leader acts on it (`run`). Checks leave sightings behind without waiting for anybody ([`Sightings`]); `spread`
//! carries them and install events to the event log, or, until the cluster has one, to the memory of every node. Nothing here decides
//! what a command does: a step that has become wrong on its way is refused by the state machine.
//!
//! [`Sightings`]: tidegate_gateway::Sightings

mod admission;
mod convert;
mod discards;
mod progress;
mod records;
mod run;
mod spread;

pub(crate) use convert::{read_event, sightings_in, write_event};
pub(crate) use discards::{Discards, replicate_discards};
pub use records::Records;
pub use run::run;
pub use spread::spread;
