//! Protocols of other updaters that a product can enable.

use crate::bundle::{Artifact, Digests};
use crate::canonical::encode_variants;
use crate::named_enum;

named_enum! {
    /// A third-party update protocol. The native one is always enabled.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Protocol {
        /// Omaha 3, in XML and in JSON.
        Omaha = "omaha",
        /// Cincinnati's graph.
        Cincinnati = "cincinnati",
        /// A Sparkle feed.
        Sparkle = "sparkle",
        /// The updaters of Tauri and cargo-packager.
        Tauri = "tauri",
        /// electron-updater.
        Electron = "electron",
        /// Flags of OpenFeature, over OFREP.
        Openfeature = "openfeature",
        /// hawkBit's Direct Device Integration API, used by SWUpdate, RAUC and others.
        Ddi = "ddi",
    }
}

impl Protocol {
    /// The fields that this protocol requires and the artifact lacks. Without them, its clients get no offer.
    #[must_use]
    pub fn missing(self, artifact: &Artifact) -> Vec<&'static str> {
        let Digests { md5, sha1, sha512 } = &artifact.digests;
        let wanted: &[(&str, bool)] = match self {
            Self::Omaha => &[("size", artifact.size > 0), ("url", artifact.url.is_some()), ("sha1", sha1.is_some())],
            Self::Tauri => &[("url", artifact.url.is_some()), ("signature", artifact.signature.is_some())],
            Self::Electron => &[("url", artifact.url.is_some()), ("sha512", sha512.is_some())],
            Self::Sparkle => &[("url", artifact.url.is_some())],
            Self::Ddi => {
                &[("size", artifact.size > 0), ("url", artifact.url.is_some()), ("sha1", sha1.is_some()), ("md5", md5.is_some())]
            }
            Self::Cincinnati | Self::Openfeature => &[],
        };
        wanted.iter().filter(|(_, is_there)| !is_there).map(|(field, _)| *field).collect()
    }
}

encode_variants! { Protocol { 1 Omaha, 2 Cincinnati, 3 Sparkle, 4 Tauri, 5 Electron, 6 Openfeature, 7 Ddi } }
