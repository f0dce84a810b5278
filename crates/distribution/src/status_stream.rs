//! A stream of messages that can end with a status even when its buffer is full.

use std::sync::{Arc, OnceLock};

use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::limits::STALL_TIMEOUT;

/// The response stream.
pub type StatusStream<T> = tonic::codegen::BoxStream<T>;

/// The sending side of a [`StatusStream`].
pub struct StatusSender<T> {
    sender: mpsc::Sender<T>,
    final_status: Arc<OnceLock<Status>>,
}

/// A bounded channel whose receiving side is a [`StatusStream`].
#[must_use]
pub fn status_stream<T: Send + 'static>(buffer: usize) -> (StatusSender<T>, StatusStream<T>) {
    let (sender, receiver) = mpsc::channel(buffer);
    let final_status = Arc::new(OnceLock::new());
    // Read only after the last buffered message.
    let ending =
        tokio_stream::once(Arc::clone(&final_status)).filter_map(|status: Arc<OnceLock<Status>>| status.get().cloned().map(Err));
    (StatusSender { sender, final_status }, Box::pin(ReceiverStream::new(receiver).map(Ok).chain(ending)))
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
