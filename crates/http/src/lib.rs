//! The HTTP client of the agent, webhooks and the bucket: timeouts, redirects, proxies, CAs and credentials in URLs.
//!
//! It does not retry, and must not know what is sent. reqwest opens the sockets, so these requests bypass the network seam and
//! cannot run in the simulation. Start with [`Client`]; `docs/reference/outbound-http.md` describes the behaviour.

mod client;
mod error;
mod guard;
pub mod hosts_file;
mod proxy;
mod request;
mod resolver;
mod response;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;
mod url;

pub use client::{Client, Config};
pub use error::{Error, ErrorKind};
pub use guard::Guard;
pub use request::{Request, Timeouts};
pub use response::Response;
pub use url::Url;
