//! Protobuf encoding of log entries, results, snapshot records, journal rows and peer messages.
//!
//! `*_out` converts to protobuf and `*_in` from it. Malformed input is an error: nothing is skipped or defaulted.

mod result;
mod rows;
mod state;
mod trust;

pub(crate) use result::{result_out, violation};
pub(crate) use rows::{audit_row, history_row};
pub(crate) use state::read_state;
pub use state::{FrozenState, settings_out};

use bytes::Bytes;
use prost::Message;
use tidegate_model::{Command, Document, Entry, ObjectRef, Operation};
use tidegate_proto::peer::v1::{Answer, Question, Refused, answer, question};
use tidegate_proto::types::v1 as types;
use tidegate_proto::{EntryError, LogEntry, Malformed};

use crate::error::{RequestError, Result};
use crate::limits::GROUP;

/// Encodes a command's log entry.
#[must_use]
pub fn encode_entry(entry: &Entry) -> Bytes {
    tidegate_proto::encode_entry(GROUP, entry).into()
}

/// Decodes a log entry. On an error the node must stop.
pub fn decode_entry(payload: &[u8]) -> Result<LogEntry, EntryError> {
    tidegate_proto::decode_log_entry(GROUP, payload)
}

/// Encodes an operation's log entry.
pub(crate) fn encode_operation(operation: &Operation) -> Bytes {
    tidegate_proto::encode_operation(GROUP, operation).into()
}

/// Decodes the state machine's response to a proposal.
pub fn decode_result(response: &[u8]) -> Result<types::Result, prost::DecodeError> {
    types::Result::decode(response)
}

/// Converts a command.
pub fn command_in(command: types::Command) -> Result<Command> {
    Command::try_from(command).map_err(malformed)
}

/// Converts the documents of an apply. The error lists the index and first malformed field of each bad document.
pub fn documents_in(documents: Vec<types::Document>) -> Result<Vec<Document>> {
    let mut converted = Vec::with_capacity(documents.len());
    let mut violations = Vec::new();
    for (number, document) in (0_u32..).zip(documents) {
        match Document::try_from(document) {
            Ok(document) => converted.push(document),
            Err(error) => violations.push(violation(Some(number), None, error.into_invalid())),
        }
    }
    if violations.is_empty() { Ok(converted) } else { Err(RequestError::Invalid(violations)) }
}

/// Converts a required object reference.
pub fn reference_in(reference: Option<types::ObjectRef>) -> Result<ObjectRef> {
    let reference = reference.ok_or_else(|| RequestError::field("object", "", "must be set"))?;
    ObjectRef::try_from(reference).map_err(malformed)
}

/// The request error for a malformed message.
#[must_use]
pub fn malformed(error: Malformed) -> RequestError {
    RequestError::Invalid(vec![violation(None, None, error.into_invalid())])
}

/// Encodes a peer request.
#[must_use]
pub fn encode_request(kind: question::Kind) -> Bytes {
    Question { kind: Some(kind) }.encode_to_vec().into()
}

/// Decodes a peer response; `None` if it is malformed or of an unknown kind.
#[must_use]
pub fn decode_response(response: &[u8]) -> Option<answer::Kind> {
    Answer::decode(response).ok()?.kind
}

/// Converts an error for the forwarding node. Rejections travel as results instead.
#[must_use]
pub fn error_out(error: RequestError) -> Refused {
    let (code, message, grpc) = (error.code().to_owned(), error.to_string(), error.class().into());
    let fields = if let RequestError::Invalid(fields) = error { fields } else { Vec::new() };
    Refused { code, message, grpc, fields }
}

/// Converts the error that a peer returned for `request_id`.
#[must_use]
pub fn error_in(refused: Refused, request_id: &str) -> RequestError {
    match refused.code.as_str() {
        "NO_LEADER" => RequestError::NoLeader,
        "BUSY" => RequestError::Busy,
        "DISK_LOW" => RequestError::DiskLow,
        "NOT_READY" => RequestError::NotReady,
        "UNKNOWN_OUTCOME" if request_id.is_empty() => RequestError::UnknownChange,
        "UNKNOWN_OUTCOME" => RequestError::UnknownOutcome { request_id: request_id.to_owned() },
        "INVALID_REQUEST" => RequestError::Invalid(refused.fields),
        _ => RequestError::Relayed {
            code: refused.code,
            message: refused.message,
            class: refused.grpc.try_into().unwrap_or_default(),
        },
    }
}

#[cfg(test)]
mod tests;
