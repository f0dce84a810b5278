//! Manifests, and the record of the fields that they have set.

use std::collections::BTreeSet;

use tidegate_model::{AppliedFields, Field, Manager, Manifest, ObjectRef, OnCreate};

use super::fields::{Field as _, enumeration, inner, must};
use crate::error::{Malformed, Problem};
use crate::storage::v1 as storage;
use crate::types::v1 as wire;

enumeration! {
    Manager { Apply = Apply, Editor = Editor } unspecified Ok(Manager::Apply);
}

enumeration! {
    Field {
        VersionScheme = VersionScheme, PerBoard = PerBoard, AllowUnregistered = AllowUnregistered,
        DefaultCohort = DefaultCohort, MaxStaleness = MaxStaleness, RequiredAttestations = RequiredAttestations,
        PollInterval = PollInterval, TrustedKeys = TrustedKeys, ClientPhased = ClientPhased, ActiveWindow = ActiveWindow,
        Retry = Retry, FlattenReasons = FlattenReasons, VersionIdentifiesRelease = VersionIdentifiesRelease,
        Protocols = Protocols, GatewayTokenSha256 = GatewayTokenSha256, Rules = Rules, EntryRelease = EntryRelease,
        Follows = Follows, FixedSalt = FixedSalt, DefaultPolicy = DefaultPolicy, Version = Version, Artifacts = Artifacts,
        Requires = Requires, Provides = Provides, SecurityEpoch = SecurityEpoch, Signatures = Signatures,
        VersionRequirement = VersionRequirement, Required = Required, Disabled = Disabled, DeadEnd = DeadEnd,
        Requirement = Requirement, Urgency = Urgency, InstallMode = InstallMode, PublishedAt = PublishedAt, Notes = Notes,
        Placement = Placement, Trigger = Trigger, Stages = Stages, OnGateFail = OnGateFail, AutoComplete = AutoComplete,
        InteractiveBypassesPhase = InteractiveBypassesPhase, CriticalIgnoresDomains = CriticalIgnoresDomains, Cohort = Cohort,
        Attributes = Attributes, Tags = Tags, State = State, TokenSha256 = TokenSha256, Release = Release, Bundle = Bundle,
        From = From, Until = Until, Window = Window, CriticalPierces = CriticalPierces, Reason = Reason, StartsAt = StartsAt,
        EndsAt = EndsAt, Force = Force, AllowDowngrade = AllowDowngrade, Scope = Scope, Evidence = Evidence,
        Public = Public,
    } unspecified Err(Problem::Missing);
}

impl From<&Manifest> for wire::Manifest {
    fn from(Manifest { document, fields, on_create, manager }: &Manifest) -> Self {
        let OnCreate { disabled, required, version_identifies_release } = *on_create;
        Self {
            document: Some(document.into()),
            fields: fields_out(fields),
            on_create: (*on_create != OnCreate::default()).then_some(wire::OnCreate {
                disabled,
                required,
                version_identifies_release,
            }),
            manager: manager.write(),
        }
    }
}

impl TryFrom<wire::Manifest> for Manifest {
    type Error = Malformed;

    fn try_from(value: wire::Manifest) -> Result<Self, Malformed> {
        let wire::OnCreate { disabled, required, version_identifies_release } = value.on_create.unwrap_or_default();
        Ok(Self {
            document: inner("document", must("document", value.document)?)?,
            fields: fields_in(value.fields)?,
            on_create: OnCreate { disabled, required, version_identifies_release },
            manager: Manager::read("manager", value.manager)?,
        })
    }
}

impl storage::AppliedFields {
    /// The snapshot record of one object's applied fields.
    #[must_use]
    pub fn new(object: &ObjectRef, AppliedFields { fields, attributes }: &AppliedFields) -> Self {
        Self { object: Some(object.into()), fields: fields_out(fields), attributes: attributes.iter().cloned().collect() }
    }
}

impl TryFrom<storage::AppliedFields> for (ObjectRef, AppliedFields) {
    type Error = Malformed;

    fn try_from(value: storage::AppliedFields) -> Result<Self, Malformed> {
        let applied = AppliedFields { fields: fields_in(value.fields)?, attributes: value.attributes.into_iter().collect() };
        Ok((inner("object", must("object", value.object)?)?, applied))
    }
}

fn fields_out(fields: &BTreeSet<Field>) -> Vec<i32> {
    fields.iter().map(|field| field.write()).collect()
}

fn fields_in(fields: Vec<i32>) -> Result<BTreeSet<Field>, Malformed> {
    fields.into_iter().map(|field| Field::read("fields", field)).collect()
}
