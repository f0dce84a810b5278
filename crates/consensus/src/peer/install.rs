//! Snapshot transfer in chunks. Only a complete file is stored.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream;
use openraft::StorageError;
use openraft::errors::{ErrorSource, NetworkError, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use tidegate_platform::Spawner;
use tidegate_proto::peer::v1 as wire;
use tidegate_store::snapshot::{Incoming, SnapshotBytes};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tonic::{Status, Streaming};

use super::identify::identify;
use super::link::CallError;
use super::peers::{Peer, Peers};
use crate::codec::{log_id_in, log_id_out, stored_membership_in, stored_membership_out, vote_in, vote_out};
use crate::limits::{PEER_CONNECT_TIMEOUT, SNAPSHOT_CHUNK_BYTES, SNAPSHOT_INSTALL_TIMEOUT, SNAPSHOT_STALL_MAX};
use crate::node::blocking;
use crate::node::snapshot::{Snapshot, SnapshotData, SnapshotFiles};
use crate::node::types::{LogId, SnapshotMeta, Types, Vote, term_of};
use crate::runtime::Runtime;

/// Sends a snapshot and waits until the other side has installed or refused it.
pub(crate) async fn send<Rt: Runtime>(
    peers: &Peers,
    peer: &Arc<Peer>,
    route: Option<wire::Route>,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<SnapshotResponse<Types<Rt>>, StreamingError<Types<Rt>>> {
    // Verifying reads the whole file, which must not be repeated for every attempt to reach a node that is down.
    let deadline = Instant::now() + PEER_CONNECT_TIMEOUT;
    let reached = identify(&peer.snapshot, &peers.identity, peer.member.peer_addr.clone(), deadline).await;
    reached.map_err(|error| StreamingError::Unreachable(Unreachable::new(&error)))?;
    let _sending = Arc::clone(&peers.snapshot_senders);
    let bytes = open_verified::<Rt>(peers, snapshot.snapshot).await?;
    let begin = wire::SnapshotBegin {
        route,
        ballot: Some(vote_out(&vote)),
        last: snapshot.meta.last_log_id.as_ref().map(log_id_out),
        membership: Some(stored_membership_out(&snapshot.meta.last_membership)),
    };
    let (progress, watched) = watch::channel(0);
    let chunks = chunks(begin, bytes, Arc::clone(&peers.spawner), progress);
    let call = |mut client: super::link::Client| async move { client.install_snapshot(chunks).await };
    let transfer = peer.snapshot.call(SNAPSHOT_INSTALL_TIMEOUT, call);
    let response = tokio::select! {
        biased;
        response = transfer => response.map_err(|error| unreachable(&error))?,
        stalled = stalled(watched) => {
            peer.snapshot.invalidate();
            return Err(unreachable(&CallError::TimedOut(stalled)));
        }
    };
    let vote = vote_in(response.ballot).map_err(|error| StreamingError::Network(NetworkError::new(&error)))?;
    Ok(SnapshotResponse::new(vote))
}

fn unreachable<Rt: Runtime>(error: &CallError) -> StreamingError<Types<Rt>> {
    StreamingError::Unreachable(Unreachable::new(error))
}

/// Verifies the file before sending, so that local corruption fails this node and not the receiver.
async fn open_verified<Rt: Runtime>(peers: &Peers, data: SnapshotData) -> Result<SnapshotBytes, StreamingError<Types<Rt>>> {
    let SnapshotData::Stored { snapshots, meta } = data else {
        let error = io::Error::other("a received snapshot is sent on only after it is stored");
        return Err(StreamingError::Network(NetworkError::new(&error)));
    };
    let work = move || {
        let verified = snapshots.bytes(&meta).and_then(|bytes| snapshots.verify(&meta).map(|()| bytes));
        (verified, snapshots.list().contains(&meta))
    };
    let verified = blocking::run(&*peers.spawner, "verify-snapshot", work).await;
    match verified {
        Ok((Ok(bytes), _)) => Ok(bytes),
        // A scrub has deleted it. The next attempt sends the newer one.
        Ok((Err(fault), false)) => Err(StreamingError::Network(NetworkError::new(&fault))),
        Ok((Err(fault), true)) => Err(storage_error(&fault)),
        Err(error) => Err(storage_error(&error)),
    }
}

fn storage_error<Rt: Runtime>(error: &(impl std::error::Error + 'static)) -> StreamingError<Types<Rt>> {
    let source = openraft::impls::BoxedErrorSource::from_error(error);
    StreamingError::StorageError(StorageError::read_snapshot(None, source))
}

/// Ends when the number of bytes sent has not moved for too long.
async fn stalled(mut progress: watch::Receiver<u64>) -> std::time::Duration {
    loop {
        match tokio::time::timeout(SNAPSHOT_STALL_MAX, progress.changed()).await {
            Ok(Ok(())) => {}
            // All chunks are sent; installation may take long.
            Ok(Err(_)) => std::future::pending().await,
            Err(_) => return SNAPSHOT_STALL_MAX,
        }
    }
}

/// The messages of a transfer. Chunks are read on demand.
fn chunks(
    begin: wire::SnapshotBegin,
    bytes: SnapshotBytes,
    spawner: Arc<dyn Spawner>,
    progress: watch::Sender<u64>,
) -> impl futures_util::Stream<Item = wire::InstallSnapshotRequest> + Send + 'static {
    use wire::install_snapshot_request::Message;
    let request = |message| wire::InstallSnapshotRequest { message: Some(message) };
    let rest = stream::unfold(Some((bytes, 0, spawner, progress)), move |state| async move {
        let (bytes, offset, spawner, progress) = state?;
        if offset >= bytes.len() {
            return Some((request(Message::End(wire::SnapshotEnd { bytes: offset })), None));
        }
        let source = bytes.clone();
        let read = blocking::run(&*spawner, "read-snapshot", move || source.chunk(offset, SNAPSHOT_CHUNK_BYTES)).await;
        // A file that cannot be read ends the stream early, which the receiver treats as a broken transfer.
        let chunk = read.ok()?.inspect_err(|fault| tracing::error!(%fault, "a snapshot cannot be read")).ok()?;
        let next = offset + chunk.len() as u64;
        progress.send_replace(next);
        Some((request(Message::Chunk(Bytes::from(chunk))), Some((bytes, next, spawner, progress))))
    });
    futures_util::StreamExt::chain(stream::iter([request(Message::Begin(begin))]), rest)
}

/// Receives snapshots, one at a time.
pub(crate) struct Receiver {
    files: SnapshotFiles,
    slot: Semaphore,
}

impl Receiver {
    pub(crate) fn new(files: SnapshotFiles) -> Self {
        Self { files, slot: Semaphore::new(1) }
    }

    /// Writes the chunks to a file, which becomes a snapshot only when openraft accepts it.
    pub(crate) async fn receive(
        &self,
        begin: wire::SnapshotBegin,
        vote: Vote,
        committed: Option<LogId>,
        chunks: &mut Streaming<wire::InstallSnapshotRequest>,
    ) -> Result<Snapshot, Status> {
        let meta = meta_in(begin, &vote, committed)?;
        let _slot = self.slot.try_acquire().map_err(|_| Status::resource_exhausted("another snapshot is being received"))?;
        let begun = self.files.store().begin_install().map_err(|fault| disk(&fault))?;
        let incoming = self.write_all(begun, chunks).await?;
        Ok(Snapshot { meta, snapshot: SnapshotData::Received(incoming) })
    }

    async fn write_all(
        &self,
        mut incoming: Incoming,
        chunks: &mut Streaming<wire::InstallSnapshotRequest>,
    ) -> Result<Incoming, Status> {
        use wire::install_snapshot_request::Message;
        loop {
            let next = tokio::time::timeout(SNAPSHOT_STALL_MAX, chunks.message()).await;
            let next = next.map_err(|_| Status::deadline_exceeded("timed out waiting for the next snapshot chunk"))??;
            match next.and_then(|next| next.message) {
                Some(Message::Chunk(chunk)) => {
                    let write = move || {
                        let offset = incoming.received();
                        incoming.write(offset, &chunk).map(|()| incoming)
                    };
                    let written = self.files.blocking("write-snapshot", write).await;
                    incoming = written.map_err(|error| disk(&error))?.map_err(|fault| disk(&fault))?;
                }
                Some(Message::End(end)) if end.bytes == incoming.received() => {
                    // Sync now: a full disk fails only this transfer, whereas inside openraft it is fatal.
                    let synced = self.files.blocking("sync-snapshot", move || incoming.sync().map(|()| incoming));
                    return synced.await.map_err(|error| disk(&error))?.map_err(|fault| disk(&fault));
                }
                Some(Message::End(end)) => {
                    let received = incoming.received();
                    return Err(Status::data_loss(format!("snapshot of {} bytes came as {received} bytes", end.bytes)));
                }
                Some(Message::Begin(_)) | None => return Err(Status::data_loss("the snapshot is truncated")),
            }
        }
    }
}

fn disk(error: &impl std::fmt::Display) -> Status {
    Status::internal(format!("the snapshot cannot be written: {error}"))
}

/// Rejects metadata that openraft would treat as fatal.
fn meta_in(begin: wire::SnapshotBegin, vote: &Vote, committed: Option<LogId>) -> Result<SnapshotMeta, Status> {
    let missing = |field: &'static str| Status::invalid_argument(format!("snapshot lacks {field}"));
    let membership = begin.membership.ok_or_else(|| missing("membership"))?;
    let last = begin.last.map(log_id_in).ok_or_else(|| missing("last"))?;
    if term_of(&last) > vote.leader_id.term {
        let (snapshot, leader) = (term_of(&last), vote.leader_id.term);
        return Err(Status::invalid_argument(format!("snapshot of term {snapshot} must be <= term {leader} of its sender")));
    }
    if let Some(committed) = committed
        && last > committed
        && last.index <= committed.index
    {
        return Err(Status::failed_precondition(format!("snapshot {last} contradicts entry {committed} committed here")));
    }
    let last_membership = stored_membership_in(membership).map_err(|error| Status::invalid_argument(error.to_string()))?;
    Ok(SnapshotMeta { last_log_id: Some(last), last_membership })
}
