//! Tidegate's domain types: ids, versions, stored objects, the catalog, selectors and rollout positions.
//!
//! The crate has no serialization, clocks or tasks: time is a [`Timestamp`], randomness a [`Salt`]. Start with [`Catalog`], which
//! holds every [`Object`] that decisions depend on. Terms are defined in `docs/reference/glossary.md`.

mod abridge;
pub mod attestation;
pub mod attributes;
pub mod board;
pub mod bundle;
pub mod cadence;
pub mod canonical;
pub mod catalog;
pub mod cohort;
pub mod command;
pub mod continuous;
pub mod controller_step;
mod created;
pub mod default_policy;
pub mod device;
mod device_record;
pub mod digest;
pub mod environment;
pub mod evidence;
pub mod exclusion;
pub mod exposure;
mod failure;
mod feature;
mod field;
pub mod fleet_limits;
pub mod gate;
pub mod hardware;
mod held;
pub mod hold;
pub mod identity;
pub mod ids;
pub mod invalid;
mod joining;
pub mod kind;
pub mod limits;
mod manifest;
pub mod metrics;
pub mod missing_files;
mod named_enum;
pub mod object;
pub mod operation;
pub mod overrides;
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
mod resolve;
mod retention;
mod role;
mod rollback;
pub mod rollout;
pub mod roster;
pub mod selector;
pub mod share;
pub mod time;
mod trust;
pub mod update_slots;
pub mod updater;
pub mod validate;
pub mod version;
pub mod waitlist;
pub mod withdrawal;

pub use abridge::{abridged, abridged_with_comma};
pub use attestation::{Attestation, AttestationSpec};
pub use attributes::Attributes;
pub use bundle::{Artifact, Bundle, BundleState, Digests, PAYLOADS, Provides, Signature};
pub use catalog::{Catalog, CatalogChange, DeviceRecords};
pub use cohort::Cohort;
pub use command::{AmbiguousChange, CascadeDelete, Command, Delete, Entry, Seed, SettingsChange, TokenChange, Transition, Verb};
pub use controller_step::{ControllerStep, LATE_TROUBLE, Lack, StepAction};
pub use created::Created;
pub use default_policy::DefaultPolicy;
pub use device::{Device, DeviceState};
pub use device_record::DeviceRecord;
pub use digest::Digest;
pub use evidence::{Evidence, Outcomes};
pub use exclusion::{Exclusion, ExclusionScope};
pub use exposure::{Basis, Exposure, Proven, Ramp, RampStep};
pub use failure::{Failure, FailureCause};
pub use feature::Feature;
pub use field::Field;
pub use fleet_limits::{FleetLimitOverrides, FleetLimits, FleetLimitsChange, Retention};
pub use gate::{Gate, MaxUnavailable, MetricLimit, PrometheusQuery, SequentialTest, Threshold};
pub use held::{Held, HeldCause, Signal};
pub use hold::{Hold, HoldKind, HoldScope, HoldSpec, Window};
pub use ids::{
    AttestationKind, BatchId, BundleId, CohortId, DeviceKey, ExclusionId, HoldId, ObjectKind, ObjectRef, OverrideId, Principal,
    ProductId, ReleaseId, RequestId,
};
pub use invalid::Invalid;
pub use joining::JoinRole;
pub use kind::{ObjectBody, ObjectSpec};
pub use manifest::{AppliedFields, Manager, Manifest, OnCreate};
pub use object::{Document, Object, Spec, Stored, StoredBody};
pub use operation::{Operation, OperationStatus};
pub use overrides::{Override, OverrideSpec, OverrideTarget};
pub use policy::{DomainOrder, Domains, OnGateFail, Policy, Stage, Trigger};
pub use position::{Position, Ppm, Salt};
pub use product::{Access, Product, Retry};
pub use proposal::{Proposal, ProposalState};
pub use protocol::Protocol;
pub use release::{GraphPlacement, InstallMode, Release, ReleaseSpec, Urgency};
pub use requirement::{Framework, Requirement};
pub use resolve::{full_files, is_recalled, policy_of, stage_of, version_of};
pub use retention::{PruneReleases, RetentionChange, RetentionRule};
pub use role::Role;
pub use rollback::{Rollback, RollbackSettings, RollbackSettingsChange};
pub use rollout::{Cell, CellState, PassedStage, Rollout, RolloutState, SaltOrigin, StageState};
pub use selector::{DeviceFacts, Selector};
pub use time::{Span, Timestamp};
pub use trust::{
    Enrolment, IdentityMode, Login, LoginRule, MetadataUpdate, OnlineMetadata, Owner, Permit, ProductChange, ProductTrust,
    PublicKey, Repository, SignedTargets, TokenGrant, TokenTerms, TrustChange, TrustTable, target_id,
};
pub use updater::Updater;
pub use version::{DottedVersion, Scheme, Version, VersionRequirement, VersionScheme, VersionText};
