//! What the event log replicates. `state` applies entries to it.

use std::sync::Arc;

use tidegate_fleet::FleetState;
use tidegate_model::Timestamp;
use tidegate_proto::storage::v1::WebhookState;

use crate::erasures::Erasures;
use crate::stored_rows::StoredRows;

/// The delivery state of each webhook, by its id.
pub(crate) type WebhookStates = imbl::OrdMap<String, WebhookState>;

/// The state of the event log at one index. A clone is cheap.
#[derive(Clone, Default)]
pub(crate) struct LogState {
    pub(crate) fleet_state: FleetState,
    /// The encoded rows that `fleet_state` reads; `None` until the fleet store begins its first write.
    pub(crate) stored: Option<Arc<StoredRows>>,
    pub(crate) webhooks: WebhookStates,
    pub(crate) erasures: Erasures,
    /// The greatest time at which an applied entry was proposed.
    pub(crate) log_time: Timestamp,
    /// The times of the two entries around the latest gap that may have been an outage. Snapshots omit it.
    pub(crate) gap: Option<(Timestamp, Timestamp)>,
    /// The first entry that is not applied; 0 while that is unknown. A state from a fleet store can be ahead of the log's replay.
    pub(crate) next_index: u64,
}
