//! Decompresses request bodies. An uncompressed request costs one header lookup.

use std::io::Read;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use http::HeaderMap;
use http::header::CONTENT_ENCODING;

use crate::problem::Refusal;

/// The `Content-Encoding` of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coding {
    Identity,
    Gzip,
}

impl Coding {
    pub(crate) fn of(headers: &HeaderMap) -> Result<Self, Refusal> {
        let mut coding = Self::Identity;
        for value in headers.get_all(CONTENT_ENCODING) {
            for name in String::from_utf8_lossy(value.as_bytes()).split(',').map(str::trim) {
                let is = |known: &str| name.eq_ignore_ascii_case(known);
                // Clients often put a charset here by mistake.
                if name.is_empty() || is("identity") || is("utf-8") || is("utf8") {
                    continue;
                }
                if coding == Self::Gzip || !(is("gzip") || is("x-gzip")) {
                    return Err(Refusal::UnsupportedEncoding { coding: header_excerpt(headers) });
                }
                coding = Self::Gzip;
            }
        }
        Ok(coding)
    }

    /// Decompresses the body to at most `max` bytes.
    pub(crate) fn decoded(self, body: Bytes, max: usize) -> Result<Bytes, Refusal> {
        // A proxy may have decompressed it and left the header.
        if self == Self::Identity || !body.starts_with(&[0x1f, 0x8b]) {
            return Ok(body);
        }
        let mut decoded = Vec::new();
        let bound = max as u64;
        let read = MultiGzDecoder::new(&body[..]).take(bound + 1).read_to_end(&mut decoded);
        if decoded.len() > max {
            return Err(Refusal::BodyTooLarge { max });
        }
        match read {
            Ok(_) => Ok(decoded.into()),
            Err(error) => Err(Refusal::InvalidRequest { field: None, rule: format!("body is not valid gzip: {error}") }),
        }
    }
}

/// The header's values, truncated for an error message.
fn header_excerpt(headers: &HeaderMap) -> String {
    let values: Vec<_> =
        headers.get_all(CONTENT_ENCODING).iter().map(|value| String::from_utf8_lossy(value.as_bytes())).collect();
    values.join(", ").chars().take(64).collect()
}
