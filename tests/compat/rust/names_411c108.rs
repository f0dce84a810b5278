//! The public paths, methods, fields and variants of the SDK of commit 411c108. Frozen: each must keep resolving.

mod model {
    use tidegate_model::{Artifact, Attestation, AttestationKind, AttestationSpec, Attributes, Basis, Bundle, BundleId,
        BundleState, Catalog, CatalogChange, Cell, CellState, Cohort, CohortId, Command, ControllerStep, Created, DefaultPolicy,
        Delete, Device, DeviceFacts, DeviceKey, DeviceState, Digest, Digests, Document, DomainOrder, Domains, DottedVersion,
        Entry, Evidence, Exclusion, ExclusionId, ExclusionScope, Exposure, Framework, Gate, GraphPlacement, Hold, HoldId,
        HoldKind, HoldScope, HoldSpec, InstallMode, Invalid, LATE_TROUBLE, Lack, Object, ObjectBody, ObjectKind, ObjectRef,
        ObjectSpec, OnGateFail, Outcomes, Override, OverrideId, OverrideSpec, OverrideTarget, PAYLOADS, PassedStage, Place,
        Policy, Position, Ppm, Principal, Product, ProductId, Protocol, Proven, Provides, Ramp, RampStep, Release, ReleaseId,
        ReleaseSpec, RequestId, Requirement, Retry, Role, Rollout, RolloutState, Salt, SaltOrigin, Seed, Selector,
        SequentialTest, SettingsChange, Signature, Span, Spec, Stage, StageState, Steer, SteerStep, StepAction, Stored,
        StoredBody, Timestamp, TokenChange, Transition, Trigger, Urgency, Verb, Version, VersionRequirement, VersionScheme,
        VersionText, Window, memory_id};
    mod attestation { use tidegate_model::attestation::{Attestation, AttestationSpec}; }
    mod attributes { use tidegate_model::attributes::{Attributes}; }
    mod bundle { use tidegate_model::bundle::{Artifact, Bundle, BundleState, Digests, PAYLOADS, Provides, Signature}; }
    mod canonical { use tidegate_model::canonical::{SCHEMA}; }
    mod catalog { use tidegate_model::catalog::{AttestationKey, Catalog, CatalogChange, roots_hash}; }
    mod cohort { use tidegate_model::cohort::{Cohort}; }
    mod command { use tidegate_model::command::{Command, Delete, Document, Entry, Role, Seed, SettingsChange, TokenChange,
        Transition, Verb}; }
    mod controller_step { use tidegate_model::controller_step::{ControllerStep, LATE_TROUBLE, Lack, StepAction, memory_id}; }
    mod default_policy { use tidegate_model::default_policy::{DefaultPolicy}; }
    mod device { use tidegate_model::device::{AUTHORITATIVE_ATTRIBUTES, Device, DeviceState, is_authoritative}; }
    mod digest { use tidegate_model::digest::{Digest, HashTree}; }
    mod evidence { use tidegate_model::evidence::{Evidence, Outcomes}; }
    mod exclusion { use tidegate_model::exclusion::{Exclusion, ExclusionScope}; }
    mod exposure { use tidegate_model::exposure::{APPLE_PERCENT, Admission, Basis, Exposure, Proven, Ramp, RampStep}; }
    mod gate { use tidegate_model::gate::{Gate, SequentialTest}; }
    mod hold { use tidegate_model::hold::{Hold, HoldKind, HoldScope, HoldSpec, Window}; }
    mod ids { use tidegate_model::ids::{AttestationKind, BundleId, CohortId, DeviceKey, ExclusionId, HoldId, ObjectKind,
        ObjectRef, OverrideId, Principal, ProductId, ReleaseId, RequestId}; }
    mod invalid { use tidegate_model::invalid::{Invalid}; }
    mod kind { use tidegate_model::kind::{ObjectBody, ObjectSpec}; }
    mod limits { use tidegate_model::limits::{APPROVALS_MAX, ARTIFACTS_MAX, ATTRIBUTES_MAX, ATTRIBUTE_BYTES_MAX,
        COHORT_RULES_MAX, DEVICE_KEYS_MAX, DEVICE_KEY_BYTES_MAX, DOMAINS_MAX, DOTTED_PARTS_MAX, EXCLUSION_GROUPS_MAX,
        FRAMEWORKS_MAX, ID_BYTES_MAX, INSTANT_MS_MAX, INSTANT_MS_MIN, ISOLATING_ATTRIBUTES_MAX, PREVIOUS_MAX, PROVEN_FACTOR_MAX,
        RAMP_STEPS_MAX, SELECTOR_VALUES_MAX, SIGNATURES_MAX, SPAN_MS_MAX, STAGES_MAX, TAGS_MAX, TEXT_BYTES_MAX, TRUST_ITEMS_MAX,
        VERSION_BYTES_MAX, VERSION_REQUIREMENT_BYTES_MAX}; }
    mod object { use tidegate_model::object::{Created, Object, Spec, Stored, StoredBody}; }
    mod overrides { use tidegate_model::overrides::{Override, OverrideSpec, OverrideTarget}; }
    mod policy { use tidegate_model::policy::{DomainOrder, Domains, OnGateFail, Policy, Stage, Trigger}; }
    mod position { use tidegate_model::position::{Position, Ppm, Salt, share_threshold}; }
    mod product { use tidegate_model::product::{Product, Retry}; }
    mod protocol { use tidegate_model::protocol::{Protocol}; }
    mod release { use tidegate_model::release::{GraphPlacement, InstallMode, Release, ReleaseSpec, Urgency}; }
    mod requirement { use tidegate_model::requirement::{Framework, Requirement}; }
    mod rollout { use tidegate_model::rollout::{Cell, CellState, PassedStage, Rollout, RolloutState, SaltOrigin, StageState}; }
    mod selector { use tidegate_model::selector::{DeviceFacts, Selector}; }
    mod time { use tidegate_model::time::{Span, Timestamp}; }
    mod version { use tidegate_model::version::{Comparator, DottedVersion, Version, VersionRequirement, VersionScheme,
        VersionText, bare}; }
    fn attestation_members() {
        let _ = |Attestation { bundle, kind, by, at, evidence, .. }: Attestation| ();
        let _ = |AttestationSpec { bundle, kind, by, evidence, .. }: AttestationSpec| ();
    }
    fn attributes_members() {
        let _ = (Attributes::get, Attributes::insert, Attributes::iter, Attributes::len, Attributes::is_empty);
    }
    fn bundle_members() {
        let _ = |Bundle { id, product, version, artifacts, requires, provides, security_epoch, state, signatures, .. }: Bundle|
            ();
        let _ = (Bundle::is_signed,);
        let _ = |value: BundleState| matches!(value, BundleState::Uploading | BundleState::Ready | BundleState::Recalled);
        let _ = |Artifact { name, size, sha256, base_sha256, url, digests, signature, platform, .. }: Artifact| ();
        let _ = |Digests { md5, sha1, sha512, .. }: Digests| ();
        let _ = |Provides { name, version, .. }: Provides| ();
        let _ = |Signature { key, signature, .. }: Signature| ();
        let _ = (Artifact::has_more, Artifact::is_kept, Artifact::validate);
    }
    fn canonical_commands_members() {
        let _ = (Command::digest,);
    }
    fn catalog_members() {
        let _ = |value: CatalogChange| matches!(value, CatalogChange::Put(..) | CatalogChange::Remove(..));
        let _ = (CatalogChange::reference,);
        let _ = (Catalog::is_empty, Catalog::apply, Catalog::product_of, Catalog::product_named, Catalog::product_root,
            Catalog::roots, Catalog::digest);
        let _ = (Catalog::products, Catalog::cohorts, Catalog::bundles, Catalog::releases, Catalog::policies, Catalog::devices,
            Catalog::holds, Catalog::overrides, Catalog::exclusions, Catalog::attestations, Catalog::objects_after);
    }
    fn cohort_members() {
        let _ = |Cohort { id, product, rules, entry_release, follows, fixed_salt, default_policy, .. }: Cohort| ();
    }
    fn command_members() {
        let _ = |Entry { proposed_at, principal, auth_epoch, request_id, seed, command, .. }: Entry| ();
        let _ = (Seed::salt,);
        let _ = |value: Command| matches!(value, Command::Apply(..) | Command::Transition(..) | Command::Delete(..) |
            Command::Batch(..) | Command::Settings(..) | Command::Token(..) | Command::ControllerStep(..));
        let _ = (Command::only_stops,);
        let _ = |Document { spec, expected_version, .. }: Document| ();
        let _ = |Transition { release, expected_version, reason, verb, .. }: Transition| ();
        let _ = |value: Verb| matches!(value, Verb::Publish { supersede: _, insert_unphased: _, .. } | Verb::Pause |
            Verb::Resume { acknowledge: _, .. } | Verb::Withdraw { revert_to: _, revert_share: _, open_barrier: _, .. } |
            Verb::Complete | Verb::Advance { domain: _, .. } | Verb::Approve { by: _, device: _, .. } | Verb::Discard |
            Verb::Disable | Verb::Enable | Verb::Clear { device: _, .. } | Verb::Promote { to: _, new_id: _, keep_version: _, ..
            });
        let _ = |Delete { object, expected_version, .. }: Delete| ();
        let _ = |SettingsChange { expected_version, history_versions_max, audit_records_max, cluster_version, .. }:
            SettingsChange| ();
        let _ = |value: Role| matches!(value, Role::Backup | Role::Read | Role::Operate | Role::Admin);
        let _ = (Role::includes,);
        let _ = |TokenChange { name, grant, .. }: TokenChange| ();
    }
    fn controller_step_members() {
        let _ = |ControllerStep { release, expected_version, step, .. }: ControllerStep| ();
        let _ = |value: StepAction| matches!(value, StepAction::Fire | StepAction::OpenCells(..) | StepAction::Settle { domain:
            _, .. } | StepAction::Doubt { domain: _, lack: _, .. } | StepAction::Pass { domain: _, evidence: _, .. } |
            StepAction::Fail { domain: _, reason: _, evidence: _, .. } | StepAction::Admit { devices: _, size: _, .. } |
            StepAction::Freeze { since: _, .. } | StepAction::Thaw { until: _, .. } | StepAction::Complete | StepAction::Follow
            { cohort: _, .. });
        let _ = (StepAction::as_str,);
        let _ = |value: Lack| matches!(value, Lack::Sample | Lack::Success | Lack::Approvals | Lack::Devices);
    }
    fn default_policy_members() {
        let _ = |DefaultPolicy { stages, on_gate_fail, auto_complete, interactive_bypasses_phase, critical_ignores_domains, ..
            }: DefaultPolicy| ();
        let _ = (DefaultPolicy::of, DefaultPolicy::validate);
    }
    fn device_members() {
        let _ = |Device { key, product, cohort, attributes, tags, state, security_epoch, token_sha256, .. }: Device| ();
        let _ = |value: DeviceState| matches!(value, DeviceState::Active | DeviceState::Decommissioned);
    }
    fn digest_members() {
        let _ = (Digest::of,);
        let _ = (tidegate_model::digest::HashTree::is_empty, tidegate_model::digest::HashTree::insert,
            tidegate_model::digest::HashTree::remove, tidegate_model::digest::HashTree::root);
    }
    fn evidence_members() {
        let _ = |Evidence { stage, cells, .. }: Evidence| ();
        let _ = |Outcomes { attempted, succeeded, failed, rolled_back, running, silent, .. }: Outcomes| ();
        let _ = (Evidence::is_empty, Evidence::of);
    }
    fn exclusion_members() {
        let _ = |Exclusion { id, key, groups, scope, .. }: Exclusion| ();
        let _ = |value: ExclusionScope| matches!(value, ExclusionScope::Product | ExclusionScope::Global);
    }
    fn exposure_members() {
        let _ = |value: Exposure| matches!(value, Exposure::All | Exposure::Percent { share: _, basis: _, .. } |
            Exposure::Count(..) | Exposure::Tags(..) | Exposure::Ramp(..) | Exposure::Proven(..));
        let _ = |Proven { first, factor, soak, .. }: Proven| ();
        let _ = (Proven::places,);
        let _ = |value: Basis| matches!(value, Basis::Hash | Basis::Roster);
        let _ = |RampStep { offset, share, .. }: RampStep| ();
        let _ = |value: Ramp| matches!(value, Ramp::Steps(..) | Ramp::Groups { groups: _, interval: _, .. } | Ramp::Apple |
            Ramp::Linear { from: _, duration: _, .. });
        let _ = |value: tidegate_model::exposure::Admission| matches!(value, tidegate_model::exposure::Admission::Nobody |
            tidegate_model::exposure::Admission::Below(..) | tidegate_model::exposure::Admission::Everybody);
        let _ = (tidegate_model::exposure::Admission::admits,);
        let _ = (Ramp::admission, Ramp::length, Ramp::ends_with_everybody, Ramp::admitted_from, Ramp::validate);
        let _ = (Exposure::is_everybody, Exposure::ends_at, Exposure::needs_roster);
    }
    fn gate_members() {
        let _ = |Gate { bake, min_sample, max_failure_share, max_failures, min_success_share, approvals, allow_empty,
            fail_on_new_problem, sequential_test, deadline, isolate, site, .. }: Gate| ();
        let _ = |SequentialTest { tolerate, stop, .. }: SequentialTest| ();
        let _ = (Gate::validate, Gate::asks_for_a_judge);
    }
    fn hold_members() {
        let _ = |Hold { id, product, scope, kind, release, bundle, from, until, window, critical_pierces, reason, author, .. }:
            Hold| ();
        let _ = |value: HoldScope| matches!(value, HoldScope::Device(..) | HoldScope::Selector(..) | HoldScope::Cohort(..) |
            HoldScope::Product);
        let _ = |value: HoldKind| matches!(value, HoldKind::Quarantine | HoldKind::Repair | HoldKind::Freeze |
            HoldKind::Safeguard | HoldKind::OptOut | HoldKind::Consent | HoldKind::Backoff | HoldKind::Window);
        let _ = (HoldKind::is_hard, HoldKind::ALL);
        let _ = (Hold::is_in_force, Hold::is_limited);
        let _ = |Window { cron, duration, timezone, .. }: Window| ();
        let _ = |HoldSpec { id, product, scope, kind, release, bundle, from, until, window, critical_pierces, reason, .. }:
            HoldSpec| ();
        let _ = (Window::validate,);
    }
    fn ids_members() {
        let _ = |value: ObjectKind| matches!(value, ObjectKind::Product | ObjectKind::Cohort | ObjectKind::Bundle |
            ObjectKind::Release | ObjectKind::Policy | ObjectKind::Device | ObjectKind::Hold | ObjectKind::Override |
            ObjectKind::Exclusion | ObjectKind::Attestation);
        let _ = |value: ObjectRef| matches!(value, ObjectRef::Product(..) | ObjectRef::Cohort(..) | ObjectRef::Bundle(..) |
            ObjectRef::Release(..) | ObjectRef::Policy(..) | ObjectRef::Device(..) | ObjectRef::Hold(..) |
            ObjectRef::Override(..) | ObjectRef::Exclusion(..) | ObjectRef::Attestation(..));
        let _ = (ObjectKind::as_str, ObjectKind::parse, ObjectKind::ALL);
        let _ = (ObjectRef::kind, ObjectRef::parse, ObjectRef::id);
    }
    fn invalid_members() {
        let _ = |Invalid { field, value, rule, .. }: Invalid| ();
        let _ = (Invalid::within,);
    }
    fn object_members() {
        let _ = |Created { config_version, seq, .. }: Created| ();
        let _ = |Stored { version, created, body, .. }: Stored<()>| ();
        let _ = |value: Object| matches!(value, Object::Product(..) | Object::Cohort(..) | Object::Bundle(..) |
            Object::Release(..) | Object::Policy(..) | Object::Device(..) | Object::Hold(..) | Object::Override(..) |
            Object::Exclusion(..) | Object::Attestation(..));
        let _ = |value: Spec| matches!(value, Spec::Product(..) | Spec::Cohort(..) | Spec::Bundle(..) | Spec::Release(..) |
            Spec::Policy(..) | Spec::Device(..) | Spec::Hold(..) | Spec::Override(..) | Spec::Exclusion(..) |
            Spec::Attestation(..));
        let _ = (Object::reference, Object::version, Object::created, Object::owner, Object::uses, Object::wanted,
            Object::has_body_of);
        let _ = (Spec::kind, Spec::reference, Spec::validate, Spec::validate_versions);
    }
    fn overrides_members() {
        let _ = |Override { id, product, target, bundle, starts_at, ends_at, force, allow_downgrade, .. }: Override| ();
        let _ = |value: OverrideTarget| matches!(value, OverrideTarget::Devices(..) | OverrideTarget::Selector(..));
        let _ = (Override::is_in_force,);
        let _ = |OverrideSpec { id, product, target, bundle, starts_at, ends_at, force, allow_downgrade, .. }: OverrideSpec| ();
    }
    fn policy_members() {
        let _ = |Policy { release, trigger, stages, on_gate_fail, auto_complete, interactive_bypasses_phase,
            critical_ignores_domains, .. }: Policy| ();
        let _ = |value: Trigger| matches!(value, Trigger::Now | Trigger::At(..) | Trigger::After(..));
        let _ = |value: OnGateFail| matches!(value, OnGateFail::Pause | OnGateFail::Withdraw);
        let _ = |Stage { name, selector, exposure, domains, gate, .. }: Stage| ();
        let _ = |Domains { key, values, order, parallel, gate_each, .. }: Domains| ();
        let _ = |value: DomainOrder| matches!(value, DomainOrder::Listed | DomainOrder::SmallestFirst |
            DomainOrder::ByPosition);
        let _ = (Policy::implicit,);
        let _ = (Stage::everybody, Stage::validate);
        let _ = (Exposure::validate,);
        let _ = (Domains::validate,);
    }
    fn position_members() {
        let _ = (Ppm::new, Ppm::get, Ppm::threshold, Ppm::admits, Ppm::NOBODY, Ppm::EVERYBODY);
        let _ = (Salt::from_hex, Salt::position);
        let _ = (Position::group, Position::smallest_share);
    }
    fn product_members() {
        let _ = |Product { id, version_scheme, allow_unregistered, default_cohort, max_staleness, required_attestations,
            poll_interval, trusted_keys, client_phased, active_window, retry, flatten_reasons, version_identifies_release,
            protocols, gateway_token_sha256, .. }: Product| ();
        let _ = (Product::ACTIVE_WINDOW_DEFAULT,);
        let _ = |Retry { limit, backoff, .. }: Retry| ();
    }
    fn protocol_members() {
        let _ = |value: Protocol| matches!(value, Protocol::Omaha | Protocol::Cincinnati | Protocol::Sparkle | Protocol::Tauri |
            Protocol::Electron | Protocol::Openfeature | Protocol::Ddi);
        let _ = (Protocol::as_str, Protocol::parse, Protocol::missing, Protocol::ALL);
    }
    fn release_members() {
        let _ = |Release { id, product, cohort, bundle, version, version_requirement, required, disabled, dead_end, requirement,
            urgency, install_mode, published_at, notes, consents, place, linked, next, rollout, .. }: Release| ();
        let _ = |value: GraphPlacement| matches!(value, GraphPlacement::Latest | GraphPlacement::After(..) |
            GraphPlacement::Before(..));
        let _ = |value: Urgency| matches!(value, Urgency::Normal | Urgency::Critical | Urgency::CriticalBelow(..));
        let _ = |value: InstallMode| matches!(value, InstallMode::Auto | InstallMode::Ask { auto_from: _, .. } |
            InstallMode::Info { versions: _, below: _, .. });
        let _ = |ReleaseSpec { id, product, cohort, bundle, version, version_requirement, required, disabled, dead_end,
            requirement, urgency, install_mode, published_at, notes, previous, next, adopt, replace, .. }: ReleaseSpec| ();
        let _ = (ReleaseSpec::of,);
    }
    fn requirement_members() {
        let _ = |Requirement { attributes, os_min, os_max, frameworks, .. }: Requirement| ();
        let _ = |Framework { name, min, .. }: Framework| ();
        let _ = (Requirement::validate,);
    }
    fn rollout_members() {
        let _ = |Rollout { state, salt, salt_origin, activated_at, stage_index, stage_state, stage_opened_at, stage_settled_at,
            stage_paused, passed, paused_at, paused_total, cells, admitted, admitted_max, approvals, gate_failed, revert_to,
            revert_share, open_barrier, was_completed, reason, flag, frozen_since, acknowledged_at, dismissed, evidence, .. }:
            Rollout| ();
        let _ = |value: RolloutState| matches!(value, RolloutState::Draft | RolloutState::Active | RolloutState::Paused |
            RolloutState::RolledBack | RolloutState::Completed);
        let _ = (RolloutState::as_str,);
        let _ = |value: SaltOrigin| matches!(value, SaltOrigin::Fresh | SaltOrigin::Inherited(..) | SaltOrigin::CohortFixed);
        let _ = |value: StageState| matches!(value, StageState::Pending | StageState::Open | StageState::Baking |
            StageState::Inconclusive | StageState::AwaitingApproval | StageState::Passed | StageState::Failed);
        let _ = |PassedStage { name, exposure, .. }: PassedStage| ();
        let _ = |Cell { state, opened_at, settled_at, lack, .. }: Cell| ();
        let _ = |value: CellState| matches!(value, CellState::Closed | CellState::Open | CellState::Settled | CellState::Passed
            | CellState::Failed);
        let _ = (Cell::holds_token, Cell::CLOSED);
        let _ = (Rollout::draft, Rollout::ramp_origin, Rollout::waits_for_trigger, Rollout::ramp_now, Rollout::bake_ends_at,
            Rollout::all_cells_passed);
    }
    fn selector_members() {
        let _ = |Selector { attributes, tags_any_of, tags_all_of, tags_none_of, devices, .. }: Selector| ();
        let _ = (Selector::is_everybody,);
        let _ = (Selector::validate,);
    }
    fn share_members() {
        let _ = (Release::share, Release::next_step_at);
        let _ = (tidegate_model::exposure::Admission::share,);
    }
    fn time_members() {
        let _ = (Timestamp::from_millis, Timestamp::from_secs, Timestamp::as_millis, Timestamp::since, Timestamp::plus);
        let _ = (Span::from_millis, Span::from_secs, Span::from_days, Span::as_millis, Span::plus, Span::times, Span::ZERO);
    }
    fn version_members() {
        let _ = |value: VersionScheme| matches!(value, VersionScheme::SemVer | VersionScheme::Dotted | VersionScheme::Integer);
        let _ = (VersionText::new, VersionText::as_str);
        let _ = (DottedVersion::parse, DottedVersion::read, DottedVersion::parts);
        let _ = |value: Version| matches!(value, Version::SemVer(..) | Version::Dotted(..) | Version::Integer(..));
        let _ = (Version::parse, Version::precedence, Version::is_below);
    }
    fn version_requirement_members() {
        let _ = |value: VersionRequirement| matches!(value, VersionRequirement::SemVer(..) | VersionRequirement::Numeric(..));
        let _ = |value: tidegate_model::version::Comparator| matches!(value, tidegate_model::version::Comparator::Equal |
            tidegate_model::version::Comparator::Above | tidegate_model::version::Comparator::AtLeast |
            tidegate_model::version::Comparator::Below | tidegate_model::version::Comparator::AtMost);
        let _ = (VersionRequirement::parse, VersionRequirement::accepts);
    }
    fn version_written_members() {
        let _ = (Version::read,);
        let _ = (VersionText::in_form_of,);
    }
}

mod eligibility {
    use tidegate_eligibility::{Decision, Entry, Field, InstallMode, Membership, Mode, PositionedBy, Reason, Request, Snapshot,
        Source, Stamp, Target, TraceSink, Urgency, compile, copies, copies_of_paused, decide, decide_plain, decide_traced,
        explain, window_fault, window_is_readable};
    mod limits { use tidegate_eligibility::limits::{ATTRIBUTES_MAX, ATTRIBUTE_BYTES_MAX, CANDIDATES_TESTED_MAX, CHAINS_MAX,
        DEVICE_KEY_BYTES_MAX, GROUP_MAX, LANES_MAX, POLL_INTERVAL_DEFAULT, REPORTED_BYTES_MAX, SELECTORS_UNINDEXED_MAX,
        TAGS_MAX, WINDOW_ROUNDS_MAX, WINDOW_SEARCH_DAYS_MAX}; }
    mod spelling { use tidegate_eligibility::spelling::{KNOWN_ATTRIBUTES, Tidy, attribute_name, composed, is_plain, plain,
        same_attribute, tags_in, tidy, trimmed}; }
    fn compile_members() {
        let _ = (Snapshot::of,);
    }
    fn decision_members() {
        let _ = |Decision { reason, target, urgency, install_mode, source, next_eligible_at, config_version, retry_after,
            flatten, .. }: Decision| ();
        let _ = |Target { release, bundle, version, .. }: Target| ();
        let _ = |value: Urgency| matches!(value, Urgency::Normal | Urgency::Critical);
        let _ = |value: InstallMode| matches!(value, InstallMode::Auto | InstallMode::Ask | InstallMode::Info);
        let _ = |value: Source| matches!(value, Source::Release | Source::Override | Source::Revert);
        let _ = (Decision::is_offer, Decision::public);
        let _ = (Urgency::as_str,);
        let _ = (InstallMode::as_str,);
        let _ = (Source::as_str,);
    }
    fn explain_members() {
        let _ = (Reason::meaning, Reason::way_out);
    }
    fn membership_members() {
        let _ = (Membership::of,);
    }
    fn reason_members() {
        let _ = (Reason::is_offer, Reason::is_hold, Reason::is_flattened, Reason::of_hold, Reason::parse);
        let _ = [Reason::OfferLatest, Reason::OfferCandidate, Reason::OfferRequired, Reason::OfferCritical, Reason::OfferInfo,
            Reason::OfferOverride, Reason::OfferRevert, Reason::InvalidRequest, Reason::UnknownProduct, Reason::NotReady,
            Reason::ReplicaBehind, Reason::SnapshotStale, Reason::DeviceDecommissioned, Reason::UnknownDevice,
            Reason::HoldQuarantine, Reason::HoldRepair, Reason::HoldFreeze, Reason::HoldSafeguard, Reason::HoldOptedOut,
            Reason::HoldConsent, Reason::HoldBackoff, Reason::HoldWindow, Reason::UpToDateOverride, Reason::OverrideUnavailable,
            Reason::NoCohort, Reason::NoReleases, Reason::PositionUnknown, Reason::UpToDate, Reason::DeadEnd, Reason::Withdrawn,
            Reason::NotAvailable, Reason::Recalled, Reason::Unsigned, Reason::NotAttested, Reason::Disabled,
            Reason::NotPublished, Reason::Paused, Reason::Scheduled, Reason::DowngradeBlocked, Reason::IncompatibleHardware,
            Reason::IncompatibleOs, Reason::IncompatibleFramework, Reason::IncompatibleFromVersion, Reason::NotInStage,
            Reason::DomainClosed, Reason::NotInPhase, Reason::NoDeviceKey, Reason::NeedsUser];
    }
    fn request_members() {
        let _ = |value: Mode| matches!(value, Mode::Background | Mode::Interactive);
        let _ = |Request { product, device, release, bundle, version, attributes, tags, mode, security_epoch,
            min_config_version, group, pending, .. }: Request| ();
    }
    fn snapshot_members() {
        let _ = |Stamp { config_version, epoch, applied_index, .. }: Stamp| ();
        let _ = (Snapshot::empty, Snapshot::stamp, Snapshot::digest, Snapshot::catalog, Snapshot::product,
            Snapshot::unindexed_selectors);
    }
    fn trace_members() {
        let _ = |value: Field| matches!(value, Field::Release | Field::Bundle | Field::Version);
        let _ = |value: PositionedBy| matches!(value, PositionedBy::Release | PositionedBy::Bundle | PositionedBy::Version |
            PositionedBy::Entry);
        let _ = |value: Entry| matches!(value, Entry::Cohort { cohort: _, .. } | Entry::Hold { hold: _, reason: _, .. } |
            Entry::Override { id: _, bundle: _, failure: _, .. } | Entry::Ignored { field: _, .. } | Entry::Position { by: _,
            release: _, .. } | Entry::MovedOn { release: _, .. } | Entry::Candidate { release: _, failure: _, next_eligible_at:
            _, .. } | Entry::Revert { release: _, failure: _, .. } | Entry::Decided { reason: _, .. });
        let _ = (Entry::code,);
        let _ = (Field::as_str,);
    }
}

mod client {
    use tidegate_client::{Attempt, Backup, Changes, Checked, Client, Consistency, DeviceFilter, Effect, Endpoint, Error,
        EventTail, Events, FieldViolation, Filter, LocalSnapshot, Moved, ObjectOutcome, Options, OptionsError, PIECE_BYTES,
        Place, Read, Refusal, RolloutStatus, Run, Token, Warning, Watch, WatchError, WatchPosition, Written, admin, device,
        edge, eligibility, storage};
    mod limits { use tidegate_client::limits::{ATTEMPT_WAIT_MAX, CONNECT_WAIT_MAX, ENDPOINTS_MAX, EVENTS_WINDOW_FIRST,
        MESSAGE_BYTES_MAX, PAGES_MAX, PAGE_OBJECTS, PAUSE_FIRST, PAUSE_MAX, PIECE_WAIT_S, PING_INTERVAL, PING_WAIT_MAX,
        READY_PAUSE, ROUNDS_MAX, SNAPSHOT_OBJECTS_MAX, WATCH_CHANGES_MAX, WATCH_RECONNECTS_MAX}; }
    fn check_members() {
        let _ = |Checked { decision, is_hypothetical, decided_at, .. }: Checked| ();
    }
    fn cluster_members() {
        let _ = (Backup::next,);
    }
    fn error_members() {
        let _ = |value: Error| matches!(value, Error::Refused(..) | Error::UnknownOutcome { request_id: _, detail: _, .. } |
            Error::Unreachable(..) | Error::Answer(..));
        let _ = (Error::code, Error::refusal);
        let _ = |Attempt { endpoint, reason, .. }: Attempt| ();
        let _ = |Refusal { code, status, message, object, current_version, fields, floor, leader, .. }: Refusal| ();
        let _ = |FieldViolation { document, field, value, rule, .. }: FieldViolation| ();
    }
    fn events_members() {
        let _ = |Events { events, next, newest, .. }: Events| ();
        let _ = (EventTail::position, EventTail::next);
    }
    fn fleet_members() {
        let _ = |DeviceFilter { attributes, tags, runs, .. }: DeviceFilter| ();
    }
    fn options_members() {
        let _ = |Options { endpoints, token, deadline, .. }: Options| ();
        let _ = (Options::is_tls,);
        let _ = (Endpoint::parse, Endpoint::authority);
        let _ = (Token::new, Token::header);
        let _ = |value: OptionsError| matches!(value, OptionsError::Endpoints { count: _, max: _, .. } | OptionsError::Endpoint
            { text: _, rule: _, .. } | OptionsError::MixedSchemes | OptionsError::Token);
    }
    fn read_members() {
        let _ = |value: Consistency| matches!(value, Consistency::Linearizable | Consistency::Local);
        let _ = |Read { value, config_version, .. }: Read<()>| ();
        let _ = |RolloutStatus { release, policy, sub_status, stage, stage_count, share_ppm, next_change_at, is_latest, as_of,
            progress, .. }: RolloutStatus| ();
    }
    fn snapshot_members() {
        let _ = (LocalSnapshot::decide, LocalSnapshot::snapshot, LocalSnapshot::staleness, LocalSnapshot::decision_time);
    }
    fn watch_members() {
        let _ = |WatchPosition { epoch, config_version, .. }: WatchPosition| ();
        let _ = |Changes { place, changes, .. }: Changes| ();
        let _ = |Filter { kinds, product, .. }: Filter| ();
        let _ = |value: WatchError| matches!(value, WatchError::Compacted { place: _, floor: _, .. } | WatchError::Call(..));
        let _ = (Watch::place, Watch::next);
    }
    fn write_members() {
        let _ = |value: Run| matches!(value, Run::Commit | Run::Dry);
        let _ = |Written { config_version, objects, warnings, .. }: Written| ();
        let _ = |ObjectOutcome { object, effect, version, .. }: ObjectOutcome| ();
        let _ = |value: Effect| matches!(value, Effect::Created | Effect::Changed | Effect::Unchanged | Effect::Deleted);
        let _ = |Warning { code, object, message, .. }: Warning| ();
        let _ = |Moved { version, state, written, .. }: Moved| ();
    }
}
