//! Keys in the files that `openssl genpkey -algorithm ed25519` writes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use tidegate_model::{Digest, PublicKey};

/// The DER of a PKCS #8 Ed25519 key, up to its seed.
const PRIVATE_PREFIX: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
/// The DER of an Ed25519 `SubjectPublicKeyInfo`, up to its key.
const PUBLIC_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];

/// A private key. Its `Debug` form has only the public key.
#[derive(Debug)]
pub struct SigningKey(Ed25519KeyPair);

/// A file is not a private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be an unencrypted Ed25519 private key in PEM format")]
pub struct KeyError;

impl SigningKey {
    /// A new key and its file, from 32 random bytes.
    #[must_use]
    pub fn generate(fill: impl FnOnce(&mut [u8])) -> (Self, String) {
        let mut seed = [0; 32];
        fill(&mut seed);
        let (body, label) = (STANDARD.encode([&PRIVATE_PREFIX[..], &seed].concat()), "PRIVATE KEY");
        let key = Ed25519KeyPair::from_seed_unchecked(&seed).expect("any 32 bytes are a seed");
        (Self(key), format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n"))
    }

    /// Reads a key file.
    ///
    /// # Errors
    /// [`KeyError`].
    pub fn from_pem(text: &str) -> Result<Self, KeyError> {
        pem_body(text, "PRIVATE KEY")
            .and_then(|der| Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).ok())
            .map(Self)
            .ok_or(KeyError)
    }

    /// Its public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.public_key().as_ref().try_into().expect("an Ed25519 key has 32 bytes"))
    }

    /// The signature of a message.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.0.sign(message).as_ref().to_vec()
    }
}

/// Reads a public key: 64 hex digits, a PEM file of either half, or a minisign public key.
#[must_use]
pub fn parse_public_key(text: &str) -> Option<PublicKey> {
    let from_hex =
        || text.trim().as_bytes().chunks(2).map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok()).collect();
    let from_pem = || Some(pem_body(text, "PUBLIC KEY")?.strip_prefix(&PUBLIC_PREFIX)?.to_vec());
    let from_minisign = || Some(STANDARD.decode(text.split_whitespace().last()?).ok()?.strip_prefix(b"Ed")?.get(8..)?.to_vec());
    let bytes: Option<Vec<u8>> = (text.trim().len() == 64).then(from_hex).flatten().or_else(from_pem).or_else(from_minisign);
    bytes.and_then(|bytes| bytes.try_into().ok()).map(PublicKey).or_else(|| Some(SigningKey::from_pem(text).ok()?.public()))
}

/// The content of a PEM block. Line breaks do not matter, because CI variables often lose them.
#[must_use]
pub fn pem_body(text: &str, label: &str) -> Option<Vec<u8>> {
    let (body, _) = text.split_once(&format!("-----BEGIN {label}-----"))?.1.split_once("-----END")?;
    STANDARD.decode(body.replace("\\n", "").split_whitespace().collect::<String>()).ok()
}

/// What the cluster stores of a secret: its SHA-256.
#[must_use]
pub fn secret_hash(secret: &[u8]) -> Digest {
    Digest(ring::digest::digest(&ring::digest::SHA256, secret).as_ref().try_into().expect("SHA-256 has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_file_survives_editors_and_ci_variables_but_not_truncation() {
        let (key, pem) = SigningKey::generate(|seed| seed.fill(7));
        for text in [pem.replace('\n', "\r\n"), pem.replace('\n', " "), pem.replace('\n', "\\n"), key.public().to_string()] {
            assert_eq!(parse_public_key(&text), Some(key.public()), "{text}");
        }
        assert_eq!(SigningKey::from_pem(&pem[..60]).err(), Some(KeyError));
    }
}
