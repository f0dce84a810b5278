//! The accept loop.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tidegate_platform::{Io, Listener};
use tokio::sync::{Semaphore, watch};

use crate::limits::{CONNECTIONS_MAX, READ_TIMEOUT};
use crate::options::Console;
use crate::routes;

impl Console {
    /// Serves until `stop` turns true and running requests have ended. Fails if the listener does.
    pub fn serve(self, mut listener: Box<dyn Listener>, stop: watch::Receiver<bool>) -> BoxFuture<'static, std::io::Result<()>> {
        let (console, slots) = (Arc::new(self), Arc::new(Semaphore::new(CONNECTIONS_MAX)));
        Box::pin(async move {
            loop {
                let (slot, accepted) = tokio::select! {
                    () = stopped(stop.clone()) => break,
                    next = async { (Arc::clone(&slots).acquire_owned().await, listener.accept().await) } => next,
                };
                let task = connection(Arc::clone(&console), accepted?.io, stop.clone()).map(|()| drop(slot));
                console.platform.spawner.spawn("console connection", Box::pin(task));
            }
            drop(listener);
            drop(slots.acquire_many(CONNECTIONS_MAX as u32).await);
            Ok(())
        })
    }
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    drop(stop.wait_for(|is_stopping| *is_stopping).await);
}

async fn connection(console: Arc<Console>, io: Box<dyn Io>, stop: watch::Receiver<bool>) {
    let service = hyper::service::service_fn(move |request| {
        routes::respond(Arc::clone(&console), request).map(Ok::<_, Infallible>).boxed()
    });
    let mut builder = http1::Builder::new();
    let mut connection =
        pin!(builder.timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT).serve_connection(TokioIo::new(io), service));
    let result = tokio::select! {
        result = connection.as_mut() => result,
        () = stopped(stop) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "console connection ended early");
    }
}
