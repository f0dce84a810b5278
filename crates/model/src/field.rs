//! The optional fields of manifests, and where each is in a spec.

use crate::canonical::Canonical;
use crate::{
    AttestationSpec, Bundle, Cohort, Device, Exclusion, Failure, Feature, HoldSpec, OverrideSpec, Policy, Product, ReleaseSpec,
    Spec, named_enum,
};

named_enum! {
    /// A top-level field that a manifest may omit. Kinds share a variant if their fields have the same name.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    #[allow(missing_docs, reason = "each variant is the field of its name")]
    pub enum Field {
        VersionScheme = "version_scheme",
        PerBoard = "per_board",
        AllowUnregistered = "allow_unregistered",
        DefaultCohort = "default_cohort",
        MaxStaleness = "max_staleness",
        RequiredAttestations = "required_attestations",
        PollInterval = "poll_interval",
        TrustedKeys = "trusted_keys",
        ClientPhased = "client_phased",
        ActiveWindow = "active_window",
        Retry = "retry",
        FlattenReasons = "flatten_reasons",
        VersionIdentifiesRelease = "version_identifies_release",
        Protocols = "protocols",
        GatewayTokenSha256 = "gateway_token_sha256",
        Rules = "rules",
        EntryRelease = "entry_release",
        Follows = "follows",
        FixedSalt = "fixed_salt",
        DefaultPolicy = "default_policy",
        Version = "version",
        Artifacts = "artifacts",
        Requires = "requires",
        Provides = "provides",
        SecurityEpoch = "security_epoch",
        Signatures = "signatures",
        VersionRequirement = "version_requirement",
        Required = "required",
        Disabled = "disabled",
        DeadEnd = "dead_end",
        Requirement = "requirement",
        Urgency = "urgency",
        InstallMode = "install_mode",
        PublishedAt = "published_at",
        Notes = "notes",
        /// `previous` and `next`, which describe one position.
        Placement = "placement",
        Trigger = "trigger",
        Stages = "stages",
        OnGateFail = "on_gate_fail",
        AutoComplete = "auto_complete",
        InteractiveBypassesPhase = "interactive_bypasses_phase",
        CriticalIgnoresDomains = "critical_ignores_domains",
        Cohort = "cohort",
        Attributes = "attributes",
        Tags = "tags",
        State = "state",
        TokenSha256 = "token_sha256",
        Release = "release",
        Bundle = "bundle",
        From = "from",
        Until = "until",
        Window = "window",
        CriticalPierces = "critical_pierces",
        Reason = "reason",
        StartsAt = "starts_at",
        EndsAt = "ends_at",
        Force = "force",
        AllowDowngrade = "allow_downgrade",
        Scope = "scope",
        Evidence = "evidence",
        Public = "public",
    }
}

impl Canonical for Field {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_str().encode(out);
    }
}

impl Spec {
    /// Takes the chosen fields from a spec of the same kind.
    pub fn copy_fields(&mut self, from: &Self, is_chosen: impl Fn(Field) -> bool) {
        match (self, from) {
            (Self::Product(to), Self::Product(from)) => {
                copy_features(to, from, &is_chosen);
                product(to, from, &is_chosen);
            }
            (Self::Cohort(to), Self::Cohort(from)) => cohort(to, from, &is_chosen),
            (Self::Bundle(to), Self::Bundle(from)) => bundle(to, from, &is_chosen),
            (Self::Release(to), Self::Release(from)) => release(to, from, &is_chosen),
            (Self::Policy(to), Self::Policy(from)) => policy(to, from, &is_chosen),
            (Self::Device(to), Self::Device(from)) => device(to, from, &is_chosen),
            (Self::Hold(to), Self::Hold(from)) => hold(to, from, &is_chosen),
            (Self::Override(to), Self::Override(from)) => pin(to, from, &is_chosen),
            (Self::Exclusion(to), Self::Exclusion(from)) => exclusion(to, from, &is_chosen),
            (Self::Attestation(to), Self::Attestation(from)) => attestation(to, from, &is_chosen),
            (Self::Failure(to), Self::Failure(from)) => failure(to, from, &is_chosen),
            _ => {} // Different kinds share no values.
        }
    }

    /// Whether a field has another value in `other`.
    #[must_use]
    pub fn differs_in(&self, other: &Self, field: Field) -> bool {
        let mut copy = self.clone();
        copy.copy_fields(other, |candidate| candidate == field);
        copy != *self
    }
}

/// Defines a function that copies the chosen fields of a kind. The members after the semicolon are required, never stored, or have a
/// rule of their own. Omitting a member is a compile error.
macro_rules! fields {
    ($($name:ident: $spec:ident { $($field:ident = $member:ident),*; $($other:ident),* })*) => {$(
        fn $name(to: &mut $spec, from: &$spec, is_chosen: &dyn Fn(Field) -> bool) {
            let $spec { $($member,)* $($other: _,)* } = from;
            $(if is_chosen(Field::$field) {
                to.$member.clone_from($member);
            })*
        }
    )*};
}

fields! {
    product: Product {
        VersionScheme = version_scheme, AllowUnregistered = allow_unregistered, DefaultCohort = default_cohort,
        MaxStaleness = max_staleness, PollInterval = poll_interval, TrustedKeys = trusted_keys, ClientPhased = client_phased,
        ActiveWindow = active_window, Retry = retry, FlattenReasons = flatten_reasons,
        VersionIdentifiesRelease = version_identifies_release, Protocols = protocols, GatewayTokenSha256 = gateway_token_sha256,
        Public = access;
        id, required_attestations
    }
    cohort: Cohort {
        Rules = rules, EntryRelease = entry_release, Follows = follows, FixedSalt = fixed_salt, DefaultPolicy = default_policy;
        id, product
    }
    bundle: Bundle {
        Version = version, Artifacts = artifacts, Requires = requires, Provides = provides, SecurityEpoch = security_epoch,
        Signatures = signatures;
        id, product, state
    }
    release: ReleaseSpec {
        Version = version, VersionRequirement = version_requirement, Required = required, Disabled = disabled, DeadEnd = dead_end,
        Requirement = requirement, Urgency = urgency, InstallMode = install_mode, PublishedAt = published_at, Notes = notes,
        Placement = previous, Placement = next;
        id, product, cohort, bundle, adopt, replace
    }
    policy: Policy {
        Trigger = trigger, Stages = stages, OnGateFail = on_gate_fail, AutoComplete = auto_complete,
        InteractiveBypassesPhase = interactive_bypasses_phase, CriticalIgnoresDomains = critical_ignores_domains;
        release
    }
    device: Device {
        Cohort = cohort, Attributes = attributes, Tags = tags, State = state, SecurityEpoch = security_epoch,
        TokenSha256 = token_sha256;
        key, product
    }
    hold: HoldSpec {
        Release = release, Bundle = bundle, From = from, Until = until, Window = window, CriticalPierces = critical_pierces,
        Reason = reason;
        id, product, scope, kind
    }
    pin: OverrideSpec {
        StartsAt = starts_at, EndsAt = ends_at, Force = force, AllowDowngrade = allow_downgrade;
        id, product, target, bundle
    }
    exclusion: Exclusion { Scope = scope; id, key, groups }
    attestation: AttestationSpec { Evidence = evidence; bundle, kind, by }
    failure: Failure { Until = until; product, bundle, device, cause }
}

/// Copies `required_attestations`, where each [`Feature`] follows the field that sets it.
fn copy_features(to: &mut Product, from: &Product, is_chosen: &dyn Fn(Field) -> bool) {
    let features = Feature::ALL.map(|feature| {
        let field = match feature {
            Feature::NaturalVersions => Field::VersionScheme,
            Feature::Boards => Field::PerBoard,
            Feature::Lineageos | Feature::Mender => Field::Protocols,
        };
        (feature, if is_chosen(field) { from.has(feature) } else { to.has(feature) })
    });
    if is_chosen(Field::RequiredAttestations) {
        to.required_attestations.clone_from(&from.required_attestations);
    }
    features.into_iter().for_each(|(feature, is_on)| to.set(feature, is_on));
}
