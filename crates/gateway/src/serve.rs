//! The accept loop, with graceful shutdown.

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tidegate_platform::{Accepted, Io, Listener, Spawner};
use tokio::sync::{Semaphore, watch};
use tokio::time::MissedTickBehavior;

use crate::client_certificates::Client;
use crate::connection_tracker::{ConnectionTracker, Directive, TrackedConnection};
use crate::gateway::Gateway;
use crate::limits;
use crate::preface::{Protocol, SniffedStream};
use crate::prefetched_body;

/// Starts the tasks of HTTP/2 streams through the spawning seam.
#[derive(Clone)]
struct Executor(Arc<dyn Spawner>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, future: F) {
        self.0.spawn("gateway stream", Box::pin(future));
    }
}

/// Serves until `shutdown` turns true or its sender is dropped. Running requests then have [`limits::DRAIN_MAX`] to finish.
///
/// # Errors
/// The listener failed permanently. Connections are drained first.
pub async fn serve(
    mut listener: Box<dyn Listener>,
    gateway: Arc<Gateway>,
    spawner: Arc<dyn Spawner>,
    mut shutdown: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let slots = Arc::new(Semaphore::new(gateway.options.connections_max));
    let tracker = Arc::new(ConnectionTracker::default());
    // Each connection holds a receiver, so `closed` resolves after the last one.
    let (all_closed, present) = watch::channel(());
    let builder = Arc::new(connection_builder(Executor(Arc::clone(&spawner))));
    spawner.spawn("gateway connections", Box::pin(enforce_timeouts(Arc::downgrade(&tracker))));
    let ended = loop {
        let accepted = tokio::select! {
            biased;
            _ = shutdown.wait_for(|is_stopping| *is_stopping) => break Ok(()),
            accepted = listener.accept() => accepted,
        };
        let accepted = match accepted {
            Ok(accepted) => accepted,
            Err(error) => break Err(error),
        };
        let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else {
            gateway.metrics().connections_refused.inc();
            continue;
        };
        gateway.metrics().connections.inc();
        let (gateway, builder, tracked, present) = (Arc::clone(&gateway), Arc::clone(&builder), tracker.track(), present.clone());
        let Accepted { io, peer, worker, identity } = accepted;
        let task = async move {
            let client = Client::identify(gateway.device_verifier.as_ref(), identity.as_ref());
            connection((io, peer, client), &gateway, &builder, tracked).await;
            gateway.metrics().connections.dec();
            drop((slot, present));
        };
        worker.spawn(&*spawner, "gateway connection", Box::pin(task));
    };
    drop((listener, present));
    tracker.signal(Directive::Drain);
    if tokio::time::timeout(limits::DRAIN_MAX, all_closed.closed()).await.is_err() {
        tracker.signal(Directive::Close);
    }
    if tokio::time::timeout(Duration::from_secs(1), all_closed.closed()).await.is_err() {
        tracing::warn!(wait_s = limits::DRAIN_MAX.as_secs(), "device connections outlived the drain");
    }
    ended
}

/// Enforces timeouts until the tracker is dropped. A separate task, so that sweeping and accepting do not delay each other.
async fn enforce_timeouts(tracker: Weak<ConnectionTracker>) {
    let mut sweep = tokio::time::interval(limits::SWEEP_INTERVAL);
    // After a process stall, sockets must be read before their connections count as idle.
    sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        sweep.tick().await;
        match tracker.upgrade() {
            Some(tracker) => tracker.sweep(),
            None => return,
        }
    }
}

/// The protocol settings that every connection is served with.
fn connection_builder(executor: Executor) -> auto::Builder<Executor> {
    let mut builder = auto::Builder::new(executor);
    builder
        .http1()
        // The tracker enforces this timeout.
        .header_read_timeout(None)
        .max_buf_size(limits::HTTP1_HEAD_BYTES_MAX)
        .max_headers(limits::HTTP1_HEADERS_MAX)
        .keep_alive(true);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limits::HTTP2_STREAMS_MAX)
        .max_header_list_size(limits::HTTP2_HEADER_LIST_BYTES_MAX)
        .max_pending_accept_reset_streams(limits::HTTP2_PENDING_RESETS_MAX)
        .max_local_error_reset_streams(limits::HTTP2_LOCAL_RESETS_MAX)
        .max_send_buf_size(limits::HTTP2_SEND_BUFFER_BYTES_MAX)
        .keep_alive_interval(limits::HTTP2_PING_INTERVAL)
        .keep_alive_timeout(limits::HTTP2_PING_TIMEOUT);
    builder
}

/// Serves one connection to its end.
async fn connection(
    (io, peer, client): (Box<dyn Io>, SocketAddr, Client),
    gateway: &Arc<Gateway>,
    builder: &auto::Builder<Executor>,
    tracked: TrackedConnection,
) {
    let (io, protocol) = SniffedStream::new(io);
    // A reference count per connection: a shared one would bounce between cores.
    let gateway = Arc::new(Arc::clone(gateway));
    let service = service_fn(|mut request: Request<Incoming>| {
        client.authenticate(request.headers_mut());
        let (gateway, guard, request) = (Arc::clone(&gateway), tracked.begin(), prefetched_body::prefetch(request));
        async move {
            let mut response = gateway.handle(request).await;
            response.body_mut().track_download(guard);
            Ok::<_, Infallible>(response)
        }
    });
    let mut connection = pin!(builder.serve_connection(TokioIo::new(io), service));
    let (mut is_draining, mut is_known) = (false, false);
    let served = poll_fn(|cx| {
        match tracked.directive(cx) {
            Directive::Serve => {}
            Directive::Close => return Poll::Ready(Ok(())),
            // A graceful shutdown needs a protocol.
            Directive::Drain if protocol.get().is_none() => return Poll::Ready(Ok(())),
            Directive::Drain => {
                if !std::mem::replace(&mut is_draining, true) {
                    connection.as_mut().graceful_shutdown();
                }
            }
        }
        let polled = connection.as_mut().poll(cx);
        if !is_known && let Some(protocol) = protocol.get() {
            is_known = true;
            if *protocol == Protocol::Http2 {
                tracked.disable_idle_timeout();
            }
        }
        polled
    });
    let served = served.await;
    if protocol.get() == Some(&Protocol::Tls) {
        gateway.warn_about_tls(peer);
    }
    if let Err(error) = served {
        // Client disconnects and protocol errors are routine.
        tracing::debug!(%peer, %error, "device connection ended early");
    }
}
