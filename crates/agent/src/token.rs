//! The device token or credential. The agent sends it to its upstreams, and never to peers or other hosts.

use std::path::{Path, PathBuf};

use http::HeaderValue;
use tidegate_platform::{Vfs, text};
use tidegate_signing::Credential;

use crate::limits::TOKEN_BYTES_MAX;

/// Why a token file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// The file cannot be read.
    #[error("cannot read the token file {0}")]
    Unreadable(PathBuf, #[source] std::io::Error),
    /// Its content is not a token.
    #[error("the token file {0} must contain one line of 1 to {TOKEN_BYTES_MAX} printable ASCII characters")]
    Malformed(PathBuf),
}

/// Reads a token file as an `Authorization` value.
///
/// # Errors
/// See [`TokenError`].
pub fn read(vfs: &dyn Vfs, path: &Path) -> Result<HeaderValue, TokenError> {
    // Enough for the longest token in any encoding.
    let content =
        vfs.read_bounded(path, 4 * TOKEN_BYTES_MAX as u64).map_err(|error| TokenError::Unreadable(path.to_owned(), error))?;
    parse(&content).ok_or_else(|| TokenError::Malformed(path.to_owned()))
}

/// The device key, if the token is a credential.
pub(crate) fn device(token: &HeaderValue) -> Option<String> {
    Some(Credential::parse(token.to_str().ok()?.strip_prefix("Bearer ")?).ok()?.claims().device.to_owned())
}

pub(crate) fn parse(content: &[u8]) -> Option<HeaderValue> {
    let content = text::decode(content)?;
    let token = content.trim();
    if !token.is_ascii() || !(1..=TOKEN_BYTES_MAX).contains(&token.len()) {
        return None;
    }
    let mut value = HeaderValue::from_str(&format!("Bearer {token}")).ok()?;
    value.set_sensitive(true);
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_file_is_one_line_in_any_common_encoding() {
        for good in [&b"ab"[..], b" ab\r\n\n", b"\xef\xbb\xbfab\n", b"\xff\xfea\0b\0"] {
            assert_eq!(parse(good), Some(HeaderValue::from_static("Bearer ab")), "{good:?}");
        }
        for bad in [&b""[..], b"\n", b"a\nb", b"\xe4", &[b'a'; TOKEN_BYTES_MAX + 1]] {
            assert_eq!(parse(bad), None, "{bad:?}");
        }
    }
}
