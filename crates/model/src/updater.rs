//! The updaters that a product can serve, and what each can do with an offer.

use crate::{Feature, Product, Protocol, named_enum};

/// Begins the kind of an attestation whose evidence is the RFC 3339 time from which a bundle installs without asking the user.
pub const DEADLINE: &str = "install-by";

named_enum! {
    /// Every [`Protocol`], and those that are newer than that released type.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    #[allow(missing_docs, reason = "each variant is the updater of its name")]
    pub enum Updater {
        Omaha = "omaha",
        Cincinnati = "cincinnati",
        Sparkle = "sparkle",
        Tauri = "tauri",
        Electron = "electron",
        Openfeature = "openfeature",
        Ddi = "ddi",
        Lineageos = "lineageos",
        Mender = "mender",
    }
}

/// What a client can do besides installing at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Abilities {
    /// It asks its user before it installs, or the user has started the check.
    pub asks_user: bool,
    /// It can download a file without installing it.
    pub downloads_ahead: bool,
    /// It chooses between an incremental and a full package itself.
    pub chooses_package: bool,
}

impl From<Protocol> for Updater {
    fn from(protocol: Protocol) -> Self {
        match protocol {
            Protocol::Omaha => Self::Omaha,
            Protocol::Cincinnati => Self::Cincinnati,
            Protocol::Sparkle => Self::Sparkle,
            Protocol::Tauri => Self::Tauri,
            Protocol::Electron => Self::Electron,
            Protocol::Openfeature => Self::Openfeature,
            Protocol::Ddi => Self::Ddi,
        }
    }
}

impl Updater {
    /// Its released name, if it has one.
    #[must_use]
    pub fn protocol(self) -> Option<Protocol> {
        Protocol::ALL.into_iter().find(|protocol| Self::from(*protocol) == self)
    }

    /// The feature that enables it, if it has no released name.
    #[must_use]
    pub const fn feature(self) -> Option<Feature> {
        match self {
            Self::Lineageos => Some(Feature::Lineageos),
            Self::Mender => Some(Feature::Mender),
            _ => None, // `Product.protocols` lists the others.
        }
    }

    /// What its clients can do in a scheduled check.
    #[must_use]
    pub const fn abilities(self) -> Abilities {
        Abilities {
            asks_user: matches!(self, Self::Sparkle | Self::Tauri | Self::Electron | Self::Ddi | Self::Lineageos),
            downloads_ahead: matches!(self, Self::Ddi),
            chooses_package: matches!(self, Self::Lineageos),
        }
    }

    /// Whether the client, not the server, decides if and when it installs an offer.
    #[must_use]
    pub const fn decides_itself(self) -> bool {
        matches!(self, Self::Sparkle | Self::Tauri | Self::Electron | Self::Lineageos)
    }

    /// Whether its protocol carries release notes.
    #[must_use]
    pub const fn shows_notes(self) -> bool {
        matches!(self, Self::Sparkle | Self::Tauri | Self::Electron)
    }
}

impl Product {
    /// Whether the updater is enabled.
    #[must_use]
    pub fn serves(&self, updater: Updater) -> bool {
        updater.feature().map_or_else(|| updater.protocol().is_some_and(|it| self.protocols.contains(&it)), |it| self.has(it))
    }

    /// The enabled updaters.
    pub fn updaters(&self) -> impl Iterator<Item = Updater> {
        Updater::ALL.into_iter().filter(|updater| self.serves(*updater))
    }

    /// Enables an updater.
    pub fn enable(&mut self, updater: Updater) {
        self.protocols.extend(updater.protocol());
        updater.feature().into_iter().for_each(|feature| self.set(feature, true));
    }
}
