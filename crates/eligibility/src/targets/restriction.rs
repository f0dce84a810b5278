//! Holds, failures and overrides, as far as they keep devices from a release.

use std::borrow::Cow;
use std::sync::Arc;

use tidegate_model::{
    BundleId, Catalog, DeviceFacts, DeviceKey, Failure, Hold, HoldKind, HoldScope, Override, OverrideTarget, ProductId, Release,
    ReleaseId, Selector, Stored, Timestamp,
};

use crate::Reason;
use crate::decide::is_hold_bypassed;
use crate::spelling::tidy;
use crate::window::Openings;

/// A hold, a failure or an override. Cloning is cheap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restriction(Source);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    /// With the bundle of the release that it is limited to.
    Hold(Arc<Stored<Hold>>, Option<BundleId>),
    Failure(Arc<Stored<Failure>>),
    Override(Arc<Stored<Override>>),
}

impl Restriction {
    /// A hold of this catalog.
    #[must_use]
    pub fn of_hold(catalog: &Catalog, hold: &Arc<Stored<Hold>>) -> Self {
        let of_release = || Some(catalog.releases().get(hold.body.release.as_ref()?)?.body.bundle.clone());
        Self(Source::Hold(tidy(hold), of_release()))
    }

    /// A failure.
    #[must_use]
    pub fn of_failure(failure: &Arc<Stored<Failure>>) -> Self {
        Self(Source::Failure(failure.clone()))
    }

    /// An override.
    #[must_use]
    pub fn of_override(pin: &Arc<Stored<Override>>) -> Self {
        Self(Source::Override(tidy(pin)))
    }

    /// Its product.
    #[must_use]
    pub fn product(&self) -> &ProductId {
        match &self.0 {
            Source::Hold(hold, _) => &hold.body.product,
            Source::Failure(failure) => &failure.body.product,
            Source::Override(pin) => &pin.body.product,
        }
    }

    /// The devices that it is limited to; empty if it names none.
    #[must_use]
    pub fn devices(&self) -> Vec<DeviceKey> {
        self.selector().devices.iter().cloned().collect()
    }

    /// Whether it is active at `now`, and when that may change next. A window is active while it is closed.
    #[must_use]
    pub fn state_at(&self, now: Timestamp) -> (bool, Option<Timestamp>) {
        let (is_in_force, edges, window) = match &self.0 {
            Source::Hold(hold, _) => {
                let window = hold.body.window.as_ref().filter(|_| hold.body.kind == HoldKind::Window);
                (hold.body.is_in_force(now), [Some(hold.body.from), hold.body.until], window)
            }
            Source::Failure(failure) => (failure.body.is_in_force(now), [None, failure.body.until], None),
            Source::Override(pin) => (pin.body.is_in_force(now), [Some(pin.body.starts_at), pin.body.ends_at], None),
        };
        let openings = window.filter(|_| is_in_force).and_then(Openings::compile);
        let edges = edges.into_iter().chain(openings.as_ref().map(|openings| openings.next_edge(now))).flatten();
        (is_in_force && !openings.is_some_and(|openings| openings.is_open(now)), edges.filter(|at| *at > now).min())
    }

    /// Whether it can apply to the release and a device of its cohort.
    #[must_use]
    pub fn concerns(&self, catalog: &Catalog, release: &Release) -> bool {
        let is_in_scope = match &self.0 {
            Source::Hold(hold, _) if let HoldScope::Cohort(held) = &hold.body.scope => {
                tidegate_model::environment::is_within(catalog, &release.product, &release.cohort, held)
            }
            Source::Hold(..) | Source::Failure(_) | Source::Override(_) => true,
        };
        *self.product() == release.product && is_in_scope && self.limits(&release.id, &release.bundle)
    }

    pub(super) fn limits(&self, release: &ReleaseId, bundle: &BundleId) -> bool {
        let (hold, own) = match &self.0 {
            Source::Hold(hold, own) => (hold, own),
            Source::Failure(failure) => return failure.body.bundle == *bundle,
            Source::Override(_) => return true,
        };
        !hold.body.is_limited()
            || own.iter().chain(&hold.body.bundle).any(|own| own == bundle)
            || hold.body.release.as_ref() == Some(release)
    }

    /// Its devices within a cohort that it [concerns](Self::concerns).
    pub(super) fn selector(&self) -> Cow<'_, Selector> {
        let listing = |devices| Cow::Owned(Selector { devices, ..Selector::default() });
        match &self.0 {
            Source::Hold(hold, _) => match &hold.body.scope {
                HoldScope::Selector(selector) => Cow::Borrowed(selector),
                HoldScope::Device(key) => listing([key.clone()].into()),
                HoldScope::Cohort(_) | HoldScope::Product => Cow::default(),
            },
            Source::Failure(failure) => listing([failure.body.device.clone()].into()),
            Source::Override(pin) => match &pin.body.target {
                OverrideTarget::Selector(selector) => Cow::Borrowed(selector),
                OverrideTarget::Devices(keys) => listing(keys.clone()),
            },
        }
    }

    pub(super) fn matches(&self, facts: &impl DeviceFacts) -> bool {
        match &self.0 {
            // Its selector would copy the list.
            Source::Override(pin) if let OverrideTarget::Devices(keys) = &pin.body.target => {
                facts.key().is_some_and(|key| keys.contains(key))
            }
            Source::Hold(..) | Source::Failure(_) | Source::Override(_) => self.selector().matches(facts),
        }
    }

    pub(super) fn is_bypassed(&self, is_critical: bool, has_consent: bool) -> bool {
        matches!(&self.0, Source::Hold(hold, _) if is_hold_bypassed(&hold.body, is_critical, has_consent))
    }

    pub(super) fn reason(&self) -> Reason {
        match &self.0 {
            Source::Hold(hold, _) => Reason::of_hold(hold.body.kind),
            Source::Failure(_) => Reason::HoldBackoff,
            Source::Override(_) => Reason::OfferOverride,
        }
    }
}
