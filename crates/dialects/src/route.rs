//! The route table of all protocols.
//!
//! The gateway serves exactly [`Route::ALL`]. The conformance suite runs over the same list with an exhaustive match, so a new route
//! does not compile until the suite has a client for it.

/// An HTTP endpoint of another updater's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Omaha in XML, as update_engine sends it.
    OmahaXml,
    /// Omaha in JSON.
    OmahaJson,
    /// The Cincinnati graph.
    Cincinnati,
    /// FleetLock: acquires a reboot slot.
    RebootLock,
    /// FleetLock: releases a reboot slot.
    RebootUnlock,
    /// All resources of hawkBit DDI.
    Ddi,
    /// OpenFeature remote evaluation.
    Openfeature,
    /// Tauri and cargo-packager.
    Tauri,
    /// electron-updater.
    Electron,
    /// A Sparkle appcast.
    Sparkle,
}

impl Route {
    /// The registered routes, in matching order.
    pub const ALL: [Self; 10] = [
        Self::OmahaXml,
        Self::OmahaJson,
        Self::Cincinnati,
        Self::RebootLock,
        Self::RebootUnlock,
        Self::Ddi,
        Self::Openfeature,
        Self::Tauri,
        Self::Electron,
        Self::Sparkle,
    ];

    /// The route of a path, and the part of the path after the route's prefix.
    #[must_use]
    pub fn of(path: &str) -> Option<(Self, &str)> {
        Self::ALL.into_iter().find_map(|route| Some((route, route.strip(path)?)))
    }

    /// The only method that the route accepts; `None` if that depends on the resource.
    #[must_use]
    pub const fn method(self) -> Option<&'static str> {
        match self {
            Self::OmahaXml | Self::OmahaJson | Self::RebootLock | Self::RebootUnlock | Self::Openfeature => Some("POST"),
            Self::Cincinnati | Self::Tauri | Self::Electron | Self::Sparkle => Some("GET"),
            Self::Ddi => None,
        }
    }

    /// Whether the route needs per-device state, which only nodes have. Edges relay such requests.
    #[must_use]
    pub const fn is_stateful(self) -> bool {
        matches!(self, Self::Ddi | Self::RebootLock | Self::RebootUnlock)
    }

    fn strip(self, path: &str) -> Option<&str> {
        let exactly = |own: &str| (path == own).then_some("");
        match self {
            // Some fleets append a secret to the path. It is not part of the protocol.
            Self::OmahaXml => exactly("/v1/update").or_else(|| path.strip_prefix("/v1/update/")),
            Self::OmahaJson => exactly("/service/update2/json"),
            Self::Cincinnati => exactly("/v1/graph"),
            Self::RebootLock => exactly("/v1/pre-reboot"),
            Self::RebootUnlock => exactly("/v1/steady-state"),
            Self::Ddi => crate::ddi::is_ours(path).then_some(path),
            Self::Openfeature => path.strip_prefix("/ofrep/v1/evaluate/flags").map(|flag| flag.trim_matches('/')),
            Self::Tauri => path.strip_prefix("/v1/tauri/"),
            Self::Electron => path.strip_prefix("/v1/electron/"),
            Self::Sparkle => path.strip_prefix("/v1/appcast/"),
        }
    }
}
