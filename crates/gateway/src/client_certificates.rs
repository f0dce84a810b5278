//! Turns the certificate of a device into the `Authorization` value of its requests, so that every protocol treats it as a token.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use tidegate_model::{PublicKey, Timestamp};
use tidegate_platform::PeerIdentity;
use tidegate_platform::tls::{ClientRole, DeviceVerifier};
use tidegate_signing::CertifiedDevice;

use crate::response::header;

/// The other end of one connection.
pub(crate) enum Client {
    /// It has no trusted certificate.
    Anonymous,
    Device(HeaderValue),
    Proxy(Arc<DeviceVerifier>),
}

impl Client {
    pub(crate) fn identify(verifier: Option<&Arc<DeviceVerifier>>, peer: Option<&PeerIdentity>) -> Self {
        let Some((verifier, peer)) = verifier.zip(peer) else { return Self::Anonymous };
        match verifier.identify(&peer.chain) {
            Some(ClientRole::Proxy) => Self::Proxy(Arc::clone(verifier)),
            role => role.and_then(authorization).map_or(Self::Anonymous, Self::Device),
        }
    }

    /// Replaces the request's token with the identity of its certificate. No client may claim such an identity itself.
    #[inline]
    pub(crate) fn authenticate(&self, headers: &mut HeaderMap) {
        let certified = match self {
            Self::Anonymous => None,
            Self::Device(value) => Some(value.clone()),
            Self::Proxy(verifier) => forwarded_chain(headers).and_then(|chain| verifier.identify(&chain)).and_then(authorization),
        };
        match certified {
            Some(value) => drop(headers.insert(AUTHORIZATION, value)),
            None if headers.get(AUTHORIZATION).is_some_and(|value| CertifiedDevice::is_claimed_by(value.as_bytes())) => {
                headers.remove(AUTHORIZATION);
            }
            None => {}
        }
    }
}

fn authorization(role: ClientRole) -> Option<HeaderValue> {
    let ClientRole::Device(certificate) = role else { return None };
    let (issuers, issued_at) =
        (certificate.ca_pins.into_iter().map(PublicKey).collect(), Timestamp::from_millis(certificate.begins_at_ms));
    CertifiedDevice { issuers, issued_at, device: certificate.name }.to_authorization().parse().ok()
}

/// `Client-Cert`, as in RFC 9440 or as URL-encoded PEM, which nginx sends. Only that header counts, because the proxy must overwrite it.
fn forwarded_chain(headers: &HeaderMap) -> Option<Vec<Vec<u8>>> {
    let value = header(headers, "client-cert").filter(|_| headers.get_all("client-cert").iter().count() == 1)?;
    let text = percent_encoding::percent_decode_str(value).decode_utf8().ok()?;
    let der = tidegate_signing::pem_body(&text, "CERTIFICATE").or_else(|| STANDARD.decode(text.trim().trim_matches(':')).ok())?;
    Some(vec![der])
}
