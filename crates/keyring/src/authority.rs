//! One generation of the cluster's CA, and the certificates that it issues.

use std::net::IpAddr;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SerialNumber, SignatureAlgorithm,
};
use serde::{Deserialize, Serialize};
use tidegate_model::{Digest, Span, Timestamp};

use crate::error::Error;

const CA_LIFETIME: Span = Span::from_days(20 * 365);
const LIFETIME: Span = Span::from_days(90);
/// Nodes and edges replace a certificate at this age.
pub const RENEWAL_INTERVAL: Span = Span::from_days(30);
/// Certificates begin this much in the past, for clients whose clocks are behind.
const BACKDATING: Duration = Duration::from_secs(24 * 3_600);
const NAME_BYTES_MAX: usize = 253;
const P256_POINT_BYTES: usize = 65;

/// A CA with its private key. Later generations sort last.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Authority {
    pub(crate) generation: u32,
    /// Its common name, which is unique.
    pub(crate) name: String,
    /// Self-signed, in PEM format.
    pub certificate: String,
    /// The name of the CA that it replaced, and its own certificate as signed by that CA. Clients that trust the old one follow it.
    pub(crate) cross_signed: Option<(String, String)>,
    expires_at_ms: i64,
    key: String,
}

/// What a certificate may be used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// On the peer port, as a server and as a client. The peer CA issues it.
    Peer,
    /// As a server on the other ports of a node. The root issues it.
    Node,
    /// The same for an edge.
    Edge,
}

/// The private key of a node's or an edge's certificate.
pub struct ServerKey {
    /// PKCS #8, in PEM format.
    pub pem: String,
    /// The uncompressed P-256 point.
    pub public: Vec<u8>,
}

impl ServerKey {
    /// A new key.
    ///
    /// # Errors
    /// The system has no random source.
    pub fn generate() -> Result<Self, Error> {
        let key = KeyPair::generate()?;
        Ok(Self { pem: key.serialize_pem(), public: key.public_key_raw().to_vec() })
    }
}

impl Authority {
    pub(crate) fn generate(generation: u32, previous: Option<&Self>, now: Timestamp) -> Result<Self, Error> {
        let key = KeyPair::generate()?;
        let name = format!("Tidegate CA {generation} {:.12}", Digest::of("ca", key.public_key_raw()).to_string());
        let own = ca_parameters(&name, now);
        let cross_sign = |previous: &Self| -> Result<_, Error> {
            let mut cross = own.clone();
            cross.use_authority_key_identifier_extension = true;
            Ok((previous.name.clone(), cross.signed_by(&key, &previous.issuer(now)?)?.pem()))
        };
        let (certificate, cross_signed) = (own.self_signed(&key)?.pem(), previous.map(cross_sign).transpose()?);
        let expires_at_ms = now.plus(CA_LIFETIME).as_millis();
        Ok(Self { generation, name, certificate, cross_signed, expires_at_ms, key: key.serialize_pem() })
    }

    /// When its certificate expires.
    #[must_use]
    pub fn expires_at(&self) -> Timestamp {
        Timestamp::from_millis(self.expires_at_ms)
    }

    pub(crate) fn issue(&self, public: &[u8], names: &[String], usage: Usage, now: Timestamp) -> Result<String, Error> {
        if let Some(invalid) = names.iter().find(|name| !is_valid_name(name)) {
            return Err(Error::Name(invalid.clone()));
        }
        if public.len() != P256_POINT_BYTES {
            return Err(rcgen::Error::CouldNotParseKeyPair.into());
        }
        let mut leaf = parameters(if usage == Usage::Edge { "Tidegate edge" } else { "Tidegate node" }, now, LIFETIME);
        leaf.subject_alt_names = CertificateParams::new(names)?.subject_alt_names;
        (leaf.is_ca, leaf.key_usages) = (IsCa::ExplicitNoCa, vec![KeyUsagePurpose::DigitalSignature]);
        leaf.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        leaf.extended_key_usages.extend((usage == Usage::Peer).then_some(ExtendedKeyUsagePurpose::ClientAuth));
        leaf.use_authority_key_identifier_extension = true;
        // Browsers refuse two certificates of one issuer with the same serial number.
        let serial = Digest::of("serial", &[public, &now.as_millis().to_be_bytes()].concat());
        leaf.serial_number = Some(SerialNumber::from_slice(&serial.0[..16]));
        Ok(leaf.signed_by(&Point(public), &self.issuer(now)?)?.pem())
    }

    fn issuer(&self, now: Timestamp) -> Result<Issuer<'static, KeyPair>, Error> {
        Ok(Issuer::new(ca_parameters(&self.name, now), KeyPair::from_pem(&self.key)?))
    }
}

/// Whether a certificate can name it.
#[must_use]
pub fn is_valid_name(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    let is_dns_name = name.split('.').all(is_label) && name.rsplit('.').next().is_some_and(|last| last.parse::<u64>().is_err());
    name.parse::<IpAddr>().is_ok() || is_dns_name && name.len() <= NAME_BYTES_MAX
}

fn ca_parameters(name: &str, now: Timestamp) -> CertificateParams {
    let mut ca = parameters(name, now, CA_LIFETIME);
    (ca.is_ca, ca.key_usages) = (IsCa::Ca(BasicConstraints::Unconstrained), vec![KeyUsagePurpose::KeyCertSign]);
    ca
}

fn parameters(name: &str, now: Timestamp, lifetime: Span) -> CertificateParams {
    let now =
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.as_millis().max(0).unsigned_abs() / 1_000).max(BACKDATING);
    let mut parameters = CertificateParams::default();
    (parameters.not_before, parameters.not_after) = (now - BACKDATING, now + Duration::from(lifetime));
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters
}

struct Point<'a>(&'a [u8]);

impl PublicKeyData for Point<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}
