//! Finds a cluster's CA by the hash of its key.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;

use super::certificate::Certificate;
use super::following::following_ca_file_of;
use super::host::provider;
use super::verifier::Verifier;
use super::{files, host_of};
use crate::limits::TLS_HANDSHAKE_TIMEOUT;
use crate::net::Network;

/// Why a pinned CA was not found.
#[derive(Debug, thiserror::Error)]
pub enum PinError {
    /// There was no TLS handshake.
    #[error("cannot connect to {0} with TLS")]
    Connect(String, #[source] io::Error),
    /// The server sent other certificates.
    #[error("{0} has another CA than the join token names: it belongs to another cluster, or a proxy terminates TLS")]
    OtherCa(String),
}

/// The SHA-256 of the public key of the first certificate in a PEM file.
#[must_use]
pub fn ca_pin(pem: &str) -> Option<[u8; 32]> {
    files::certificates(Path::new(""), pem.as_bytes()).ok()?.first()?.fields.key_pin()
}

/// Whether the first certificate in a PEM file says that it is a CA; `None` if there is none.
#[must_use]
pub fn is_ca(pem: &str) -> Option<bool> {
    Some(files::certificates(Path::new(""), pem.as_bytes()).ok()?.first()?.fields.is_ca())
}

/// The CA file for the certificate with this pin, among those that the server at `HOST:PORT` sends. Certificates are public, so this
/// proves nothing about the server and sends it nothing: later connections verify it against the file.
///
/// # Errors
/// [`PinError`].
pub async fn fetch_pinned_ca(network: &dyn Network, authority: &str, pin: [u8; 32]) -> Result<String, PinError> {
    let handshake = async {
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let verifier = Arc::new(Verifier::with(|_, _, _| Ok(())));
        let config = builder.map_err(io::Error::other)?.dangerous().with_custom_certificate_verifier(verifier);
        let name = ServerName::try_from(host_of(authority).to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::new(config.with_no_client_auth())).connect(name, network.connect(authority).await?).await
    };
    let stream = tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, handshake).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    let stream = stream.map_err(|error| PinError::Connect(authority.to_owned(), error))?;
    let mut chain = stream.get_ref().1.peer_certificates().unwrap_or_default().iter();
    // The self-signed certificate of a key follows the one that its predecessor has signed.
    let found = chain.rfind(|der| Certificate::read(der).is_some_and(|read| read.key_pin() == Some(pin)));
    found.map(|der| following_ca_file_of(der)).ok_or_else(|| PinError::OtherCa(authority.to_owned()))
}
