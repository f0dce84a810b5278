//! Reads events from the cluster, and tells its outages from misconfiguration.

use tidegate_client::admin::v1::EventFilter;
use tidegate_client::{Client, Consistency, Error as ClientError, Events};

use super::error::{Error, Result};

/// Parts of the client's reasons that point to a wrong `--endpoint`, `--ca` or `--cert`.
const MISCONFIGURED: [&str; 3] = ["certificate", "use http", "check the port"];

/// The result of a read.
pub enum Page {
    Events(Events),
    /// The next event is gone; reading can resume after `floor`.
    Compacted {
        floor: u64,
    },
}

/// The event log.
pub trait Source {
    /// At most `events_max` events after a position, or from the oldest retained one.
    async fn read(&mut self, after: Option<u64>, filter: &EventFilter, events_max: u32) -> Result<Page>;
}

/// The event log of a cluster.
pub struct Cluster<'a> {
    client: &'a Client,
    /// Once the cluster has responded, the connection flags are right, and any failure to connect is an outage.
    has_responded: bool,
}

impl<'a> Cluster<'a> {
    pub fn new(client: &'a Client) -> Self {
        Self { client, has_responded: false }
    }
}

impl Source for Cluster<'_> {
    async fn read(&mut self, after: Option<u64>, filter: &EventFilter, events_max: u32) -> Result<Page> {
        let error = match self.client.events(after, filter, events_max, Consistency::Linearizable).await {
            Ok(events) => {
                self.has_responded = true;
                return Ok(Page::Events(events));
            }
            Err(error) => error,
        };
        let floor = error.refusal().filter(|refusal| refusal.code == "COMPACTED").and_then(|refusal| refusal.floor);
        if let Some(floor) = floor.filter(|floor| Some(*floor) > after) {
            return Ok(Page::Compacted { floor });
        }
        let is_outage = matches!(error, ClientError::Unreachable(_)) && (self.has_responded || !is_misconfigured(&error));
        Err(if is_outage { Error::Transient(error.into()) } else { Error::Permanent(error.into()) })
    }
}

fn is_misconfigured(error: &ClientError) -> bool {
    let text = error.to_string().to_ascii_lowercase();
    MISCONFIGURED.iter().any(|sign| text.contains(sign))
}
