//! The files that the cluster keeps itself: fetched in pieces, each once however many ask, compared with its name, kept, and read from
//! there.
//!
//! A node and an edge differ in their [`Source`], where they get what they lack, and in how much they keep. This crate must not know
//! bundles or rollouts: whoever calls it has decided that a file may be read. Start with [`Payloads::open`].

pub mod limits;

mod bucket;
mod gc;
mod inventory;
mod lru;
mod payloads;

pub use bucket::{Bucket, Claimant, Claims, Ownership};
pub use gc::{Collector, Garbage};
pub use inventory::Inventory;
pub use payloads::{Fetch, Payload, Payloads, Source, Unavailable};
