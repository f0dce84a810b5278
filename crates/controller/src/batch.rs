//! Builds and splits the controller's writes, so that each fits into a log entry however long its keys are.

use std::collections::BTreeSet;

use tidegate_model::{Command, Delete, DeviceKey, Document, HoldId, HoldScope, HoldSpec, ObjectRef, Spec};

use crate::limits::{ADMIT_KEYS_MAX, HOLDS_MAX, STEP_BYTES_MAX};

/// An upper bound of the encoding around a key.
const KEY_OVERHEAD_BYTES: usize = 3;
/// The same for a hold, with its times.
const HOLD_OVERHEAD_BYTES: usize = 96;

/// The first keys, as many as one step takes. The rest is due in the next round.
pub(crate) fn keys<'a>(keys: impl IntoIterator<Item = &'a DeviceKey>) -> BTreeSet<DeviceKey> {
    let mut bytes = 0;
    let fits = |key: &&DeviceKey| {
        bytes += key.as_str().len() + KEY_OVERHEAD_BYTES;
        bytes <= STEP_BYTES_MAX
    };
    keys.into_iter().take(ADMIT_KEYS_MAX).take_while(fits).cloned().collect()
}

/// Commands that write all these holds, each of which is on one device or release.
pub(crate) fn holds(holds: impl IntoIterator<Item = HoldSpec>) -> Vec<Command> {
    let mut batches: Vec<(usize, Vec<Document>)> = Vec::new();
    for hold in holds {
        let size = hold_bytes(&hold);
        let document = Document { spec: Spec::Hold(hold), expected_version: None };
        match batches.last_mut().filter(|(bytes, batch)| bytes + size <= STEP_BYTES_MAX && batch.len() < HOLDS_MAX) {
            Some((bytes, batch)) => {
                *bytes += size;
                batch.push(document);
            }
            None => batches.push((size, vec![document])),
        }
    }
    batches.into_iter().map(|(_, batch)| Command::Apply(batch)).collect()
}

pub(crate) fn apply_hold(spec: HoldSpec) -> Command {
    Command::Apply(vec![Document { spec: Spec::Hold(spec), expected_version: None }])
}

pub(crate) fn delete_hold(id: HoldId) -> Command {
    Command::Delete(Delete { object: ObjectRef::Hold(id), expected_version: None })
}

/// A command that deletes the first of these holds. The rest is due in the next round.
pub(crate) fn delete_holds(ids: &BTreeSet<HoldId>) -> Option<Command> {
    let deletions = ids.iter().take(tidegate_machine::limits::BATCH_MAX).cloned().map(delete_hold);
    (!ids.is_empty()).then(|| Command::Batch(deletions.collect()))
}

fn hold_bytes(hold: &HoldSpec) -> usize {
    let device = if let HoldScope::Device(key) = &hold.scope { Some(key.as_str()) } else { None };
    let optional = [device, hold.release.as_ref().map(|id| id.as_str()), hold.bundle.as_ref().map(|id| id.as_str())];
    let texts = [hold.id.as_str(), hold.product.as_str(), &hold.reason].into_iter().chain(optional.into_iter().flatten());
    texts.map(str::len).sum::<usize>() + HOLD_OVERHEAD_BYTES
}
