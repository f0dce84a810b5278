//! A release: one bundle for one cohort, a node of that cohort's graph, together with its rollout.

use std::collections::BTreeSet;

use crate::canonical::{encode_fields, encode_variants};
use crate::ids::{BundleId, CohortId, DeviceKey, ObjectRef, Principal, ProductId, ReleaseId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::requirement::Requirement;
use crate::rollout::{Rollout, RolloutState};
use crate::time::Timestamp;
use crate::validate::FieldErrors;
use crate::version::{VersionScheme, VersionText};

/// A release and its rollout, which share one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// Unique in the cluster.
    pub id: ReleaseId,
    /// Fixed at creation.
    pub product: ProductId,
    /// Fixed at creation.
    pub cohort: CohortId,
    /// Fixed at creation.
    pub bundle: BundleId,
    /// Software version; unversioned releases are legal.
    pub version: Option<VersionText>,
    /// Versions that may update to it, under the product's scheme.
    pub version_requirement: Option<String>,
    /// No device may skip it.
    pub required: bool,
    /// Not offered until enabled again.
    pub disabled: bool,
    /// It is never offered, and its devices get no further updates.
    pub dead_end: bool,
    /// Device requirements in addition to the bundle's.
    pub requirement: Requirement,
    /// Whether it bypasses stages and some holds.
    pub urgency: Urgency,
    /// Who decides on the device.
    pub install_mode: InstallMode,
    /// Origin of the first stage's ramp, if it is not the opening of that stage.
    pub published_at: Option<Timestamp>,
    /// For humans.
    pub notes: String,
    /// Devices whose owner has agreed to this release.
    pub consents: BTreeSet<DeviceKey>,
    /// Where a draft is to be linked when it is published.
    pub place: GraphPlacement,
    /// True once it is a node of the graph.
    pub linked: bool,
    /// The next release, if linked and not the latest.
    pub next: Option<ReleaseId>,
    /// Its rollout state.
    pub rollout: Rollout,
}

/// Where a draft is linked into the graph.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GraphPlacement {
    /// After the latest of the moment of publication.
    Latest,
    /// After these; an insertion if one of them has a successor.
    After(BTreeSet<ReleaseId>),
    /// Before this one: an insertion.
    Before(ReleaseId),
}

/// Whether a release bypasses stages and some holds; see the bypass table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// None.
    Normal,
    /// Critical for everybody.
    Critical,
    /// Critical for devices below this version.
    CriticalBelow(VersionText),
}

/// Who decides on the device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstallMode {
    /// The device installs automatically.
    Auto,
    /// The user must agree, unless the device's version is at least `auto_from`.
    Ask {
        /// The minimum version that updates automatically; absent: none does.
        auto_from: Option<VersionText>,
    },
    /// The offer is informational for the matching devices, or for all if both fields are empty.
    Info {
        /// Device versions for which it is information.
        versions: BTreeSet<VersionText>,
        /// Device versions below this, likewise.
        below: Option<VersionText>,
    },
}

/// The desired state of a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseSpec {
    /// See [`Release`]; likewise for the fields of the same name.
    pub id: ReleaseId,
    /// Product.
    pub product: ProductId,
    /// Cohort.
    pub cohort: CohortId,
    /// Bundle.
    pub bundle: BundleId,
    /// Software version.
    pub version: Option<VersionText>,
    /// Versions that may update to it.
    pub version_requirement: Option<String>,
    /// No device may skip it.
    pub required: bool,
    /// If omitted, the stored value is kept (false for a new release): a routine apply must not undo an emergency stop.
    pub disabled: Option<bool>,
    /// Its devices get no further updates.
    pub dead_end: bool,
    /// In addition to the bundle's.
    pub requirement: Requirement,
    /// Urgency.
    pub urgency: Urgency,
    /// Install mode.
    pub install_mode: InstallMode,
    /// Ramp origin of the first stage.
    pub published_at: Option<Timestamp>,
    /// For humans.
    pub notes: String,
    /// Its predecessors. Only applies until publication.
    pub previous: BTreeSet<ReleaseId>,
    /// Its successor. Only applies until publication.
    pub next: Option<ReleaseId>,
    /// Imports an existing release as COMPLETED, with exactly the given edges. Only applies at creation.
    pub adopt: bool,
    /// Discards older drafts with the same placement. Only applies at creation.
    pub replace: bool,
}

impl ObjectBody for Release {
    type Spec = ReleaseSpec;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Release(self.id.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Product(self.product.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        let mut used = vec![
            ObjectRef::Product(self.product.clone()),
            ObjectRef::Cohort(self.product.clone(), self.cohort.clone()),
            ObjectRef::Bundle(self.bundle.clone()),
        ];
        // Linked releases cannot be deleted anyway.
        if !self.linked {
            match &self.place {
                GraphPlacement::Latest => {}
                GraphPlacement::After(previous) => used.extend(previous.iter().cloned().map(ObjectRef::Release)),
                GraphPlacement::Before(next) => used.push(ObjectRef::Release(next.clone())),
            }
        }
        used
    }

    fn wanted(&self) -> Self::Spec {
        ReleaseSpec::of(self)
    }
}

impl ReleaseSpec {
    /// A release with the defaults of a manifest.
    #[must_use]
    pub fn new(id: ReleaseId, product: ProductId, cohort: CohortId, bundle: BundleId) -> Self {
        Self {
            id,
            product,
            cohort,
            bundle,
            version: None,
            version_requirement: None,
            required: false,
            disabled: None,
            dead_end: false,
            requirement: Requirement::default(),
            urgency: Urgency::Normal,
            install_mode: InstallMode::Auto,
            published_at: None,
            notes: String::new(),
            previous: BTreeSet::new(),
            next: None,
            adopt: false,
            replace: false,
        }
    }

    /// Its own version, and those that its urgency and install mode compare with.
    pub fn versions(&self) -> impl Iterator<Item = &VersionText> {
        let critical = if let Urgency::CriticalBelow(version) = &self.urgency { Some(version) } else { None };
        let (bound, listed) = match &self.install_mode {
            InstallMode::Auto => (None, None),
            InstallMode::Ask { auto_from } => (auto_from.as_ref(), None),
            InstallMode::Info { versions, below } => (below.as_ref(), Some(versions)),
        };
        self.version.iter().chain(critical).chain(bound).chain(listed.into_iter().flatten())
    }

    /// The spec that would produce this release. It omits `disabled: false`, so that reapplying it cannot undo a later stop. Only
    /// drafts include their placement.
    #[must_use]
    pub fn of(release: &Release) -> Self {
        let (previous, next) = match (&release.place, release.rollout.state) {
            (GraphPlacement::After(previous), RolloutState::Draft) => (previous.clone(), None),
            (GraphPlacement::Before(next), RolloutState::Draft) => (BTreeSet::new(), Some(next.clone())),
            _ => (BTreeSet::new(), None), // After the latest, or published.
        };
        Self {
            id: release.id.clone(),
            product: release.product.clone(),
            cohort: release.cohort.clone(),
            bundle: release.bundle.clone(),
            version: release.version.clone(),
            version_requirement: release.version_requirement.clone(),
            required: release.required,
            disabled: release.disabled.then_some(true),
            dead_end: release.dead_end,
            requirement: release.requirement.clone(),
            urgency: release.urgency.clone(),
            install_mode: release.install_mode.clone(),
            published_at: release.published_at,
            notes: release.notes.clone(),
            previous,
            next,
            adopt: false,
            replace: false,
        }
    }
}

impl ObjectSpec for ReleaseSpec {
    type Body = Release;

    fn target(&self, _author: &Principal) -> ObjectRef {
        ObjectRef::Release(self.id.clone())
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.rule(!(self.dead_end && self.required), "dead_end", "true", "must not be combined with required");
        errors.text("notes", &self.notes);
        errors.part("requirement", self.requirement.validate());
        if let Some(text) = &self.version_requirement {
            let fits = (1..=limits::VERSION_REQUIREMENT_BYTES_MAX).contains(&text.len());
            let rule = format!("must be 1 to {} bytes", limits::VERSION_REQUIREMENT_BYTES_MAX);
            errors.rule(fits, "version_requirement", text, rule);
        }
        if let InstallMode::Info { versions, .. } = &self.install_mode {
            errors.count("install_mode.info.versions", versions.len(), 0, limits::SELECTOR_VALUES_MAX);
        }
        errors.instant("published_at", self.published_at);
        errors.count("previous", self.previous.len(), 0, limits::PREVIOUS_MAX);
        errors.rule(!self.previous.contains(&self.id), "previous", self.id.as_str(), "must be another release");
        if let Some(next) = &self.next {
            errors.rule(*next != self.id, "next", next.as_str(), "must be another release");
            let is_one_place = self.previous.is_empty() || self.adopt;
            errors.rule(is_one_place, "next", next.as_str(), "must not be combined with previous unless adopted");
        }
        errors.rule(!(self.adopt && self.replace), "replace", "true", "must not be combined with adopt: it replaces drafts");
        errors.into_vec()
    }

    fn validate_versions(&self, scheme: VersionScheme) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.version(scheme, "version", self.version.as_ref());
        errors.version_requirement(scheme, "version_requirement", self.version_requirement.as_deref());
        match &self.urgency {
            Urgency::Normal | Urgency::Critical => {}
            Urgency::CriticalBelow(version) => errors.version(scheme, "urgency.critical_below", Some(version)),
        }
        match &self.install_mode {
            InstallMode::Auto => {}
            InstallMode::Ask { auto_from } => errors.version(scheme, "install_mode.ask.auto_from", auto_from.as_ref()),
            InstallMode::Info { versions, below } => {
                for (i, version) in versions.iter().enumerate() {
                    errors.version(scheme, &format!("install_mode.info.versions[{i}]"), Some(version));
                }
                errors.version(scheme, "install_mode.info.below", below.as_ref());
            }
        }
        errors.into_vec()
    }
}

encode_fields! {
    Release {
        id, product, cohort, bundle, version, version_requirement, required, disabled, dead_end, requirement, urgency,
        install_mode, published_at, notes, consents, place, linked, next, rollout,
    }
    ReleaseSpec {
        id, product, cohort, bundle, version, version_requirement, required, disabled, dead_end, requirement, urgency,
        install_mode, published_at, notes, previous, next, adopt, replace,
    }
}

encode_variants! {
    Urgency { 1 Normal, 2 Critical, 3 CriticalBelow(version) }
    InstallMode { 1 Auto, 2 Ask { auto_from }, 3 Info { versions, below } }
    GraphPlacement { 1 Latest, 2 After(previous), 3 Before(next) }
}
