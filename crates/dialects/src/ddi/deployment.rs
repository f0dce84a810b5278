//! The software of an action. A device can read it for two reasons only: it is offered now, or its installation has started.

use tidegate_check::Offer;
use tidegate_model::{Artifact, BundleState, Catalog, RolloutState};

use super::{DdiAction, DdiDevice, action};

/// What the resources of an action describe.
#[derive(Clone, Debug)]
pub struct Deployment {
    pub(super) action: DdiAction,
    pub(super) version: String,
    artifacts: Vec<Artifact>,
}

impl Deployment {
    /// An open action that `offer` confirms.
    #[must_use]
    pub fn offered(action: &DdiAction, offer: &Offer<'_>) -> Option<Self> {
        (action::is_cancelable(action) && action::is_for(action, offer)).then(|| Self {
            action: action.clone(),
            version: offer.version().to_owned(),
            artifacts: offer.artifacts().to_vec(),
        })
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
        let is_withdrawn = release.is_some_and(|stored| stored.body.rollout.state == RolloutState::RolledBack);
        let files = bundle
            .filter(|bundle| bundle.state != BundleState::Recalled && !is_withdrawn)
            .map_or(&[][..], |bundle| &bundle.artifacts);
        let version = crate::version_of(catalog, &action.release, &action.bundle).unwrap_or_default().to_owned();
        Some(Self { action: action.clone(), version, artifacts: select(files) })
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
