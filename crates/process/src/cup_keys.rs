//! The keys that sign Omaha responses (CUP): a directory of `NUMBER.pem` files, each an ECDSA P-256 key in PKCS #8.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use rustls_pki_types::PrivatePkcs8KeyDer;
use rustls_pki_types::pem::PemObject as _;
use tidegate_gateway::{CupKey, CupKeys};
use tidegate_platform::Vfs;

/// Largest key file.
const KEY_BYTES_MAX: u64 = 16 * 1024;

/// A key that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {rule}", path.display())]
pub struct CupKeyError {
    /// The directory or key file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub rule: String,
}

struct Key(EcdsaKeyPair);

impl CupKey for Key {
    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut hash = Context::new(&SHA256);
        parts.iter().for_each(|part| hash.update(part));
        hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        self.0.sign(&SystemRandom::new(), message).ok().map(|signature| signature.as_ref().to_vec())
    }
}

/// Reads all keys in a directory.
///
/// # Errors
/// The first file with an invalid key or a non-numeric name.
pub fn read_cup_keys(vfs: &dyn Vfs, dir: &Path) -> Result<CupKeys, CupKeyError> {
    let wrong = |path: &Path, rule: String| CupKeyError { path: path.to_owned(), rule };
    let names = vfs.read_dir(dir).map_err(|error| wrong(dir, error.to_string()))?;
    let mut keys: BTreeMap<u64, Box<dyn CupKey + Send + Sync>> = BTreeMap::new();
    for name in names.iter().filter(|name| name.ends_with(".pem")) {
        let path = dir.join(name);
        let number = name.trim_end_matches(".pem").parse();
        let number = number.map_err(|_| wrong(&path, "must be named by the number of the key, such as 7.pem".to_owned()))?;
        let content = vfs.read_bounded(&path, KEY_BYTES_MAX).map_err(|error| wrong(&path, error.to_string()))?;
        let der = PrivatePkcs8KeyDer::from_pem_slice(&content);
        let der = der.map_err(|_| wrong(&path, "must hold a private key in PKCS #8 (BEGIN PRIVATE KEY)".to_owned()))?;
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, der.secret_pkcs8_der(), &SystemRandom::new());
        let pair = pair.map_err(|_| wrong(&path, "must be an ECDSA P-256 key".to_owned()))?;
        keys.insert(number, Box::new(Key(pair)));
    }
    Ok(CupKeys(keys))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use ring::signature::{ECDSA_P256_SHA256_ASN1, KeyPair as _, UnparsedPublicKey};
    use tidegate_platform::Platform;

    use super::*;

    /// Generated for this test only.
    fn pem() -> String {
        use base64::Engine as _;
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &SystemRandom::new()).unwrap();
        let text = base64::engine::general_purpose::STANDARD.encode(pkcs8.as_ref());
        format!("-----BEGIN PRIVATE KEY-----\n{text}\n-----END PRIVATE KEY-----\n")
    }

    #[test]
    fn keys_are_loaded_by_number_and_sign() {
        let (dir, vfs) = (tempfile::tempdir().unwrap(), Platform::system().vfs);
        let text = pem();
        std::fs::write(dir.path().join("7.pem"), &text).unwrap();
        std::fs::write(dir.path().join("README"), "not a key").unwrap();
        let keys = read_cup_keys(&*vfs, dir.path()).unwrap().0;
        assert_eq!(keys.keys().copied().collect::<Vec<_>>(), [7]);
        let signature = keys[&7].sign(b"message").unwrap();
        let der = PrivatePkcs8KeyDer::from_pem_slice(text.as_bytes()).unwrap();
        let pair =
            EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, der.secret_pkcs8_der(), &SystemRandom::new()).unwrap();
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, pair.public_key().as_ref()).verify(b"message", &signature).unwrap();
    }

    #[test]
    fn an_invalid_key_file_is_reported() {
        let (dir, vfs) = (tempfile::tempdir().unwrap(), Platform::system().vfs);
        let refused = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            let error = read_cup_keys(&*vfs, dir.path()).err().unwrap().to_string();
            std::fs::remove_file(path).unwrap();
            error
        };
        assert!(refused("new.pem", &pem()).ends_with("new.pem: must be named by the number of the key, such as 7.pem"));
        assert!(refused("1.pem", "hello").contains("must hold a private key"));
        assert!(read_cup_keys(&*vfs, &dir.path().join("none")).err().unwrap().to_string().contains("none: "));
    }
}
