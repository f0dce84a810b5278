//! The file of Prometheus endpoints: TOML, the same on every node. It may hold secrets.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use tidegate_controller::limits::QUERY_TIMEOUT;
use tidegate_http::hosts_file::{self, FileError};
use tidegate_http::{Client, Config, Url};
use tidegate_platform::Platform;

pub(crate) const TIMEOUT: Duration = Duration::from_millis(QUERY_TIMEOUT.as_millis());

/// The endpoints that policies may name.
#[derive(Default)]
pub struct Endpoints(BTreeMap<String, (Endpoint, Client)>);

pub(crate) struct Endpoint {
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    /// The products whose policies may name it; `None` for all.
    products: Option<Vec<String>>,
    ca: Option<PathBuf>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawFile {
    #[serde(default)]
    endpoint: Vec<RawEndpoint>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawEndpoint {
    name: String,
    url: String,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    products: Option<Vec<String>>,
    ca: Option<PathBuf>,
}

impl Endpoints {
    /// Reads the file; there are no endpoints without one.
    ///
    /// # Errors
    /// It is unreadable or invalid, or so is a CA file that it needs.
    pub fn read(path: Option<&Path>, platform: &Platform) -> Result<Self, FileError> {
        let Some(path) = path else { return Ok(Self::default()) };
        let file = path.display().to_string();
        let failed = |rule: String| FileError { place: file.clone(), rule };
        let text = hosts_file::read(&*platform.vfs, path)?;
        let with_client = |(name, endpoint): (String, Endpoint)| {
            let ca = endpoint.ca.as_ref().map(|ca| path.parent().unwrap_or(path).join(ca));
            match Client::new(Config { ca, ..Config::new(TIMEOUT) }, platform) {
                Ok(client) => Ok((name, (endpoint, client))),
                Err(error) => Err(failed(format!("endpoint {name:?}: ca: {error}"))),
            }
        };
        parse(&file, &text)?.into_iter().map(with_client).collect::<Result<_, _>>().map(Self)
    }

    /// `None` unless the policies of the product may name it.
    pub(crate) fn find(&self, name: &str, product: &str) -> Option<&(Endpoint, Client)> {
        self.0.get(name).filter(|(it, _)| it.products.as_ref().is_none_or(|all| all.iter().any(|allowed| allowed == product)))
    }
}

fn parse(file: &str, text: &str) -> Result<BTreeMap<String, Endpoint>, FileError> {
    let raw: RawFile = hosts_file::parse(file, text)?;
    let mut endpoints = BTreeMap::new();
    for RawEndpoint { name, url, headers, products, ca } in raw.endpoint {
        let failed = |rule: String| FileError { place: format!("{file}: endpoint {name:?}"), rule };
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
            return Err(failed("name: must have only letters, digits, dots, dashes and underscores".to_owned()));
        }
        let url: Url = url.trim().parse().map_err(|_| failed("url: must be like http://prometheus.example:9090".to_owned()))?;
        let header = |(name, value): (&String, &String)| {
            let mut value = HeaderValue::try_from(value.trim()).ok()?;
            value.set_sensitive(true);
            Some((HeaderName::try_from(name).ok()?, value))
        };
        let headers =
            headers.iter().map(|it| header(it).ok_or_else(|| failed(format!("headers: {:?} is no valid header", it.0))));
        let endpoint = Endpoint { url, headers: headers.collect::<Result<_, _>>()?, products, ca };
        if endpoints.insert(name.clone(), endpoint).is_some() {
            return Err(failed("name: must be unique".to_owned()));
        }
    }
    Ok(endpoints)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROD: &str = "[[endpoint]]\nname = 'prod'\nurl = 'http://prometheus.example:9090'\n";

    #[test]
    fn an_error_names_its_place_and_no_secret() {
        for (text, expected) in [
            (format!("{PROD}token = 'secret'"), "f:4: unknown field `token`"),
            (format!("{PROD}{PROD}"), "f: endpoint \"prod\": name: must be unique"),
            (PROD.replace("http://", "user:secret@"), "f: endpoint \"prod\": url: must be like"),
            (format!("{PROD}headers.Authorization = \"secret\\n1\""), "f: endpoint \"prod\": headers: \"Authorization\" is no"),
        ] {
            let message = parse("f", &text).err().map(|error| error.to_string()).unwrap_or_default();
            assert!(message.starts_with(expected) && !message.contains("secret"), "{message}");
        }
        assert!(parse("f", &format!("\u{feff}{}", PROD.replace('\n', "\r\n"))).is_ok_and(|it| it.contains_key("prod")));
    }
}
