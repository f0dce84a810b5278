//! Settings of a product that are newer than the released [`Product`] type, which cannot gain fields.
//!
//! Each is stored as a reserved name in `required_attestations`. That field survives every released format and client, and a build
//! that does not know the name offers nothing instead of deciding by the wrong rule.

use crate::{AttestationKind, Product, Scheme, VersionScheme, named_enum};

named_enum! {
    /// A setting that is on or off. All need cluster version 8.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Feature {
        /// Versions follow [`Scheme::Natural`].
        NaturalVersions = "tidegate:natural-versions",
        /// Each [board](crate::board) can have a cohort of its own.
        Boards = "tidegate:boards",
        /// The LineageOS Updater is served.
        Lineageos = "tidegate:lineageos",
        /// The Mender client is served.
        Mender = "tidegate:mender",
    }
}

impl Product {
    /// Whether the feature is on.
    #[must_use]
    pub fn has(&self, feature: Feature) -> bool {
        self.required_attestations.contains(feature.as_str())
    }

    /// Turns a feature on or off.
    pub fn set(&mut self, feature: Feature, is_on: bool) {
        if is_on {
            self.required_attestations.insert(AttestationKind::new(feature.as_str()).expect("the name is an id"));
        } else {
            self.required_attestations.remove(feature.as_str());
        }
    }

    /// The attestations that its bundles need.
    pub fn attestations(&self) -> impl Iterator<Item = &AttestationKind> {
        self.required_attestations.iter().filter(|kind| Feature::parse(kind.as_str()).is_none())
    }

    /// How its versions are read and ordered.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        match self.version_scheme {
            VersionScheme::SemVer if self.has(Feature::NaturalVersions) => Scheme::Natural,
            released => released.into(),
        }
    }

    /// Sets that.
    pub fn set_scheme(&mut self, scheme: Scheme) {
        self.version_scheme = scheme.released();
        self.set(Feature::NaturalVersions, scheme == Scheme::Natural);
    }
}
