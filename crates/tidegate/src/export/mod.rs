//! Export sinks for install events. Each derives its resume position from its own content: [`parquet`] from file names, [`nats`] from
//! the last message.

pub mod nats;
pub mod parquet;
