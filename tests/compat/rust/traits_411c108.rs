//! The derived traits of the SDK's types in commit 411c108. Frozen: each type must keep them.

use tidegate_client::{self as client, admin::v1 as admin, device::v1 as device, edge::v1 as edge, storage::v1 as storage};
use tidegate_eligibility as eligibility;
use tidegate_model as model;
// The client does not export it, but its messages have fields of these types.
use tidegate_proto::types::v1 as types;

macro_rules! implement {
    ([$($bound:tt)*] $($name:ty),*) => {{
        fn check<T: $($bound)*>() {}
        $(check::<$name>();)*
    }};
}

fn traits() {
    implement!([Clone] client::Changes, client::Checked, client::Client, client::LocalSnapshot, client::Options, client::Refusal,
        client::RolloutStatus, client::Token, eligibility::Membership, eligibility::Snapshot, model::Version);
    implement!([Clone + Default] client::Events, model::Catalog);
    implement!([Clone + Default + Eq] client::DeviceFilter, client::Filter, model::Attributes, model::Digests, model::Evidence,
        model::Gate, model::Requirement, model::Selector, model::SettingsChange);
    implement!([Clone + Eq] client::Attempt, client::Endpoint, client::FieldViolation, client::Moved, client::ObjectOutcome,
        client::OptionsError, client::Warning, client::Written, model::Artifact, model::Attestation, model::AttestationSpec,
        model::Bundle, model::CatalogChange, model::Cohort, model::Command, model::ControllerStep, model::DefaultPolicy,
        model::Delete, model::Device, model::Document, model::Domains, model::Entry, model::Exclusion, model::Exposure,
        model::Framework, model::Hold, model::HoldScope, model::HoldSpec, model::InstallMode, model::Invalid, model::Object,
        model::Override, model::OverrideSpec, model::OverrideTarget, model::PassedStage, model::Policy, model::Product,
        model::Provides, model::Ramp, model::Release, model::ReleaseSpec, model::Rollout, model::SaltOrigin, model::Spec,
        model::Stage, model::StepAction, model::TokenChange, model::Transition, model::Trigger, model::Urgency, model::Verb,
        model::VersionRequirement, model::Window);
    implement!([Clone + Eq + Ord] model::GraphPlacement, model::Signature);
    implement!([Clone + Eq + Ord + std::hash::Hash] model::ObjectRef, model::VersionText);
    implement!([Copy] admin::BackupRequest, admin::GetSettingsRequest, admin::GetSettingsResponse, admin::GetStatusRequest,
        admin::ListRebootsRequest, admin::ListTokensRequest, admin::ListWebhooksRequest, admin::PromoteRequest,
        admin::PromoteResponse, admin::PutPieceResponse, admin::RecordInstallEventResponse, admin::ReleaseRebootResponse,
        admin::RemoveRequest, admin::RemoveResponse, admin::ReportRunningVersionResponse, admin::RolloutCounts,
        admin::SetRebootSlotsResponse, admin::TailAuditRequest, admin::TransferLeaderRequest, admin::TransferLeaderResponse,
        admin::VerifyRequest, device::GetSnapshotInfoRequest, device::RecordInstallEventResponse, edge::FollowProbe,
        edge::ReportResponse, eligibility::Target, storage::AttemptOutcome, storage::Moment, storage::Settings, types::Cell,
        types::Created, types::Outcomes, types::Percent, types::Proven, types::Publish, types::RampGroups, types::RampLinear,
        types::RampStep, types::Resume, types::Retry, types::Unit);
    implement!([Copy + Default] eligibility::Request);
    implement!([Copy + Default + Eq] client::Consistency, eligibility::InstallMode, eligibility::Mode, eligibility::Stamp,
        eligibility::Urgency, model::Outcomes);
    implement!([Copy + Default + Eq + Ord + std::hash::Hash] client::WatchPosition, model::Span, model::Timestamp);
    implement!([Copy + Eq] client::Effect, client::Run, eligibility::Decision, eligibility::Entry, eligibility::Field,
        eligibility::PositionedBy, eligibility::Source, model::Basis, model::BundleState, model::Cell, model::CellState,
        model::DeviceState, model::DomainOrder, model::ExclusionScope, model::OnGateFail, model::Proven, model::RampStep,
        model::Retry, model::Seed, model::SequentialTest, model::StageState);
    implement!([Copy + Eq + Ord + std::hash::Hash] eligibility::Reason, model::Created, model::Digest, model::DottedVersion,
        model::HoldKind, model::Lack, model::ObjectKind, model::Position, model::Ppm, model::Protocol, model::Role,
        model::RolloutState, model::Salt, model::VersionScheme);
}
