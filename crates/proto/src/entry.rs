//! Log entries as bytes: the model's [`Entry`] in a `tidegate.storage.v1.EntryEnvelope`.
//!
//! A reader stops at what it does not know, because skipping would make nodes diverge: a newer format, a newer
//! command, a newer arm or enum value anywhere within. What it cannot notice is a new field of a known message; a
//! writer that adds one which matters raises `min_reader`.

use prost::Message as _;
use prost::bytes::Bytes;
use thiserror::Error;
use tidegate_model::{Entry, Operation, OperationStatus, Principal, RequestId, Seed, Timestamp};

use crate::convert::{array, command_in, command_out, text};
use crate::error::Malformed;
use crate::limits;
use crate::storage::v1::{self as storage, EntryEnvelope, EntryExtension};

/// The format in which this build writes commands, and the newest that it reads. Format 2 has the fields of cluster version 9, which
/// a reader of format 1 would skip.
pub const FORMAT: u32 = 2;
/// Operations have not changed, so a leader that is not upgraded yet can record them.
const OPERATION_FORMAT: u32 = 1;

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogEntry {
    /// A command for the state machine.
    Command(Entry),
    /// An audit record of an action that is not a command.
    Operation(Operation),
}

/// Why an entry cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum EntryError {
    /// More bytes than an entry may have.
    #[error("entry of {bytes} bytes must be <= {max} bytes")]
    TooLong {
        /// Its length.
        bytes: usize,
        /// The bound.
        max: usize,
    },
    /// Not a protobuf message, or one nested too deeply.
    #[error("entry cannot be decoded")]
    Undecodable(#[source] prost::DecodeError),
    /// Written by a newer build for newer readers.
    #[error("entry of format {format} requires a reader of format {min_reader}, this build reads up to {newest}")]
    TooNew {
        /// Format that it was written in.
        format: u32,
        /// Oldest format whose readers understand it.
        min_reader: u32,
        /// Newest format that this build reads.
        newest: u32,
    },
    /// Of another consensus group.
    #[error("entry of group {group}, expected group {expected}")]
    OtherGroup {
        /// Group in the entry.
        group: u32,
        /// Group of this log.
        expected: u32,
    },
    /// A field that the model cannot represent, perhaps a command of a newer build.
    #[error("entry is malformed")]
    Malformed(#[from] Malformed),
}

/// Encodes an entry of consensus group `group`. Consensus enforces the size limit.
#[must_use]
pub fn encode_entry(group: u32, entry: &Entry) -> Vec<u8> {
    let Entry { proposed_at, principal, auth_epoch, request_id, seed, command } = entry;
    let (command, core_command) = command_out(command);
    let envelope = EntryEnvelope {
        format: FORMAT,
        min_reader: FORMAT,
        group,
        proposed_at_ms: proposed_at.as_millis(),
        principal: principal.to_string(),
        auth_epoch: *auth_epoch,
        request_id: request_id.to_string(),
        seed: Bytes::copy_from_slice(&seed.0),
        command,
        operation: None,
    };
    let mut bytes = envelope.encode_to_vec();
    bytes.extend(EntryExtension { core_command }.encode_to_vec());
    bytes
}

/// Writes an operation as an entry of consensus group `group`.
#[must_use]
pub fn encode_operation(group: u32, operation: &Operation) -> Vec<u8> {
    let Operation { proposed_at, principal, request_id, action, status } = operation;
    let error_code = match status {
        OperationStatus::Started => None,
        OperationStatus::Done => Some(String::new()),
        OperationStatus::Failed(code) => Some(code.clone()),
    };
    let envelope = EntryEnvelope {
        format: OPERATION_FORMAT,
        min_reader: OPERATION_FORMAT,
        group,
        proposed_at_ms: proposed_at.as_millis(),
        principal: principal.to_string(),
        request_id: request_id.to_string(),
        operation: Some(storage::Operation { action: action.clone(), error_code }),
        ..EntryEnvelope::default()
    };
    envelope.encode_to_vec()
}

/// Reads an entry of consensus group `group`.
///
/// # Errors
/// [`EntryError`]. A committed entry that cannot be read means that this build must stop.
pub fn decode_log_entry(group: u32, bytes: &[u8]) -> Result<LogEntry, EntryError> {
    let mut envelope = decode_envelope(group, bytes)?;
    let Some(storage::Operation { action, error_code }) = envelope.operation.take() else {
        return command_entry(envelope, bytes).map(LogEntry::Command);
    };
    Ok(LogEntry::Operation(Operation {
        proposed_at: Timestamp::from_millis(envelope.proposed_at_ms),
        principal: text("principal", &envelope.principal, Principal::new)?,
        request_id: text("request_id", &envelope.request_id, RequestId::new)?,
        action,
        status: match error_code {
            None => OperationStatus::Started,
            Some(code) if code.is_empty() => OperationStatus::Done,
            Some(code) => OperationStatus::Failed(code),
        },
    }))
}

/// Reads an entry that must hold a command: the inverse of [`encode_entry`].
///
/// # Errors
/// [`EntryError`].
pub fn decode_entry(group: u32, bytes: &[u8]) -> Result<Entry, EntryError> {
    command_entry(decode_envelope(group, bytes)?, bytes)
}

fn decode_envelope(group: u32, bytes: &[u8]) -> Result<EntryEnvelope, EntryError> {
    if bytes.len() > limits::ENTRY_BYTES_MAX {
        return Err(EntryError::TooLong { bytes: bytes.len(), max: limits::ENTRY_BYTES_MAX });
    }
    let envelope = EntryEnvelope::decode(bytes).map_err(EntryError::Undecodable)?;
    if envelope.format == 0 || envelope.min_reader > FORMAT {
        let EntryEnvelope { format, min_reader, .. } = envelope;
        return Err(EntryError::TooNew { format, min_reader, newest: FORMAT });
    }
    if envelope.group != group {
        return Err(EntryError::OtherGroup { group: envelope.group, expected: group });
    }
    Ok(envelope)
}

fn command_entry(envelope: EntryEnvelope, bytes: &[u8]) -> Result<Entry, EntryError> {
    let extension =
        envelope.command.is_none().then(|| EntryExtension::decode(bytes)).transpose().map_err(EntryError::Undecodable)?;
    Ok(Entry {
        proposed_at: Timestamp::from_millis(envelope.proposed_at_ms),
        principal: text("principal", &envelope.principal, Principal::new)?,
        auth_epoch: envelope.auth_epoch,
        request_id: text("request_id", &envelope.request_id, RequestId::new)?,
        seed: Seed(array("seed", &envelope.seed)?),
        command: command_in((envelope.command, extension.and_then(|extension| extension.core_command)))?,
    })
}
