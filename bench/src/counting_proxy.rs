//! A TCP proxy that counts bytes. The counts include HTTP/2 framing, but not TLS or packet headers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Context as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// Bytes transferred.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// To the client.
    pub down: u64,
    /// To the server.
    pub up: u64,
}

impl Traffic {
    /// The traffic since `before`.
    pub fn since(self, before: Self) -> Self {
        Self { down: self.down - before.down, up: self.up - before.up }
    }
}

#[derive(Default)]
struct Counters {
    down: AtomicU64,
    up: AtomicU64,
}

/// A running proxy. Dropping it stops the listener, but not the open connections.
pub struct CountingProxy {
    /// Its listen address.
    pub address: String,
    counters: Arc<Counters>,
    accepting: JoinHandle<()>,
}

impl CountingProxy {
    /// Listens on a free loopback port and forwards connections to `target`.
    pub async fn start(target: &str) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.context("loopback has no free port")?;
        let address = listener.local_addr()?.to_string();
        let counters = Arc::new(Counters::default());
        let (counting, target) = (Arc::clone(&counters), target.to_owned());
        let accepting = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let (counting, target) = (Arc::clone(&counting), target.clone());
                tokio::spawn(async move {
                    // If the target is down, the client's connection closes.
                    if let Ok(server) = TcpStream::connect(target).await {
                        forward(client, server, &counting).await;
                    }
                });
            }
        });
        Ok(Self { address, counters, accepting })
    }

    /// The traffic so far, over all connections.
    pub fn traffic(&self) -> Traffic {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Traffic { down: read(&self.counters.down), up: read(&self.counters.up) }
    }
}

impl Drop for CountingProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn forward(client: TcpStream, server: TcpStream, counters: &Counters) {
    client.set_nodelay(true).ok();
    server.set_nodelay(true).ok();
    let (client_read, client_write) = client.into_split();
    let (server_read, server_write) = server.into_split();
    tokio::select! {
        () = pump(client_read, server_write, &counters.up) => {}
        () = pump(server_read, client_write, &counters.down) => {}
    }
}

/// Counts bytes before forwarding them, so that the counter is current once their effect is visible.
async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, counter: &AtomicU64) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        counter.fetch_add(count as u64, Ordering::Relaxed);
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bytes_are_forwarded_and_counted_per_direction() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = CountingProxy::start(&listener.local_addr().unwrap().to_string()).await.unwrap();
        let mut client = TcpStream::connect(&proxy.address).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        client.write_all(&[1; 300]).await.unwrap();
        let mut received = vec![0; 300];
        server.read_exact(&mut received).await.unwrap();
        assert_eq!((received, proxy.traffic()), (vec![1; 300], Traffic { down: 0, up: 300 }));
        let before = proxy.traffic();
        server.write_all(&[2; 70_000]).await.unwrap();
        let mut received = vec![0; 70_000];
        client.read_exact(&mut received).await.unwrap();
        assert_eq!(proxy.traffic().since(before), Traffic { down: 70_000, up: 0 });
    }
}
