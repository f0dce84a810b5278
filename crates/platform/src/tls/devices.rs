//! Identifies devices by X.509 certificates, which they present themselves or a proxy forwards.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls_pki_types::{CertificateDer, TrustAnchor};

use super::certificate::Certificate;
use super::config::{Contents, FromFiles, Reloaded, read, root_store};
use super::error::TlsError;
use super::files;
use super::host::{Host, provider};
use super::verifier::unix_time;
use crate::clock::Clock;
use crate::vfs::Vfs;

/// The PEM files of the CAs that a device listener trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceCas {
    /// Those that issue device certificates.
    pub devices: PathBuf,
    /// Those of the proxies that may forward device certificates.
    pub proxies: Option<PathBuf>,
}

/// What a device certificate states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceCertificate {
    /// The [`ca_pin`](super::ca_pin) of each CA on its verified path, from the one that issued it to the trusted one.
    pub ca_pins: Vec<[u8; 32]>,
    /// The start of its validity, in Unix milliseconds.
    pub begins_at_ms: i64,
    /// The common name of its subject.
    pub name: String,
}

/// Who holds a client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientRole {
    /// A device.
    Device(DeviceCertificate),
    /// A proxy.
    Proxy,
}

/// Verifies certificates against [`DeviceCas`], whose files are reloaded when they change.
pub struct DeviceVerifier(Reloaded<DeviceCas>, Arc<dyn Clock>);

pub(super) struct Anchors {
    devices: Vec<TrustAnchor<'static>>,
    /// In the order of `devices`.
    pins: Vec<[u8; 32]>,
    proxies: Vec<TrustAnchor<'static>>,
}

impl DeviceVerifier {
    /// Loads the files.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn load(cas: DeviceCas, vfs: Arc<dyn Vfs>, clock: Arc<dyn Clock>) -> Result<Self, TlsError> {
        Ok(Self(Reloaded::open(cas, Host { vfs, clock: Arc::clone(&clock), known_time: None })?, clock))
    }

    /// The holder of a chain in DER, leaf first; `None` if it is not trusted or has no common name. A CA in both files issues devices.
    #[must_use]
    pub fn identify(&self, chain: &[Vec<u8>]) -> Option<ClientRole> {
        let (anchors, chain) = (self.0.current(), Vec::from_iter(chain.iter().map(|der| CertificateDer::from(&der[..]))));
        let (leaf, intermediates) = chain.split_first()?;
        let (parsed, algorithms) = (webpki::EndEntityCert::try_from(leaf).ok()?, provider().signature_verification_algorithms);
        // The position of the trusted CA, and the pins of the CAs below it.
        let verify = |trusted: &[TrustAnchor<'static>]| {
            let (now, usage) = (unix_time(self.1.wall_ms()), webpki::KeyUsage::client_auth());
            let path = parsed.verify_for_usage(algorithms.all, trusted, intermediates, now, usage, None, None).ok()?;
            let pins = path.intermediate_certificates().map(|ca| Certificate::read(&ca.der())?.key_pin());
            let is_anchor = |anchor: &TrustAnchor<'_>| anchor.subject_public_key_info == path.anchor().subject_public_key_info;
            trusted.iter().position(is_anchor).zip(pins.collect::<Option<Vec<_>>>())
        };
        let Some((ca, mut ca_pins)) = verify(&anchors.devices) else {
            return verify(&anchors.proxies).map(|_| ClientRole::Proxy);
        };
        let fields = Certificate::read(leaf)?;
        ca_pins.push(anchors.pins[ca]);
        Some(ClientRole::Device(DeviceCertificate { ca_pins, begins_at_ms: fields.begins_at_ms(), name: fields.common_name()? }))
    }
}

impl DeviceCertificate {
    /// The common name in a certificate file, unverified.
    ///
    /// # Errors
    /// The file is unreadable or invalid.
    pub fn name_in(vfs: &dyn Vfs, path: &Path) -> Result<Option<String>, TlsError> {
        Ok(files::certificates(path, &read(vfs, path)?)?.first().and_then(|leaf| leaf.fields.common_name()))
    }
}

impl FromFiles for DeviceCas {
    type Config = Anchors;

    fn files(&self) -> Vec<&Path> {
        std::iter::once(&self.devices).chain(&self.proxies).map(PathBuf::as_path).collect()
    }

    fn build(&self, contents: &Contents, _: &Host) -> Result<Anchors, TlsError> {
        let certificates = files::certificates(&self.devices, &contents[0])?;
        Ok(Anchors {
            devices: root_store(&self.devices, &contents[0])?.roots,
            pins: certificates.iter().map(|ca| ca.fields.key_pin().unwrap_or_default()).collect(),
            proxies: self.proxies.as_ref().map_or(Ok(Vec::new()), |path| root_store(path, &contents[1]).map(|it| it.roots))?,
        })
    }
}
