//! A disk cache of hosted files, shared by nodes and edges. Files are fetched in pieces, each once however many readers wait, and
//! verified against their SHA-256.
//!
//! Nodes and edges differ in their [`Source`] and in how much they retain. This crate knows neither bundles nor rollouts: the caller has
//! decided that a file may be read. Start with [`PieceCache::open`].

mod cache;
pub mod limits;
mod lru;

pub use cache::{Fetch, Payload, PieceCache, Source, Unavailable};
