//! Connection options.

use std::fmt;
use std::time::Duration;

use tonic::metadata::{Ascii, MetadataValue};

use crate::error::CONNECTION_REFUSED;
use crate::limits;

/// How to reach a cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// Admin endpoints, in failover order.
    pub endpoints: Vec<Endpoint>,
    /// Bearer token, if the cluster requires one.
    pub token: Option<Token>,
    /// Longest time for one call, all attempts together.
    pub deadline: Duration,
}

impl Options {
    /// Options for these endpoints, without token, with a deadline of 10 s.
    ///
    /// # Errors
    /// [`OptionsError`] if there is no endpoint, there are too many, or one cannot be read.
    pub fn new<T: AsRef<str>>(endpoints: &[T]) -> Result<Self, OptionsError> {
        // Tolerate a trailing separator.
        let endpoints: Vec<&str> = endpoints.iter().map(|text| text.as_ref().trim()).filter(|text| !text.is_empty()).collect();
        if endpoints.is_empty() || endpoints.len() > limits::ENDPOINTS_MAX {
            return Err(OptionsError::Endpoints { count: endpoints.len(), max: limits::ENDPOINTS_MAX });
        }
        let endpoints = endpoints.into_iter().map(Endpoint::parse).collect::<Result<Vec<_>, _>>()?;
        if endpoints.windows(2).any(|pair| pair[0].is_tls != pair[1].is_tls) {
            return Err(OptionsError::MixedSchemes);
        }
        Ok(Self { endpoints, token: None, deadline: Duration::from_secs(10) })
    }

    /// True if the endpoints use TLS. The client's network must then provide it.
    #[must_use]
    pub fn is_tls(&self) -> bool {
        self.endpoints.iter().any(|endpoint| endpoint.is_tls)
    }
}

/// One admin endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    authority: String,
    is_tls: bool,
}

impl Endpoint {
    /// Reads `http://host:port`, `https://host:port` or `host:port` (plain).
    ///
    /// # Errors
    /// [`OptionsError::Endpoint`] naming the rule that the text breaks.
    pub fn parse(text: &str) -> Result<Self, OptionsError> {
        if let Some((_, host)) = text.rsplit_once('@') {
            return Err(OptionsError::Endpoint { text: format!("...@{host}"), rule: "must have no credentials: use a token" });
        }
        let refuse = |rule| Err(OptionsError::Endpoint { text: text.to_owned(), rule });
        let (is_tls, rest) = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, rest),
            Some(_) => return refuse("scheme must be http or https"),
            None => (false, text),
        };
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        if rest.contains('/') {
            return refuse("must have no path");
        }
        let Ok(authority) = rest.parse::<http::uri::Authority>() else { return refuse("must be host:port") };
        if authority.host().is_empty() {
            return refuse("must be host:port");
        }
        if authority.port_u16().is_none() {
            let has_none = rest.len() <= authority.host().len() + 1;
            return refuse(if has_none { NO_PORT } else { "must be host:port" });
        }
        Ok(Self { authority: rest.to_owned(), is_tls })
    }

    /// `host:port`.
    #[must_use]
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// Explains a connect error, naming the likely mistake.
    pub(crate) fn explain_connect_error(&self, causes: &str) -> String {
        // rustls reports a plaintext response this way.
        if self.is_tls && causes.contains("InvalidContentType") {
            return format!("the server does not use TLS: use http://{}", self.authority);
        }
        if causes.contains("UnknownIssuer") || causes.contains("BadSignature") {
            return format!(
                "the server's certificate is not signed by the configured CA: {}",
                causes.rsplit(": ").next().unwrap_or(causes)
            );
        }
        if causes.to_ascii_lowercase().contains(CONNECTION_REFUSED) {
            return CONNECTION_REFUSED.to_owned();
        }
        causes.trim_start_matches("transport error: ").to_owned()
    }

    /// Explains an `UNIMPLEMENTED` status.
    pub(crate) fn explain_unimplemented(&self) -> String {
        let admin = self.guess_admin().map_or(String::new(), |admin| format!(", probably {admin}"));
        format!(
            "{self} does not implement this call: it is a device or peer port; use the admin port \
             (`listen.admin`{admin})"
        )
    }

    /// Guesses the admin endpoint from a device or peer port, assuming the default layout: 7400, 7500 and 7600 plus the node id.
    fn guess_admin(&self) -> Option<Self> {
        let (host, port) = self.authority.rsplit_once(':')?;
        let port = port.parse::<u16>().ok()?;
        let port = match port % 1_000 {
            400..500 => port.checked_add(100),
            600..700 => port.checked_sub(100),
            _ => None,
        };
        port.map(|port| Self { authority: format!("{host}:{port}"), is_tls: self.is_tls })
    }
}

/// The most common mistake; its message includes an example.
const NO_PORT: &str = "must name a port";

fn example(text: &str, rule: &str) -> String {
    let text = text.strip_suffix('/').unwrap_or(text);
    let text = text.strip_suffix(':').unwrap_or(text);
    match text.contains("://") {
        _ if rule != NO_PORT => String::new(),
        true => format!(", such as {text}:7501"),
        false => format!(", such as http://{text}:7501"),
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.is_tls { "https" } else { "http" }, self.authority)
    }
}

/// A bearer token; never printed.
#[derive(Clone)]
pub struct Token(MetadataValue<Ascii>);

impl Token {
    /// Creates a token. Surrounding whitespace, such as a file's final newline, is trimmed.
    ///
    /// # Errors
    /// [`OptionsError::Token`] if it is empty or holds anything but printable ASCII.
    pub fn new(text: &str) -> Result<Self, OptionsError> {
        let text = text.trim();
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(OptionsError::Token);
        }
        let mut value: MetadataValue<Ascii> = format!("Bearer {text}").parse().map_err(|_| OptionsError::Token)?;
        value.set_sensitive(true);
        Ok(Self(value))
    }

    /// The value of the `authorization` header. It is as secret as the token.
    #[must_use]
    pub fn header(&self) -> MetadataValue<Ascii> {
        self.0.clone()
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

/// Why options cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    /// None or too many endpoints.
    #[error("there are {count} endpoints, must be 1 to {max}")]
    Endpoints {
        /// How many were given.
        count: usize,
        /// The limit.
        max: usize,
    },
    /// A malformed endpoint.
    #[error("endpoint `{text}` {rule}{}", example(text, rule))]
    Endpoint {
        /// As given, without credentials.
        text: String,
        /// What it must be.
        rule: &'static str,
    },
    /// Plain and TLS endpoints together: a token would be sent in plaintext to some of them.
    #[error("endpoints must all be http or all be https")]
    MixedSchemes,
    /// The token is not a valid header value.
    #[error("token must be printable ASCII without spaces")]
    Token,
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_host_and_port() {
        for (text, authority, is_tls) in [
            ("http://127.0.0.1:7501", "127.0.0.1:7501", false),
            ("https://node-1.example:7501/", "node-1.example:7501", true),
            ("localhost:1", "localhost:1", false),
            ("http://[::1]:7501", "[::1]:7501", false),
        ] {
            assert_eq!(Endpoint::parse(text).unwrap(), Endpoint { authority: authority.to_owned(), is_tls }, "{text}");
        }
        for bad in ["", "http://", "ftp://a:1", "a", "http://a:1/x", "http://u@a:1", "a:b", "http://:80", "a:99999"] {
            assert!(Endpoint::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn endpoint_errors_include_an_example() {
        for (text, expected) in [
            ("node-1", "endpoint `node-1` must name a port, such as http://node-1:7501"),
            ("https://node-1/", "endpoint `https://node-1/` must name a port, such as https://node-1:7501"),
            ("http://[::1]", "endpoint `http://[::1]` must name a port, such as http://[::1]:7501"),
            ("http://node-1:7501/v1", "endpoint `http://node-1:7501/v1` must have no path"),
            ("https://me:p@ss/word@node-1:7501", "endpoint `...@node-1:7501` must have no credentials: use a token"),
            ("node-1:75010", "endpoint `node-1:75010` must be host:port"),
        ] {
            assert_eq!(Endpoint::parse(text).unwrap_err().to_string(), expected);
        }
        let listed = Options::new(&["HTTP://a:1", " http://b:1", ""]).unwrap();
        assert_eq!(listed.endpoints.iter().map(ToString::to_string).collect::<Vec<_>>(), ["http://a:1", "http://b:1"]);
    }

    #[test]
    fn the_admin_port_is_guessed_from_other_ports() {
        for (text, admin) in [
            ("http://a:7401", Some("http://a:7501")),
            ("https://[::1]:10603", Some("https://[::1]:10503")),
            ("http://a:7501", None),
            ("http://a:80", None),
        ] {
            let beside = Endpoint::parse(text).unwrap().guess_admin().map(|endpoint| endpoint.to_string());
            assert_eq!(beside.as_deref(), admin, "{text}");
        }
    }

    #[test]
    fn options_refuse_none_and_mixed() {
        assert_eq!(Options::new::<&str>(&[]).unwrap_err(), OptionsError::Endpoints { count: 0, max: 64 });
        assert_eq!(Options::new(&["http://a:1", "https://a:1"]).unwrap_err(), OptionsError::MixedSchemes);
        assert!(Options::new(&["https://a:1"]).unwrap().is_tls());
    }

    #[test]
    fn tokens_are_never_printed() {
        let token = Token::new(" secret\n").unwrap();
        assert_eq!(format!("{token:?}"), "Token(..)");
        assert_eq!(token.header().to_str().unwrap(), "Bearer secret");
        assert!(!format!("{:?}", token.header()).contains("secret"));
        for bad in ["", " \n", "a b", "ü", "a\u{0}"] {
            assert_eq!(Token::new(bad).unwrap_err(), OptionsError::Token, "{bad:?}");
        }
    }
}
