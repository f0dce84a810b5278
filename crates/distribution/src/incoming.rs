//! The admin listener of nodes and edges. It runs one gRPC server per connection, on that connection's worker.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll};

use tidegate_platform::{Accepted, Io, Listener, Spawner, unless_stopped};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio_stream::StreamExt as _;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tower::layer::layer_fn;

use crate::limits::{ADMIN_PING, ADMIN_STREAMS_MAX};
use crate::shutdown::{AdminCalls, is_true};

/// An accepted connection with its permit.
struct AdminIo {
    io: Box<dyn Io>,
    _slot: OwnedSemaphorePermit,
    /// Dropping it stops this connection's server.
    _over: oneshot::Sender<Infallible>,
}

impl Connected for AdminIo {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for AdminIo {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut TaskContext<'_>, buffer: &mut ReadBuf<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

tidegate_platform::forward_async_write!(AdminIo);

/// The protocols of an admin listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocols {
    /// gRPC alone.
    Grpc,
    /// Also HTTP/1.1, for clients without gRPC.
    GrpcAndHttp1,
}

/// Serves `calls` on `listener` until `stop` turns true and running calls have ended. Connections beyond the bound wait to be
/// accepted.
///
/// # Errors
/// The listener failed permanently. Accepted connections continue until `stop`.
pub async fn serve(
    mut listener: Box<dyn Listener>,
    calls: AdminCalls,
    protocols: Protocols,
    connections_max: usize,
    spawner: Arc<dyn Spawner>,
    mut stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let server = Server::builder()
        .accept_http1(protocols == Protocols::GrpcAndHttp1)
        .max_concurrent_streams(ADMIN_STREAMS_MAX)
        .http2_keepalive_interval(Some(ADMIN_PING))
        .http2_keepalive_timeout(Some(ADMIN_PING));
    // The layer replaces tonic's routes, so that all callers share one server type.
    let router = server.layer(layer_fn(move |_: Routes| calls.clone())).add_routes(Routes::default());
    let slots = Arc::new(Semaphore::new(connections_max));
    // Each connection holds a receiver, so `closed` resolves after the last one.
    let (all_closed, present) = watch::channel(());
    loop {
        let accepting = async {
            let slot = Arc::clone(&slots).acquire_owned().await.expect("this semaphore is never closed");
            (slot, listener.accept().await)
        };
        let Some((slot, accepted)) = unless_stopped(&mut stop, accepting).await else { break };
        let Accepted { io, worker, .. } = accepted?;
        let (over, is_over) = oneshot::channel::<Infallible>();
        let io = Ok::<_, std::io::Error>(AdminIo { io, _slot: slot, _over: over });
        // Tonic closes its connections when the incoming stream ends, so keep the stream open until this one is dropped.
        let nothing =
            tokio_stream::once(is_over).then(|is_over| is_over).filter_map(|over| over.ok().map(|never| match never {}));
        let incoming = tokio_stream::once(io).chain(nothing);
        let (router, mut stop, present) = (router.clone(), stop.clone(), present.clone());
        let task = async move {
            let serving = router.serve_with_incoming_shutdown(incoming, async move { is_true(&mut stop).await });
            if let Err(error) = serving.await {
                tracing::debug!(%error, "admin connection ended early");
            }
            drop(present);
        };
        worker.spawn(&*spawner, "admin connection", Box::pin(task));
    }
    drop((listener, present));
    all_closed.closed().await;
    Ok(())
}
