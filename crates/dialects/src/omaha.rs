//! Omaha 3, in XML (update_engine and its relatives) and in JSON with client update protocol (CUP).
//!
//! A request names apps; each gets an answer, in the order in which they were named. Whatever keeps a device from an update is `noupdate`:
//! clients take an error for a reason to report a failure. What they report in the same request counts before they are answered.

mod cup;
mod events;
mod json;
mod xml;

use tidegate_check::{BadRequest, CheckRequest};

pub use cup::{CupKey, CupQuery};
pub use events::{Happened, Reported};

use crate::Offer;

/// Everything that one request says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OmahaRequest {
    /// In their order.
    pub apps: Vec<App>,
}

/// One app, as its client writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct App {
    /// As it was written: answers echo it.
    pub appid: String,
    version: String,
    device: String,
    attributes: Vec<(String, String)>,
    has_ping: bool,
    has_updatecheck: bool,
    events: Vec<Reported>,
    /// Of the process or the boot that reports: the same events in another one are others.
    session: String,
}

/// What is answered for one app.
#[derive(Clone, Copy, Debug)]
pub enum AppAnswer<'a> {
    /// Nobody speaks for this app here.
    Unknown,
    /// Nothing to install now.
    Nothing {
        /// After so many seconds the client may ask again.
        retry_after_s: u64,
    },
    /// An update.
    Update {
        /// What it is.
        offer: &'a Offer<'a>,
        /// After so many seconds the client may ask again.
        retry_after_s: u64,
    },
}

/// Which form the request has, and so the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Of update_engine.
    Xml,
    /// Of omaha-client.
    Json,
}

impl Form {
    /// Reads a request as far as it can be read.
    ///
    /// # Errors
    /// It is none, not even in part.
    pub fn read(self, body: &[u8]) -> Result<OmahaRequest, String> {
        let request = match self {
            Self::Xml => xml::read(&String::from_utf8_lossy(body)),
            Self::Json => json::read(body)?,
        };
        if request.apps.is_empty() { Err("the request names no app".to_owned()) } else { Ok(request) }
    }

    /// The answer to all apps of a request.
    #[must_use]
    pub fn write(self, request: &OmahaRequest, answers: &[AppAnswer<'_>]) -> String {
        let pairs = || request.apps.iter().zip(answers);
        match self {
            Self::Xml => xml::write(pairs()),
            Self::Json => json::write(pairs()),
        }
    }

    /// Media type of the answer.
    #[must_use]
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Xml => "text/xml; charset=utf-8",
            Self::Json => "application/json",
        }
    }
}

impl App {
    /// The id without braces around it: that of a product, in letters of either case.
    #[must_use]
    pub fn product(&self) -> &str {
        let id = self.appid.trim();
        id.strip_prefix('{').and_then(|id| id.strip_suffix('}')).unwrap_or(id)
    }

    /// Whether an update is asked for.
    #[must_use]
    pub fn asks(&self) -> bool {
        self.has_updatecheck
    }

    /// Whether anything is reported.
    #[must_use]
    pub fn reports(&self) -> bool {
        !self.events.is_empty()
    }

    /// Key of the device; empty if it does not say.
    #[must_use]
    pub fn device(&self) -> &str {
        &self.device
    }

    /// The version that it runs now.
    #[must_use]
    pub fn version(&self) -> &str {
        &self.version
    }

    /// The question that it is to this product.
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

    /// What became of an update, as far as the reports say. Those that say nothing of it are acknowledged all the same.
    #[must_use]
    pub fn happened(&self) -> Vec<Happened> {
        self.events.iter().enumerate().filter_map(|(number, event)| event.happened(&self.session, number)).collect()
    }

    /// Adds an attribute unless it is empty or there.
    fn say(&mut self, name: &str, value: &str) {
        if !value.is_empty() && self.attributes.iter().all(|(known, _)| known != name) {
            self.attributes.push((name.to_owned(), value.to_owned()));
        }
    }
}

/// Address and name of a file: clients put them together again, some with a slash between them and some without.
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
    fn an_address_is_cut_behind_its_last_slash() {
        assert_eq!(split("https://x/a/b.gz?c=/d"), ("https://x/a/", "b.gz?c=/d"));
        assert_eq!(split("b.gz"), ("", "b.gz"));
    }
}
