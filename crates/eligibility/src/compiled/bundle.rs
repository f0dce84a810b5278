//! A bundle with its version parsed and its trust checked.

use std::sync::Arc;

use tidegate_model::{Attestation, Bundle, BundleState, Product, Scheme, Stored, Timestamp, Version, updater};

use crate::facts::Facts;
use crate::reason::Reason;

#[derive(Debug, PartialEq)]
pub(crate) struct BundleView {
    pub(crate) stored: Arc<Stored<Bundle>>,
    pub(crate) scheme: Scheme,
    /// From when it installs without asking the user.
    pub(crate) deadline: Option<Timestamp>,
    /// Its version, if it has a valid one.
    pub(crate) version: Option<Version>,
    /// The first failure of the device-independent checks 1 to 3.
    pub(crate) failure: Option<Reason>,
    /// Whether any of its files names a platform.
    has_platforms: bool,
}

impl BundleView {
    pub(crate) fn compile(stored: &Arc<Stored<Bundle>>, product: &Product, attestations: &[&Attestation]) -> Self {
        let (bundle, scheme) = (&stored.body, product.scheme());
        let is_attested =
            |kind: &tidegate_model::AttestationKind| attestations.iter().any(|attestation| attestation.kind == *kind);
        let is_signed = bundle.is_signed(&product.trusted_keys);
        let failure = match bundle.state {
            BundleState::Uploading => Some(Reason::NotAvailable),
            BundleState::Recalled => Some(Reason::Recalled),
            BundleState::Ready if !is_signed => Some(Reason::Unsigned),
            BundleState::Ready if !product.attestations().all(is_attested) => Some(Reason::NotAttested),
            BundleState::Ready => None,
        };
        let version = bundle.version.as_ref().and_then(|text| scheme.version(text.as_str()));
        let has_platforms = bundle.artifacts.iter().any(|artifact| artifact.platform.is_some());
        Self { stored: stored.clone(), scheme, deadline: deadline(attestations), version, failure, has_platforms }
    }

    /// Whether it has a file for the device's platform.
    #[inline]
    pub(crate) fn suits(&self, facts: &Facts<'_>) -> bool {
        !self.has_platforms || self.has_file_for(facts)
    }

    /// Out of line, because most bundles name no platform.
    #[inline(never)]
    fn has_file_for(&self, facts: &Facts<'_>) -> bool {
        facts.hardware().can_install(&self.bundle().artifacts)
    }

    pub(crate) fn bundle(&self) -> &Bundle {
        &self.stored.body
    }
}

/// The time in the newest attestation of a deadline.
#[must_use]
pub fn deadline(attestations: &[&Attestation]) -> Option<Timestamp> {
    let newest = attestations.iter().filter(|it| it.kind.as_str().starts_with(updater::DEADLINE)).max_by_key(|it| it.at)?;
    Some(Timestamp::from_millis(newest.evidence.trim().parse::<jiff::Timestamp>().ok()?.as_millisecond()))
}
