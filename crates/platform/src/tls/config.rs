//! Builds rustls configurations from PEM files, and reloads them.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use arc_swap::ArcSwap;
use rustls::server::WebPkiClientVerifier;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, Error, InconsistentKeys, RootCertStore, ServerConfig};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::error::TlsError;
use super::files::{self, Certificate};
use super::following::is_following;
use super::host::{Host, provider};
use super::known_time::KnownTime;
use super::validity::{self, ValidityError};
use super::verifier::Verifier;
use super::{ClientCertificates, ConnectTls, KeyPair, ListenTls};
use crate::clock::BootTime;
use crate::limits::{TLS_FILE_BYTES_MAX, TLS_RELOAD_INTERVAL};
use crate::vfs::Vfs;

/// The content of the files of one side, in a fixed order.
pub(super) type Contents = Vec<Vec<u8>>;

/// Settings from which a configuration is built.
pub(super) trait FromFiles: Clone {
    type Config;
    /// Its files, in the order in which [`FromFiles::build`] gets their contents.
    fn files(&self) -> Vec<&Path>;
    fn build(&self, contents: &Contents, host: &Host) -> Result<Self::Config, TlsError>;
}

/// A configuration that is reloaded when its files change.
pub(super) struct Reloaded<S: FromFiles> {
    host: Host,
    config: ArcSwap<S::Config>,
    loaded: Mutex<Loaded<S>>,
}

struct Loaded<S> {
    source: S,
    at: BootTime,
    contents: Contents,
}

impl<S: FromFiles> Reloaded<S> {
    pub(super) fn open(source: S, host: Host) -> Result<Self, TlsError> {
        let contents = read_all(&*host.vfs, &source.files())?;
        let config = ArcSwap::from_pointee(source.build(&contents, &host)?);
        let loaded = Mutex::new(Loaded { source, at: host.clock.boot(), contents });
        let this = Self { host, config, loaded };
        this.log_invalid(&this.lock());
        Ok(this)
    }

    /// The active configuration. Polls the files if that is due.
    pub(super) fn current(&self) -> Arc<S::Config> {
        if let Err(error) = self.poll() {
            tracing::error!(
                error = &error as &dyn std::error::Error,
                "cannot load the changed certificates, keeping the previous ones"
            );
        }
        self.config.load_full()
    }

    /// Reloads now, from `source` or else the current files. An error changes nothing.
    pub(super) fn reload(&self, source: Option<S>) -> Result<(), TlsError> {
        let mut loaded = self.lock();
        let source = source.unwrap_or_else(|| loaded.source.clone());
        let contents = read_all(&*self.host.vfs, &source.files())?;
        self.config.store(Arc::new(source.build(&contents, &self.host)?));
        *loaded = Loaded { source, at: self.host.clock.boot(), contents };
        self.log_invalid(&loaded);
        Ok(())
    }

    /// The certificates outside their validity period.
    pub(super) fn validity_errors(&self) -> Vec<ValidityError> {
        invalid_certificates(&self.lock(), self.host.clock.wall_ms())
    }

    /// The expiry of the first file, in Unix milliseconds.
    pub(super) fn expiry(&self) -> Option<i64> {
        self.current();
        let loaded = self.lock();
        validity::expiry(loaded.source.files().first()?, loaded.contents.first()?)
    }

    fn lock(&self) -> MutexGuard<'_, Loaded<S>> {
        self.loaded.lock().expect("no panic happens under this lock")
    }

    fn poll(&self) -> Result<(), TlsError> {
        let mut loaded = self.lock();
        let now = self.host.clock.boot();
        if now.since(loaded.at) < TLS_RELOAD_INTERVAL {
            return Ok(());
        }
        loaded.at = now;
        let contents = read_all(&*self.host.vfs, &loaded.source.files())?;
        if contents == loaded.contents {
            return Ok(());
        }
        // A certificate may be replaced before its key; the next poll sees both.
        self.config.store(Arc::new(loaded.source.build(&contents, &self.host)?));
        loaded.contents = contents;
        tracing::info!(files = ?loaded.source.files(), "certificates reloaded");
        self.log_invalid(&loaded);
        Ok(())
    }

    /// Only logs: validity is judged by the peer's clock.
    fn log_invalid(&self, loaded: &Loaded<S>) {
        if self.host.known_time.is_some() && KnownTime::is_unset(self.host.clock.wall_ms()) {
            return;
        }
        for error in invalid_certificates(loaded, self.host.clock.wall_ms()) {
            tracing::error!(file = %error.path.display(), line = error.line, "certificate {}", error.rule);
        }
    }
}

fn invalid_certificates<S: FromFiles>(loaded: &Loaded<S>, now_ms: i64) -> Vec<ValidityError> {
    let files = loaded.source.files().into_iter().zip(&loaded.contents);
    let mut validity_errors: Vec<ValidityError> = files.flat_map(|(path, content)| validity::of(path, content, now_ms)).collect();
    // Certificate and key may be in one file.
    validity_errors.dedup();
    validity_errors
}

fn protocols(names: &[String]) -> Vec<Vec<u8>> {
    names.iter().map(|name| name.clone().into_bytes()).collect()
}

impl Reloaded<ListenTls> {
    /// The expiry of the CAs of devices and of their proxies, where there are any.
    pub(super) fn device_ca_expiries(&self) -> Vec<(&'static str, i64)> {
        let (loaded, now_ms) = (self.lock(), self.host.clock.wall_ms());
        let is_device = matches!(loaded.source.clients, ClientCertificates::Devices(_));
        // They follow the certificate and the key.
        let files = loaded.source.files().into_iter().zip(&loaded.contents).skip(2).filter(|_| is_device);
        let expiry = |(name, (path, content)): (_, (_, &Vec<u8>))| Some((name, validity::bundle_expiry(path, content, now_ms)?));
        ["device.client_ca", "device.proxy_ca"].into_iter().zip(files).filter_map(expiry).collect()
    }
}

impl FromFiles for ListenTls {
    type Config = ServerConfig;

    fn files(&self) -> Vec<&Path> {
        let KeyPair { certificate, key } = &self.identity;
        [certificate.as_path(), key].into_iter().chain(self.clients.ca_file()).chain(self.clients.proxy_ca_file()).collect()
    }

    fn build(&self, contents: &Contents, _: &Host) -> Result<ServerConfig, TlsError> {
        let builder = ServerConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(TlsError::Versions)?;
        let builder = match self.clients.ca_file() {
            None => builder.with_no_client_auth(),
            Some(path) => {
                let mut roots = root_store(path, &contents[2])?;
                if let Some(path) = self.clients.proxy_ca_file() {
                    roots.roots.extend(root_store(path, &contents[3])?.roots);
                }
                let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
                let is_optional = !matches!(self.clients, ClientCertificates::Required { .. });
                let verifier = if is_optional { verifier.allow_unauthenticated() } else { verifier }.build();
                builder
                    .with_client_cert_verifier(verifier.map_err(|source| TlsError::Verifier { path: path.to_owned(), source })?)
            }
        };
        let pair = &self.identity;
        let (chain, key) = key_pair(pair, &contents[0], &contents[1])?;
        let mut config = builder.with_single_cert(chain, key).map_err(|error| unusable_pair(pair, &error))?;
        config.alpn_protocols = protocols(&self.protocols);
        Ok(config)
    }
}

impl FromFiles for ConnectTls {
    type Config = ClientConfig;

    fn files(&self) -> Vec<&Path> {
        let identity = self.identity.iter().flat_map(|pair| [&pair.certificate, &pair.key]);
        std::iter::once(&self.authority).chain(identity).map(PathBuf::as_path).collect()
    }

    fn build(&self, contents: &Contents, host: &Host) -> Result<ClientConfig, TlsError> {
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(TlsError::Versions)?;
        let roots = Arc::new(root_store(&self.authority, &contents[0])?);
        let followed = is_following(&contents[0]).then(|| (self.authority.clone(), contents[0].clone()));
        let builder = if followed.is_some() || host.known_time.is_some() {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(Verifier::new(roots, followed, host.clone())))
        } else {
            builder.with_root_certificates(roots)
        };
        let mut config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some(pair) => {
                let (chain, key) = key_pair(pair, &contents[1], &contents[2])?;
                builder.with_client_auth_cert(chain, key).map_err(|error| unusable_pair(pair, &error))?
            }
        };
        config.alpn_protocols = protocols(&self.protocols);
        Ok(config)
    }
}

fn read_all(vfs: &dyn Vfs, paths: &[&Path]) -> Result<Contents, TlsError> {
    paths.iter().map(|path| read(vfs, path)).collect()
}

pub(super) fn read(vfs: &dyn Vfs, path: &Path) -> Result<Vec<u8>, TlsError> {
    vfs.read_bounded(path, TLS_FILE_BYTES_MAX).map_err(|source| TlsError::Read { path: path.to_owned(), source })
}

pub(super) fn root_store(path: &Path, content: &[u8]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for Certificate { der, line, .. } in files::certificates(path, content)? {
        roots.add(der).map_err(|source| TlsError::Authority { path: path.to_owned(), line, source })?;
    }
    Ok(roots)
}

fn key_pair(
    pair: &KeyPair,
    chain: &[u8],
    key: &[u8],
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
    let chain = files::certificates(&pair.certificate, chain)?;
    let key = files::private_key(&pair.key, key)?;
    let fits =
        |certificate: &Certificate| match CertifiedKey::from_der(vec![certificate.der.clone()], key.clone_key(), &provider()) {
            Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => Ok(false),
            Err(error) => Err(unusable_pair(pair, &error)),
            Ok(_) => Ok(true),
        };
    let mut fitting = None;
    for certificate in &chain {
        if fits(certificate)? {
            fitting = Some(certificate.line);
            break;
        }
    }
    let rule = match fitting {
        Some(line) if line == chain[0].line => return Ok((chain.into_iter().map(|one| one.der).collect(), key)),
        Some(line) => format!("the certificate of the key, at line {line}, must be the first one"),
        None => "the key belongs to another certificate".to_owned(),
    };
    Err(TlsError::KeyPair { certificate: pair.certificate.clone(), key: pair.key.clone(), rule })
}

fn unusable_pair(pair: &KeyPair, error: &Error) -> TlsError {
    let rule = match error {
        // rustls gives no detail for an unsupported key.
        Error::General(_) => "the key must be RSA of 2048 bits or more, ECDSA over P-256 or P-384, or Ed25519".to_owned(),
        Error::InvalidCertificate(_) => format!("the certificate must be of X.509 version 3 ({error})"),
        _ => error.to_string(), // The rustls message is specific enough.
    };
    TlsError::KeyPair { certificate: pair.certificate.clone(), key: pair.key.clone(), rule }
}
