//! Makes a feed's URLs absolute, because devices do not know where it was hosted.

use std::fmt::Write as _;

use crate::limits::APPCAST_URL_BYTES_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UrlError {
    /// Relative, without a base URL.
    Relative,
    /// Not HTTP or HTTPS.
    Foreign,
    Malformed,
}

impl UrlError {
    pub fn rule(self) -> String {
        match self {
            Self::Relative => "must be an absolute URL: a relative one needs the URL of the feed (--feed-url)".to_owned(),
            Self::Foreign => "must begin with http:// or https://".to_owned(),
            Self::Malformed => {
                format!("must be a URL of 1 to {APPCAST_URL_BYTES_MAX} bytes with an ASCII host and without control characters")
            }
        }
    }
}

/// Resolves `text` against the absolute URL `feed`, and percent-encodes illegal characters.
pub fn resolve(text: &str, feed: Option<&str>) -> Result<String, UrlError> {
    let text = text.trim();
    if text.is_empty() || text.chars().any(char::is_control) {
        return Err(UrlError::Malformed);
    }
    let joined = if has_scheme(text) { text.to_owned() } else { join(feed.ok_or(UrlError::Relative)?, text) };
    let (scheme, rest) = joined.split_once("://").ok_or(UrlError::Foreign)?;
    if !["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web)) {
        return Err(UrlError::Foreign);
    }
    let host = &rest[..rest.find(['/', '?', '#']).unwrap_or(rest.len())];
    let is_host = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"<>\\^`{|}".contains(&byte));
    let escaped = escape(&joined);
    if is_host && escaped.len() <= APPCAST_URL_BYTES_MAX { Ok(escaped) } else { Err(UrlError::Malformed) }
}

fn has_scheme(text: &str) -> bool {
    let Some((scheme, _)) = text.split_once(':') else { return false };
    scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+.-".contains(c))
}

/// Reference resolution (RFC 3986, section 5.2).
fn join(base: &str, reference: &str) -> String {
    let base = base.split('#').next().unwrap_or_default();
    let (scheme, rest) = base.split_once("://").unwrap_or(("https", base));
    if reference.starts_with("//") {
        return format!("{scheme}:{reference}");
    }
    let (host, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let base_path = path.split('?').next().unwrap_or_default();
    let (own, more) = reference.split_at(reference.find(['?', '#']).unwrap_or(reference.len()));
    let path = match own {
        "" if more.starts_with('#') => path.to_owned(),
        "" => base_path.to_owned(),
        own if own.starts_with('/') => remove_dot_segments(own),
        own => remove_dot_segments(&format!("{}/{own}", base_path.rsplit_once('/').map_or("", |(directory, _)| directory))),
    };
    format!("{scheme}://{host}{path}{more}")
}

fn remove_dot_segments(path: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    let parts: Vec<&str> = path.split('/').skip(1).collect();
    for (i, part) in parts.iter().enumerate() {
        match *part {
            "." | ".." => {
                if *part == ".." {
                    kept.pop();
                }
                if i + 1 == parts.len() {
                    kept.push("");
                }
            }
            part => kept.push(part),
        }
    }
    format!("/{}", kept.join("/"))
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (i, byte) in text.bytes().enumerate() {
        let is_escape = || text.as_bytes().get(i + 1..i + 3).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let is_legal = byte.is_ascii_graphic() && !b"\"<>\\^`{|}".contains(&byte) && (byte != b'%' || is_escape());
        if is_legal {
            escaped.push(char::from(byte));
        } else {
            write!(escaped, "%{byte:02X}").expect("writing to a string cannot fail");
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_addresses_are_joined_to_that_of_the_feed() {
        let feed = "https://x.example/updates/mac/appcast.xml?channel=1#top";
        for (text, expected) in [
            ("App.zip", "https://x.example/updates/mac/App.zip"),
            ("files/My App 2.zip", "https://x.example/updates/mac/files/My%20App%202.zip"),
            ("./App.zip?a=/../b", "https://x.example/updates/mac/App.zip?a=/../b"),
            ("../win/../App.zip", "https://x.example/updates/App.zip"),
            ("../../../../App.zip", "https://x.example/App.zip"),
            ("/App.zip", "https://x.example/App.zip"),
            ("..", "https://x.example/updates/"),
            ("//cdn.example/App.zip", "https://cdn.example/App.zip"),
            ("?file=App.zip", "https://x.example/updates/mac/appcast.xml?file=App.zip"),
            ("http://y.example/App.zip", "http://y.example/App.zip"),
        ] {
            assert_eq!(resolve(text, Some(feed)).as_deref(), Ok(expected), "{text}");
        }
        assert_eq!(resolve("App.zip", Some("http://x.example")).as_deref(), Ok("http://x.example/App.zip"));
    }

    #[test]
    fn illegal_url_characters_are_escaped() {
        for (text, expected) in [
            (" https://x.example/a b.zip\n", "https://x.example/a%20b.zip"),
            ("https://x.example/a%20b%zz.zip", "https://x.example/a%20b%25zz.zip"),
            ("https://x.example/\u{fc}.zip?a=\"b\"", "https://x.example/%C3%BC.zip?a=%22b%22"),
            ("HTTPS://[::1]:8080/a.zip", "HTTPS://[::1]:8080/a.zip"),
        ] {
            assert_eq!(resolve(text, None).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn invalid_urls_are_rejected() {
        for (text, why) in [
            ("App.zip", UrlError::Relative),
            ("/App.zip", UrlError::Relative),
            ("ftp://x.example/App.zip", UrlError::Foreign),
            ("file:///App.zip", UrlError::Foreign),
            ("mailto:a@x.example", UrlError::Foreign),
            ("", UrlError::Malformed),
            ("https:///App.zip", UrlError::Malformed),
            ("https://x.example/a\tb", UrlError::Malformed),
            ("https://two words/a", UrlError::Malformed),
        ] {
            assert_eq!(resolve(text, None), Err(why), "{text}");
        }
    }
}
