//! Replicates the sightings that are news.

use std::sync::Arc;

use tidegate_proto::peer::v1 as wire;
use tidegate_replica::Result;
use tokio::time::Instant;

use crate::events::Events;
use crate::limits::NEWS_SYNC_TIMEOUT;
use crate::news::NewsFilter;

impl Events {
    /// Replicates those of the admitted sightings that are news. After an error the caller may send them again.
    pub(crate) async fn replicate_sightings(&self, sightings: Vec<wire::Sighting>) -> Result<()> {
        if sightings.is_empty() {
            return Ok(());
        }
        let news = self.select_news(sightings).await?;
        if news.is_empty() { Ok(()) } else { self.ingest_sightings(news).await }
    }

    /// Drops what this node's evidence already has. Outdated evidence could hide a change, so a lagging node keeps everything.
    async fn select_news(&self, sightings: Vec<wire::Sighting>) -> Result<Vec<wire::Sighting>> {
        if self.log.read_index(Instant::now() + NEWS_SYNC_TIMEOUT).await.is_err() {
            return Ok(sightings);
        }
        let (published, records, at) = (self.replica.published()?, Arc::clone(&self.records), self.replica.decision_time());
        let select = move || NewsFilter::new(published.state.catalog(), &records.replicated(), at).select(sightings);
        self.replica.blocking("select sightings", select).await
    }
}
