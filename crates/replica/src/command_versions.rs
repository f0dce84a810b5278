//! The cluster version that each command requires, and the version that this build supports.
//!
//! A node stops at an entry that it cannot apply; it never skips one. So a newer kind of command is rejected until the replicated
//! `cluster_version` is raised, which in turn requires every member, including learners, to support it.

use tidegate_consensus::Status;
use tidegate_machine::settings::{
    ADAPTIVE_GATES, BACKUP_TOKENS, CASCADE_DELETE, CLUSTER_VERSION_MAX, DEFAULT_POLICIES, FLEET_LIMITS, IDENTIFYING_VERSIONS,
    OS_IMAGES, PROTOCOLS, PROVEN_ROLLOUTS, STORED_EVIDENCE, TRUST,
};
use tidegate_model::{
    Artifact, Command, ControllerStep, Document, Exposure, Feature, Gate, Role, Spec, Stage, StepAction, TokenChange,
};

use crate::error::{RequestError, Result};
use crate::published::Published;

/// The commands that a build supports.
#[derive(Clone, Copy, Debug)]
pub struct CommandVersions {
    supported: u32,
    needs: fn(&Command) -> u32,
}

impl CommandVersions {
    /// The commands of this build.
    #[must_use]
    pub const fn of_this_build() -> Self {
        Self { supported: CLUSTER_VERSION_MAX, needs: version_needed }
    }

    /// Simulates another build, for tests of mixed clusters.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub const fn of_another_build(supported: u32, needs: fn(&Command) -> u32) -> Self {
        Self { supported, needs }
    }

    /// The newest supported cluster version.
    #[must_use]
    pub fn supported(&self) -> u32 {
        self.supported
    }

    /// Whether the build can apply `command`.
    pub(crate) fn supports(&self, command: &Command) -> bool {
        self.needed(command) <= self.supported
    }

    fn needed(&self, command: &Command) -> u32 {
        match command {
            Command::Batch(commands) => commands.iter().map(|command| self.needed(command)).max().unwrap_or(1),
            single => (self.needs)(single),
        }
    }

    /// Fails if `command` needs a newer cluster version, or raises the version above what a member supports. Every write passes
    /// here, so `status` is called only for a raise.
    pub(crate) fn check(&self, command: &Command, published: &Published, status: impl FnOnce() -> Status) -> Result<()> {
        let current = published.state.settings().cluster_version;
        let needed = self.needed(command);
        if needed > current {
            return Err(RequestError::ClusterTooOld { needed, current });
        }
        match requested_version(command).filter(|wanted| *wanted > current) {
            Some(wanted) => self.check_members(wanted, &status()),
            None => Ok(()),
        }
    }

    fn check_members(&self, wanted: u32, status: &Status) -> Result<()> {
        for member in &status.members {
            let node = member.member.id;
            let supported = if node == status.node { Some(self.supported) } else { member.supported_version };
            if supported.is_none_or(|supported| supported < wanted) {
                return Err(RequestError::MemberTooOld { node, wanted, supported });
            }
        }
        Ok(())
    }
}

/// The cluster version that `command` sets.
fn requested_version(command: &Command) -> Option<u32> {
    match command {
        Command::Settings(change) => change.cluster_version,
        Command::Batch(commands) => commands.iter().filter_map(requested_version).max(),
        _ => None, // Only settings hold the version.
    }
}

/// The cluster version that introduced `command`. A new kind, or a new field that older builds would ignore, requires
/// incrementing [`CLUSTER_VERSION_MAX`] and returning it here.
fn version_needed(command: &Command) -> u32 {
    match command {
        Command::Rollback(_) | Command::RollbackSettings(_) => tidegate_machine::settings::EXPOSURE_RULES,
        Command::PruneReleases(_) | Command::Retention(_) => tidegate_machine::settings::RETENTION,
        Command::Trust(_) => TRUST,
        Command::Ambiguous(change) if change.trust.is_some() => TRUST,
        Command::CascadeDelete(_) | Command::Ambiguous(_) => CASCADE_DELETE,
        Command::Settings(change) if change.fleet_limits.is_some() => FLEET_LIMITS,
        Command::Apply(documents) => documents.iter().map(document_version).max().unwrap_or(1),
        Command::ControllerStep(ControllerStep { step: StepAction::Dismiss(_) | StepAction::SetHeld(_), .. }) => ADAPTIVE_GATES,
        Command::Token(TokenChange { grant: Some((_, Role::Backup)), .. }) => BACKUP_TOKENS,
        Command::ControllerStep(ControllerStep {
            step: StepAction::Pass { evidence, .. } | StepAction::Fail { evidence, .. },
            ..
        }) if !evidence.is_empty() => STORED_EVIDENCE,
        Command::Transition(_)
        | Command::Delete(_)
        | Command::Batch(_)
        | Command::Settings(_)
        | Command::Token(_)
        | Command::ControllerStep(_) => 1,
    }
}

fn document_version(document: &Document) -> u32 {
    match &document.spec {
        Spec::Product(product)
            if let Some(version) = Feature::ALL.into_iter().filter(|it| product.has(*it)).map(feature_version).max() =>
        {
            version
        }
        Spec::Bundle(bundle) if bundle.artifacts.iter().any(describes_image) => OS_IMAGES,
        Spec::Product(product) if !product.protocols.is_empty() || product.gateway_token_sha256.is_some() => PROTOCOLS,
        Spec::Product(product) if product.version_identifies_release.is_some() => IDENTIFYING_VERSIONS,
        Spec::Device(device) if device.token_sha256.is_some() => PROTOCOLS,
        Spec::Bundle(bundle) if bundle.artifacts.iter().any(Artifact::has_protocol_fields) => PROTOCOLS,
        Spec::Cohort(cohort) => {
            cohort.default_policy.as_ref().map_or(1, |policy| stages_version(&policy.stages).max(DEFAULT_POLICIES))
        }
        Spec::Policy(policy) => stages_version(&policy.stages),
        _ => 1, // It has only fields of the first version.
    }
}

fn feature_version(feature: Feature) -> u32 {
    match feature {
        Feature::NaturalVersions | Feature::Boards | Feature::Lineageos | Feature::Mender => OS_IMAGES,
    }
}

/// Older builds would offer such a file to every device, or reject its platform.
fn describes_image(file: &Artifact) -> bool {
    use tidegate_model::hardware::parameter::{BOARD, BUILD, REVISION};
    file.is_incremental()
        || [BOARD, REVISION, BUILD].iter().any(|name| file.parameter(name).is_some())
        || file.platform.as_ref().is_some_and(|platform| platform.len() > tidegate_model::limits::ATTRIBUTE_BYTES_MAX)
}

fn stages_version(stages: &[Stage]) -> u32 {
    let gates = stages.iter().filter_map(|stage| stage.gate.as_ref()).map(Gate::cluster_version);
    let is_paced = stages.iter().any(|stage| matches!(stage.exposure, Exposure::Proven(_)));
    gates.chain(is_paced.then_some(PROVEN_ROLLOUTS)).max().unwrap_or(1)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_consensus::{Member, MemberKind, MemberStatus, Presence, Role};
    use tidegate_distribution::Roots;
    use tidegate_eligibility::Snapshot;
    use tidegate_machine::{Genesis, State};
    use tidegate_model::{
        Cohort, Delete, DeviceKey, Evidence, ObjectRef, Outcomes, Policy, ProductId, ReleaseId, SettingsChange, Span,
    };
    use tidegate_proto::types::v1 as wire;

    use super::*;

    /// A hypothetical build whose version 2 introduces deletion.
    const LATER: CommandVersions =
        CommandVersions::of_another_build(2, |command| if matches!(command, Command::Delete(_)) { 2 } else { 1 });

    fn published() -> Published {
        let state = State::new(Genesis { version_base: 0, epoch: 1, bare_signatures: false });
        Published { state, snapshot: Snapshot::empty(), roots: Roots::default() }
    }

    fn status(supported: &[(u64, MemberKind, Option<u32>)]) -> Status {
        let member = |&(id, kind, supported_version): &(u64, MemberKind, Option<u32>)| MemberStatus {
            member: Member { id, ..Member::default() },
            kind,
            matched_index: None,
            lag: None,
            supported_version,
            wall_offset_ms: None,
            last_contact_age: None,
            presence: Presence::Up,
            reason: None,
        };
        Status {
            node: 1,
            store_uuid: 0,
            cluster_id: 0,
            epoch: 1,
            term: 1,
            leader: Some(1),
            role: Role::Leader,
            last_index: 0,
            committed_index: 0,
            applied_index: 0,
            snapshot_index: 0,
            purged_index: 0,
            members: supported.iter().map(member).collect(),
            is_disk_low: false,
            clock_alarm_ms: None,
        }
    }

    /// Reading the member status would slow down every write.
    fn no_status() -> Status {
        panic!("the member status is needed only for a raise")
    }

    fn set_version(version: u32) -> Command {
        Command::Settings(SettingsChange { cluster_version: Some(version), ..SettingsChange::default() })
    }

    #[test]
    fn a_newer_command_needs_its_cluster_version_even_in_a_batch() {
        let object = ObjectRef::Product(ProductId::new("os").unwrap());
        let delete = Command::Delete(Delete { object, expected_version: None });
        for command in [delete.clone(), Command::Batch(vec![set_version(1), delete])] {
            let refused = LATER.check(&command, &published(), no_status).unwrap_err();
            assert_eq!(refused, RequestError::ClusterTooOld { needed: 2, current: 1 });
            assert!(LATER.supports(&command));
            assert!(!CommandVersions { supported: 1, ..LATER }.supports(&command));
            CommandVersions::of_this_build().check(&command, &published(), no_status).unwrap();
        }
    }

    /// Older builds would ignore both fields and diverge.
    #[test]
    fn identifying_versions_and_gate_evidence_need_version_2() {
        let manifest = |version_identifies_release| {
            let version_scheme = wire::VersionScheme::Semver.into();
            let product = wire::Product { id: "os".to_owned(), version_scheme, version_identifies_release, ..Default::default() };
            Command::Apply(vec![Document { spec: Spec::Product(product.try_into().unwrap()), expected_version: None }])
        };
        let fail = |attempted| {
            let stage = Outcomes { attempted, ..Outcomes::default() };
            let evidence = Evidence { stage, ..Evidence::default() };
            let step = StepAction::Fail { domain: None, reason: "GATE_FAILED".to_owned(), evidence };
            Command::ControllerStep(ControllerStep { release: ReleaseId::new("r1").unwrap(), expected_version: 1, step })
        };
        for (command, needed) in
            [(manifest(None), 1), (manifest(Some(false)), 2), (manifest(Some(true)), 2), (fail(0), 1), (fail(9), 2)]
        {
            let expected = if needed > 1 { Err(RequestError::ClusterTooOld { needed, current: 1 }) } else { Ok(()) };
            assert_eq!(CommandVersions::of_this_build().check(&command, &published(), no_status), expected, "{command:?}");
        }
    }

    #[test]
    fn adaptive_and_manual_gates_and_their_steps_need_version_6() {
        let release = ReleaseId::new("r1").unwrap();
        let document = |spec| Document { spec, expected_version: None };
        let policy = |gate: &Gate| {
            let stages = vec![Stage::everybody(), Stage { gate: Some(gate.clone()), ..Stage::everybody() }];
            Policy { stages, ..Policy::implicit(release.clone()) }
        };
        let cohort = |gate: &Gate| {
            let cohort = wire::Cohort { product: "os".to_owned(), id: "stable".to_owned(), ..Default::default() };
            document(Spec::Cohort(Cohort { default_policy: Some(policy(gate).into()), ..cohort.try_into().unwrap() }))
        };
        let plain = Gate { deadline: Some(Span::from_secs(60)), ..Gate::default() };
        assert_eq!(version_needed(&Command::Apply(vec![document(Spec::Policy(policy(&plain)))])), PROVEN_ROLLOUTS);
        assert_eq!(version_needed(&Command::Apply(vec![cohort(&plain)])), DEFAULT_POLICIES);
        for gate in [Gate { adaptive: true, ..plain.clone() }, Gate { manual: true, ..plain.clone() }] {
            let own = document(Spec::Policy(policy(&gate)));
            for documents in [vec![own.clone()], vec![cohort(&gate)], vec![cohort(&plain), own]] {
                assert_eq!(version_needed(&Command::Apply(documents)), 6, "{gate:?}");
            }
        }
        for step in [StepAction::Dismiss([DeviceKey::new("d1").unwrap()].into()), StepAction::SetHeld(None)] {
            let step = ControllerStep { release: release.clone(), expected_version: 1, step };
            assert_eq!(version_needed(&Command::ControllerStep(step)), 6);
        }
    }

    #[test]
    fn fleet_limits_need_version_6() {
        let fleet_limits = Some(tidegate_model::FleetLimitsChange::default());
        assert_eq!(version_needed(&Command::Settings(SettingsChange { fleet_limits, ..SettingsChange::default() })), 6);
    }

    #[test]
    fn a_cascading_deletion_needs_version_6() {
        let delete = tidegate_model::CascadeDelete { product: ProductId::new("os").unwrap(), expected_version: None };
        assert_eq!(version_needed(&delete.into()), 6);
    }

    #[test]
    fn raising_the_version_needs_the_support_of_every_member() {
        use MemberKind::{Learner, Voter};
        let check = |members: &[_], expected| {
            assert_eq!(LATER.check(&set_version(2), &published(), || status(members)), expected);
        };
        let refused = |node, supported| Err(RequestError::MemberTooOld { node, wanted: 2, supported });
        check(&[(1, Voter, None), (2, Voter, Some(2)), (3, Learner, Some(3))], Ok(()));
        check(&[(1, Voter, None), (2, Voter, Some(1))], refused(2, Some(1)));
        check(&[(1, Voter, None), (2, Voter, Some(2)), (3, Learner, Some(1))], refused(3, Some(1)));
        check(&[(1, Voter, None), (2, Voter, None)], refused(2, None));
        let beyond = CommandVersions::of_this_build().check(&set_version(9), &published(), || status(&[(1, Voter, None)]));
        assert_eq!(beyond, Err(RequestError::MemberTooOld { node: 1, wanted: 9, supported: Some(CLUSTER_VERSION_MAX) }));
        CommandVersions::of_this_build().check(&set_version(1), &published(), no_status).unwrap();
    }
}
