//! The URL under which devices reach this process through a proxy.

use std::str::FromStr;

use http::Uri;

/// Scheme, host and path prefix, without a trailing slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicUrl {
    text: String,
    prefix: String,
}

impl FromStr for PublicUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let rule = || "must be a URL such as https://updates.example/ota, without credentials, query or fragment".to_owned();
        let uri: Uri = text.trim().parse().ok().filter(|_| !text.contains(['@', '?', '#'])).ok_or_else(rule)?;
        let scheme = uri.scheme_str().filter(|scheme| matches!(*scheme, "http" | "https"));
        let (scheme, host) = scheme.zip(uri.authority()).ok_or_else(rule)?;
        let prefix = uri.path().trim_end_matches('/').to_owned();
        Ok(Self { text: format!("{scheme}://{host}{prefix}"), prefix })
    }
}

impl PublicUrl {
    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// The URI without the path prefix, if the proxy has passed that on.
    pub(crate) fn strip_prefix(&self, uri: &Uri) -> Option<Uri> {
        let rest = uri.path_and_query()?.as_str().strip_prefix(&self.prefix).filter(|_| !self.prefix.is_empty())?;
        // A hawkBit tenant may have the name of the prefix.
        crate::routes::resolve(uri.path()).is_none().then(|| rest.parse().ok().filter(|_| rest.starts_with('/')))?
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_http_url_is_accepted() {
        assert_eq!(" HTTPS://u.example:8443/ota/ ".parse::<PublicUrl>().unwrap().as_str(), "https://u.example:8443/ota");
        for wrong in ["u.example", "/ota", "ftp://u.example", "https://a:b@u.example", "https://u.example/?a", ""] {
            assert!(wrong.parse::<PublicUrl>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_prefix_is_stripped_unless_it_is_part_of_a_route() {
        let url: PublicUrl = "https://u.example/ota".parse().unwrap();
        let stripped = |path: &str| url.strip_prefix(&path.parse().unwrap()).map(|uri| uri.to_string());
        assert_eq!(stripped("/ota/v1/check?a=1").as_deref(), Some("/v1/check?a=1"));
        assert_eq!(["/ota/controller/v1/d1", "/otax", "/v1/check"].map(stripped), [None, None, None]);
    }
}
