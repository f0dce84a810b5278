//! A release with its policy and bundle resolved, its versions parsed and its device-independent checks done.

use std::sync::Arc;

use tidegate_model::{
    InstallMode, Policy, Product, Release, ReleaseId, Requirement, RolloutState, Scheme, Stored, Trigger, Urgency, Version,
    VersionRequirement, VersionText, continuous, late_pacing, pacing, waitlist,
};

use crate::compiled::bundle::BundleView;
use crate::reason::Reason;
use crate::table::KeyHash;
use crate::version::VersionRef;

#[derive(Debug, PartialEq)]
pub(crate) struct ReleaseView {
    pub(crate) stored: Arc<Stored<Release>>,
    /// Hashes of its id and of its bundle's.
    pub(crate) hash: KeyHash,
    pub(crate) bundle_hash: KeyHash,
    pub(crate) policy: Arc<Stored<Policy>>,
    /// Absent if there is no such bundle in the product: then it is never offered.
    pub(crate) bundle: Option<Arc<BundleView>>,
    pub(crate) scheme: Scheme,
    /// The release's own version; entry by version and the choice among releases of one bundle go by it.
    pub(crate) own_version: Option<Version>,
    pub(crate) from_version: FromVersion,
    pub(crate) urgency: UrgencyView,
    pub(crate) install: Install,
    /// The first failure of the device-independent checks 1 to 5.
    pub(crate) failure: Option<Reason>,
    /// Whether it has requirements beyond its bundle's.
    pub(crate) has_requirement: bool,
    /// No device may skip it.
    pub(crate) counts_as_required: bool,
    /// The reached stages, in order.
    pub(crate) reached: Vec<Reached>,
    /// Whether it may bypass soft holds for some device, by urgency or consent.
    pub(crate) may_bypass: bool,
    /// Whether the trigger may still lie ahead: an embargo, and the first stage has not been left.
    pub(crate) has_embargo: bool,
    /// Whether some devices need a slot, whatever its stages admit.
    pub(crate) needs_slots: bool,
    /// Whether its dismissed devices do.
    pub(crate) has_waitlist: bool,
    /// Whether all devices that wait for a slot of a later release need one of this release.
    pub(crate) is_still_paced: bool,
    /// Whether a hold limits it to the roster.
    pub(crate) is_closed: bool,
    /// Whether its stages apply although it is not the latest.
    pub(crate) is_overtaken: bool,
    /// The releases whose rollbacks put it on offer again, although it was superseded.
    pub(crate) reinstated_by: Vec<WithPolicy>,
}

/// A release and its policy.
pub(crate) type WithPolicy = (Arc<Stored<Release>>, Arc<Stored<Policy>>);

/// A stage that has been reached, by its place in the policy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Reached {
    pub(crate) stage: usize,
    /// Its selector is empty.
    pub(crate) is_for_everybody: bool,
    /// The stage that the rollout is in.
    pub(crate) is_current: bool,
    /// Index of its final exposure in `Rollout.passed`.
    pub(crate) passed: Option<usize>,
    /// It has passed, so all its domains are open.
    pub(crate) is_passed: bool,
    /// It admits the roster in addition to its share.
    pub(crate) tops_up_share: bool,
    /// It admits only the devices with a slot, whatever its exposure.
    pub(crate) is_limited_to_slots: bool,
    /// It has passed, but admits no dismissed device.
    pub(crate) carries_waitlist: bool,
}

/// From which versions a release may be reached.
#[derive(Debug, PartialEq)]
pub(crate) enum FromVersion {
    Any,
    Only(VersionRequirement),
    /// The requirement is invalid and matches nothing.
    Unreadable,
}

/// For whom a release is critical.
#[derive(Debug, PartialEq)]
pub(crate) enum UrgencyView {
    Normal,
    Critical,
    Below(Version),
}

/// Who decides on the device.
#[derive(Debug, PartialEq)]
pub(crate) enum Install {
    Auto,
    /// The user, below this version.
    AskBelow(Version),
    /// The user, always.
    Ask,
    /// Nobody: it is information for everybody.
    InfoForAll,
    /// Nobody, for these devices: information.
    Info {
        versions: Vec<Version>,
        below: Option<Version>,
    },
}

impl ReleaseView {
    pub(crate) fn compile(
        stored: &Arc<Stored<Release>>,
        policy: Arc<Stored<Policy>>,
        bundle: Option<Arc<BundleView>>,
        product: &Product,
        is_origin_paused: bool,
        reinstated_by: Vec<WithPolicy>,
    ) -> Self {
        let (release, scheme) = (&stored.body, product.scheme());
        let read = |text: &VersionText| scheme.version(text.as_str());
        let bundle_failure = bundle.as_ref().map_or(Some(Reason::NotAvailable), |bundle| bundle.failure);
        let rollout = &release.rollout;
        let from_version = match release.version_requirement.as_deref() {
            None => FromVersion::Any,
            Some(text) => scheme.requirement(text).map_or(FromVersion::Unreadable, FromVersion::Only),
        };
        Self {
            scheme,
            own_version: release.version.as_ref().and_then(read),
            from_version,
            urgency: match &release.urgency {
                Urgency::Normal => UrgencyView::Normal,
                Urgency::Critical => UrgencyView::Critical,
                Urgency::CriticalBelow(text) => read(text).map_or(UrgencyView::Normal, UrgencyView::Below),
            },
            install: match &release.install_mode {
                InstallMode::Auto => Install::Auto,
                InstallMode::Ask { auto_from } => auto_from.as_ref().and_then(read).map_or(Install::Ask, Install::AskBelow),
                InstallMode::Info { versions, below } if versions.is_empty() && below.is_none() => Install::InfoForAll,
                InstallMode::Info { versions, below } => {
                    Install::Info { versions: versions.iter().filter_map(read).collect(), below: below.as_ref().and_then(read) }
                }
            },
            failure: bundle_failure.or_else(|| state_failure(release, is_origin_paused, &reinstated_by)),
            counts_as_required: counts_as_required(release),
            has_requirement: release.requirement != Requirement::default(),
            may_bypass: release.urgency != Urgency::Normal || !release.consents.is_empty(),
            reached: reached(release, &policy.body),
            has_embargo: matches!(policy.body.trigger, Trigger::At(_)) && rollout.stage_index == 0,
            has_waitlist: waitlist::of(release, &policy.body).is_some(),
            needs_slots: waitlist::of(release, &policy.body).is_some()
                || late_pacing::is_in_force(rollout)
                || rollout.is_closed(),
            is_closed: rollout.is_closed(),
            is_still_paced: waitlist::takes_any_target(release, &policy.body),
            is_overtaken: continuous::is_overtaken(release, &policy.body),
            hash: KeyHash::of(release.id.as_str()),
            bundle_hash: KeyHash::of(release.bundle.as_str()),
            stored: stored.clone(),
            policy,
            bundle,
            reinstated_by,
        }
    }

    pub(crate) fn release(&self) -> &Release {
        &self.stored.body
    }

    pub(crate) fn id(&self) -> &ReleaseId {
        &self.release().id
    }

    /// The version of the software: the release's, else its bundle's.
    pub(crate) fn version(&self) -> Option<VersionRef<'_>> {
        let bundle = || self.bundle.as_ref().and_then(|bundle| bundle.version.as_ref());
        self.own_version.as_ref().or_else(bundle).map(VersionRef::of)
    }

    /// The text of [`ReleaseView::version`], also where it cannot be read.
    pub(crate) fn version_text(&self) -> Option<&VersionText> {
        self.release().version.as_ref().or_else(|| self.bundle.as_ref()?.bundle().version.as_ref())
    }
}

/// Checks 4 and 5. A copy's own state takes precedence over its origin's.
fn state_failure(release: &Release, is_origin_paused: bool, reinstated_by: &[WithPolicy]) -> Option<Reason> {
    if release.disabled {
        return Some(Reason::Disabled);
    }
    if release.dead_end {
        return Some(Reason::DeadEnd);
    }
    match release.rollout.state {
        RolloutState::Draft => Some(Reason::NotPublished),
        RolloutState::Paused => Some(Reason::Paused),
        RolloutState::RolledBack if reinstated_by.is_empty() => Some(Reason::Withdrawn),
        RolloutState::Active | RolloutState::Completed | RolloutState::RolledBack => is_origin_paused.then_some(Reason::Paused),
    }
}

/// Whether no device may skip the release. A withdrawn one stays required only if it had completed and its barrier was not opened.
#[must_use]
pub fn counts_as_required(release: &Release) -> bool {
    let rollout = &release.rollout;
    let stands = rollout.state != RolloutState::RolledBack || (rollout.was_completed && !rollout.open_barrier);
    release.required && !release.dead_end && stands
}

fn reached(release: &Release, policy: &Policy) -> Vec<Reached> {
    let rollout = &release.rollout;
    let current = usize::try_from(rollout.stage_index).unwrap_or(usize::MAX);
    let reached = policy.stages.iter().enumerate().take_while(|(stage, _)| *stage <= current);
    reached
        .map(|(stage, of_policy)| Reached {
            stage,
            is_for_everybody: of_policy.selector.is_everybody(),
            is_current: stage == current,
            passed: rollout.passed.iter().position(|passed| passed.name == of_policy.name),
            is_passed: stage < current || rollout.stage_state == tidegate_model::StageState::Passed,
            tops_up_share: of_policy.tops_up_share(),
            is_limited_to_slots: pacing::is_limited_to_slots(release, policy, of_policy),
            carries_waitlist: pacing::carries_waitlist(release, policy, stage),
        })
        .collect()
}
