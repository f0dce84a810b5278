//! Builds and splits the controller's writes, so that each fits into a log entry however long its keys are.

use std::collections::BTreeSet;

use tidegate_model::{Command, Delete, DeviceKey, Document, Failure, HoldId, HoldSpec, ObjectRef, Spec};

use crate::limits::{ADMIT_KEYS_MAX, STEP_BYTES_MAX, STEP_OBJECTS_MAX};

/// An upper bound of the encoding around a key.
const KEY_OVERHEAD_BYTES: usize = 3;
/// The same for a hold or a failure, with its times.
const OBJECT_OVERHEAD_BYTES: usize = 96;

/// The first keys, as many as one step takes. The rest is due in the next round.
pub(crate) fn keys<'a>(keys: impl IntoIterator<Item = &'a DeviceKey>) -> BTreeSet<DeviceKey> {
    let mut bytes = 0;
    let fits = |key: &&DeviceKey| {
        bytes += key.as_str().len() + KEY_OVERHEAD_BYTES;
        bytes <= STEP_BYTES_MAX
    };
    keys.into_iter().take(ADMIT_KEYS_MAX).take_while(fits).cloned().collect()
}

/// Commands that write all these holds, each of which is on one release.
pub(crate) fn holds(holds: impl IntoIterator<Item = HoldSpec>) -> Vec<Command> {
    applies(holds.into_iter().map(|hold| (hold_bytes(&hold), Spec::Hold(hold))))
}

/// Commands that write all these failures.
pub(crate) fn failures(failures: impl IntoIterator<Item = Failure>) -> Vec<Command> {
    let bytes =
        |it: &Failure| it.product.as_str().len() + it.bundle.as_str().len() + it.device.as_str().len() + OBJECT_OVERHEAD_BYTES;
    applies(failures.into_iter().map(|failure| (bytes(&failure), Spec::Failure(failure))))
}

/// Each spec comes with its size.
fn applies(specs: impl Iterator<Item = (usize, Spec)>) -> Vec<Command> {
    let mut batches: Vec<(usize, Vec<Document>)> = Vec::new();
    for (size, spec) in specs {
        let document = Document { spec, expected_version: None };
        match batches.last_mut().filter(|(bytes, batch)| bytes + size <= STEP_BYTES_MAX && batch.len() < STEP_OBJECTS_MAX) {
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

/// A command that deletes the first of these objects. The rest is due in the next round.
pub(crate) fn delete(objects: impl Iterator<Item = ObjectRef>) -> Option<Command> {
    let deletions = objects.map(|object| Command::Delete(Delete { object, expected_version: None }));
    Some(Vec::from_iter(deletions.take(tidegate_machine::limits::BATCH_MAX))).filter(|it| !it.is_empty()).map(Command::Batch)
}

fn hold_bytes(hold: &HoldSpec) -> usize {
    let release = hold.release.as_ref().map_or("", |id| id.as_str());
    [hold.id.as_str(), hold.product.as_str(), &hold.reason, release].map(str::len).into_iter().sum::<usize>()
        + OBJECT_OVERHEAD_BYTES
}
