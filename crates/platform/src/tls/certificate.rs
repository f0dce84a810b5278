//! Fields of an X.509 certificate.

use std::net::{Ipv4Addr, Ipv6Addr};

use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::{DateTime, Decode as _, Encode as _};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, SubjectAltName};

/// A parsed, unverified certificate.
pub(super) struct Certificate(CertificateInner<Raw>);

impl Certificate {
    pub(super) fn read(der: &[u8]) -> Option<Self> {
        CertificateInner::from_der(der).ok().map(Self)
    }

    /// `notBefore` and `notAfter`.
    pub(super) fn validity(&self) -> (DateTime, DateTime) {
        let validity = self.0.tbs_certificate().validity();
        (validity.not_before.to_date_time(), validity.not_after.to_date_time())
    }

    /// `notBefore`, in Unix milliseconds.
    pub(super) fn begins_at_ms(&self) -> i64 {
        i64::try_from(self.validity().0.unix_duration().as_millis()).unwrap_or(i64::MAX)
    }

    /// The SHA-256 of its `SubjectPublicKeyInfo`.
    pub(super) fn key_pin(&self) -> Option<[u8; 32]> {
        let key = self.0.tbs_certificate().subject_public_key_info().to_der().ok()?;
        ring::digest::digest(&ring::digest::SHA256, &key).as_ref().try_into().ok()
    }

    /// What its issuer has signed, and the signature.
    pub(super) fn signed_part(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        Some((self.0.tbs_certificate().to_der().ok()?, self.0.signature().as_bytes()?.to_vec()))
    }

    /// The common name of its subject.
    pub(super) fn common_name(&self) -> Option<String> {
        Some(self.0.tbs_certificate().subject().common_name().ok()??.value().into_owned())
    }

    pub(super) fn is_ca(&self) -> bool {
        matches!(self.0.tbs_certificate().get_extension::<BasicConstraints>(), Ok(Some((_, constraints))) if constraints.ca)
    }

    /// Subject alternative names: DNS names, URIs and IP addresses. Empty if absent or malformed. The caller must have verified
    /// the certificate.
    pub(super) fn names(&self) -> Vec<String> {
        match self.0.tbs_certificate().get_extension::<SubjectAltName>() {
            Ok(Some((_, names))) => names.0.iter().filter_map(name).collect(),
            Ok(None) | Err(_) => Vec::new(),
        }
    }
}

fn name(name: &GeneralName) -> Option<String> {
    match name {
        GeneralName::DnsName(name) | GeneralName::UniformResourceIdentifier(name) => Some(name.to_string()),
        GeneralName::IpAddress(bytes) => address(bytes.as_bytes()),
        // Other name types identify neither a host nor a service.
        _ => None,
    }
}

fn address(bytes: &[u8]) -> Option<String> {
    if let Ok(v4) = <[u8; 4]>::try_from(bytes) {
        return Some(Ipv4Addr::from(v4).to_string());
    }
    <[u8; 16]>::try_from(bytes).ok().map(|v6| Ipv6Addr::from(v6).to_string())
}
