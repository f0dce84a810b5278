//! A listener that runs a handshake on each new connection. Handshakes run concurrently, so a silent client blocks no others.

use std::io;
use std::net::SocketAddr;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use crate::net::{Accepted, Listener, NetFuture};

struct HandshakeListener<H, F> {
    inner: Box<dyn Listener>,
    handshake: H,
    pending: FuturesUnordered<F>,
    pending_max: usize,
}

/// Accepts the connections that `handshake` returns. While `pending_max` handshakes run, new connections wait in the backlog.
pub(crate) fn with_handshake<H, F>(inner: Box<dyn Listener>, pending_max: usize, handshake: H) -> Box<dyn Listener>
where
    H: FnMut(Accepted) -> F + Send + 'static,
    F: Future<Output = Option<Accepted>> + Send + 'static,
{
    Box::new(HandshakeListener { inner, handshake, pending: FuturesUnordered::new(), pending_max })
}

impl<H, F> Listener for HandshakeListener<H, F>
where
    H: FnMut(Accepted) -> F + Send + 'static,
    F: Future<Output = Option<Accepted>> + Send + 'static,
{
    fn accept(&mut self) -> NetFuture<'_, Accepted> {
        Box::pin(async move {
            loop {
                let has_capacity = self.pending.len() < self.pending_max;
                tokio::select! {
                    biased;
                    Some(finished) = self.pending.next() => if let Some(accepted) = finished { return Ok(accepted) },
                    accepted = self.inner.accept(), if has_capacity => self.pending.push((self.handshake)(accepted?)),
                }
            }
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}
