//! Export of install events. [`exporter`] copies from a [`source`] to a [`sink`]: a [`directory`] of [`parquet`] files, or a
//! [`nats`] stream. A destination stores its [`checkpoints`] atomically with the events, so the exporter keeps no state.

mod checkpoints;
mod contents;
pub mod directory;
pub mod error;
pub mod exporter;
pub mod nats;
mod parquet;
pub mod sink;
pub mod source;

#[cfg(test)]
mod tests;
