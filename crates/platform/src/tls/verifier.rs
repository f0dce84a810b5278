//! Verifies a server as rustls does, with two additions: it follows a rotation of the cluster's CA, and tolerates a clock that is behind.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use super::certificate::Certificate;
use super::following::following_ca_file_of;
use super::host::{Host, provider};

type Verify = dyn Fn(&CertificateDer<'_>, &[CertificateDer<'_>], &ServerName<'_>) -> Result<(), Error> + Send + Sync;

/// Checks the signatures of the handshake, and leaves the chain to a function.
pub(super) struct Verifier(Box<Verify>, WebPkiSupportedAlgorithms);

impl Verifier {
    /// `followed` is the CA file with its content, if a successor of its CA is to replace it.
    pub(super) fn new(roots: Arc<RootCertStore>, followed: Option<(PathBuf, Vec<u8>)>, host: Host) -> Self {
        let algorithms = provider().signature_verification_algorithms;
        Self::with(move |leaf, intermediates, name| {
            // Only the expiry protects against an old key. A certificate that is not valid yet shows that the clock is behind.
            let begins_at_ms = |der: &CertificateDer<'_>| Certificate::read(der).map_or(0, |read| read.begins_at_ms());
            let (wall_ms, leaf_ms) = (host.clock.wall_ms(), begins_at_ms(leaf));
            let now_ms = host.known_time.as_ref().map_or(wall_ms, |known| known.now_ms(wall_ms));
            let now = unix_time(intermediates.iter().map(begins_at_ms).fold(now_ms.max(leaf_ms), i64::max));
            let parsed = ParsedCertificate::try_from(leaf)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, now, algorithms.all)?;
            verify_server_name(&parsed, name)?;
            host.known_time.iter().for_each(|known| known.saw(leaf_ms));
            if let Some((path, content)) = &followed
                && let Some(successor) = root_file(&parsed, intermediates, content, now, algorithms)
            {
                match host.vfs.replace(path, successor.as_bytes()) {
                    Ok(()) => tracing::info!(file = %path.display(), "the cluster has rotated its CA; stored the new one"),
                    Err(error) => tracing::debug!(file = %path.display(), %error, "cannot store the cluster's new CA"),
                }
            }
            Ok(())
        })
    }

    pub(super) fn with(
        verify: impl Fn(&CertificateDer<'_>, &[CertificateDer<'_>], &ServerName<'_>) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        Self(Box::new(verify), provider().signature_verification_algorithms)
    }
}

/// The CA file for the self-signed certificate of a verified leaf's issuer, if the server has sent one that `stored` lacks. OpenSSL
/// accepts no other kind of certificate as a root.
fn root_file(
    leaf: &ParsedCertificate<'_>,
    sent: &[CertificateDer<'_>],
    stored: &[u8],
    now: UnixTime,
    algorithms: WebPkiSupportedAlgorithms,
) -> Option<String> {
    let root = sent.last()?;
    let file = Some(following_ca_file_of(root)).filter(|file| file.as_bytes() != stored)?;
    let mut roots = RootCertStore::empty();
    roots.add(root.clone()).ok()?;
    verify_server_cert_signed_by_trust_anchor(leaf, &roots, &[], now, algorithms.all).ok()?;
    // Anybody can append a certificate to a chain, but only the issuer can sign one for its own key.
    let (own_key, (signed, signature)) = (webpki::EndEntityCert::try_from(root).ok()?, Certificate::read(root)?.signed_part()?);
    algorithms.all.iter().any(|algorithm| own_key.verify_signature(*algorithm, &signed, &signature).is_ok()).then_some(file)
}

pub(super) fn unix_time(ms: i64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(ms.max(0).unsigned_abs()))
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _system_time: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        (self.0)(leaf, intermediates, name).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.1)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.1)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.1.supported_schemes()
    }
}
