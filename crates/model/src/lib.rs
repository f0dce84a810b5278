//! Tidegate's domain types: ids, versions, stored objects, the catalog, selectors and rollout positions.
//!
//! The crate has no serialization, clocks or tasks: time is a [`Timestamp`], randomness a [`Salt`]. Start with [`Catalog`], which
//! holds every [`Object`] that decisions depend on. Terms are defined in `docs/reference/glossary.md`.

pub mod attestation;
pub mod attributes;
#[doc(hidden)]
pub mod board;
pub mod bundle;
pub mod canonical;
pub mod catalog;
pub mod cohort;
pub mod command;
mod compat;
pub mod continuous;
pub mod controller_step;
pub mod default_policy;
pub mod device;
mod device_record;
pub mod digest;
// For the server; not part of the stable API.
#[doc(hidden)]
pub mod environment;
pub mod evidence;
pub mod exclusion;
pub mod exposure;
mod feature;
pub mod fleet_limits;
pub mod gate;
#[doc(hidden)]
pub mod hardware;
mod held;
pub mod hold;
pub mod ids;
pub mod invalid;
pub mod kind;
pub mod limits;
pub mod missing_files;
mod named_enum;
pub mod object;
pub mod operation;
pub mod overrides;
#[doc(hidden)]
pub mod pacing;
pub mod pairs;
pub mod platform;
pub mod policy;
pub mod position;
pub mod presence;
pub mod product;
mod proposal;
pub mod protocol;
pub mod release;
pub mod requirement;
mod role;
pub mod rollout;
pub mod selector;
pub mod share;
pub mod time;
mod trust;
pub mod update_slots;
#[doc(hidden)]
pub mod updater;
pub mod validate;
pub mod version;
#[doc(hidden)]
pub mod waitlist;
#[doc(hidden)]
pub mod withdrawal;

pub use attestation::{Attestation, AttestationSpec};
pub use attributes::Attributes;
pub use bundle::{Artifact, Bundle, BundleState, Digests, PAYLOADS, Provides, Signature};
pub use catalog::{Catalog, CatalogChange, DeviceRecords};
pub use cohort::Cohort;
pub use command::{CascadeDelete, Command, Delete, Document, Entry, Seed, SettingsChange, TokenChange, Transition, Verb};
pub use controller_step::{ControllerStep, LATE_TROUBLE, Lack, StepAction, memory_id};
pub use default_policy::DefaultPolicy;
pub use device::{Device, DeviceState};
pub use device_record::DeviceRecord;
pub use digest::Digest;
pub use evidence::{Evidence, Outcomes};
pub use exclusion::{Exclusion, ExclusionScope};
pub use exposure::{Basis, Exposure, Proven, Ramp, RampStep};
pub use fleet_limits::{FleetLimitOverrides, FleetLimits, FleetLimitsChange, Retention};
pub use gate::{Gate, MaxUnavailable, MetricLimit, PrometheusQuery, SequentialTest, Threshold};
pub use held::{Held, HeldCause};
pub use hold::{Hold, HoldKind, HoldScope, HoldSpec, Window};
pub use ids::{
    AttestationKind, BatchId, BundleId, CohortId, DeviceKey, ExclusionId, HoldId, ObjectKind, ObjectRef, OverrideId, Principal,
    ProductId, ReleaseId, RequestId,
};
pub use invalid::Invalid;
pub use kind::{ObjectBody, ObjectSpec};
pub use object::{Created, Object, Spec, Stored, StoredBody};
pub use operation::{Operation, OperationStatus};
pub use overrides::{Override, OverrideSpec, OverrideTarget};
pub use policy::{DomainOrder, Domains, OnGateFail, Policy, Stage, Trigger};
pub use position::{Position, Ppm, Salt};
pub use product::{Product, Retry};
pub use proposal::{Proposal, ProposalState};
pub use protocol::Protocol;
pub use release::{GraphPlacement, InstallMode, Release, ReleaseSpec, Urgency};
pub use requirement::{Framework, Requirement};
pub use role::Role;
pub use rollout::{Cell, CellState, PassedStage, Rollout, RolloutState, SaltOrigin, StageState};
pub use selector::{DeviceFacts, Selector};
pub use time::{Span, Timestamp};
pub use trust::{
    Enrolment, IdentityMode, Login, LoginRule, MetadataUpdate, OnlineMetadata, Owner, Permit, ProductChange, ProductTrust,
    PublicKey, Repository, SignedTargets, TokenGrant, TokenTerms, TrustChange, TrustTable, target_id,
};
pub use version::{DottedVersion, Version, VersionRequirement, VersionScheme, VersionText};
#[doc(hidden)]
pub use {feature::Feature, updater::Updater, version::Scheme};

// Names in the first release.
#[doc(hidden)]
pub use {release::Place, steer::Steer, steer::SteerStep};
#[doc(hidden)]
pub mod steer {
    pub use crate::controller_step::{ControllerStep as Steer, Lack, StepAction as SteerStep, memory_id};
}
