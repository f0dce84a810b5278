//! Converts a [`RequestError`] into a gRPC status.
//!
//! The details hold `google.rpc.ErrorInfo` (reason: our code), `google.rpc.BadRequest` where fields are named, and
//! `tidegate.admin.v1.Refusal` with everything that a program may want to act on.

use prost::Message;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1::FieldViolation;
use tidegate_replica::RequestError;
use tonic::{Code, Status};
use tonic_types::pb;

/// `domain` of our error infos.
const DOMAIN: &str = "tidegate";

/// A status travels in headers, which clients limit to 8 KiB or 16 KiB, and has its message twice. Beyond that they see only a broken stream.
const MESSAGE_BYTES_MAX: usize = 2_000;
const FIELDS_BYTES_MAX: usize = 3_000;

pub(crate) fn to_status(error: RequestError) -> Status {
    let (class, mut message, mut refusal) = (error.class(), error.to_string(), details(error));
    if message.len() > MESSAGE_BYTES_MAX {
        let end = message.floor_char_boundary(MESSAGE_BYTES_MAX);
        message.replace_range(end.., &format!("... ({} more bytes)", message.len() - end));
    }
    let sizes = refusal.fields.iter().scan(0, |sum, field| {
        *sum += field.encoded_len();
        Some(*sum)
    });
    refusal.fields.truncate(sizes.take_while(|sum| *sum <= FIELDS_BYTES_MAX).count());
    with_details(Code::from(i32::from(class)), &message, &refusal)
}

fn details(error: RequestError) -> admin::Refusal {
    let mut details = admin::Refusal { code: error.code().to_owned(), ..admin::Refusal::default() };
    match error {
        RequestError::Invalid(fields) => details.fields = fields,
        RequestError::NotFound(_, object) => details.object = object.map(|object| *object),
        RequestError::UnknownOutcome { request_id } => details.request_id = request_id,
        RequestError::Compacted { floor, .. } => details.floor = Some(floor),
        RequestError::EventsCompacted { oldest, .. } => details.floor = Some(oldest - 1),
        RequestError::Rejected(rejection) => {
            (details.object, details.current_version, details.fields) =
                (rejection.object, rejection.current_version, rejection.fields);
        }
        _ => {} // The code and the message say everything.
    }
    details
}

fn with_details(grpc: Code, message: &str, refusal: &admin::Refusal) -> Status {
    let info = pb::ErrorInfo { reason: refusal.code.clone(), domain: DOMAIN.to_owned(), ..pb::ErrorInfo::default() };
    let mut details = vec![any("google.rpc.ErrorInfo", &info)];
    if !refusal.fields.is_empty() {
        let field_violations = refusal.fields.iter().map(bad_field).collect();
        details.push(any("google.rpc.BadRequest", &pb::BadRequest { field_violations }));
    }
    details.push(any("tidegate.admin.v1.Refusal", refusal));
    let status = pb::Status { code: grpc as i32, message: message.to_owned(), details };
    Status::with_details(grpc, message, status.encode_to_vec().into())
}

fn any(name: &str, message: &impl Message) -> prost_types::Any {
    prost_types::Any { type_url: format!("type.googleapis.com/{name}"), value: message.encode_to_vec() }
}

fn bad_field(violation: &FieldViolation) -> pb::bad_request::FieldViolation {
    pb::bad_request::FieldViolation {
        field: violation.field.clone(),
        description: format!("{:?} {}", violation.value, violation.rule),
        ..pb::bad_request::FieldViolation::default()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_consensus::{ChangeError, NotDelivered, ProposeError, ReadError, RpcError, RpcRejection};
    use tidegate_machine::Code as MachineCode;
    use tidegate_model::Role;
    use tidegate_proto::types::v1::Rejection;

    use super::*;
    use tidegate_replica::Unauthenticated;

    /// What a program finds in a status.
    fn read(status: &Status) -> (Code, admin::Refusal, String) {
        let decoded = pb::Status::decode(status.details()).unwrap();
        assert_eq!(decoded.code, status.code() as i32);
        assert_eq!(decoded.message, status.message());
        let find = |name: &str| decoded.details.iter().find(|any| any.type_url.ends_with(name));
        let refusal = admin::Refusal::decode(&find("tidegate.admin.v1.Refusal").unwrap().value[..]).unwrap();
        let info = pb::ErrorInfo::decode(&find("google.rpc.ErrorInfo").unwrap().value[..]).unwrap();
        assert_eq!(info.reason, refusal.code);
        assert_eq!(find("google.rpc.BadRequest").is_some(), !refusal.fields.is_empty());
        (status.code(), refusal, info.domain)
    }

    #[test]
    fn every_code_of_the_machine_has_its_status() {
        use Code::{Aborted, AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, PermissionDenied, ResourceExhausted};
        for code in MachineCode::ALL {
            let expected = match code {
                MachineCode::Forbidden => PermissionDenied,
                MachineCode::RequestTableFull => ResourceExhausted,
                MachineCode::NotFound => NotFound,
                MachineCode::AlreadyExists => AlreadyExists,
                MachineCode::Conflict => Aborted,
                MachineCode::InvalidObject => InvalidArgument,
                MachineCode::RequestIdReused
                | MachineCode::Immutable
                | MachineCode::ReviewRequired
                | MachineCode::IllegalTransition
                | MachineCode::NotAvailable
                | MachineCode::Recalled
                | MachineCode::Unsigned
                | MachineCode::NotAttested
                | MachineCode::GraphInvalid
                | MachineCode::InsertNotConfirmed
                | MachineCode::LatestConstrained
                | MachineCode::GateNotAcknowledged
                | MachineCode::NotEverybody
                | MachineCode::NoRollback
                | MachineCode::ReleaseLinked
                | MachineCode::InUse
                | MachineCode::IdenticalLatest
                | MachineCode::VersionUsed => FailedPrecondition,
            };
            let rejection = Rejection { code: code.as_str().to_owned(), current_version: Some(7), ..Rejection::default() };
            let (grpc, refusal, domain) = read(&to_status(RequestError::Rejected(Box::new(rejection))));
            assert_eq!(grpc, expected, "{}", code.as_str());
            assert_eq!((refusal.code.as_str(), refusal.current_version), (code.as_str(), Some(7)));
            assert_eq!(domain, "tidegate");
        }
    }

    #[test]
    fn a_long_refusal_fits_the_headers_of_a_response() {
        let field = FieldViolation { field: "id".into(), rule: "é".repeat(40), ..Default::default() };
        let (message, fields) = ("a warning; ".repeat(5_000), vec![field; 500]);
        let rejection =
            Rejection { code: "REVIEW_REQUIRED".into(), message, fields, current_version: Some(7), ..Rejection::default() };
        let status = to_status(RequestError::Rejected(Box::new(rejection)));
        assert_eq!(read(&status).1.current_version, Some(7));
        let response = status.into_http::<()>();
        assert!(response.headers().values().map(|value| value.len()).sum::<usize>() < 15 << 10);
    }

    #[test]
    fn each_bad_field_has_an_entry() {
        let fields = vec![
            FieldViolation { field: "id".into(), value: "-".into(), rule: "must be an id".into(), ..Default::default() },
            FieldViolation { document: Some(1), field: "stages[0].name".into(), ..Default::default() },
        ];
        let rejection = Rejection { code: "INVALID_OBJECT".into(), fields: fields.clone(), ..Rejection::default() };
        let status: Status = to_status(RequestError::Rejected(Box::new(rejection)));
        let (_, refusal, _) = read(&status);
        assert_eq!(refusal.fields, fields);
        let decoded = pb::Status::decode(status.details()).unwrap();
        let bad = decoded.details.iter().find(|any| any.type_url.ends_with("BadRequest")).unwrap();
        let bad = pb::BadRequest::decode(&bad.value[..]).unwrap();
        assert_eq!(bad.field_violations.len(), 2);
        assert_eq!(bad.field_violations[1].field, "stages[0].name");
    }

    #[test]
    fn consensus_errors_distinguish_definite_from_unknown_outcomes() {
        let cases: Vec<(RequestError, Code, &str)> = vec![
            (RequestError::from_propose_error(&ProposeError::NotLeader { leader: None }, "q"), Code::Unavailable, "NO_LEADER"),
            (RequestError::from_propose_error(&ProposeError::UnknownOutcome, "q"), Code::Unknown, "UNKNOWN_OUTCOME"),
            (
                RequestError::from_propose_error(&ProposeError::TooLarge { bytes: 2, max: 1 }, "q"),
                Code::InvalidArgument,
                "TOO_LARGE",
            ),
            (
                RequestError::from_propose_error(&ProposeError::Busy { in_flight: 1, max: 1 }, "q"),
                Code::ResourceExhausted,
                "BUSY",
            ),
            (RequestError::from_propose_error(&ProposeError::DiskLow, "q"), Code::ResourceExhausted, "DISK_LOW"),
            (
                RequestError::from_propose_error(&ProposeError::ClockSkewed { ahead_ms: 3_000, max_ms: 2_000 }, "q"),
                Code::Unavailable,
                "CLOCK_SKEWED",
            ),
            (RequestError::from_propose_error(&ProposeError::Stopped, "q"), Code::Unavailable, "NOT_READY"),
            (
                RequestError::from_peer_error(&RpcError::NotDelivered { reason: NotDelivered::NoLeader }, "q"),
                Code::Unavailable,
                "NO_LEADER",
            ),
            (RequestError::from_peer_error(&RpcError::Unknown { node: 2 }, "q"), Code::Unknown, "UNKNOWN_OUTCOME"),
            (
                RequestError::from_peer_error(&RpcError::Refused { node: 2, refused: RpcRejection::Busy }, "q"),
                Code::ResourceExhausted,
                "BUSY",
            ),
            (ReadError::NotConfirmed.into(), Code::Unavailable, "NOT_CONFIRMED"),
            (ChangeError::MajorityAtRisk { healthy: 1, needed: 2 }.into(), Code::FailedPrecondition, "MAJORITY_AT_RISK"),
            (ChangeError::UnknownOutcome.into(), Code::Unknown, "UNKNOWN_OUTCOME"),
            (RequestError::Unauthenticated(Unauthenticated::Missing), Code::Unauthenticated, "UNAUTHENTICATED"),
            (
                RequestError::Forbidden { principal: "bob".into(), has: Role::Read, needs: Role::Admin },
                Code::PermissionDenied,
                "FORBIDDEN",
            ),
            (RequestError::Compacted { from: 3, floor: 9 }, Code::OutOfRange, "COMPACTED"),
            (RequestError::field("page_token", "x", "must come from an answer"), Code::InvalidArgument, "INVALID_REQUEST"),
        ];
        for (refusal, grpc, code) in cases {
            let (got, details, _) = read(&to_status(refusal.clone()));
            assert_eq!((got, details.code.as_str()), (grpc, code), "{refusal:?}");
            if matches!(refusal, RequestError::UnknownOutcome { .. }) {
                assert_eq!(details.request_id, "q");
            }
            if code == "COMPACTED" {
                assert_eq!(details.floor, Some(9));
            }
        }
    }
}
