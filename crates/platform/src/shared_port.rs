//! Multiplexes two services on one port, so that the second needs no address or certificate of its own.
//!
//! Connections to the second service start with a marker, inside TLS.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;

use crate::handshake::with_handshake;
use crate::limits::{MARKED_CONNECTIONS_MAX, MARKER_TIMEOUT};
use crate::net::{Accepted, Io, Listener, NetFuture, Network};
use crate::rewind::Rewind;

/// What a connection to the second service begins with. HTTP/2 begins with `PRI * HTTP/2.0`.
const MARK: [u8; 8] = *b"SECOND/1";

/// The networks of the two services. The first one has to listen before the second one can.
#[must_use]
pub fn share(network: Arc<dyn Network>) -> (Arc<dyn Network>, Arc<dyn Network>) {
    let marked = Arc::new(Mutex::new(None));
    let first = First { network: Arc::clone(&network), marked: Arc::clone(&marked) };
    (Arc::new(first), Arc::new(Second { network, marked }))
}

/// The second service's listener. The service may restart, and listen again.
type Marked = Arc<Mutex<Option<MarkedListener>>>;

struct First {
    network: Arc<dyn Network>,
    marked: Marked,
}

impl Network for First {
    fn connect<'a>(&'a self, authority: &'a str) -> NetFuture<'a, Box<dyn Io>> {
        self.network.connect(authority)
    }

    fn listen(&self, addr: SocketAddr) -> NetFuture<'_, Box<dyn Listener>> {
        Box::pin(async move {
            let listener = self.network.listen(addr).await?;
            let (sender, accepted) = mpsc::channel(MARKED_CONNECTIONS_MAX);
            let second = MarkedListener { accepted: Arc::new(accepted.into()), local_addr: listener.local_addr()? };
            *self.marked.lock().expect("no panic happens under this lock") = Some(second);
            Ok(with_handshake(listener, MARKED_CONNECTIONS_MAX, move |accepted| demultiplex(accepted, sender.clone())))
        })
    }
}

struct Second {
    network: Arc<dyn Network>,
    marked: Marked,
}

impl Network for Second {
    fn connect<'a>(&'a self, authority: &'a str) -> NetFuture<'a, Box<dyn Io>> {
        Box::pin(async move {
            let mut io = self.network.connect(authority).await?;
            io.write_all(&MARK).await?;
            io.flush().await?;
            Ok(io)
        })
    }

    fn listen(&self, _addr: SocketAddr) -> NetFuture<'_, Box<dyn Listener>> {
        let listener = self.marked.lock().expect("no panic happens under this lock").clone();
        Box::pin(async move {
            let listener = listener.ok_or_else(|| io::Error::other("the first service does not listen on the shared port"))?;
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }
}

/// Returns a connection to the first service, and passes one to the second service on to `marked`.
async fn demultiplex(mut accepted: Accepted, marked: mpsc::Sender<Accepted>) -> Option<Accepted> {
    let mut prefix = [0; MARK.len()];
    tokio::time::timeout(MARKER_TIMEOUT, accepted.io.read_exact(&mut prefix)).await.ok()?.ok()?;
    if prefix == MARK {
        // Dropped if the queue is full; the peer reconnects.
        drop(marked.try_send(accepted));
        return None;
    }
    Some(Accepted { io: Box::new(Rewind { prefix: prefix.to_vec(), io: accepted.io }), ..accepted })
}

/// The listener of the second service. It accepts while the first one does.
#[derive(Clone)]
struct MarkedListener {
    accepted: Arc<tokio::sync::Mutex<mpsc::Receiver<Accepted>>>,
    local_addr: SocketAddr,
}

impl Listener for MarkedListener {
    fn accept(&mut self) -> NetFuture<'_, Accepted> {
        Box::pin(async move {
            match self.accepted.lock().await.recv().await {
                Some(accepted) => Ok(accepted),
                // The first listener is gone, so the process is exiting.
                None => std::future::pending().await,
            }
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local_addr)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::net::TcpNetwork;

    async fn listeners() -> (Arc<dyn Network>, Arc<dyn Network>, Box<dyn Listener>, Box<dyn Listener>, String) {
        let (first, second) = share(Arc::new(TcpNetwork));
        let any = "127.0.0.1:0".parse().unwrap();
        assert!(second.listen(any).await.is_err(), "there is no port yet");
        let of_first = first.listen(any).await.unwrap();
        drop(second.listen(any).await.unwrap());
        let of_second = second.listen(any).await.unwrap();
        let addr = of_first.local_addr().unwrap();
        assert_eq!(of_second.local_addr().unwrap(), addr);
        (first, second, of_first, of_second, addr.to_string())
    }

    async fn respond(mut accepted: Accepted, wanted: &[u8], response: &[u8]) {
        let mut received = vec![0; wanted.len()];
        accepted.io.read_exact(&mut received).await.unwrap();
        assert_eq!(received, wanted);
        accepted.io.write_all(response).await.unwrap();
    }

    async fn send(mut io: Box<dyn Io>, request: &[u8]) -> [u8; 3] {
        for part in request.chunks(3) {
            io.write_all(part).await.unwrap();
        }
        let mut response = [0; 3];
        io.read_exact(&mut response).await.unwrap();
        response
    }

    #[tokio::test]
    async fn each_service_receives_its_own_connections_intact() {
        let (first, second, mut of_first, mut of_second, addr) = listeners().await;
        // A silent connection blocks no others.
        let _silent = first.connect(&addr).await.unwrap();
        // Connections are classified while the first service accepts.
        let one = async {
            respond(of_first.accept().await.unwrap(), b"PRI * HTTP/2.0", b"one").await;
            of_first.accept().await
        };
        let two = async {
            respond(of_second.accept().await.unwrap(), b"PRI * HTTP/2.0", b"two").await;
            of_second.accept().await
        };
        let ask = async {
            let two = send(second.connect(&addr).await.unwrap(), b"PRI * HTTP/2.0");
            let one = send(first.connect(&addr).await.unwrap(), b"PRI * HTTP/2.0");
            assert_eq!(tokio::join!(one, two), (*b"one", *b"two"));
        };
        tokio::select! {
            _ = async { tokio::join!(one, two) } => unreachable!("nobody else connects"),
            () = ask => {}
        }
    }
}
