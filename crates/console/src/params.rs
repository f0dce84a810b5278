//! Query strings and forms.

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tidegate_model::Invalid;
use tidegate_replica::{RequestError, Result};

use crate::limits::{FIELDS_MAX, READ_TIMEOUT};

/// Names and values, in order.
#[derive(Clone, Debug, Default)]
pub struct Params(pub Vec<(String, String)>);

impl Params {
    /// Adds the fields of a query string or URL-encoded form.
    pub fn parse(&mut self, encoded: &[u8]) -> Result<()> {
        form_urlencoded::parse(encoded).try_for_each(|(name, value)| self.push(&name, &value))
    }

    /// Adds a field. Browsers send line breaks as CRLF.
    pub fn push(&mut self, name: &str, value: &str) -> Result<()> {
        if self.0.len() == FIELDS_MAX {
            return Err(RequestError::field("form", "", format!("must have at most {FIELDS_MAX} fields")));
        }
        self.0.push((name.to_owned(), value.replace("\r\n", "\n")));
        Ok(())
    }

    /// All values of a field, as they were sent.
    pub fn all<'p>(&'p self, name: &str) -> impl Iterator<Item = &'p str> {
        self.0.iter().filter(move |(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// The first value, without surrounding spaces; empty if there is none.
    pub fn get(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default().trim()
    }

    /// The first value, unless it is empty.
    pub fn optional(&self, name: &str) -> Option<&str> {
        Some(self.get(name)).filter(|value| !value.is_empty())
    }

    /// A URL with these fields, of which `changes` replaces some.
    pub fn link(&self, path: &str, changes: &[(&str, &str)]) -> String {
        let kept = self.0.iter().filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        link(path, &kept.map(|(name, value)| (name.as_str(), value.as_str())).chain(changes.iter().copied()).collect::<Vec<_>>())
    }
}

/// A URL with the fields that are not empty.
pub fn link(path: &str, fields: &[(&str, &str)]) -> String {
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(fields.iter().filter(|(_, value)| !value.is_empty()))
        .finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

/// Attributes a broken rule to a field.
pub fn invalid(field: &str) -> impl FnOnce(Invalid) -> RequestError {
    move |invalid| RequestError::field(field, invalid.value, invalid.rule)
}

/// The parts of a request body. It fails if the client stalls.
pub fn body_parts(body: Incoming) -> BoxStream<'static, Result<Bytes>> {
    let parts = stream::try_unfold(body.into_data_stream(), |mut parts| async move {
        match tokio::time::timeout(READ_TIMEOUT, parts.try_next()).await {
            Ok(Ok(part)) => Ok(part.zip(Some(parts))),
            Ok(Err(_)) | Err(_) => Err(RequestError::field("form", "", "was not received completely")),
        }
    });
    parts.boxed()
}

/// Collects at most `bytes_max` bytes.
pub async fn collect(mut parts: BoxStream<'_, Result<Bytes>>, bytes_max: usize) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(part) = parts.try_next().await? {
        bytes.extend(part);
        if bytes.len() > bytes_max {
            return Err(RequestError::field("form", "", format!("must have at most {} KiB", bytes_max >> 10)));
        }
    }
    Ok(bytes)
}
