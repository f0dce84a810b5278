//! Verifies what a device has signed with a key of its own.

use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};

use crate::pem_body;

/// RSA PKCS#1 v1.5 and ECDSA with SHA-256, and Ed25519. Each refuses the keys of the others.
const ALGORITHMS: [&dyn VerificationAlgorithm; 4] = [
    &signature::RSA_PKCS1_2048_8192_SHA256,
    &signature::ED25519,
    &signature::ECDSA_P256_SHA256_ASN1,
    &signature::ECDSA_P384_SHA256_ASN1,
];

/// The public key in this PEM text, if it has made the signature.
#[must_use]
pub fn verified_key(pem: &str, message: &[u8], signature: &[u8]) -> Option<Vec<u8>> {
    let der = pem_body(pem, "PUBLIC KEY")?;
    // SubjectPublicKeyInfo: a sequence of the algorithm and a bit string without unused bits.
    let (_, after_algorithm) = element(element(&der)?.0)?;
    let key = element(after_algorithm)?.0.strip_prefix(&[0])?;
    ALGORITHMS
        .iter()
        .any(|algorithm| UnparsedPublicKey::new(*algorithm, key).verify(message, signature).is_ok())
        .then(|| key.to_vec())
}

/// The content of the first DER element, and what follows it.
fn element(der: &[u8]) -> Option<(&[u8], &[u8])> {
    match der {
        [_, 0x82, high, low, rest @ ..] => rest.split_at_checked(u16::from_be_bytes([*high, *low]).into()),
        [_, 0x81, length, rest @ ..] | [_, length @ ..=0x7f, rest @ ..] => rest.split_at_checked((*length).into()),
        _ => None,
    }
}
