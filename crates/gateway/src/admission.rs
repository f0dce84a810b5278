//! Decides whether a report or check in the name of a device counts as evidence. [`admit`] is the only place with this rule.
//!
//! Routes only extract the [`DeviceToken`], and edges forward it. The verdict of the node that writes to the event log counts.

use std::fmt;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use sha2::{Digest as _, Sha256};
use tidegate_model::{Catalog, Device, DeviceKey, DeviceState, Digest, Product};

use crate::limits::DEVICE_TOKEN_BYTES_MAX;

/// Who submits a report.
#[derive(Clone, Copy, Debug)]
pub enum Sender<'a> {
    /// A client of the device port.
    Device(&'a DeviceToken),
    /// A caller of the admin API with the role `operate`. It may change device tokens, so it needs none, and may name any device.
    Operator,
}

/// Why a report is not evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discard {
    /// The device or its product has a token, and the request had none or a wrong one.
    Unauthenticated,
    /// The device is decommissioned.
    Decommissioned,
    /// The product does not exist, or it serves only registered devices and this one has no record.
    UnknownDevice,
}

/// Admits what `sender` reports in the name of a device.
///
/// # Errors
/// Why it must not count as evidence.
pub fn admit(catalog: &Catalog, product: &str, device: &str, sender: Sender<'_>) -> Result<(), Discard> {
    let Some(product) = catalog.products().get(product).map(|stored| &stored.body) else {
        return match sender {
            Sender::Device(_) => Err(Discard::UnknownDevice),
            Sender::Operator => Ok(()),
        };
    };
    let record = record(catalog, product, device);
    if let Sender::Device(token) = sender {
        let (own, shared) = (record.and_then(|record| record.token_sha256.as_deref()), product.gateway_token_sha256.as_deref());
        if (own.is_some() || shared.is_some()) && !token.matches(own, shared) {
            return Err(Discard::Unauthenticated);
        }
        if !is_known(product, record) {
            return Err(Discard::UnknownDevice);
        }
    }
    if record.is_some_and(|record| record.state == DeviceState::Decommissioned) {
        return Err(Discard::Decommissioned);
    }
    Ok(())
}

/// The record of a registered device.
pub(crate) fn record<'c>(catalog: &'c Catalog, product: &Product, device: &str) -> Option<&'c Device> {
    catalog.devices().get(&(product.id.clone(), DeviceKey::new(device).ok()?)).map(|stored| &stored.body)
}

/// Whether the product accepts a device with this record.
pub(crate) fn is_known(product: &Product, record: Option<&Device>) -> bool {
    product.allow_unregistered || record.is_some()
}

/// The unverified `Authorization` value of a device request. The default is a request without one.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct DeviceToken(String);

impl DeviceToken {
    /// Reads `SCHEME SECRET`. An oversized value counts as no token.
    #[must_use]
    pub fn new(authorization: &str) -> Self {
        if authorization.len() > DEVICE_TOKEN_BYTES_MAX { Self::default() } else { Self(authorization.trim().to_owned()) }
    }

    /// The token in HTTP headers or gRPC metadata.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Self {
        headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()).map_or_else(Self::default, Self::new)
    }

    /// The value to forward upstream. It contains the secret: a hash would prove nothing, since every reader of the catalog knows it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    fn matches(&self, own_sha256: Option<&str>, shared_sha256: Option<&str>) -> bool {
        let Some((scheme, secret)) = self.0.split_once(' ') else { return false };
        let accepted = match scheme.to_ascii_lowercase().as_str() {
            "bearer" => [own_sha256, shared_sha256],
            "targettoken" => [own_sha256, None],
            "gatewaytoken" => [None, shared_sha256],
            _ => return false,
        };
        // Only hashes are compared, so timing reveals nothing about the secret.
        accepted.contains(&Some(&Digest(Sha256::digest(secret.trim()).into()).to_string()))
    }
}

impl fmt::Debug for DeviceToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeviceToken").finish_non_exhaustive()
    }
}
