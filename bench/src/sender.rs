//! Delivers requests to a node that may refuse them for a while.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use tokio::time::{sleep, timeout};

use crate::http1::Connection;

/// How long a request may fail, or a queue stay full. It covers a snapshot of millions of devices on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(300);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// A sender reports the first retry of this many.
const RETRIES_PER_REPORT: u64 = 100;

/// A connection to a device listener that reopens after an error.
pub struct Sender {
    pub address: String,
    connection: Option<Connection>,
    /// Requests that were sent again.
    pub retries: u64,
}

impl Sender {
    pub fn new(address: &str) -> Self {
        Self { address: address.to_owned(), connection: None, retries: 0 }
    }

    /// Sends a request once, and returns the body of a 200 or 202.
    pub async fn send(&mut self, request: &[u8]) -> anyhow::Result<&[u8]> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(&self.address, Arc::new([]), 0).await?,
        };
        timeout(REQUEST_TIMEOUT, connection.send(request)).await.context("no response")??;
        Ok(self.connection.insert(connection).body())
    }

    /// Sends a request until it is acknowledged, for at most [`PATIENCE`].
    pub async fn deliver(&mut self, request: &[u8]) -> anyhow::Result<()> {
        let began = Instant::now();
        while let Err(error) = self.send(request).await {
            if began.elapsed() >= PATIENCE {
                return Err(error.context(format!("not acknowledged within {PATIENCE:?}")));
            }
            if self.retries.is_multiple_of(RETRIES_PER_REPORT) {
                eprintln!("retrying at {}: {error:#}", self.address);
            }
            self.retries += 1;
            sleep(RETRY_DELAY).await;
        }
        Ok(())
    }
}
