//! A stream of messages that can end with a status even when its buffer is full.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context as TaskContext, Poll};

use tokio::sync::mpsc;
use tokio_stream::Stream;
use tonic::Status;

use crate::limits::STALL_TIMEOUT;

/// The response stream.
pub struct StatusStream<T> {
    receiver: mpsc::Receiver<T>,
    /// `None` once the stream has ended.
    final_status: Option<Arc<OnceLock<Status>>>,
}

/// The sending side of a [`StatusStream`].
pub struct StatusSender<T> {
    sender: mpsc::Sender<T>,
    final_status: Arc<OnceLock<Status>>,
}

/// A bounded channel whose receiving side is a [`StatusStream`].
#[must_use]
pub fn status_stream<T>(buffer: usize) -> (StatusSender<T>, StatusStream<T>) {
    let (sender, receiver) = mpsc::channel(buffer);
    let final_status = Arc::new(OnceLock::new());
    (
        StatusSender { sender, final_status: Arc::clone(&final_status) },
        StatusStream { receiver, final_status: Some(final_status) },
    )
}

impl<T> StatusSender<T> {
    /// False if the receiver is gone or stalled.
    pub async fn send(&self, message: T) -> bool {
        self.sender.send_timeout(message, STALL_TIMEOUT).await.is_ok()
    }

    /// Resolves when the receiver is dropped.
    pub async fn closed(&self) {
        self.sender.closed().await;
    }

    /// Ends the stream with this status, after what is buffered.
    pub fn end(&self, status: Status) {
        let _is_first = self.final_status.set(status).is_ok();
    }
}

impl<T> Stream for StatusStream<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut TaskContext<'_>) -> Poll<Option<Self::Item>> {
        let message = std::task::ready!(self.receiver.poll_recv(context));
        Poll::Ready(message.map(Ok).or_else(|| self.final_status.take()?.get().cloned().map(Err)))
    }
}
