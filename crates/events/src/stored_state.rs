//! The row of the fleet store that has the state besides its tables, and the index up to which the log is applied.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use tidegate_fleet::FleetState;
use tidegate_model::Timestamp;
use tidegate_proto::storage::v1::FleetStoreState;

use crate::availability::RunFault;
use crate::log_state::LogState;
use crate::row_cache::CachedView;
use crate::stored_rows::StoredRows;

/// The format of all rows.
const FORMAT: u32 = 1;
/// It follows the keys of all other rows.
const KEY: [u8; 1] = [u8::MAX];

/// The key and value. `None` for a state that is still being read from a snapshot, which a restart must not use.
pub(crate) fn encode(state: &LogState, cluster_id: u128, epoch: u64) -> Option<(Vec<u8>, Vec<u8>)> {
    let LogState { fleet_state, webhooks, erasures, log_time, next_index, gap: _, stored: _ } = state;
    let mut row = FleetStoreState::default();
    (row.format, row.cluster_id, row.epoch) = (FORMAT, Bytes::copy_from_slice(&cluster_id.to_be_bytes()), epoch);
    (row.next_index, row.log_time_ms) = (Some(*next_index).filter(|index| *index > 0)?, log_time.as_millis());
    (row.counters, row.webhooks) = (fleet_state.counters().into(), webhooks.values().cloned().collect());
    (row.erasures, row.erasure_generation) = (erasures.rows().collect(), erasures.generation);
    Some((KEY.to_vec(), row.encode_to_vec()))
}

/// The state of a store, which must belong to this cluster, and to `epoch` if that is given.
pub(crate) fn read(files: CachedView, fault: Arc<RunFault>, cluster_id: u128, epoch: Option<u64>) -> io::Result<LogState> {
    let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
    let bytes = files.view.get(&KEY)?.ok_or_else(|| invalid("it is incomplete".to_owned()))?;
    let row = FleetStoreState::decode(bytes.as_ref())?;
    if row.format != FORMAT {
        return Err(invalid(format!("it has format {}, but this build reads {FORMAT}", row.format)));
    }
    if row.cluster_id[..] != cluster_id.to_be_bytes() || epoch.is_some_and(|epoch| row.epoch != epoch) {
        return Err(invalid("it belongs to another cluster or epoch".to_owned()));
    }
    let rows = Arc::new(StoredRows::new(Some(files), fault));
    let mut state = LogState {
        stored: Some(Arc::clone(&rows)),
        fleet_state: FleetState::reopen(&row.counters, rows)
            .ok_or_else(|| invalid("its counters cannot be decoded".to_owned()))?,
        webhooks: row.webhooks.into_iter().map(|webhook| (webhook.id.clone(), webhook)).collect(),
        log_time: Timestamp::from_millis(row.log_time_ms),
        next_index: row.next_index,
        ..LogState::default()
    };
    state.erasures.generation = row.erasure_generation;
    row.erasures.iter().try_for_each(|erasure| state.erasures.restore(erasure)).map_err(invalid)?;
    Ok(state)
}
