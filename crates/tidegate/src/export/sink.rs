//! The interface of a destination.

use std::time::Duration;

use tidegate_client::admin::v1::RecordedEvent;

use super::contents::Contents;
use super::error::Result;

/// A destination, opened for one filter. Other exporters may write to it concurrently, with any filter.
pub trait Sink {
    /// The longest time that events are buffered before a write.
    const FLUSH_INTERVAL: Duration;

    /// What the destination held at the last load or write.
    fn contents(&mut self) -> &mut Contents;

    /// Updates [`contents`](Self::contents) from the destination. Must be called first, and again after an error.
    async fn load(&mut self) -> Result;

    /// Durably appends those events that the destination lacks, counts them in `written`, and advances the filter's checkpoint to
    /// `last`. After an error or a cancellation, a prefix of the events is stored, with its checkpoint.
    async fn write(&mut self, events: &[RecordedEvent], last: u64, written: &mut usize) -> Result;
}
