//! The route table of all protocols.
//!
//! The gateway serves exactly [`Route::ALL`]. The conformance suite runs over the same list with an exhaustive match, so a new route
//! does not compile until the suite has a client for it.

use crate::endpoint::Endpoint;
use crate::{ddi, mender};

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
    /// The LineageOS Updater.
    Lineageos,
    /// All resources of Mender's device API.
    Mender,
}

impl Route {
    /// The registered routes, in matching order.
    pub const ALL: [Self; 12] = [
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
        Self::Lineageos,
        Self::Mender,
    ];

    /// The paths and methods of the route. Requests are matched against these, and the OpenAPI document is tested against them.
    #[must_use]
    pub const fn endpoints(self) -> &'static [Endpoint] {
        match self {
            // Some fleets append a secret to the path. It is not part of the protocol.
            Self::OmahaXml => const { &[Endpoint::new("POST", "/v1/update"), Endpoint::new("POST", "/v1/update/{suffix}")] },
            Self::OmahaJson => const { &[Endpoint::new("POST", "/service/update2/json")] },
            Self::Cincinnati => const { &[Endpoint::new("GET", "/v1/graph")] },
            Self::RebootLock => const { &[Endpoint::new("POST", "/v1/pre-reboot")] },
            Self::RebootUnlock => const { &[Endpoint::new("POST", "/v1/steady-state")] },
            Self::Ddi => ddi::ENDPOINTS,
            Self::Openfeature => {
                const {
                    &[
                        Endpoint::new("POST, OPTIONS", "/ofrep/v1/evaluate/flags"),
                        Endpoint::new("POST, OPTIONS", "/ofrep/v1/evaluate/flags/{release}"),
                    ]
                }
            }
            Self::Tauri => const { &[Endpoint::new("GET", "/v1/tauri/{product}/{target}/{arch}/{current_version}")] },
            Self::Electron => const { &[Endpoint::new("GET", "/v1/electron/{product}/{cohort}/{file}")] },
            Self::Sparkle => const { &[Endpoint::new("GET", "/v1/appcast/{product}/{cohort}.xml")] },
            Self::Lineageos => const { &[Endpoint::new("GET", "/v1/lineageos/{product}/{api}/{device}/{type}/{incr}")] },
            Self::Mender => mender::ENDPOINTS,
        }
    }

    /// The route and endpoint of a path, and the path's parameters.
    ///
    /// DDI has no endpoint yet: it claims all of `/{product}/controller`, so that unknown resources get its own error format, and
    /// [`ddi::address`] selects one.
    #[must_use]
    pub fn of(path: &str) -> Option<(Self, Option<&'static Endpoint>, &str)> {
        Self::ALL.into_iter().find_map(|route| {
            if route == Self::Ddi {
                return (path.split('/').nth(2) == Some("controller")).then_some((route, None, path));
            }
            if route == Self::Mender {
                return mender::resource(path).map(|(endpoint, _)| (route, Some(endpoint), path));
            }
            route.endpoints().iter().find_map(|endpoint| Some((route, Some(endpoint), endpoint.strip(path)?)))
        })
    }

    /// Whether the route needs per-device state, which only nodes have. Edges relay such requests.
    #[must_use]
    pub const fn is_stateful(self) -> bool {
        matches!(self, Self::Ddi | Self::Mender | Self::RebootLock | Self::RebootUnlock)
    }
}
