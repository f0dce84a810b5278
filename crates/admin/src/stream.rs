//! Streamed responses. A task produces them, so that a reader who stalls loses its permit and the state that the stream pins.

use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use tidegate_platform::Spawner;
use tidegate_replica::{RequestError, Result};
use tokio::sync::{mpsc, oneshot};

use crate::limits::STREAM_STALL_TIMEOUT;

/// The responses of a streaming operation. An error is always the last item.
pub type ResponseStream<T> = BoxStream<'static, Result<T>>;

/// The producer's end of a stream.
pub(crate) struct Responses<T>(mpsc::Sender<T>);

impl<T> Responses<T> {
    /// Fails if the reader leaves the buffer full for [`STREAM_STALL_TIMEOUT`].
    pub(crate) async fn send(&self, response: T) -> Result<()> {
        let stalled = |_| RequestError::NotServing { reason: "the client stopped reading the stream".to_owned() };
        self.0.send_timeout(response, STREAM_STALL_TIMEOUT).await.map_err(stalled)
    }
}

/// Runs `produce` until it ends or the stream is dropped. Its error follows the buffered responses.
pub(crate) fn spawn_stream<T: Send + 'static, F: Future<Output = Result<()>> + Send + 'static>(
    spawner: &dyn Spawner,
    name: &'static str,
    buffer: usize,
    produce: impl FnOnce(Responses<T>) -> F,
) -> ResponseStream<T> {
    let ((sender, mut receiver), (mut done, result)) = (mpsc::channel(buffer), oneshot::channel());
    let producing = produce(Responses(sender));
    let task = async move {
        tokio::select! {
            () = done.closed() => {}
            result = producing => drop(done.send(result)),
        }
    };
    spawner.spawn(name, Box::pin(task));
    // A producer that panicked must not look as if it had finished.
    let end = stream::once(result).flat_map(|result| stream::iter(result.unwrap_or(Err(RequestError::NotReady)).err().map(Err)));
    stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok).chain(end).boxed()
}
