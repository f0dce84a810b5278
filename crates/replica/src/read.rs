//! The two ways of a read: linearizable behind a barrier, or whatever this node has.

use std::sync::Arc;

use tidegate_proto::admin::v1::Consistency;
use tokio::time::Instant;

use crate::error::{RequestError, Result};
use crate::published::Published;
use crate::replica::Replica;

impl Replica {
    /// The state to read from, as the caller asked for it (the number of a [`Consistency`]).
    ///
    /// # Errors
    /// The barrier failed, or the number means nothing.
    pub async fn read(&self, consistency: i32) -> Result<Arc<Published>> {
        if is_linearizable(consistency)? { self.read_linearizable().await } else { self.read_local() }
    }

    /// A state that contains everything acknowledged before the call.
    ///
    /// # Errors
    /// No majority confirmed it in time.
    pub async fn read_linearizable(&self) -> Result<Arc<Published>> {
        let deadline = Instant::now() + self.config.read_timeout;
        self.consensus.read_index(deadline).await?;
        // Published covers the index once the barrier has answered.
        self.published()
    }
}

/// Whether the number of a [`Consistency`] asks for a read barrier.
pub fn is_linearizable(consistency: i32) -> Result<bool> {
    match Consistency::try_from(consistency) {
        Ok(Consistency::Unspecified | Consistency::Linearizable) => Ok(true),
        Ok(Consistency::Local) => Ok(false),
        Err(_) => Err(RequestError::field("consistency", consistency.to_string(), "must be LINEARIZABLE or LOCAL")),
    }
}
