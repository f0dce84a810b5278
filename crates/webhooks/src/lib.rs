//! The webhooks service: notifies other systems of rollout changes, devices that need attention, and install events.
//!
//! A file lists the receivers ([`Webhooks`]). The leader of the event log finds their pending messages (`due`) and sends them in order
//! (`deliver`). Each receiver's position is stored in the event log, so the next leader resumes there and resends what was in flight, with
//! the same id. Start with [`Dispatcher`].

mod body;
mod deliver;
mod dispatcher;
mod due;
mod event;
mod file;
mod findings;
#[cfg(test)]
mod fixtures;
mod limits;
mod send;
mod signature;

pub use dispatcher::Dispatcher;
pub use file::Webhooks;
pub use tidegate_http::hosts_file::FileError;
