//! The invariants of a store after any crash.
//!
//! The log must equal a prefix of the submitted records that includes the last acknowledged operation. (A saved committed index
//! is durable only with the next operation.) The newest snapshot must be complete, no older than the last acknowledged one, and
//! cover everything purged.

use bytes::Bytes;

use super::model::Model;
use crate::fault::Fault;
use crate::log::{LogId, LogStore, Op};
use crate::snapshot::{SnapshotHeader, Snapshots};

/// Finds the prefix of the operations since `start` that `log` matches. It must include the first `promised` ones.
pub fn log(start: &Model, ops: &[Op], promised: usize, log: &dyn LogStore) -> Result<Model, String> {
    let mut model = start.clone();
    ops[..promised].iter().for_each(|op| model.apply(op));
    let expected = model.clone();
    if model.equals(log) {
        return Ok(model);
    }
    for op in &ops[promised..] {
        let parts = match op {
            Op::Append(records) => records.iter().map(|record| Op::Append(vec![record.clone()])).collect(),
            other => vec![other.clone()],
        };
        for part in parts {
            model.apply(&part);
            if model.equals(log) {
                return Ok(model);
            }
        }
    }
    let difference = expected.compare(log).err().unwrap_or_default();
    let count = ops.len();
    Err(format!("what was acknowledged is not there, or what was not is ({promised} of {count} promised): {difference}"))
}

/// Checks the snapshots against the last acknowledged one and the purge mark.
pub fn snapshots(snapshots: &Snapshots, acknowledged: Option<LogId>, purged: Option<LogId>) -> Result<(), String> {
    let latest = snapshots.latest();
    let index = |id: Option<LogId>| id.map(|id| id.index);
    let found = latest.as_ref().and_then(|meta| index(meta.last));
    if found < index(acknowledged) {
        return Err(format!("snapshot {:?} was acknowledged, the newest is {found:?}", index(acknowledged)));
    }
    if found < index(purged) {
        return Err(format!("the log is purged up to {:?}, the newest snapshot is {found:?}", index(purged)));
    }
    let Some((meta, last)) = latest.and_then(|meta| meta.last.map(|last| (meta, last))) else { return Ok(()) };
    let reader = snapshots.read(&meta).map_err(|fault| format!("the newest snapshot does not open: {fault}"))?;
    if *reader.header() != header_of(last) {
        return Err(format!("the header of the newest snapshot is {:?}", reader.header()));
    }
    let records: Result<Vec<_>, Fault> = reader.collect();
    let records = records.map_err(|fault| format!("the newest snapshot is damaged: {fault}"))?;
    if !records.into_iter().eq(snapshot_records(last)) {
        return Err("the records of the newest snapshot are others".to_owned());
    }
    Ok(())
}

/// The records of the snapshot at `last`.
fn snapshot_records(last: LogId) -> impl Iterator<Item = Vec<u8>> {
    let count = 1 + last.index % 7;
    (0..count).map(move |record| {
        let len = usize::try_from((last.index * 31 + record * 977) % 3_000).expect("small");
        (0..len).map(|at| u8::try_from((at as u64 + last.term + record) % 251).expect("below 251")).collect()
    })
}

fn header_of(last: LogId) -> SnapshotHeader {
    SnapshotHeader { epoch: 1, last: Some(last), membership: Bytes::from(format!("members at {last}")) }
}

/// Builds the snapshot that belongs to `last`, the same whoever builds it.
pub fn build_snapshot(snapshots: &Snapshots, last: LogId) -> Result<(), Fault> {
    let mut writer = snapshots.begin(&header_of(last))?;
    for record in snapshot_records(last) {
        writer.record(&record)?;
    }
    snapshots.finish(writer).map(drop)
}
