//! Network faults between nodes: a TCP proxy in front of each peer listener, controlled per direction.
//!
//! A cut direction drops data silently, and its connections stay open. A direction can also have latency or loss. The proxy finds
//! the source node from the owner of the socket, so the product needs no test-only setting.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::socket_owner;

/// A direction between two nodes, by id.
pub type Direction = (u64, u64);

/// The condition of one direction. The default is a perfect link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quality {
    /// Nothing arrives.
    pub is_cut: bool,
    /// Added latency.
    pub delay: Duration,
    /// Chunks per million that are lost and retransmitted.
    pub loss_ppm: u32,
}

impl Quality {
    const CUT: Self = Self { is_cut: true, delay: Duration::ZERO, loss_ppm: 0 };
}

/// The delay of a lost chunk: TCP's minimum retransmission timeout.
const RETRANSMIT_DELAY: Duration = Duration::from_millis(200);

/// The impaired directions.
type Qualities = BTreeMap<Direction, Quality>;

fn is_cut(qualities: &Qualities, direction: Direction) -> bool {
    qualities.get(&direction).is_some_and(|quality| quality.is_cut)
}

/// All links of a cluster.
#[derive(Clone, Default)]
pub struct Links {
    pids: Arc<Mutex<BTreeMap<u64, u32>>>,
    qualities: Arc<watch::Sender<Qualities>>,
}

impl Links {
    /// Records the process id of a node.
    pub fn set_pid(&self, node: u64, pid: u32) {
        self.pids.lock().expect("no panic under this lock").insert(node, pid);
    }

    /// Starts a proxy for `target`, the peer listener of `node`, and returns the address to advertise.
    pub async fn open(&self, node: u64, target: SocketAddr) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let address = listener.local_addr().expect("a bound listener has an address");
        let links = self.clone();
        tokio::spawn(async move {
            while let Ok((client, from)) = listener.accept().await {
                let links = links.clone();
                tokio::spawn(async move { links.forward(client, from, node, target).await });
            }
        });
        address
    }

    /// Drops all traffic in this direction.
    pub fn cut(&self, direction: Direction) {
        self.qualities.send_modify(|qualities| {
            qualities.insert(direction, Quality::CUT);
        });
    }

    /// Cuts `node` off from all `others`, both ways.
    pub fn isolate(&self, node: u64, others: impl IntoIterator<Item = u64>) {
        self.qualities.send_modify(|qualities| {
            for other in others.into_iter().filter(|other| *other != node) {
                qualities.extend([((node, other), Quality::CUT), ((other, node), Quality::CUT)]);
            }
        });
    }

    /// Restores all links. Connections that lost bytes are closed, as TCP would eventually reset them.
    pub fn heal(&self) {
        self.set([]);
    }

    /// Sets all directions at once. Those that are not listed are restored.
    pub fn set(&self, qualities: impl IntoIterator<Item = (Direction, Quality)>) {
        self.qualities.send_replace(qualities.into_iter().collect());
    }

    async fn forward(&self, client: TcpStream, from: SocketAddr, to_node: u64, target: SocketAddr) {
        let Ok(server) = TcpStream::connect(target).await else { return };
        let (links, to) = (self.clone(), client.local_addr());
        let Ok(Some(from_node)) = tokio::task::spawn_blocking(move || links.owner_of(from, to.ok()?)).await else {
            // A killed node can leave a connection without an owner. While all nodes run, that is unexpected.
            if self.all_run() {
                crate::report::line(format!("closed a connection to node {to_node} from {from}, which no node owns"));
            }
            return;
        };
        client.set_nodelay(true).ok();
        server.set_nodelay(true).ok();
        let (client_read, client_write) = client.into_split();
        let (server_read, server_write) = server.into_split();
        let outbound = self.pump(client_read, server_write, (from_node, to_node));
        let inbound = self.pump(server_read, client_write, (to_node, from_node));
        // When one direction closes, so does the other.
        tokio::select! {
            () = outbound => {}
            () = inbound => {}
        }
    }

    async fn pump(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf, direction: Direction) {
        let mut qualities = self.qualities.subscribe();
        let mut buffer = vec![0; 64 * 1024];
        let (mut has_lost_bytes, mut loss) = (false, 0);
        loop {
            tokio::select! {
                read = from.read(&mut buffer) => match read {
                    Ok(count) if count > 0 => {
                        let quality = qualities.borrow_and_update().get(&direction).copied().unwrap_or_default();
                        if quality.is_cut {
                            has_lost_bytes = true;
                            continue;
                        }
                        let wait = quality.delay + lost(&mut loss, quality.loss_ppm);
                        if !wait.is_zero() {
                            tokio::time::sleep_until(tokio::time::Instant::now() + wait).await;
                        }
                        if has_lost_bytes || to.write_all(&buffer[..count]).await.is_err() {
                            return;
                        }
                    }
                    Ok(_) | Err(_) => {
                        // A cut also drops the FIN.
                        qualities.wait_for(|qualities| !is_cut(qualities, direction)).await.ok();
                        return;
                    }
                },
                changed = qualities.changed() => {
                    if changed.is_err() || (has_lost_bytes && !is_cut(&qualities.borrow(), direction)) {
                        return;
                    }
                }
            }
        }
    }

    fn all_run(&self) -> bool {
        let pids = self.pids.lock().expect("no panic under this lock");
        pids.values().all(|pid| std::path::Path::new(&format!("/proc/{pid}")).exists())
    }

    /// The node whose process owns the socket of the connection between these two addresses.
    fn owner_of(&self, local: SocketAddr, remote: SocketAddr) -> Option<u64> {
        let inode = socket_owner::inode(local, remote)?;
        let pids = self.pids.lock().expect("no panic under this lock").clone();
        pids.into_iter().find(|(_, pid)| socket_owner::is_owner(*pid, inode)).map(|(node, _)| node)
    }
}

/// The delay that loss adds to a chunk. Losses are evenly spaced; `loss` accumulates `ppm` between them.
fn lost(loss: &mut u32, ppm: u32) -> Duration {
    *loss += ppm;
    if *loss < 1_000_000 {
        return Duration::ZERO;
    }
    *loss -= 1_000_000;
    RETRANSMIT_DELAY
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_delays_the_given_share_of_chunks() {
        let mut loss = 0;
        let delayed = (0..1_000).filter(|_| !lost(&mut loss, 50_000).is_zero()).count();
        assert_eq!(delayed, 50);
    }
}
