//! Rejections of commands. They are deterministic and replicated.

use std::borrow::Cow;
use std::fmt;

use thiserror::Error;
use tidegate_model::{Invalid, ObjectRef, Principal, ProductId, ReleaseId, RequestId, Role, RolloutState, named_enum};

use crate::lifecycle::Action;

/// The response to a rejected command, which had no effect.
///
/// It is stored in the request table, text included, so that a retry returns the same response. The text is part of no digest,
/// and may differ between builds.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}: {message}", code.as_str())]
pub struct Rejection {
    /// The stable code.
    pub code: Code,
    /// The object that the refusal is about, if it is about one.
    pub subject: Option<ObjectRef>,
    /// The subject's revision, if it exists. With REVIEW_REQUIRED, the id of the proposal.
    pub current_version: Option<u64>,
    /// Broken rules, one per field; at most [`crate::limits::FIELD_ERRORS_MAX`].
    pub fields: Vec<FieldError>,
    /// One sentence that names the object, the value and the rule; no code, no full stop.
    pub message: String,
}

/// A broken rule in one document of an apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldError {
    /// Index of the document within its apply; `None` if the command has no documents.
    pub document: Option<usize>,
    /// The object that the document describes.
    pub object: Option<ObjectRef>,
    /// Field, value and rule.
    pub invalid: Invalid,
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(object) = &self.object {
            write!(f, "{object}: ")?;
        }
        write!(f, "{}", self.invalid)
    }
}

named_enum! {
    /// Stable rejection codes, in order of precedence.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Code {
        /// The caller's role is insufficient, or its token changed after authentication.
        Forbidden = "FORBIDDEN",
        /// The request id was used for another command.
        RequestIdReused = "REQUEST_ID_REUSED",
        /// The request table is full.
        RequestTableFull = "REQUEST_TABLE_FULL",
        /// The object does not exist.
        NotFound = "NOT_FOUND",
        /// The object exists.
        AlreadyExists = "ALREADY_EXISTS",
        /// The expected version is not the current one.
        Conflict = "CONFLICT",
        /// A field's value, or an unknown reference.
        InvalidObject = "INVALID_OBJECT",
        /// A field, stage or trigger that may not change.
        Immutable = "IMMUTABLE",
        /// The lifecycle does not allow it.
        IllegalTransition = "ILLEGAL_TRANSITION",
        /// The bundle is not ready.
        NotAvailable = "NOT_AVAILABLE",
        /// The bundle is recalled.
        Recalled = "RECALLED",
        /// The bundle lacks the signature of a trusted key.
        Unsigned = "UNSIGNED",
        /// The bundle lacks an attestation.
        NotAttested = "NOT_ATTESTED",
        /// Cycle, other cohort, second sink.
        GraphInvalid = "GRAPH_INVALID",
        /// An insertion is at once available to everybody and was not confirmed.
        InsertNotConfirmed = "INSERT_NOT_CONFIRMED",
        /// The current latest still limits its rollout.
        LatestConstrained = "LATEST_CONSTRAINED",
        /// A failed gate was not acknowledged.
        GateNotAcknowledged = "GATE_NOT_ACKNOWLEDGED",
        /// The last stage has not passed or is not for everybody.
        NotEverybody = "NOT_EVERYBODY",
        /// The devices of a release cannot go back.
        NoRollback = "NO_ROLLBACK",
        /// A linked release cannot be deleted.
        ReleaseLinked = "RELEASE_LINKED",
        /// Other objects refer to it.
        InUse = "IN_USE",
        /// The other cohort's latest is the same bundle.
        IdenticalLatest = "IDENTICAL_LATEST",
        /// The version is used in the other cohort.
        VersionUsed = "VERSION_USED",
        /// The command was stored as a proposal, which a second person must approve.
        ReviewRequired = "REVIEW_REQUIRED",
    }
}

/// The typed cause of a rejection.
#[derive(Clone, Debug, Error)]
pub(crate) enum Cause {
    #[error("{principal} has role {has} and needs {needs}", has = .has.map_or("none", Role::as_str), needs = .needs.as_str())]
    Forbidden { principal: Principal, has: Option<Role>, needs: Role },
    #[error(
        "the credentials of {principal} changed at generation {changed}, after generation {admitted} authenticated the caller"
    )]
    CredentialsChanged { principal: Principal, changed: u64, admitted: u64 },
    #[error("{principal} may not propose controller steps")]
    ControllerOnly { principal: Principal },
    #[error("request id {request_id} of {principal} was used for another command")]
    RequestIdReused { principal: Principal, request_id: RequestId },
    #[error("the request table is full: {max} writes in the last 24 hours")]
    RequestTableFull { max: usize },
    #[error("{object} does not exist")]
    NotFound { object: ObjectRef },
    #[error("{object} already exists")]
    AlreadyExists { object: ObjectRef },
    #[error("{object} has version {current}, expected {expected}")]
    Conflict { object: ObjectRef, expected: u64, current: u64 },
    #[error("settings have version {current}, expected {expected}")]
    SettingsConflict { expected: u64, current: u64 },
    #[error("{}", invalid_sentence(.0))]
    Invalid(Vec<FieldError>),
    #[error("{object}: {field} {rule}")]
    Immutable { object: ObjectRef, field: String, rule: &'static str },
    #[error("{} cannot {} while {}", ObjectRef::Release(.release.clone()), .action.as_str(), .state.as_str())]
    IllegalTransition { release: ReleaseId, action: Action, state: RolloutState },
    #[error("{} cannot {step}: {why}", ObjectRef::Release(.release.clone()))]
    IllegalStep { release: ReleaseId, step: &'static str, why: Cow<'static, str> },
    #[error("{object}: {rule}")]
    Guard { code: Code, object: ObjectRef, rule: String },
    #[error("{message}")]
    AwaitsReview { id: u64, message: String },
    #[error("{1}")]
    Trust(Code, String),
    #[error("{object} is referenced by {user}")]
    InUse { object: ObjectRef, user: String },
    #[error("product {product} has {count} devices")]
    HasDevices { product: ProductId, count: u64 },
}

impl Cause {
    pub(crate) fn code(&self) -> Code {
        match self {
            Self::Forbidden { .. } | Self::CredentialsChanged { .. } | Self::ControllerOnly { .. } => Code::Forbidden,
            Self::RequestIdReused { .. } => Code::RequestIdReused,
            Self::RequestTableFull { .. } => Code::RequestTableFull,
            Self::NotFound { .. } => Code::NotFound,
            Self::AlreadyExists { .. } => Code::AlreadyExists,
            Self::Conflict { .. } | Self::SettingsConflict { .. } => Code::Conflict,
            Self::Invalid(_) => Code::InvalidObject,
            Self::Immutable { .. } => Code::Immutable,
            Self::IllegalTransition { .. } | Self::IllegalStep { .. } => Code::IllegalTransition,
            Self::Guard { code, .. } | Self::Trust(code, _) => *code,
            Self::InUse { .. } | Self::HasDevices { .. } => Code::InUse,
            Self::AwaitsReview { .. } => Code::ReviewRequired,
        }
    }

    pub(crate) fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Forbidden { .. }
            | Self::CredentialsChanged { .. }
            | Self::ControllerOnly { .. }
            | Self::RequestIdReused { .. }
            | Self::RequestTableFull { .. }
            | Self::Trust(..)
            | Self::AwaitsReview { .. }
            | Self::SettingsConflict { .. } => None,
            Self::Invalid(fields) => fields.first().and_then(|field| field.object.clone()),
            Self::NotFound { object }
            | Self::AlreadyExists { object }
            | Self::Conflict { object, .. }
            | Self::Immutable { object, .. }
            | Self::Guard { object, .. }
            | Self::InUse { object, .. } => Some(object.clone()),
            Self::IllegalTransition { release, .. } | Self::IllegalStep { release, .. } => {
                Some(ObjectRef::Release(release.clone()))
            }
            Self::HasDevices { product, .. } => Some(ObjectRef::Product(product.clone())),
        }
    }

    /// `version_of` looks up the subject's revision before the command.
    pub(crate) fn into_rejection(self, version_of: impl FnOnce(&ObjectRef) -> Option<u64>) -> Rejection {
        let (code, subject, sentence) = (self.code(), self.subject(), self.to_string());
        let current_version = if let Self::SettingsConflict { current, .. } | Self::AwaitsReview { id: current, .. } = self {
            Some(current)
        } else {
            subject.as_ref().and_then(version_of)
        };
        let mut fields = if let Self::Invalid(fields) = self { fields } else { Vec::new() };
        fields.truncate(crate::limits::FIELD_ERRORS_MAX);
        Rejection { code, subject, current_version, fields, message: sentence }
    }

    /// A single broken rule of a command that has no documents.
    pub(crate) fn field(object: Option<ObjectRef>, invalid: Invalid) -> Self {
        Self::Invalid(vec![FieldError { document: None, object, invalid }])
    }

    /// A guard that does not hold.
    pub(crate) fn guard(code: Code, object: ObjectRef, rule: impl Into<String>) -> Self {
        Self::Guard { code, object, rule: rule.into() }
    }
}

/// The first broken rule, and how many more there are.
fn invalid_sentence(fields: &[FieldError]) -> String {
    let first = fields.first().map(ToString::to_string).unwrap_or_default();
    match fields.len() {
        0 | 1 => first,
        count => format!("{first} (and {} more)", count - 1),
    }
}
