//! Keeps other web sites from reading the console or acting through it.

use std::net::IpAddr;

use http::header::{COOKIE, HOST, ORIGIN, SET_COOKIE};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue};
use subtle::ConstantTimeEq as _;
use tidegate_model::Digest;

use crate::options::{Options, Origin};

/// The headers of every response.
pub const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
         base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// Refuses names that the operator has not configured, which DNS rebinding needs. Addresses cannot be rebound.
pub fn check_host(options: &Options, headers: &HeaderMap) -> Result<(), String> {
    let authority = header(headers, HOST.as_str()).parse::<Authority>().map_err(|_| "The request has no valid Host header.")?;
    let host = authority.host();
    let names = [Some("localhost"), options.host.as_deref(), options.url.as_ref().map(|url| url.host.as_str())];
    let is_known = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || names.iter().flatten().any(|name| name.eq_ignore_ascii_case(host));
    if is_known {
        Ok(())
    } else {
        Err(format!("This console is not served as {host}. Set console.url on every node to the address that browsers use."))
    }
}

/// Refuses a form that another origin sent.
pub fn check_origin(options: &Options, headers: &HeaderMap) -> Result<(), String> {
    let sent = header(headers, ORIGIN.as_str());
    let direct = format!("{}://{}", options.scheme(), header(headers, HOST.as_str())).parse::<Origin>().ok();
    if direct.iter().chain(&options.url).any(|origin| origin.text == sent) {
        return Ok(());
    }
    Err(format!(
        "The form came from origin {sent:?}. If that is this console behind a proxy, set console.url on every node to it."
    ))
}

/// The token in the forms of a browser that has this [`Cookie::Browser`] and [`Cookie::Session`].
pub fn csrf_token(browser: &str, session: &str) -> String {
    Digest::of("csrf", format!("{browser};{session}").as_bytes()).to_string()
}

/// Compares in constant time.
pub fn is_same_token(sent: &str, expected: &str) -> bool {
    sent.as_bytes().ct_eq(expected.as_bytes()).into()
}

/// A header as text; empty if it is missing.
pub fn header<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// The console's cookies. They are `SameSite=Lax`, so that a link from a chat or an alert opens signed in. No GET changes anything.
#[derive(Clone, Copy)]
pub enum Cookie {
    /// A random value behind the CSRF token.
    Browser,
    /// The sign-in.
    Session,
    /// The message for the page after an action.
    Notice,
    /// A sign-in at an identity provider that is in progress.
    Login,
    /// The browser's time zone, which the script sets.
    Zone,
}

impl Cookie {
    /// Its value; empty if it is missing.
    pub fn get(self, options: &Options, headers: &HeaderMap) -> String {
        let prefix = format!("{}=", self.name(options));
        // Cookies of other applications on the host may not be ASCII.
        let pairs = headers.get_all(COOKIE).iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
        let pair = pairs.map(<[u8]>::trim_ascii).find(|pair| pair.starts_with(prefix.as_bytes()));
        form_urlencoded::parse(pair.unwrap_or_default()).next().map(|(_, value)| value.into_owned()).unwrap_or_default()
    }

    /// Sets it; an empty value removes it.
    pub fn set(self, options: &Options, headers: &mut HeaderMap, value: &str) {
        let value: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
        let (secure, age) =
            (if options.is_secure() { "; Secure" } else { "" }, if value.is_empty() { "; Max-Age=0" } else { "" });
        let cookie = format!("{}={value}; Path=/; HttpOnly; SameSite=Lax{secure}{age}", self.name(options));
        headers.append(SET_COOKIE, HeaderValue::try_from(cookie).expect("the value is percent-encoded"));
    }

    /// The prefix keeps sibling domains from setting it.
    fn name(self, options: &Options) -> String {
        let name = match self {
            Self::Browser => "browser",
            Self::Session => "session",
            Self::Notice => "notice",
            Self::Login => "login",
            Self::Zone => return "tidegate-zone".to_owned(),
        };
        format!("{}tidegate-{name}", if options.is_secure() { "__Host-" } else { "" })
    }
}
