//! Omaha 3, in XML (update_engine and its relatives) and in JSON with client update protocol (CUP).
//!
//! A request lists apps, and the response has one entry for each, in order. Every negative decision is `noupdate`, because
//! clients report an error as a failed update. Events in a request are ingested before it is decided.

mod cup;
mod events;
mod json;
mod xml;

use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::platform::parameter;
use tidegate_model::{Artifact, Protocol};

use crate::usable;

pub use cup::{CupKey, CupQuery};
pub use events::{RawEvent, UpdateEvent};

use crate::Offer;

/// A parsed request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OmahaRequest {
    /// In request order.
    pub apps: Vec<App>,
}

/// One app of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct App {
    /// Verbatim, because the response echoes it.
    pub appid: String,
    /// The installed version.
    pub version: String,
    /// The device key; may be empty.
    pub device: String,
    attributes: Vec<(String, String)>,
    has_ping: bool,
    /// Whether the app requests an update check.
    pub has_updatecheck: bool,
    /// Whether a user has started the check.
    pub is_on_demand: bool,
    events: Vec<RawEvent>,
    /// Session or boot id, which distinguishes otherwise equal events.
    session: String,
}

/// The response for one app.
#[derive(Clone, Copy, Debug)]
pub enum AppResponse<'a> {
    /// No product with this id serves Omaha.
    Unknown,
    /// Nothing to install now.
    NoUpdate {
        /// Seconds until the next check.
        retry_after_s: u64,
    },
    /// An update.
    Update {
        /// The offer.
        offer: &'a Offer<'a>,
        /// Seconds until the next check.
        retry_after_s: u64,
    },
}

/// The encoding of request and response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Used by update_engine.
    Xml,
    /// Used by omaha-client.
    Json,
}

impl Form {
    /// Parses a request leniently.
    ///
    /// # Errors
    /// No app could be parsed.
    pub fn read(self, body: &[u8]) -> Result<OmahaRequest, String> {
        let request = match self {
            Self::Xml => xml::read(&String::from_utf8_lossy(body)),
            Self::Json => json::read(body)?,
        };
        if request.apps.is_empty() { Err("the request names no app".to_owned()) } else { Ok(request) }
    }

    /// Encodes the response.
    #[must_use]
    pub fn write(self, request: &OmahaRequest, responses: &[AppResponse<'_>]) -> String {
        let pairs = || request.apps.iter().zip(responses);
        match self {
            Self::Xml => xml::write(pairs()),
            Self::Json => json::write(pairs()),
        }
    }

    /// Media type of the response.
    #[must_use]
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Xml => "text/xml; charset=utf-8",
            Self::Json => "application/json",
        }
    }
}

impl App {
    /// The case-insensitive product id: the app id without braces.
    #[must_use]
    pub fn product(&self) -> &str {
        let id = self.appid.trim();
        id.strip_prefix('{').and_then(|id| id.strip_suffix('}')).unwrap_or(id)
    }

    /// Whether the app reports events.
    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// The equivalent check request.
    ///
    /// # Errors
    /// A value is over its limit.
    pub fn to_check(&self, product: &str) -> Result<CheckRequest, BadRequest> {
        CheckRequest {
            product: product.to_owned(),
            device: Some(self.device.clone()),
            version: Some(self.version.clone()).filter(|version| !version.is_empty()),
            attributes: self.attributes.clone(),
            ..Default::default()
        }
        .finish()
    }

    /// The events that concern an update. Others are only acknowledged.
    #[must_use]
    pub fn update_events(&self) -> Vec<UpdateEvent> {
        self.events.iter().enumerate().filter_map(|(number, event)| event.update_event(&self.session, number)).collect()
    }

    /// Adds an attribute unless it is empty or already set.
    fn add_attribute(&mut self, name: &str, value: &str) {
        if !value.is_empty() && self.attributes.iter().all(|(known, _)| known != name) {
            self.attributes.push((name.to_owned(), value.to_owned()));
        }
    }
}

/// The update of an offer.
fn update_file<'a>(offer: &'a Offer<'_>) -> Option<&'a Artifact> {
    usable(offer.artifacts(), Protocol::Omaha).next()
}

/// The files that accompany an update, such as Flatcar's OEM images. Clients fetch them from the update's directory.
fn extra_files<'a>(offer: &'a Offer<'_>, update: &'a Artifact) -> impl Iterator<Item = &'a Artifact> {
    let extras = offer.artifacts().iter().filter(|file| file.parameter(parameter::EXTRA).is_some() && file.url.is_some());
    extras.filter(|file| file.target().fit(update.target()).is_some())
}

/// Splits a URL into codebase and file name. Clients join them again, with or without a slash.
fn split(url: &str) -> (&str, &str) {
    let path = url.find(['?', '#']).unwrap_or(url.len());
    url.split_at(url[..path].rfind('/').map_or(0, |slash| slash + 1))
}

/// The device token in a query. Most Omaha clients cannot set headers, but their server URL is configurable.
#[must_use]
pub fn device_token(query: &str) -> Option<String> {
    crate::path::parameter(query, "device_token")
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn a_url_is_split_after_its_last_slash() {
        assert_eq!(split("https://x/a/b.gz?c=/d"), ("https://x/a/", "b.gz?c=/d"));
        assert_eq!(split("b.gz"), ("", "b.gz"));
    }
}
