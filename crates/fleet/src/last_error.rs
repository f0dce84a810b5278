//! What last went wrong on a device.

use std::sync::Arc;

use tidegate_model::Timestamp;

use crate::event::{Ending, Event, EventKind};

/// A device's last failure, local rollback or crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastError {
    /// When it was ingested.
    pub ingested_at: Timestamp,
    /// The report.
    pub event: Event,
}

/// Updates the last error of a device with its next event. A Mender client sends its log after the failure, and that arrives as an offer
/// with a message.
pub(crate) fn record(last: &mut Option<Arc<LastError>>, event: &Event, ingested_at: Timestamp) {
    if event.kind == EventKind::Crashed || event.kind.ending().is_some_and(Ending::is_failure) {
        *last = Some(Arc::new(LastError { ingested_at, event: event.clone() }));
    } else if let Some(last) = last.as_mut().filter(|_| event.kind == EventKind::Offered)
        && last.event.release == event.release
        && last.event.message.is_empty()
    {
        Arc::make_mut(last).event.message.clone_from(&event.message);
    }
}
