//! Typed errors of a call, so that callers never parse messages.

use std::collections::BTreeMap;
use std::fmt;

use prost::Message;
use tidegate_model::{ObjectRef, RequestId};
use tidegate_proto::admin::v1 as admin;
use tonic::{Code, Status};
use tonic_types::pb;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster understood the call and refused it: nothing changed.
    #[error("{0}")]
    Refused(Box<Refusal>),
    /// The write may or may not have happened. A retry with this request id is safe, and returns the result.
    #[error("outcome unknown{}: {detail}", repeat_with(.request_id.as_ref()))]
    UnknownOutcome {
        /// The id to retry with. Absent for membership changes: check the cluster status instead.
        request_id: Option<RequestId>,
        /// The last failure.
        detail: String,
    },
    /// No endpoint served the call before the deadline; nothing changed.
    #[error("{}", summary(.0))]
    Unreachable(Vec<Attempt>),
    /// The response is corrupt, or from a newer server.
    #[error("invalid response from the server: {0}")]
    Answer(String),
}

impl Error {
    /// The stable code: of the refusal, or `UNKNOWN_OUTCOME`, `UNREACHABLE`, `BAD_ANSWER`.
    #[must_use]
    pub fn code(&self) -> &str {
        match self {
            Self::Refused(refusal) => &refusal.code,
            Self::UnknownOutcome { .. } => "UNKNOWN_OUTCOME",
            Self::Unreachable(_) => "UNREACHABLE",
            Self::Answer(_) => "BAD_ANSWER",
        }
    }

    /// The refusal, if it is one.
    #[must_use]
    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::UnknownOutcome { .. } | Self::Unreachable(_) | Self::Answer(_) => None,
        }
    }

    pub(crate) fn bad_response(what: impl fmt::Display) -> Self {
        Self::Answer(what.to_string())
    }
}

fn repeat_with(request_id: Option<&RequestId>) -> String {
    request_id.map(|id| format!(", repeat with request id {id}")).unwrap_or_default()
}

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The endpoint's URL.
    pub endpoint: String,
    /// Why it failed.
    pub reason: String,
}

/// The [`Attempt::reason`] of an endpoint at which nothing listens.
pub(crate) const CONNECTION_REFUSED: &str = "connection refused";

/// Summarizes the last attempt at each endpoint.
fn summary(attempts: &[Attempt]) -> String {
    let last: BTreeMap<&str, &str> = attempts.iter().map(|attempt| (&*attempt.endpoint, &*attempt.reason)).collect();
    if last.is_empty() {
        return "the deadline passed before the first attempt".to_owned();
    }
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (endpoint, reason) in last {
        by_reason.entry(reason).or_default().extend(endpoint.rsplit("://").next());
    }
    if let (1, Some(addresses)) = (by_reason.len(), by_reason.get(CONNECTION_REFUSED)) {
        return format!("cannot reach the cluster: {CONNECTION_REFUSED} by {}", addresses.join(", "));
    }
    let reasons: Vec<_> = by_reason.iter().map(|(reason, addresses)| format!("{reason} (at {})", addresses.join(", "))).collect();
    format!("the request failed: {}", reasons.join("; "))
}

/// The details of a refused call.
#[derive(Clone, Debug, PartialEq)]
pub struct Refusal {
    /// Stable code, such as `CONFLICT`; the name of the gRPC status where a server gave no better one.
    pub code: String,
    /// The gRPC status.
    pub status: Code,
    /// For humans.
    pub message: String,
    /// The object that it is about.
    pub object: Option<ObjectRef>,
    /// The object's current revision, where relevant.
    pub current_version: Option<u64>,
    /// Every value that breaks a rule.
    pub fields: Vec<FieldViolation>,
    /// `COMPACTED`: changes after this config version are still retained.
    pub floor: Option<u64>,
    /// Node id of the leader, where known and relevant.
    pub leader: Option<u64>,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The messages of the device port begin with their code.
        let message = self.message.strip_prefix(&self.code).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(&self.message);
        write!(f, "{}: {message}", self.code)?;
        if let Some(version) = self.current_version.filter(|_| self.code == "CONFLICT") {
            write!(f, " (current version {version})")?;
        }
        for field in &self.fields {
            let place = field.document.map(|index| format!("document {index}, ")).unwrap_or_default();
            write!(
                f,
                "
  {place}{}: `{}` {}",
                field.field, field.value, field.rule
            )?;
        }
        Ok(())
    }
}

/// One value that breaks a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldViolation {
    /// Which document of the call, counted from 0; absent if it is about the call itself.
    pub document: Option<u32>,
    /// Path of the field within it.
    pub field: String,
    /// The value, shortened.
    pub value: String,
    /// The rule.
    pub rule: String,
}

/// The classification of a failed attempt.
#[derive(Debug)]
pub(crate) enum FailureKind {
    /// Permanent: a retry would fail too.
    Refused(Box<Refusal>),
    /// The server did nothing; a retry or another node may succeed.
    Retryable(String),
    /// The call may have been executed.
    Unknown(String),
}

pub(crate) fn classify(status: &Status) -> FailureKind {
    let details = details(status);
    let text = || format!("{:?}: {}", status.code(), status.message());
    if details.is_none() {
        // Without details it may come from the transport or a proxy, after the request had left.
        return match status.code() {
            Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal | Code::DeadlineExceeded => {
                FailureKind::Unknown(text())
            }
            _ => FailureKind::Refused(Box::new(refusal(status, None))), // Rejected by the gRPC layer.
        };
    }
    let refusal = refusal(status, details);
    if refusal.code == "UNKNOWN_OUTCOME" {
        return FailureKind::Unknown(text());
    }
    match status.code() {
        Code::Unavailable | Code::Cancelled => FailureKind::Retryable(refusal.to_string()),
        // No other exhausted resource recovers within a call's deadline.
        Code::ResourceExhausted if refusal.code == "BUSY" => FailureKind::Retryable(refusal.to_string()),
        Code::DeadlineExceeded | Code::Unknown | Code::Internal => FailureKind::Unknown(text()),
        _ => FailureKind::Refused(Box::new(refusal)), // All other codes are definite.
    }
}

/// Whether the refusal comes from the state machine, and so also covers earlier attempts with the same request id.
pub(crate) fn is_from_state_machine(refusal: &Refusal) -> bool {
    matches!(
        refusal.status,
        Code::Aborted | Code::FailedPrecondition | Code::InvalidArgument | Code::NotFound | Code::AlreadyExists
    )
}

fn details(status: &Status) -> Option<admin::Refusal> {
    let envelope = pb::Status::decode(status.details()).ok()?;
    let any = envelope.details.iter().find(|any| any.type_url.ends_with("/tidegate.admin.v1.Refusal"))?;
    admin::Refusal::decode(any.value.as_slice()).ok()
}

fn refusal(status: &Status, details: Option<admin::Refusal>) -> Refusal {
    let details = details.unwrap_or_else(|| admin::Refusal { code: code_name(status.code()).to_owned(), ..Default::default() });
    let field = |field: tidegate_proto::types::v1::FieldViolation| FieldViolation {
        document: field.document,
        field: field.field,
        value: field.value,
        rule: field.rule,
    };
    Refusal {
        message: status.message().to_owned(),
        code: details.code,
        status: status.code(),
        // Code and message are still useful if this build cannot decode the reference.
        object: details.object.and_then(|object| ObjectRef::try_from(object).ok()),
        current_version: details.current_version,
        fields: details.fields.into_iter().map(field).collect(),
        floor: details.floor,
        leader: details.leader,
    }
}

const fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_named_once_with_its_endpoints() {
        let summarize = |attempts: &[(&str, &str)]| {
            let attempt =
                |(host, reason): &(&str, &str)| Attempt { endpoint: format!("https://{host}"), reason: (*reason).to_owned() };
            summary(&attempts.iter().map(attempt).collect::<Vec<_>>())
        };
        let refused = [("a:1", "timed out"), ("b:1", CONNECTION_REFUSED), ("a:1", CONNECTION_REFUSED)];
        assert_eq!(summarize(&refused), "cannot reach the cluster: connection refused by a:1, b:1");
        let mixed = [("a:1", "bad CA"), ("b:1", CONNECTION_REFUSED), ("c:1", "bad CA")];
        assert_eq!(summarize(&mixed), "the request failed: bad CA (at a:1, c:1); connection refused (at b:1)");
    }
}
