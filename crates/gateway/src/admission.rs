//! Decides whether a request in the name of a device is served, and whether it counts as evidence. Every protocol asks here.
//!
//! Routes only extract the [`DeviceToken`], and edges forward it. The verdict of the node that writes to the event log counts.

use std::fmt;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use sha2::{Digest as _, Sha256};
use tidegate_check::SnapshotGuard;
use tidegate_model::{Catalog, DeviceRecord, DeviceState, Digest, IdentityMode, Product, ProductTrust, Timestamp, TrustTable};
use tidegate_signing::CertifiedDevice;
pub use tidegate_signing::Unproven;

use crate::limits::DEVICE_TOKEN_BYTES_MAX;
use crate::verified;

/// Who submits a report.
#[derive(Clone, Copy, Debug)]
pub enum Sender<'a> {
    /// A client of the device port.
    Device(&'a DeviceToken),
    /// A caller of the admin API with the role `operate`. It may change device tokens, so it needs none, and may name any device.
    Operator,
}

/// Who stands behind an admitted report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admitted {
    /// The device, by its own credential or token.
    Proven,
    /// Anybody who may use the product, for this reason.
    Unproven(Unproven),
    /// An operator.
    Operator,
}

/// Why a report is not evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discard {
    /// The device needs a credential or token, and the request had none or a wrong one.
    Unauthenticated(Unproven),
    /// The device is decommissioned.
    Decommissioned,
    /// The product does not exist, or it serves only registered devices and this one has no record.
    UnknownDevice,
}

/// What admission depends on.
#[derive(Clone, Copy)]
pub struct Rules<'a> {
    /// Products and device records.
    pub catalog: &'a Catalog,
    /// Identity modes, issuers and revocations.
    pub trust: &'a TrustTable,
    /// The current time.
    pub now: Timestamp,
}

impl<'a> Rules<'a> {
    pub(crate) fn of(guard: &'a dyn SnapshotGuard, now: Timestamp) -> Self {
        Self { catalog: guard.snapshot().catalog(), trust: guard.trust(), now }
    }

    /// Admits a check or download. `device` is `None` if the request names none; then any device of the product may send it.
    #[inline]
    pub(crate) fn admit_request(self, product: &str, device: Option<&str>, token: &DeviceToken) -> Result<(), Unproven> {
        let prove = || self.prove(product, device, token);
        if self.guard(product) == IdentityMode::All {
            return prove();
        }
        match self.catalog.products().get(product).map(|stored| &stored.body).filter(|product| product.is_private()) {
            Some(product) => prove().or_else(|cause| admit_to_private(product, token, cause)),
            None => Ok(()),
        }
    }

    /// Whether a client without a credential or token may check and download.
    pub(crate) fn is_public(self, product: &str) -> bool {
        self.admit_request(product, None, &DeviceToken::default()).is_ok()
    }

    fn guard(self, product: &str) -> IdentityMode {
        self.trust.get(product).map_or(IdentityMode::Off, |trust| trust.identity)
    }

    /// Whether the token proves the device's identity. A device's own token is proof too, but one that all devices share is not.
    pub(crate) fn prove(self, product: &str, device: Option<&str>, token: &DeviceToken) -> Result<(), Unproven> {
        let no_guards = ProductTrust::default();
        let trust = self.trust.get(product).map_or(&no_guards, |trust| trust);
        let own_token = || self.catalog.records().get(&self.catalog.products().get(product)?.body.id, device?)?.token_sha256();
        if let Some(certified) = CertifiedDevice::from_authorization(token.expose()) {
            return certified.check(trust, device);
        }
        match verified::credential(trust, product, device, token.secret(), self.now) {
            Err(Unproven::Missing)
                if !token.secret().is_empty() && own_token().is_some_and(|own| token.matches(Some(own), None)) =>
            {
                // A token has no time of issue, so only `credential reinstate` ends its revocation.
                if device.is_some_and(|device| trust.revoked_devices.contains_key(device)) {
                    Err(Unproven::Revoked("device"))
                } else {
                    Ok(())
                }
            }
            verdict => verdict,
        }
    }
}

/// A private product serves a client that is unproven for `cause` only if it has the shared token.
fn admit_to_private(product: &Product, token: &DeviceToken, cause: Unproven) -> Result<(), Unproven> {
    match cause {
        _ if token.matches(None, product.gateway_token_sha256.as_deref()) => Ok(()),
        Unproven::Missing => Err(Unproven::Private),
        cause => Err(cause),
    }
}

/// Admits what `sender` reports in the name of a device.
///
/// # Errors
/// Why it must not count as evidence.
pub fn admit(rules: Rules<'_>, product: &str, device: &str, sender: Sender<'_>) -> Result<Admitted, Discard> {
    let Some(product) = rules.catalog.products().get(product).map(|stored| &stored.body) else {
        return match sender {
            Sender::Device(_) => Err(Discard::UnknownDevice),
            Sender::Operator => Ok(Admitted::Operator),
        };
    };
    let record = rules.catalog.records().get(&product.id, device);
    let Sender::Device(token) = sender else { return require_in_service(record).map(|()| Admitted::Operator) };
    let admitted = match rules.prove(product.id.as_str(), Some(device), token) {
        Ok(()) => Admitted::Proven,
        Err(cause) if rules.guard(product.id.as_str()) >= IdentityMode::Reports => return Err(Discard::Unauthenticated(cause)),
        Err(cause) if product.is_private() => {
            admit_to_private(product, token, cause).map(|()| Admitted::Unproven(cause)).map_err(Discard::Unauthenticated)?
        }
        Err(cause) if lacks_token(product, record, token) => return Err(Discard::Unauthenticated(cause)),
        Err(cause) => Admitted::Unproven(cause),
    };
    require_served(product, record).map(|()| admitted)
}

/// Predicts [`admit`] without verifying a signature, for the path of a check.
pub(crate) fn screen(catalog: &Catalog, product: &str, device: &str, token: &DeviceToken) -> Result<(), Discard> {
    let product = &catalog.products().get(product).ok_or(Discard::UnknownDevice)?.body;
    let record = catalog.records().get(&product.id, device);
    if product.is_private() && token.secret().is_empty() || !product.is_private() && lacks_token(product, record, token) {
        return Err(Discard::Unauthenticated(Unproven::Missing));
    }
    require_served(product, record)
}

/// Whether the device or its product has a token, and the request has neither.
fn lacks_token(product: &Product, record: Option<&DeviceRecord>, token: &DeviceToken) -> bool {
    let (own, shared) = (record.and_then(DeviceRecord::token_sha256), product.gateway_token_sha256.as_deref());
    own.or(shared).is_some() && !token.matches(own, shared)
}

fn require_served(product: &Product, record: Option<&DeviceRecord>) -> Result<(), Discard> {
    if is_known(product, record) { require_in_service(record) } else { Err(Discard::UnknownDevice) }
}

fn require_in_service(record: Option<&DeviceRecord>) -> Result<(), Discard> {
    if record.is_some_and(|record| record.state() == DeviceState::Decommissioned) { Err(Discard::Decommissioned) } else { Ok(()) }
}

/// Whether the product accepts a device with this record.
pub(crate) fn is_known(product: &Product, record: Option<&DeviceRecord>) -> bool {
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

    /// The value without its scheme.
    #[must_use]
    pub fn secret(&self) -> &str {
        self.0.split_once(' ').map_or("", |(_, secret)| secret.trim_start())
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
