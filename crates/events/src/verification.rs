//! Finds damage in the files of a running fleet store. Rows that nobody reads could otherwise be lost on all nodes before one notices.

use std::sync::Arc;

use tokio::time::{sleep, timeout};

use crate::events::Events;
use crate::limits::{STORE_VERIFY_INTERVAL, STORE_VERIFY_WAIT};

pub(crate) async fn run(service: Arc<Events>) {
    loop {
        sleep(STORE_VERIFY_INTERVAL).await;
        service.records.store().inspect(|store| store.start_verification());
    }
}

impl Events {
    /// Whether a verification finds damage quickly. That of a large store continues in the background.
    pub(crate) async fn finds_store_damage(&self) -> bool {
        let Some(store) = self.records.store() else { return false };
        timeout(STORE_VERIFY_WAIT, store.is_damaged()).await.unwrap_or(false)
    }
}
