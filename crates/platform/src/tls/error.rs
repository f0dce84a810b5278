//! What can be wrong with certificate and key files.

use std::io;
use std::path::{Path, PathBuf};

/// A certificate or key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The file cannot be read.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The file is not PEM, or holds nothing of the wanted kind.
    #[error("{} holds no {wanted} in PEM{found}", path.display())]
    NoPem {
        /// The file.
        path: PathBuf,
        /// The expected content.
        wanted: &'static str,
        /// The actual content, if recognized.
        found: String,
    },
    /// A PEM section is malformed or unsupported.
    #[error("{}, line {line}: {rule}", path.display())]
    Section {
        /// The file.
        path: PathBuf,
        /// Line of the section, counted from one.
        line: usize,
        /// The rule that it breaks.
        rule: String,
    },
    /// A CA certificate is invalid.
    #[error("{}, line {line}: invalid CA certificate", path.display())]
    Authority {
        /// The file.
        path: PathBuf,
        /// Line of its certificate, counted from one.
        line: usize,
        /// The cause.
        #[source]
        source: rustls::Error,
    },
    /// No verifier can be built from the CAs.
    #[error("{} cannot verify client certificates", path.display())]
    Verifier {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: rustls::server::VerifierBuilderError,
    },
    /// Certificate and key do not belong together, or are of an unsupported kind.
    #[error("certificate {} and key {} cannot be used together: {rule}", certificate.display(), key.display())]
    KeyPair {
        /// The certificate file.
        certificate: PathBuf,
        /// The key file.
        key: PathBuf,
        /// What is wrong with them.
        rule: String,
    },
    /// rustls rejects its own default protocol versions, which should not happen.
    #[error("no TLS version is supported")]
    Versions(#[source] rustls::Error),
}

impl TlsError {
    /// The file concerned; for a mismatched pair, the certificate.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Read { path, .. }
            | Self::NoPem { path, .. }
            | Self::Section { path, .. }
            | Self::Authority { path, .. }
            | Self::Verifier { path, .. }
            | Self::KeyPair { certificate: path, .. } => Some(path),
            Self::Versions(_) => None,
        }
    }
}
