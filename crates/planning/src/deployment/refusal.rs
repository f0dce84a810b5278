//! Why an intent has no plan.

use tidegate_machine::Code;
use tidegate_model::{BundleId, CohortId, Invalid, ObjectRef, ProductId, ReleaseId, VersionText};

use crate::release;

/// Why an intent has no plan. Messages name the flags of the CLI, which the fields of a request mirror.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Refusal {
    /// A field of the request breaks a rule.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    #[error("{0} does not exist")]
    NotFound(ObjectRef),
    #[error("product {0} already exists, and the request sets new_product")]
    ProductExists(ProductId),
    #[error(
        "bundle {0} already exists and {1}; nothing was changed. Use a new version{advice}",
        advice = if *.1 == BundleConflict::Content { ", and deploy all files for the same devices or board together" } else { "" }
    )]
    BundleExists(BundleId, BundleConflict),
    #[error(
        "nothing was changed: release {0} already exists and is of another product, cohort or version. Set another ID with --id"
    )]
    IdTaken(ReleaseId),
    #[error("nothing was changed: release {0} already exists and was withdrawn. Use a new version")]
    Withdrawn(ReleaseId),
    #[error("nothing was changed: release {0} already exists and is disabled. To offer it again: tidegate rollout enable {0}")]
    Disabled(ReleaseId),
    #[error("{0} is paused, so no targets were added; see `tidegate rollout status {0}`")]
    Paused(ReleaseId),
    #[error("release {release} cannot promote: {why}")]
    Unfinished { release: ReleaseId, why: String },
    #[error(
        "{version} is below {higher}: as the latest release of cohort {cohort}, it would keep devices from getting that one. \
         Nothing was changed. Either\n  \
         give the fix a version above all others, to roll it out in stages; or\n  \
         add --insert-unphased, to offer it at once to the devices that cannot get {higher}; or\n  \
         withdraw the higher version first: tidegate rollout withdraw {higher}"
    )]
    BelowHigher { version: VersionText, higher: ReleaseId, cohort: CohortId },
    #[error(
        "{latest}, the latest release of cohort {cohort}, {}. Nothing was changed\n  \
         to replace it, add --supersede: it is withdrawn, and devices that run it keep it until they get a higher version{}",
        if *.is_paused { "is paused" } else { "is not offered to all devices yet" },
        if *.is_paused { "\n  if it is healthy, resume it instead, so that it stays the default target of a rollback" } else { "" }
    )]
    LatestConstrained { latest: ReleaseId, cohort: CohortId, is_paused: bool },
}

/// Why a release cannot use the existing bundle of its version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum BundleConflict {
    #[error("belongs to product {0}")]
    Product(ProductId),
    #[error("has other content")]
    Content,
    #[error("has another URL")]
    Url,
    #[error("has another platform or no signature for {file}")]
    Description { file: String },
    #[error("was recalled")]
    Recalled,
}

impl Refusal {
    /// The stable code.
    pub fn code(&self) -> &'static str {
        let code = match self {
            Self::Invalid(_) => return "INVALID_REQUEST",
            Self::NotFound(_) => Code::NotFound,
            Self::ProductExists(_) | Self::BundleExists(..) | Self::IdTaken(_) | Self::Withdrawn(_) | Self::Disabled(_) => {
                Code::AlreadyExists
            }
            Self::Paused(_) | Self::Unfinished { .. } => Code::IllegalTransition,
            Self::BelowHigher { .. } => Code::GraphInvalid,
            Self::LatestConstrained { .. } => Code::LatestConstrained,
        };
        code.as_str()
    }
}

impl From<release::Error> for Refusal {
    fn from(error: release::Error) -> Self {
        Self::Invalid(error.into())
    }
}
