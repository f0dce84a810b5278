//! The peer requests of the events service.

use std::sync::Arc;

use tidegate_consensus::{ChangeError, RpcRejection};
use tidegate_model::ReleaseId;
use tidegate_proto::peer::v1 as wire;
use tidegate_proto::peer::v1::{answer, question};
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer::{self, Handled};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::batch::Incoming;
use crate::blocks::blank_erased_in;
use crate::events::Events;
use crate::limits::READ_BYTES;

/// Requests on the connections of the event log.
pub(crate) async fn handle_log_group(events: Arc<Events>, request: question::Kind) -> Handled {
    Ok(match request {
        question::Kind::Evidence(evidence) => {
            let (reply, response) = oneshot::channel();
            events.incoming.try_send(Incoming { evidence, reply }).map_err(|_| RpcRejection::Busy)?;
            answer::Kind::TakenIn(response.await.unwrap_or(Err(RpcRejection::Busy))?)
        }
        question::Kind::Change(wire::Change { kind: Some(wire::change::Kind::Remove(node)), .. }) => {
            events.log.remove(node, Instant::now() + PEER_TIMEOUT).await.map_err(|error| match error {
                ChangeError::NotLeader { leader } => RpcRejection::NotLeader { leader },
                other => peer::invalid(other),
            })?;
            answer::Kind::Changed(node)
        }
        question::Kind::Events(request) => {
            let archive = Arc::clone(&events.archive);
            let read = events.replica.blocking("events read", move || {
                let next = request.after.saturating_add(1);
                // After a gap, a reader only needs to learn where the events continue.
                let read = |first| archive.read_blocks(first, if first > next { 1 } else { READ_BYTES });
                archive.store.first_retained(next).map(read)
            });
            let mut blocks = read.await.map_err(|_| RpcRejection::Busy)?.unwrap_or_default();
            blank_erased_in(&mut blocks, &events.records.erasures());
            events.require_loaded().map_err(|_| RpcRejection::Busy)?;
            answer::Kind::Events(wire::EventsAnswer { blocks })
        }
        other => return Err(other.into()),
    })
}

/// Requests on the connections of the configuration's group.
pub(crate) async fn handle_config_group(events: Arc<Events>, request: question::Kind) -> Handled {
    Ok(match request {
        question::Kind::FleetDigests(_) => {
            let digests = if events.is_loaded() { events.fleet_digests() } else { Vec::new() };
            if !digests.is_empty() && events.finds_store_damage().await {
                return Err(RpcRejection::Busy.into());
            }
            answer::Kind::FleetDigests(wire::FleetDigestsAnswer { digests: digests.into_iter().collect() })
        }
        question::Kind::StoreFiles(request) => answer::Kind::StoreFiles(events.offer_store(request).await?),
        question::Kind::StoreChunk(request) => answer::Kind::StoreChunk(events.read_store(request).await?),
        question::Kind::Counters(request) => answer::Kind::Counters(events.serve_counters(request).await),
        question::Kind::Progress(request) => {
            let release = ReleaseId::new(&request.release).map_err(peer::invalid)?;
            answer::Kind::Progress(events.local_progress(release).await.unwrap_or_default())
        }
        other => return Err(other.into()),
    })
}
