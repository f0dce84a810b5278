//! Copies the files of a fleet store between nodes. It uses the connections of the configuration's group, because the receiver's event
//! log may be stopped.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};

use tidegate_consensus::{Loading, RpcRejection, Target};
use tidegate_proto::peer::v1::{StoreChunkQuestion, StoreFilesAnswer, StoreFilesQuestion, StoreTable, answer, question};
use tidegate_replica::peer;
use tidegate_store::{IncomingStore, Manifest};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::events::Events;
use crate::install::Fetch;
use crate::limits::{
    STORE_CANCEL_INTERVAL, STORE_PROGRESS_INTERVAL, STORE_REQUEST_TIMEOUT, STORE_TRANSFER_IDLE_MAX, STORE_TRANSFERS_MAX,
};

/// A store that this node needs.
pub(crate) struct Wanted {
    next_index: u64,
    path: PathBuf,
    loading: Arc<Loading>,
    done: SyncSender<io::Result<()>>,
}

/// Lets a blocking thread wait for [`receive`], until its run is cancelled.
pub(crate) fn fetch_through(wanted: mpsc::Sender<Wanted>, loading: Arc<Loading>) -> Fetch {
    Box::new(move |next_index, path| {
        let (stopping, (done, result)) = (|| io::Error::other("the node is stopping"), sync_channel(1));
        let request = Wanted { next_index, path: path.to_owned(), loading: Arc::clone(&loading), done };
        wanted.try_send(request).map_err(|_| stopping())?;
        loop {
            match result.recv_timeout(STORE_CANCEL_INTERVAL) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Timeout) => loading.check()?,
                Err(RecvTimeoutError::Disconnected) => return Err(stopping()),
            }
        }
    })
}

/// Fetches each wanted store from the first peer that sends one.
pub(crate) async fn receive(service: Arc<Events>, mut requests: mpsc::Receiver<Wanted>) {
    while let Some(wanted) = requests.recv().await {
        let status = service.replica.consensus.status();
        let mut peers: Vec<u64> = status.peers().collect();
        // A peer's own store may be damaged, so a retry must not always ask the same one.
        peers.sort_by_cached_key(|_| service.replica.platform.random.u64());
        let mut result = Err(io::Error::other("the cluster has no other node; restore a backup"));
        for node in peers {
            result = service.fetch_store(node, &wanted).await;
            let Err(error) = &result else { break };
            tracing::warn!(node, %error, "cannot fetch the fleet store");
        }
        drop(wanted.done.send(result));
    }
}

/// Releases the files of finished and abandoned transfers.
pub(crate) async fn expire(service: Arc<Events>) {
    loop {
        sleep(STORE_TRANSFER_IDLE_MAX).await;
        service.transfers.lock().retain(|_, (_, read_at)| read_at.elapsed() < STORE_TRANSFER_IDLE_MAX);
    }
}

impl Events {
    async fn fetch_store(&self, node: u64, wanted: &Wanted) -> io::Result<()> {
        let ask =
            |request| peer::request(&self.replica.consensus, Target::Node(node), request, Instant::now() + STORE_REQUEST_TIMEOUT);
        let unavailable = || io::Error::other(format!("node {node} did not send its fleet store"));
        let request = question::Kind::StoreFiles(StoreFilesQuestion { next_index: wanted.next_index });
        let Some(answer::Kind::StoreFiles(StoreFilesAnswer { transfer, pointer, manifest, tables })) = ask(request).await else {
            return Err(unavailable());
        };
        let (vfs, path) = (Arc::clone(&self.replica.platform.vfs), wanted.path.clone());
        let mut incoming = self.on_files(move || IncomingStore::create(vfs, &path)).await?;
        let (total, mut received, mut reported_at) = (tables.iter().map(|table| table.bytes).sum::<u64>(), 0, Instant::now());
        for StoreTable { id: table, bytes } in tables {
            let mut offset = 0;
            while offset < bytes {
                wanted.loading.check()?;
                let chunk = match ask(question::Kind::StoreChunk(StoreChunkQuestion { transfer, table, offset })).await {
                    Some(answer::Kind::StoreChunk(chunk)) if !chunk.is_empty() => chunk,
                    _ => return Err(unavailable()),
                };
                let length = chunk.len() as u64;
                incoming = self.on_files(move || incoming.write(table, offset, &chunk).map(|()| incoming)).await?;
                (offset, received) = (offset + length, received + length);
            }
            if reported_at.elapsed() >= STORE_PROGRESS_INTERVAL {
                tracing::info!(node, received, total, "fetching the fleet store");
                reported_at = Instant::now();
            }
        }
        self.on_files(move || incoming.finish(&Manifest { pointer: pointer.into(), content: manifest.into() })).await?;
        tracing::info!(node, bytes = total, "fetched the fleet store");
        Ok(())
    }

    /// Writes this node's state to its store, and keeps the files for a peer.
    pub(crate) async fn offer_store(&self, request: StoreFilesQuestion) -> Result<StoreFilesAnswer, RpcRejection> {
        if self.records.writer().state.next_index < request.next_index || self.transfers.lock().len() >= STORE_TRANSFERS_MAX {
            return Err(RpcRejection::Busy);
        }
        let records = Arc::clone(&self.records);
        let list = move || {
            let files = records.flush()?.files().ok_or(io::ErrorKind::NotFound)?.files()?;
            Ok((files.tables()?, Arc::new(files)))
        };
        let (tables, files) = self.on_files(list).await.map_err(refused)?;
        let (transfer, Manifest { pointer, content }) = (self.replica.platform.random.u64(), files.manifest().clone());
        self.transfers.lock().insert(transfer, (files, Instant::now()));
        let tables = tables.into_iter().map(|(id, bytes)| StoreTable { id, bytes }).collect();
        Ok(StoreFilesAnswer { transfer, pointer: pointer.into(), manifest: content.into(), tables })
    }

    pub(crate) async fn read_store(&self, request: StoreChunkQuestion) -> Result<bytes::Bytes, RpcRejection> {
        let files = self.transfers.lock().get_mut(&request.transfer).map(|(files, read_at)| {
            *read_at = Instant::now();
            Arc::clone(files)
        });
        let files = files.ok_or_else(|| peer::invalid("the transfer has expired"))?;
        self.on_files(move || files.chunk(request.table, request.offset)).await.map(Into::into).map_err(refused)
    }

    async fn on_files<T: Send + 'static>(&self, work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
        self.replica.blocking("fleet store transfer", work).await.map_err(io::Error::other)?
    }
}

fn refused(error: io::Error) -> RpcRejection {
    tracing::warn!(%error, "cannot send the fleet store to a peer");
    RpcRejection::Busy
}
