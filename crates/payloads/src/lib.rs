//! The payloads service: the files that the cluster hosts.
//!
//! Their bytes never pass through a log: the catalog names a file by its SHA-256, in the `url` of an artifact. Either every node stores all
//! files, or they are in a shared bucket and nodes cache them. `upload` accepts new files, and a bundle is accepted only once its files are
//! durable (`availability`). Four tasks run in the background: `repair`, `monitor`, `ownership` and `gc_loop`. This crate knows nothing of
//! install events. Start with [`Payloads`].

mod availability;
mod bucket;
mod bucket_sync;
mod checksums;
mod findings;
mod gc;
mod gc_loop;
mod inventory;
pub mod limits;
mod monitor;
mod ownership;
mod payloads;
mod peer_requests;
mod peer_source;
mod recheck;
mod repair;
mod service;
mod status;
mod streamed;
mod transport;
mod upload;

pub use payloads::{Payloads, PayloadsConfig, STORE_DIR};
pub use service::OpenError;
pub use status::FileMetrics;
pub use streamed::StreamedUpload;
