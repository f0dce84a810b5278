//! Linearizable and local reads.

use std::sync::Arc;

use tidegate_proto::admin::v1::Consistency;
use tokio::time::Instant;

use crate::error::{RequestError, Result};
use crate::published::Published;
use crate::replica::Replica;

impl Replica {
    /// The state at the requested [`Consistency`], given as its protobuf number.
    pub async fn read(&self, consistency: i32) -> Result<Arc<Published>> {
        if is_linearizable(consistency)? { self.read_linearizable().await } else { self.read_local() }
    }

    /// A state that contains every write acknowledged before the call. Fails if no majority confirms it in time.
    pub async fn read_linearizable(&self) -> Result<Arc<Published>> {
        let deadline = Instant::now() + self.config.read_timeout;
        self.consensus.read_index(deadline).await?;
        // The barrier returns only once its index is published.
        self.published()
    }
}

/// Whether the number of a [`Consistency`] requires a read barrier.
pub fn is_linearizable(consistency: i32) -> Result<bool> {
    match Consistency::try_from(consistency) {
        Ok(Consistency::Unspecified | Consistency::Linearizable) => Ok(true),
        Ok(Consistency::Local) => Ok(false),
        Err(_) => Err(RequestError::field("consistency", consistency.to_string(), "must be LINEARIZABLE or LOCAL")),
    }
}
