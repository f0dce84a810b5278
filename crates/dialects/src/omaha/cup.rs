//! Client Update Protocol (CUP) v2. The query names a key and a nonce. Every response, including errors, carries a signature over
//! request, response and nonce. The caller supplies the key.

/// The `cup2key` parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CupQuery {
    /// The key id.
    pub key: u64,
    /// `KEY:NONCE`, verbatim.
    raw: String,
}

/// A signing key. It also hashes, so that this crate needs no cryptography library.
pub trait CupKey {
    /// SHA-256.
    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32];

    /// ECDSA over P-256 with SHA-256 of the message, in DER.
    fn sign(&self, message: &[u8]) -> Option<Vec<u8>>;
}

impl CupQuery {
    /// Reads `cup2key=KEY:NONCE` out of a query; `None` if nothing is to be signed.
    #[must_use]
    pub fn of(query: &str) -> Option<Self> {
        let raw = query.split('&').find_map(|pair| pair.strip_prefix("cup2key="))?;
        let raw = raw.replace("%3A", ":").replace("%3a", ":");
        let (key, nonce) = raw.split_once(':')?;
        let is_nonce = !nonce.is_empty() && nonce.len() <= 256 && nonce.bytes().all(|byte| byte.is_ascii_graphic());
        let key = key.parse().ok().filter(|_| is_nonce)?;
        Some(Self { key, raw })
    }

    /// The signature, as the value of the `ETag` header.
    #[must_use]
    pub fn proof(&self, signer: &dyn CupKey, request: &[u8], response: &[u8]) -> Option<String> {
        let request_hash = signer.sha256(&[request]);
        let message = signer.sha256(&[&request_hash, &signer.sha256(&[response]), self.raw.as_bytes()]);
        Some(format!("{}:{}", hex::encode(signer.sign(&message)?), hex::encode(request_hash)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Plain;

    impl CupKey for Plain {
        fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
            let mut out = [0; 32];
            parts.concat().iter().enumerate().for_each(|(at, byte)| out[at % 32] ^= byte);
            out
        }

        fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
            Some(message[..2].to_vec())
        }
    }

    #[test]
    fn key_and_nonce_are_read_as_they_were_written() {
        let query = CupQuery::of("a=b&cup2key=7%3A0afe&cup2hreq=00");
        assert_eq!(query, Some(CupQuery { key: 7, raw: "7:0afe".to_owned() }));
        assert_eq!((CupQuery::of("cup2key=7"), CupQuery::of("cup2key=x:1"), CupQuery::of("")), (None, None, None));
    }

    #[test]
    fn the_proof_names_the_request() {
        let proof = CupQuery::of("cup2key=7:0afe").and_then(|query| query.proof(&Plain, b"a", b"b"));
        assert_eq!(
            proof.map(|proof| proof.split(':').nth(1).map(|request_hash| request_hash[..4].to_owned())),
            Some(Some("6100".to_owned()))
        );
    }
}
