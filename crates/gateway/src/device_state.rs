//! Per-device state that nodes store for stateful protocols, and the messages by which edges relay such requests.

use bytes::Bytes;
use tidegate_model::{BundleId, DeviceKey, ProductId, ReleaseId};
use tidegate_proto::edge::v1::{RelayRequest, RelayResponse};

/// A point-in-time view of per-device state.
pub trait DeviceStateView: Send + Sync {
    /// The last reported release of a device.
    fn running_release(&self, product: &ProductId, device: &DeviceKey) -> Option<ReleaseId>;

    /// Whether the device failed to install the bundle, and the failure was not cleared.
    fn has_failed(&self, product: &ProductId, device: &DeviceKey, bundle: &BundleId) -> bool;

    /// The revision and value of a register; 0 and empty if it does not exist.
    fn register(&self, key: &str) -> (u64, Bytes);
}

/// The consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadConsistency {
    /// May be slightly stale, which is enough for polling devices.
    Recent,
    /// Includes every acknowledged write.
    Linearizable,
}

/// A compare-and-set on a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterWrite {
    /// The register.
    pub key: String,
    /// The revision that was read.
    pub expected_revision: u64,
    /// The new value; empty deletes the register.
    pub value: Bytes,
}

/// A relayed HTTP request or response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Relayed {
    /// Method of a request.
    pub method: String,
    /// Path of a request, with its query.
    pub path: String,
    /// Status of a response.
    pub status: u16,
    /// Headers, names in lower case.
    pub headers: Vec<(String, String)>,
    /// Body.
    pub body: Bytes,
}

impl From<RelayRequest> for Relayed {
    fn from(request: RelayRequest) -> Self {
        let RelayRequest { method, path, headers, body } = request;
        Self { method, path, status: 0, headers: headers.into_iter().collect(), body }
    }
}

impl From<Relayed> for RelayRequest {
    fn from(request: Relayed) -> Self {
        let Relayed { method, path, headers, body, .. } = request;
        Self { method, path, headers: headers.into_iter().collect(), body }
    }
}

impl From<RelayResponse> for Relayed {
    fn from(response: RelayResponse) -> Self {
        let RelayResponse { status, headers, body } = response;
        let status = u16::try_from(status).unwrap_or_default();
        Self { status, headers: headers.into_iter().collect(), body, ..Self::default() }
    }
}

impl From<Relayed> for RelayResponse {
    fn from(response: Relayed) -> Self {
        let Relayed { status, headers, body, .. } = response;
        Self { status: status.into(), headers: headers.into_iter().collect(), body }
    }
}
