//! Step 3: what is known of the device, gathered once per decision.

use std::cell::OnceCell;

use tidegate_model::{DeviceFacts, DeviceRecord, DeviceState, Product, Timestamp, Version, board};

use crate::compiled::{CohortView, Graph, HoldView, Install, Node, ProductView, ReleaseView, RuleView, UrgencyView};
use crate::decide::bypasses::Bypasses;
use crate::decide::holds::Active;
use crate::decide::position::{self, By, GraphPosition, Reported};
use crate::decision::InstallMode;
use crate::facts::Facts;
use crate::premises::Premises;
use crate::reason::Reason;
use crate::request::{Mode, Request, present};
use crate::scope::ScopeIndex;
use crate::table::KeyHash;
use crate::version::{self, VersionRef, greater};

/// Everything that stays the same during one decision.
pub(super) struct Context<'s, 'a> {
    pub(super) view: &'s ProductView,
    pub(super) product: &'s Product,
    pub(super) cohort: Option<&'s CohortView>,
    pub(super) facts: Facts<'a>,
    pub(super) now: Timestamp,
    /// Reported bundle, if its id is well-formed.
    pub(super) bundle: Option<(&'a str, KeyHash)>,
    /// Reported version, if it can be read.
    pub(super) reported_version: Option<VersionRef<'a>>,
    /// The device version: reported, else known of what it reports, else that of its current release.
    pub(super) version: Option<VersionRef<'a>>,
    /// The reported version is invalid and nothing else implies one, so any version could be a downgrade.
    pub(super) has_unclear_version: bool,
    /// The device epoch.
    pub(super) epoch: u64,
    /// Where in its cohort's graph the device is.
    pub(super) place: GraphPosition,
    /// Why the device is not served, if it is not.
    pub(super) refusal: Option<Reason>,
    pub(super) premises: Premises,
}

impl<'s: 'a, 'a> Context<'s, 'a> {
    #[inline(always)]
    pub(super) fn new(
        view: &'s ProductView,
        product: &'s Product,
        request: &'a Request<'a>,
        premises: Premises,
        now: Timestamp,
        owned: &'a OnceCell<Version>,
    ) -> Self {
        let hashed = |text: &'a str| (text, KeyHash::of(text));
        let key = request.key().map(hashed);
        let record = key.and_then(|(key, hash)| view.devices.get_hashed(hash, key));
        let refusal = match record {
            Some(device) if device.state() == DeviceState::Decommissioned => Some(Reason::DeviceDecommissioned),
            None if !product.allow_unregistered => Some(Reason::UnknownDevice),
            Some(_) | None => None,
        };
        let mut facts = Facts { request, device: record, key, cohort: None };
        let cohort = if refusal.is_none() { cohort(view, product, record, &facts) } else { None };
        let cohort = cohort.map(|cohort| if view.has_boards { of_board(view, cohort, facts) } else { cohort });
        facts.cohort = cohort.map(|cohort| (&cohort.stored.body.id, cohort.hash));
        let release = present(request.release).map(hashed);
        let bundle = present(request.bundle).filter(|id| tidegate_model::BundleId::is_valid(id)).map(hashed);
        let reported = version::reported(request.version);
        let named = cohort.zip(reported).and_then(|(cohort, text)| position::by_name(view, cohort, text));
        // A build ID stands for the version of its release, even if it looks like a number.
        let reported_version = match cohort.zip(named) {
            Some((cohort, named)) => cohort.graph.node(named).view.version(),
            None => reported.and_then(|text| VersionRef::read(view.scheme, text, owned)),
        };
        let software = Reported { release, bundle, text: reported, named, version: reported_version };
        let place = cohort.map_or(GraphPosition::default(), |cohort| position::locate(view, product, cohort, &software));
        // The reported release is usually the located one, which saves a lookup.
        let here = place.current.and_then(|node| Some(&*cohort?.graph.node(node).view));
        let known_release =
            release.and_then(|(id, hash)| match here.filter(|here| here.hash == hash && here.id().as_str() == id) {
                Some(here) => Some(here),
                None => view.releases.get_hashed(hash, id).map(|known| &**known),
            });
        let known_bundle = bundle.and_then(|(id, hash)| {
            let of_here = here.filter(|here| here.bundle_hash == hash).and_then(|here| here.bundle.as_deref());
            match of_here.filter(|known| known.bundle().id.as_str() == id) {
                Some(known) => Some(known),
                None => view.bundles.get_hashed(hash, id).map(|known| &**known),
            }
        });
        let of_release = known_release.filter(|known| known.release().linked).and_then(|known| known.version());
        let of_bundle = known_bundle.and_then(|known| known.version.as_ref()).map(VersionRef::of);
        let of_current = || place.current.and_then(|node| cohort?.graph.node(node).view.version());
        let version = reported_version.or_else(|| greater(of_release, of_bundle)).or_else(of_current);
        let has_unclear_version = reported.is_some() && version.is_none() && place.by != Some(By::Publication);
        let of_known = known_release.and_then(|known| known.bundle.as_ref()).map_or(0, |bundle| bundle.bundle().security_epoch);
        let epoch = (request.security_epoch.unwrap_or(0))
            .max(record.map_or(0, DeviceRecord::security_epoch))
            .max(known_bundle.map_or(0, |known| known.bundle().security_epoch))
            .max(of_known);
        Self {
            view,
            product,
            cohort,
            facts,
            now,
            bundle,
            reported_version,
            version,
            has_unclear_version,
            epoch,
            place,
            refusal,
            premises,
        }
    }

    /// The context of a feed: only the cohort is known.
    pub(super) fn without_device(
        view: &'s ProductView,
        product: &'s Product,
        cohort: &'s CohortView,
        request: &'a Request<'a>,
        now: Timestamp,
    ) -> Self {
        Self {
            view,
            product,
            cohort: Some(cohort),
            facts: Facts { request, device: None, key: None, cohort: Some((&cohort.stored.body.id, cohort.hash)) },
            now,
            bundle: None,
            reported_version: None,
            version: None,
            has_unclear_version: false,
            epoch: 0,
            place: GraphPosition::default(),
            refusal: None,
            premises: Premises::default(),
        }
    }

    /// The cohort's graph. Only called once the device is known to have a cohort.
    #[inline]
    pub(super) fn graph(&self) -> &'s Graph {
        &self.cohort.expect("positions are only found in the graph of a cohort").graph
    }

    /// A node of the cohort's graph.
    #[inline]
    pub(super) fn node(&self, node: usize) -> &'s Node {
        self.graph().node(node)
    }

    /// True if the device enters the graph with an invalid version, and so may run something newer.
    pub(super) fn may_be_ahead(&self) -> bool {
        self.has_unclear_version && self.place.current.is_none()
    }

    /// True if the release is critical for this device.
    pub(super) fn is_critical(&self, view: &ReleaseView) -> bool {
        match &view.urgency {
            UrgencyView::Normal => false,
            UrgencyView::Critical => true,
            UrgencyView::Below(bound) => self.version.is_some_and(|version| version.is_below(&VersionRef::of(bound))),
        }
    }

    /// True if the release is only information for this device.
    pub(super) fn is_informational(&self, view: &ReleaseView) -> bool {
        match &view.install {
            Install::InfoForAll => true,
            Install::Info { versions, below } => self.version.is_some_and(|version| {
                let is_it = |named| version.precedence(&VersionRef::of(named)).is_some_and(std::cmp::Ordering::is_eq);
                versions.iter().any(is_it) || below.as_ref().is_some_and(|bound| version.is_below(&VersionRef::of(bound)))
            }),
            Install::Auto | Install::Ask | Install::AskBelow(_) => false,
        }
    }

    /// True if somebody must agree before this device installs the release.
    #[inline]
    pub(super) fn needs_user(&self, view: &ReleaseView) -> bool {
        let asks = match &view.install {
            Install::Ask => true,
            Install::AskBelow(bound) => self.version.is_none_or(|version| version.is_below(&VersionRef::of(bound))),
            Install::Auto | Install::InfoForAll | Install::Info { .. } => false,
        };
        asks && view.bundle.as_ref().and_then(|bundle| bundle.deadline).is_none_or(|deadline| self.now < deadline)
    }

    /// Who decides on this device.
    pub(super) fn install_mode(&self, view: &ReleaseView) -> InstallMode {
        if self.is_informational(view) {
            InstallMode::Info
        } else if self.needs_user(view) {
            InstallMode::Ask
        } else {
            InstallMode::Auto
        }
    }

    /// The device's active holds in an index.
    #[inline]
    pub(super) fn active(&self, index: &ScopeIndex<HoldView>) -> Active {
        let active = Active::of(index, &self.facts, self.now);
        if self.premises.ignores_windows { active.without_windows() } else { active }
    }

    /// What keeps this bundle alone from the device: the holds that are limited to it, and the device's failure with it.
    #[inline]
    pub(super) fn on_bundle(&self, hash: KeyHash, id: &str) -> Option<Active> {
        let held = self.view.holds.limited.get_hashed(hash, id).map(|index| self.active(index));
        let failure = self.view.failures.get_hashed(hash, id).and_then(|devices| devices.get(self.facts.key?.0));
        match failure.filter(|stored| stored.body.is_in_force(self.now)) {
            Some(stored) => Some(Active::of_failure(&stored.body).with(&held.unwrap_or_default())),
            None => held,
        }
    }

    pub(super) fn bypasses(&self, view: &ReleaseView) -> Bypasses {
        Bypasses {
            is_critical: self.is_critical(view),
            is_interactive: self.facts.request.mode == Mode::Interactive,
            interactive_bypasses_phase: view.policy.body.interactive_bypasses_phase,
            critical_ignores_domains: view.policy.body.critical_ignores_domains,
        }
    }

    /// True if the release's consents list the device.
    pub(super) fn has_consent(&self, view: &ReleaseView) -> bool {
        self.facts.key.is_some_and(|(key, _)| view.release().consents.contains(key))
    }
}

/// The cohort: of the record; else of the earliest created cohort with a rule that matches; else, for a device without a
/// record, the one it names; else the default one. A record that names a cohort which is not there puts it in none:
/// falling through could hand it somebody else's releases.
#[inline]
fn cohort<'s>(
    view: &'s ProductView,
    product: &Product,
    record: Option<&DeviceRecord>,
    facts: &Facts<'_>,
) -> Option<&'s CohortView> {
    let find = |id: &str| view.cohorts.get(id).map(|cohort| &**cohort);
    if let Some(id) = record.and_then(DeviceRecord::cohort) {
        return find(id);
    }
    let mut first: Option<&RuleView> = None;
    view.rules.visit(facts, |rule| {
        if first.is_none_or(|first| (rule.created, &rule.cohort) < (first.created, &first.cohort)) {
            first = Some(rule);
        }
    });
    if let Some(rule) = first {
        return view.cohorts.get_hashed(rule.cohort_hash, rule.cohort.as_str()).map(|cohort| &**cohort);
    }
    facts.attribute("cohort").and_then(find).or_else(|| find(product.default_cohort.as_ref()?.as_str()))
}

/// The cohort of the device's board below `parent`, or else that one.
#[inline(never)]
fn of_board<'s>(view: &'s ProductView, parent: &'s CohortView, facts: Facts<'_>) -> &'s CohortView {
    board::find_cohort(parent.stored.body.id.as_str(), &facts.hardware(), |id| view.cohorts.get(id)).map_or(parent, |own| &**own)
}
