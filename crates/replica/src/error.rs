//! The error type of all requests to a node, with its stable codes. Adapters translate it into gRPC statuses and HTTP problems.

use tidegate_consensus::{ChangeError, DiscoverError, ProposeError, ReadError, RpcError, RpcRejection};
use tidegate_model::{Invalid, Role};
use tidegate_pieces::Unavailable;
use tidegate_proto::types::v1::{FieldViolation, ObjectRef, Rejection};

/// The result of a request to a node.
pub type Result<T, E = RequestError> = std::result::Result<T, E>;

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum RequestError {
    /// The state machine rejected the command. A retry with the same request id gets the same rejection.
    #[error("{}", .0.message)]
    Rejected(Box<Rejection>),
    /// The credentials are missing or invalid.
    #[error("{0}")]
    Unauthenticated(Unauthenticated),
    /// The caller's role is too low.
    #[error("{principal} has role {} and needs {}", .has.as_str(), .needs.as_str())]
    Forbidden {
        /// The caller.
        principal: String,
        /// The caller's role.
        has: Role,
        /// The required role.
        needs: Role,
    },
    /// The caller's scope or a guard forbids it.
    #[error("{0}")]
    Denied(String),
    /// The request itself is malformed.
    #[error("{}", fields_message(.0))]
    Invalid(Vec<FieldViolation>),
    /// There is no such object.
    #[error("{0} does not exist")]
    NotFound(String, Option<Box<ObjectRef>>),
    /// There is no such product to check for.
    #[error("product {0:?} does not exist")]
    UnknownProduct(String),
    /// No leader is reachable. The request was not executed.
    #[error("no leader is reachable; the request was not executed")]
    NoLeader,
    /// The write may have taken effect, or may still do so.
    #[error("the outcome is unknown: retry with request id {request_id}")]
    UnknownOutcome {
        /// The request id to retry with.
        request_id: String,
    },
    /// It may have taken effect; a membership change has no request id.
    #[error("the outcome is unknown: check the cluster status")]
    UnknownChange,
    /// The node is overloaded. The request was not executed.
    #[error("too many requests in flight; the request was not executed")]
    Busy,
    /// A product has no room for these reports. The first of them may have been stored.
    #[error("product {0} is near or over its fleet quota: see `tidegate fleet usage`")]
    QuotaFull(String),
    /// The disk is nearly full.
    #[error("the disk is nearly full: only stops, reverts and deletions are accepted")]
    DiskLow,
    /// The leader's clock is skewed.
    #[error("the leader's clock is {ahead_ms} ms ahead of a majority, must be within {max_ms} ms")]
    ClockSkewed {
        /// Offset from the majority.
        ahead_ms: i64,
        /// The limit.
        max_ms: u64,
    },
    /// The command does not fit an entry.
    #[error("command of {bytes} bytes must be <= {max} bytes")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// A bundle cannot become ready because too few nodes store one of its hosted files.
    #[error("file {file} of bundle {bundle} is on {} of the {needed} nodes that must have it", .nodes.len())]
    NotAvailable {
        /// The bundle.
        bundle: String,
        /// SHA-256 of the file.
        file: String,
        /// Nodes with a complete copy.
        nodes: Vec<u64>,
        /// The size of a majority.
        needed: usize,
    },
    /// A linearizable read was not confirmed in time.
    #[error("no majority confirmed the read in time")]
    NotConfirmed,
    /// The requested changes were compacted, or the watcher fell behind.
    #[error("changes from {from} on are no longer retained, must be >= {floor}")]
    Compacted {
        /// The requested config version.
        from: u64,
        /// The oldest config version to resume from.
        floor: u64,
    },
    /// The requested events are no longer retained.
    #[error("events after position {after} are no longer retained; the oldest position is {oldest}")]
    EventsCompacted {
        /// The requested position.
        after: u64,
        /// Position of the oldest event.
        oldest: u64,
    },
    /// This node lacks the next events, and the peers that may have them are unreachable.
    #[error("this node does not have the events after position {after}, and no other node responds")]
    EventsUnavailable {
        /// The requested position.
        after: u64,
    },
    /// The requested journal rows are being rebuilt.
    #[error("this node is rebuilding its history and audit journal")]
    Rebuilding,
    /// The journal cannot be read.
    #[error("this node cannot read its history and audit journal")]
    Journal,
    /// The node is starting, draining or has failed.
    #[error("this node is not ready")]
    NotReady,
    /// Like [`NotReady`](Self::NotReady), with a reason.
    #[error("this node is not ready: {reason}")]
    NotServing {
        /// Why it is not ready.
        reason: String,
    },
    /// A membership change is not possible.
    #[error("{message}")]
    Membership {
        /// Stable code.
        code: &'static str,
        /// The cause.
        message: String,
    },
    /// A node is unreachable or belongs to another cluster.
    #[error("{0}")]
    Discover(DiscoverError),
    /// An error that a peer returned for a forwarded request.
    #[error("{message}")]
    Relayed {
        /// Its code.
        code: String,
        /// Its message.
        message: String,
        /// Its class.
        class: ErrorClass,
    },
}

/// The canonical status codes of `google.rpc.Code`. Nodes exchange their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[allow(missing_docs, reason = "defined by google.rpc.Code")]
pub enum ErrorClass {
    Unknown = 2,
    InvalidArgument = 3,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    Internal = 13,
    Unavailable = 14,
    Unauthenticated = 16,
}

/// What is wrong with the credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unauthenticated {
    /// None were sent.
    #[error("a bearer token is required")]
    Missing,
    /// The port is closed, and the cluster has no token yet.
    #[error("the cluster has no token yet; create the first on its nodes with `tidegate cluster grant-admin`")]
    NoTokens,
    /// Not of the form `Bearer TOKEN`.
    #[error("authorization must be `Bearer TOKEN`")]
    Malformed,
    /// No such token.
    #[error("the token is unknown: it is incomplete or revoked, or its login has ended")]
    Unknown,
    /// Its expiry has passed.
    #[error("the token expired at {0}; run `tidegate login` again, or ask an admin for a new token")]
    Expired(tidegate_model::Timestamp),
}

impl RequestError {
    /// One malformed field.
    #[must_use]
    pub fn field(field: impl Into<String>, value: impl Into<String>, rule: impl Into<String>) -> Self {
        let (field, value, rule) = (field.into(), value.into(), rule.into());
        Self::Invalid(vec![FieldViolation { field, value, rule, ..FieldViolation::default() }])
    }

    /// An object that does not exist.
    #[must_use]
    pub fn not_found(object: &tidegate_model::ObjectRef) -> Self {
        Self::NotFound(object.to_string(), Some(Box::new(object.into())))
    }

    /// A rejection that a node makes itself, without the state machine.
    #[must_use]
    pub fn rejected(code: &str, message: String) -> Self {
        Self::Rejected(Box::new(Rejection { code: code.to_owned(), message, ..Rejection::default() }))
    }

    /// The class, from which adapters derive their status code.
    #[must_use]
    pub fn class(&self) -> ErrorClass {
        match self {
            Self::Rejected(rejection) => match rejection.code.as_str() {
                "NOT_FOUND" => ErrorClass::NotFound,
                "ALREADY_EXISTS" => ErrorClass::AlreadyExists,
                "CONFLICT" => ErrorClass::Aborted,
                "INVALID_OBJECT" => ErrorClass::InvalidArgument,
                "FORBIDDEN" => ErrorClass::PermissionDenied,
                "REQUEST_TABLE_FULL" => ErrorClass::ResourceExhausted,
                // All other codes mean that the current state forbids the command.
                _ => ErrorClass::FailedPrecondition,
            },
            Self::Unauthenticated(_) => ErrorClass::Unauthenticated,
            Self::Denied(_) | Self::Forbidden { .. } => ErrorClass::PermissionDenied,
            Self::Invalid(_) | Self::TooLarge { .. } => ErrorClass::InvalidArgument,
            Self::NotFound(..) | Self::UnknownProduct(_) => ErrorClass::NotFound,
            Self::UnknownOutcome { .. } | Self::UnknownChange => ErrorClass::Unknown,
            Self::Busy | Self::QuotaFull(_) | Self::DiskLow => ErrorClass::ResourceExhausted,
            Self::NoLeader
            | Self::ClockSkewed { .. }
            | Self::Rebuilding
            | Self::EventsUnavailable { .. }
            | Self::NotReady
            | Self::NotServing { .. }
            | Self::NotConfirmed => ErrorClass::Unavailable,
            Self::Compacted { .. } | Self::EventsCompacted { .. } => ErrorClass::OutOfRange,
            Self::Journal => ErrorClass::Internal,
            Self::Membership { .. } | Self::NotAvailable { .. } => ErrorClass::FailedPrecondition,
            Self::Discover(DiscoverError::Unreachable { .. }) => ErrorClass::Unavailable,
            Self::Discover(DiscoverError::OtherCluster { .. }) => ErrorClass::FailedPrecondition,
            Self::Relayed { class, .. } => *class,
        }
    }

    /// The stable code that callers see.
    #[must_use]
    pub fn code(&self) -> &str {
        match self {
            Self::Rejected(rejection) => &rejection.code,
            Self::Unauthenticated(_) => "UNAUTHENTICATED",
            Self::Denied(_) | Self::Forbidden { .. } => "FORBIDDEN",
            Self::Invalid(_) => "INVALID_REQUEST",
            Self::NotFound(..) => "NOT_FOUND",
            Self::UnknownProduct(_) => "UNKNOWN_PRODUCT",
            Self::NoLeader => "NO_LEADER",
            Self::UnknownOutcome { .. } | Self::UnknownChange => "UNKNOWN_OUTCOME",
            Self::Busy | Self::QuotaFull(_) => "BUSY",
            Self::DiskLow => "DISK_LOW",
            Self::ClockSkewed { .. } => "CLOCK_SKEWED",
            Self::TooLarge { .. } => "TOO_LARGE",
            Self::NotAvailable { .. } => "NOT_AVAILABLE",
            Self::NotConfirmed => "NOT_CONFIRMED",
            Self::Compacted { .. } | Self::EventsCompacted { .. } => "COMPACTED",
            Self::Rebuilding | Self::EventsUnavailable { .. } => "REBUILDING",
            Self::Journal => "JOURNAL_UNREADABLE",
            Self::NotReady | Self::NotServing { .. } => "NOT_READY",
            Self::Membership { code, .. } => code,
            Self::Discover(DiscoverError::Unreachable { .. }) => "UNREACHABLE",
            Self::Discover(DiscoverError::OtherCluster { .. }) => "OTHER_CLUSTER",
            Self::Relayed { code, .. } => code,
        }
    }

    /// The error of a failed proposal.
    #[must_use]
    pub fn from_propose_error(error: &ProposeError, request_id: &str) -> Self {
        match error {
            ProposeError::NotLeader { .. } => Self::NoLeader,
            ProposeError::UnknownOutcome => Self::UnknownOutcome { request_id: request_id.to_owned() },
            ProposeError::TooLarge { bytes, max } => Self::TooLarge { bytes: *bytes, max: *max },
            ProposeError::Busy { .. } => Self::Busy,
            ProposeError::DiskLow => Self::DiskLow,
            ProposeError::ClockSkewed { ahead_ms, max_ms } => Self::ClockSkewed { ahead_ms: *ahead_ms, max_ms: *max_ms },
            ProposeError::Stopped => Self::NotReady,
        }
    }

    /// The error of a failed attempt to forward a write.
    #[must_use]
    pub fn from_peer_error(error: &RpcError, request_id: &str) -> Self {
        match error {
            RpcError::NotDelivered { .. } => Self::NoLeader,
            RpcError::Refused { refused, .. } => match refused {
                RpcRejection::NotLeader { .. } => Self::NoLeader,
                RpcRejection::Busy => Self::Busy,
                RpcRejection::Invalid { reason } => Self::field("request", "", reason.clone()),
            },
            RpcError::Unknown { .. } => Self::UnknownOutcome { request_id: request_id.to_owned() },
        }
    }
}

impl From<Invalid> for RequestError {
    fn from(invalid: Invalid) -> Self {
        Self::field(invalid.field, invalid.value, invalid.rule)
    }
}

impl From<Unavailable> for RequestError {
    fn from(error: Unavailable) -> Self {
        match error {
            Unavailable::Full => Self::DiskLow,
            Unavailable::Missing(piece) | Unavailable::Corrupt(piece) => Self::NotFound(format!("piece {piece}"), None),
            other => Self::NotServing { reason: other.to_string() },
        }
    }
}

impl From<ReadError> for RequestError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NoLeader => Self::NoLeader,
            ReadError::NotConfirmed | ReadError::Behind { .. } => Self::NotConfirmed,
            ReadError::Busy => Self::Busy,
            ReadError::Stopped => Self::NotReady,
        }
    }
}

impl From<DiscoverError> for RequestError {
    fn from(error: DiscoverError) -> Self {
        Self::Discover(error)
    }
}

impl From<ChangeError> for RequestError {
    fn from(error: ChangeError) -> Self {
        let code = match &error {
            ChangeError::NotLeader { .. } => return Self::NoLeader,
            ChangeError::UnknownOutcome => return Self::UnknownChange,
            ChangeError::Stopped => return Self::NotReady,
            ChangeError::AlreadyInitialized { .. } => "ALREADY_INITIALIZED",
            ChangeError::InvalidMembers { .. } => "INVALID_MEMBERS",
            ChangeError::NoMember { .. } => "NO_MEMBER",
            ChangeError::IdTaken { .. } => "NODE_ID_TAKEN",
            ChangeError::NotCaughtUp { .. } => "NOT_CAUGHT_UP",
            ChangeError::MajorityAtRisk { .. } => "MAJORITY_AT_RISK",
            ChangeError::InProgress => "CHANGE_IN_PROGRESS",
            ChangeError::TransferFailed => "NOT_TAKEN_OVER",
        };
        Self::Membership { code, message: error.to_string() }
    }
}

fn fields_message(fields: &[FieldViolation]) -> String {
    let one = |field: &FieldViolation| format!("{}: {:?} {}", field.field, field.value, field.rule);
    match fields {
        [] => "the request is malformed".to_owned(),
        [first] => one(first),
        [first, rest @ ..] => format!("{} (and {} more)", one(first), rest.len()),
    }
}
