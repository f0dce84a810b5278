//! The software of an action. A device can read it for three reasons only: it is offered now, its installation has started, or it may be
//! downloaded ahead of a maintenance window.

use tidegate_check::{Download, Offer};
use tidegate_model::{Artifact, BundleState, Catalog, RolloutState, reinstatement};

use super::{DdiAction, DdiDevice, action};

/// What the resources of an action describe.
#[derive(Clone, Debug)]
pub struct Deployment {
    pub(super) action: DdiAction,
    pub(super) version: String,
    artifacts: Vec<Artifact>,
    pub(super) may_install: bool,
}

impl Deployment {
    /// An open action that `offer` confirms.
    #[must_use]
    pub fn offered(action: &DdiAction, offer: &Offer<'_>) -> Option<Self> {
        (action::is_cancelable(action) && action::is_for(action, offer)).then(|| Self {
            action: action.clone(),
            version: offer.version().to_owned(),
            artifacts: offer.artifacts().to_vec(),
            may_install: true,
        })
    }

    /// The device's next action, which it may only download so far. `None` while it has another, or has failed to install this one.
    #[must_use]
    pub fn ahead(device: &DdiDevice, download: &Download<'_>) -> Option<Self> {
        let (release, bundle) = (download.release.unwrap_or_default().to_owned(), download.bundle.to_owned());
        let is_due = action::open(device).is_none() && action::failed(device).is_none_or(|failed| failed.bundle != bundle);
        let (id, state) = (action::next_id(device), super::DdiActionState::Offered.into());
        is_due.then(|| Self {
            action: DdiAction { id, release, bundle, state, ..DdiAction::default() },
            version: download.version.unwrap_or_default().to_owned(),
            artifacts: download.artifacts.to_vec(),
            may_install: false,
        })
    }

    /// Its action.
    #[must_use]
    pub fn into_action(self) -> DdiAction {
        self.action
    }

    /// An action that the device is installing or has installed, whatever has become of the release. Clients read it again after
    /// a reboot, before they report the outcome. The files of a recalled bundle or withdrawn release are not listed, so that
    /// an interrupted client cannot install them again. `select` returns the device's share of the files.
    #[must_use]
    pub fn started(
        device: &DdiDevice,
        id: u32,
        catalog: &Catalog,
        select: impl FnOnce(&[Artifact]) -> Vec<Artifact>,
    ) -> Option<Self> {
        let action = action::installing(device).into_iter().chain(&device.installed).find(|action| action.id == id)?;
        let bundle = catalog.bundles().get(action.bundle.as_str()).map(|stored| &stored.body);
        let release = catalog.releases().get(action.release.as_str());
        let is_withdrawn = release.is_some_and(|stored| {
            let is_way_back = || catalog.releases().values().any(|bad| reinstatement::is_reinstated_by(&stored.body, &bad.body));
            stored.body.rollout.state == RolloutState::RolledBack && !is_way_back()
        });
        let files = bundle
            .filter(|bundle| bundle.state != BundleState::Recalled && !is_withdrawn)
            .map_or(&[][..], |bundle| &bundle.artifacts);
        let version = crate::version_of(catalog, &action.release, &action.bundle).unwrap_or_default().to_owned();
        Some(Self { action: action.clone(), version, artifacts: select(files), may_install: true })
    }

    /// Whether the action waits for a user's confirmation.
    #[must_use]
    pub fn needs_confirmation(&self) -> bool {
        self.action.state() == super::DdiActionState::Unconfirmed
    }

    /// The files of the action.
    #[must_use]
    pub fn artifacts(&self) -> &[Artifact] {
        &self.artifacts
    }
}
