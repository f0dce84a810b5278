//! Extracts certificates and keys from PEM sections.

use std::path::Path;

use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::certificate;
use super::error::TlsError;
use super::pem::{self, Section, SyntaxError};

/// A certificate and its line number.
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) line: usize,
    pub(super) fields: certificate::Certificate,
}

/// All certificates of a file, at least one.
pub(super) fn certificates(path: &Path, content: &[u8]) -> Result<Vec<Certificate>, TlsError> {
    let sections = sections(path, content)?;
    let mut certificates = Vec::new();
    for section in &sections {
        let line = section.line;
        let der = match section.label.as_str() {
            "CERTIFICATE" | "X509 CERTIFICATE" => section.der().map_err(|broken| at(path, broken))?,
            // Skipping these two would silently lose certificates.
            "TRUSTED CERTIFICATE" => {
                return Err(refused(path, line, "must be a plain CERTIFICATE: `openssl x509 -in FILE` writes one"));
            }
            "PKCS7" | "CMS" => {
                let rule = "must be a plain CERTIFICATE: `openssl pkcs7 -print_certs -in FILE` writes them";
                return Err(refused(path, line, rule));
            }
            _ => continue, // Keys and parameters may be in the same file.
        };
        let fields = certificate::Certificate::read(&der).ok_or_else(|| refused(path, line, "not a valid X.509 certificate"))?;
        certificates.push(Certificate { der: der.into(), line, fields });
    }
    if certificates.is_empty() { Err(missing_section(path, "certificate", content, &sections)) } else { Ok(certificates) }
}

/// The first private key of a file.
pub(super) fn private_key(path: &Path, content: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    let sections = sections(path, content)?;
    let Some(section) = sections.iter().find(|section| section.label.ends_with("PRIVATE KEY")) else {
        return Err(missing_section(path, "private key", content, &sections));
    };
    if section.is_encrypted || section.label == "ENCRYPTED PRIVATE KEY" {
        let rule = "the private key is encrypted and must not be: `openssl pkey -in FILE -out PLAIN` decrypts it";
        return Err(refused(path, section.line, rule));
    }
    let der = || section.der().map_err(|broken| at(path, broken));
    match section.label.as_str() {
        "PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs8(der()?.into())),
        "RSA PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs1(der()?.into())),
        "EC PRIVATE KEY" => Ok(PrivateKeyDer::Sec1(der()?.into())),
        other => {
            let rule = format!("{other} must be a PRIVATE KEY (PKCS#8), RSA PRIVATE KEY or EC PRIVATE KEY");
            Err(refused(path, section.line, &rule))
        }
    }
}

fn sections(path: &Path, content: &[u8]) -> Result<Vec<Section>, TlsError> {
    pem::sections(content).map_err(|broken| at(path, broken))
}

fn at(path: &Path, broken: SyntaxError) -> TlsError {
    TlsError::Section { path: path.to_owned(), line: broken.line, rule: broken.rule }
}

fn refused(path: &Path, line: usize, rule: &str) -> TlsError {
    at(path, SyntaxError { line, rule: rule.to_owned() })
}

/// The error for a file without the expected section.
fn missing_section(path: &Path, wanted: &'static str, content: &[u8], sections: &[Section]) -> TlsError {
    let found = match (sections.first(), content) {
        (Some(section), _) => format!(", but {}", section.label),
        (None, []) => ": it is empty".to_owned(),
        // The start of any DER file, including PKCS#12.
        (None, [0x30, 0x80..=0xff, ..]) => ", but binary data (DER or PKCS#12): `openssl` converts it".to_owned(),
        (None, _) => String::new(),
    };
    TlsError::NoPem { path: path.to_owned(), wanted, found }
}
