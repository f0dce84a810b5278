//! Streams a hosted file to a client, with backpressure.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::OwnedSemaphorePermit;

use crate::connection_tracker::{DownloadGuard, RequestGuard};
use crate::limits::DOWNLOAD_READ_BYTES;
use crate::ranges::Segment;

/// The file storage is temporarily unavailable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PayloadUnavailable(pub String);

/// A file to read from.
pub trait Payload: Send + Sync + 'static {
    /// Its size in bytes.
    fn size(&self) -> u64;

    /// Length of its pieces, and the SHA-256 of each.
    fn pieces(&self) -> (u32, Vec<String>);

    /// Reads 1 to `bytes_max` bytes at an offset; `None` if the cluster has lost them.
    fn read(&self, from: u64, bytes_max: usize) -> BoxFuture<'static, Result<Option<Bytes>, PayloadUnavailable>>;
}

type Reading = BoxFuture<'static, Result<Option<Bytes>, PayloadUnavailable>>;

/// A download of byte ranges.
pub struct Download {
    payload: Arc<dyn Payload>,
    /// What is left of the current segment.
    head: Bytes,
    next: u64,
    end: u64,
    later: std::vec::IntoIter<Segment>,
    remaining: u64,
    reading: Option<Reading>,
    sending: Option<DownloadGuard>,
    _permit: OwnedSemaphorePermit,
}

impl Download {
    pub(crate) fn new(payload: Arc<dyn Payload>, segments: Vec<Segment>, permit: OwnedSemaphorePermit) -> Self {
        let remaining = segments.iter().map(|(head, range)| head.len() as u64 + range.end - range.start).sum();
        let mut later = segments.into_iter();
        let (head, range) = later.next().unwrap_or_default();
        Self { payload, head, next: range.start, end: range.end, later, remaining, reading: None, sending: None, _permit: permit }
    }

    /// Reads the first bytes before the response head is sent, so that a failure gets an error status. `None` if they are lost.
    pub(crate) async fn start(mut self) -> Result<Option<Self>, PayloadUnavailable> {
        let Some(first) = self.payload.read(self.next, self.read_bytes_max()).await? else { return Ok(None) };
        self.reading = Some(Box::pin(std::future::ready(Ok(Some(first)))));
        Ok(Some(self))
    }

    fn read_bytes_max(&self) -> usize {
        usize::try_from(self.end - self.next).unwrap_or(usize::MAX).min(DOWNLOAD_READ_BYTES)
    }

    pub(crate) fn track_download(&mut self, guard: RequestGuard) {
        self.sending = Some(guard.into_download());
    }

    pub(crate) fn remaining(&self) -> u64 {
        self.remaining
    }

    /// The next chunk; `None` at the end.
    pub(crate) fn poll_bytes(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, tonic::Status>>> {
        if self.remaining == 0 {
            self.sending = None;
            return Poll::Ready(None);
        }
        if self.next == self.end
            && let Some((head, range)) = self.later.next()
        {
            (self.head, self.next, self.end) = (head, range.start, range.end);
        }
        if !self.head.is_empty() {
            self.remaining -= self.head.len() as u64;
            return Poll::Ready(Some(Ok(std::mem::take(&mut self.head))));
        }
        let bytes_max = self.read_bytes_max();
        let (payload, next) = (&self.payload, self.next);
        let reading = self.reading.get_or_insert_with(|| payload.read(next, bytes_max));
        let Poll::Ready(read) = reading.as_mut().poll(cx) else { return Poll::Pending };
        self.reading = None;
        let read = read.and_then(|bytes| {
            let bytes = bytes.filter(|bytes| (1..=bytes_max).contains(&bytes.len()));
            bytes.ok_or_else(|| PayloadUnavailable("a piece of the file is missing".to_owned()))
        });
        Poll::Ready(Some(match read {
            Ok(bytes) => {
                self.next += bytes.len() as u64;
                self.remaining -= bytes.len() as u64;
                self.sending.iter().for_each(DownloadGuard::record_progress);
                Ok(bytes)
            }
            Err(error) => {
                // The client sees a truncated response and resumes at any node.
                tracing::warn!(%error, "download aborted");
                self.remaining = 0;
                Err(tonic::Status::unavailable(error.to_string()))
            }
        }))
    }
}
