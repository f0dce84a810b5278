//! The targets of a rollout: the devices of its cohort that would be offered the release if no stage limited it, registered or not.
//!
//! This works on the catalog, for fleet scans without a snapshot. It uses the checks of [`crate::decide()`], and a test shows that
//! the two agree. A device that must first install a required release, or revert, is a target already.

mod restriction;

use std::collections::BTreeSet;

use tidegate_model::hardware::{self, Hardware};
use tidegate_model::{
    Artifact, BundleId, BundleState, Catalog, CohortId, Created, DeviceFacts, DeviceRecord, Ppm, Release, ReleaseId, Requirement,
    RolloutState, Salt, Scheme, Stored, Timestamp, Urgency, Version, VersionRequirement, VersionText, environment, withdrawal,
};

pub use self::restriction::Restriction;
use crate::decide::{incompatibility, revert_admits};
use crate::facts::{FRAMEWORK_PREFIX, Facts};
use crate::membership::RuleIndex;
use crate::spelling::Tidy as _;
use crate::version::VersionRef;
use crate::{Reason, Request};

/// How a device relates to a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Targeting {
    /// A target that is offered the release once a stage admits it.
    Ready,
    /// A target that a hold, a closed window, an override or a missing revert keeps from the release for now.
    Blocked(Reason),
    /// Not a target.
    Excluded(Mismatch),
}

/// Why a release is not for a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mismatch {
    /// No file fits its platform.
    Platform,
    /// It lacks the required hardware, OS or frameworks.
    Requirement,
    /// The release cannot be installed over what it runs.
    Version,
}

/// Decides which devices are targets of one release, at one instant.
#[derive(Clone, Debug, PartialEq)]
pub struct Targets {
    release: ReleaseId,
    cohort: CohortId,
    split: Option<Split>,
    bundle: BundleId,
    /// The files of the bundle, if any is for a platform.
    files: Vec<Artifact>,
    requirements: [Option<Requirement>; 2],
    /// The attributes that the requirements read.
    required_names: Vec<String>,
    scheme: Scheme,
    version: Option<Version>,
    from_version: Option<VersionRequirement>,
    security_epoch: u64,
    urgency: Urgency,
    restrictions: Vec<Restriction>,
    index: RuleIndex,
}

/// How the cohort of an environment relates to the one that it was split off.
#[derive(Clone, Debug, PartialEq)]
struct Split {
    parent: CohortId,
    at: Created,
    /// The bundles of its own releases. Only a revert to one of these reaches it.
    bundles: BTreeSet<BundleId>,
}

/// What [`Targets`] reads from the release that a device runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Installed<'c> {
    version: Option<&'c VersionText>,
    is_dead_end: bool,
    /// The share, salt and bundle of its revert, if the target of that can be offered.
    revert: Option<(Ppm, Option<Salt>, &'c BundleId)>,
    is_stopped: bool,
    cohort: &'c CohortId,
    created: Created,
}

impl Targets {
    /// The targets at `now`. Reads all holds, failures and overrides.
    #[must_use]
    pub fn of(catalog: &Catalog, release: &Release, now: Timestamp) -> Self {
        let holds = catalog.holds().values().filter(|hold| hold.body.product == release.product);
        let overrides = catalog.overrides().values().filter(|pin| pin.body.product == release.product);
        let all = holds.map(|hold| Restriction::of_hold(catalog, hold)).chain(overrides.map(Restriction::of_override));
        let failures = catalog.failures().values().filter(|failure| failure.body.bundle == release.bundle);
        let all = all.chain(failures.map(Restriction::of_failure));
        Self::under(catalog, release, all.filter(|restriction| restriction.state_at(now).0))
    }

    /// The targets under these active restrictions of the release's product.
    #[must_use]
    pub fn under(catalog: &Catalog, release: &Release, active: impl Iterator<Item = Restriction>) -> Self {
        let bundle = catalog.bundles().get(&release.bundle).map(|stored| &stored.body);
        let scheme = catalog.products().get(&release.product).map(|product| product.body.scheme()).unwrap_or_default();
        let version = release.version.as_ref().or(bundle.and_then(|bundle| bundle.version.as_ref()));
        let files = bundle.map(|bundle| &bundle.artifacts).filter(|files| files.iter().any(|file| file.platform.is_some()));
        let requirements = [bundle.map(|bundle| &bundle.requires), Some(&release.requirement)]
            .map(|requirement| requirement.filter(|it| **it != Requirement::default()).map(Requirement::tidied));
        let restrictions: Vec<_> = active.filter(|it| it.concerns(catalog, release)).collect();
        let selectors: Vec<_> = restrictions.iter().map(Restriction::selector).collect();
        Self {
            release: release.id.clone(),
            cohort: release.cohort.clone(),
            split: Split::of(catalog, release),
            bundle: release.bundle.clone(),
            files: files.cloned().unwrap_or_default(),
            required_names: requirements.iter().flatten().flat_map(names_in).collect(),
            requirements,
            scheme,
            version: version.and_then(|text| scheme.version(text.as_str())),
            from_version: release.version_requirement.as_ref().and_then(|text| scheme.requirement(text).ok()),
            security_epoch: bundle.map_or(0, |bundle| bundle.security_epoch),
            urgency: release.urgency.clone(),
            index: RuleIndex::of(selectors.iter().map(|selector| std::slice::from_ref(&**selector))),
            restrictions,
        }
    }

    /// Classifies a device of the release's cohort, which runs the release `runs`.
    #[must_use]
    pub fn classify(
        &self,
        catalog: &Catalog,
        facts: &impl DeviceFacts,
        record: Option<&DeviceRecord>,
        runs: Option<&ReleaseId>,
    ) -> Targeting {
        self.classify_under(catalog, facts, record, runs, &[])
    }

    /// The same, with further active restrictions that name the device.
    #[must_use]
    pub fn classify_under(
        &self,
        catalog: &Catalog,
        facts: &impl DeviceFacts,
        record: Option<&DeviceRecord>,
        runs: Option<&ReleaseId>,
        own: &[Restriction],
    ) -> Targeting {
        // An incremental package no longer fits the devices that it has updated.
        let has_applied = || runs == Some(&self.release) && self.files.iter().any(Artifact::is_incremental);
        let attribute =
            |name: &str| runs.filter(|_| name == "version").and_then(|it| build_of(catalog, it)).or(facts.attribute(name));
        if !self.files.is_empty() && !Hardware(attribute).can_install(&self.files) && !has_applied() {
            return Targeting::Excluded(Mismatch::Platform);
        }
        if runs == Some(&self.release) {
            return Targeting::Ready;
        }
        if !self.meets_requirements(facts) {
            return Targeting::Excluded(Mismatch::Requirement);
        }
        if record.is_some_and(|record| record.security_epoch() > self.security_epoch) {
            return Targeting::Excluded(Mismatch::Version);
        }
        let installed =
            runs.and_then(|runs| Installed::of(catalog, runs)).filter(|installed| !self.is_reverted(*installed, facts.key()));
        let version = installed.and_then(|installed| self.parse(installed.version?));
        if installed.is_some_and(|installed| installed.is_dead_end)
            || version.as_ref().is_some_and(|version| !self.is_reachable_from(version))
        {
            return if installed.is_some_and(|installed| self.is_stranded_on(installed)) {
                Targeting::Blocked(Reason::DowngradeBlocked)
            } else {
                Targeting::Excluded(Mismatch::Version)
            };
        }
        let has_consent =
            || facts.key().zip(catalog.releases().get(&self.release)).is_some_and(|(key, it)| it.body.consents.contains(key));
        let blocks = |restriction: &Restriction| {
            restriction.limits(&self.release, &self.bundle)
                && restriction.matches(facts)
                && !restriction.is_bypassed(self.is_critical(version.as_ref()), has_consent())
        };
        let shared = || self.index.first(facts, |at| blocks(&self.restrictions[*at])).map(|at| &self.restrictions[at]);
        own.iter().find(|it| blocks(it)).or_else(shared).map_or(Targeting::Ready, |it| Targeting::Blocked(it.reason()))
    }

    /// Whether any of its restrictions selects the device.
    #[must_use]
    pub fn restricts(&self, facts: &impl DeviceFacts) -> bool {
        self.index.first(facts, |at| self.restrictions[*at].matches(facts)).is_some()
    }

    /// Whether the installed release has a higher version.
    #[must_use]
    pub fn is_below(&self, installed: Installed<'_>) -> bool {
        let runs = installed.version.and_then(|version| self.parse(version));
        runs.zip(self.version.as_ref()).is_some_and(|(runs, own)| own.is_below(&runs))
    }

    /// Whether a full revert would give the release to more devices of a higher one: that is withdrawn or recalled, or the devices got
    /// it before their environment was split off.
    #[must_use]
    pub fn is_stranded_on(&self, installed: Installed<'_>) -> bool {
        let is_stopped_here = installed.is_stopped && *installed.cohort == self.cohort;
        let precedes_split = |split: &Split| split.parent == *installed.cohort && installed.created < split.at;
        (is_stopped_here || self.split.as_ref().is_some_and(precedes_split))
            && !self.is_reverted(installed, None)
            && self.is_below(installed)
    }

    /// Whether a revert sends this device back; without a key, whether it sends back all.
    fn is_reverted(&self, installed: Installed<'_>, key: Option<&str>) -> bool {
        let split = self.split.as_ref().filter(|split| split.parent == *installed.cohort);
        installed.revert.is_some_and(|(share, salt, to)| {
            revert_admits(share, salt, key) && split.is_none_or(|split| split.bundles.contains(to))
        })
    }

    fn meets_requirements(&self, facts: &impl DeviceFacts) -> bool {
        if self.required_names.is_empty() {
            return true;
        }
        let attributes: Vec<_> =
            self.required_names.iter().filter_map(|name| Some((name.as_str(), facts.attribute(name)?))).collect();
        let request = Request { attributes: &attributes, ..Request::default() };
        let facts = Facts { request: &request, device: None, key: None, cohort: None };
        incompatibility(&self.requirements.each_ref().map(Option::as_ref), &facts).is_none()
    }

    fn is_reachable_from(&self, version: &Version) -> bool {
        !self.version.as_ref().is_some_and(|own| own.is_below(version))
            && self.from_version.as_ref().is_none_or(|requirement| VersionRef::of(version).satisfies(requirement))
    }

    fn is_critical(&self, version: Option<&Version>) -> bool {
        match &self.urgency {
            Urgency::Normal => false,
            Urgency::Critical => true,
            Urgency::CriticalBelow(bound) => {
                version.zip(self.parse(bound)).is_some_and(|(version, bound)| version.is_below(&bound))
            }
        }
    }

    fn parse(&self, text: &VersionText) -> Option<Version> {
        self.scheme.version(text.as_str())
    }
}

impl Split {
    fn of(catalog: &Catalog, Release { product, cohort, .. }: &Release) -> Option<Self> {
        let parent = environment::parent(catalog, product, cohort)?.clone();
        let releases = catalog.releases().values().map(|stored| &stored.body);
        let own = releases.filter(|own| own.linked && (&own.product, &own.cohort) == (product, cohort));
        let at = catalog.cohorts().get(&(product.clone(), cohort.clone()))?.created;
        Some(Self { parent, at, bundles: own.map(|own| own.bundle.clone()).collect() })
    }
}

impl<'c> Installed<'c> {
    /// `None` if there is no such release.
    #[must_use]
    pub fn of(catalog: &'c Catalog, release: &ReleaseId) -> Option<Self> {
        let Stored { body: release, created, .. } = &**catalog.releases().get(release)?;
        let rollout = &release.rollout;
        let target = rollout.revert_to.as_ref().and_then(|id| catalog.releases().get(id));
        Some(Self {
            version: release.version.as_ref().or_else(|| catalog.bundles().get(&release.bundle)?.body.version.as_ref()),
            is_dead_end: release.dead_end,
            revert: target
                .filter(|target| can_revert_to(catalog, &target.body))
                .map(|target| (rollout.revert_share, rollout.salt, &target.body.bundle)),
            is_stopped: rollout.state == RolloutState::RolledBack || is_recalled(catalog, release),
            cohort: &release.cohort,
            created: *created,
        })
    }

    /// Whether it is withdrawn or recalled.
    #[must_use]
    pub const fn is_stopped(self) -> bool {
        self.is_stopped
    }
}

/// Whether the release can be the target of a revert: it is on offer, or was until a newer one superseded it.
#[must_use]
pub fn can_revert_to(catalog: &Catalog, release: &Release) -> bool {
    (matches!(release.rollout.state, RolloutState::Active | RolloutState::Completed)
        || withdrawal::is_superseded_healthy(release))
        && !(release.disabled || release.dead_end || is_recalled(catalog, release))
}

/// What a device reports as its version if it runs the release.
fn build_of<'c>(catalog: &'c Catalog, release: &ReleaseId) -> Option<&'c str> {
    let release = &catalog.releases().get(release)?.body;
    let bundle = &catalog.bundles().get(&release.bundle)?.body;
    let build = bundle.artifacts.iter().find_map(|file| file.parameter(hardware::parameter::BUILD));
    build.or(release.version.as_ref().or(bundle.version.as_ref()).map(VersionText::as_str))
}

fn is_recalled(catalog: &Catalog, release: &Release) -> bool {
    catalog.bundles().get(&release.bundle).is_some_and(|bundle| bundle.body.state == BundleState::Recalled)
}

fn names_in(requirement: &Requirement) -> impl Iterator<Item = String> {
    let frameworks = requirement.frameworks.iter().map(|framework| format!("{FRAMEWORK_PREFIX}{}", framework.name));
    requirement.attributes.keys().cloned().chain(frameworks).chain(["os".to_owned()])
}
