//! Normalizes digests to lowercase hex.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Accepts hex or base64 that decodes to exactly `BYTES` bytes.
pub(super) fn hex<const BYTES: usize>(text: &str) -> Option<String> {
    let decoded = hex::decode(text).into_iter().chain(STANDARD.decode(text)).find(|decoded| decoded.len() == BYTES)?;
    Some(hex::encode(decoded))
}

#[cfg(test)]
mod tests {
    use super::hex;

    #[test]
    fn both_ways_to_write_a_digest_are_read() {
        let sha1 = Some("a9993e364706816aba3e25717850c26c9cd0d89d".to_owned());
        assert_eq!(
            (hex::<20>("qZk+NkcGgWq6PiVxeFDCbJzQ2J0="), hex::<20>("A9993E364706816ABA3E25717850C26C9CD0D89D")),
            (sha1.clone(), sha1)
        );
        assert_eq!((hex::<20>("qZk+"), hex::<20>("?"), hex::<20>("")), (None, None, None));
    }
}
