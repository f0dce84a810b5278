//! The links between nodes: one TCP proxy before each node's peer listener, and a switch for every direction.
//!
//! A cut direction swallows what is sent and refuses nothing, as a network does that drops packets: connections stay
//! open and silent. A direction can also be slow, or lossy. Who opened a connection is found by the socket's owner in /proc, so that the product needs no
//! test-only setting to have every directed link of its own.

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
    /// Tells which process is which node.
    pub fn set_pid(&self, node: u64, pid: u32) {
        self.pids.lock().expect("no panic under this lock").insert(node, pid);
    }

    /// Puts a proxy before `target`, the peer listener of `node`; returns the address to advertise instead.
    pub async fn open(&self, node: u64, target: SocketAddr) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let address = listener.local_addr().expect("a bound listener has an address");
        let links = self.clone();
        tokio::spawn(async move {
            while let Ok((near, from)) = listener.accept().await {
                let links = links.clone();
                tokio::spawn(async move { links.carry(near, from, node, target).await });
            }
        });
        address
    }

    /// From now on nothing passes in this direction.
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

    /// Everything passes again. Connections that lost bytes are closed, as a real one would be reset in the end.
    pub fn heal(&self) {
        self.set([]);
    }

    /// Sets all directions at once; those that are not named are good.
    pub fn set(&self, qualities: impl IntoIterator<Item = (Direction, Quality)>) {
        self.qualities.send_replace(qualities.into_iter().collect());
    }

    async fn carry(&self, near: TcpStream, from: SocketAddr, to_node: u64, target: SocketAddr) {
        let Ok(far) = TcpStream::connect(target).await else { return };
        let (links, to) = (self.clone(), near.local_addr());
        let Ok(Some(from_node)) = tokio::task::spawn_blocking(move || links.owner_of(from, to.ok()?)).await else {
            // A node that has just been killed may leave one behind; while all of them run there is none.
            if self.all_run() {
                crate::report::line(format!("a connection to node {to_node} from {from}, which is no node's, was closed"));
            }
            return;
        };
        near.set_nodelay(true).ok();
        far.set_nodelay(true).ok();
        let (near_read, near_write) = near.into_split();
        let (far_read, far_write) = far.into_split();
        let there = self.pump(near_read, far_write, (from_node, to_node));
        let back = self.pump(far_read, near_write, (to_node, from_node));
        // A direction that lost bytes ends with the heal, and takes the other with it.
        tokio::select! {
            () = there => {}
            () = back => {}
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
                        // The end of a stream is lost in a cut like everything else.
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
    fn so_many_pieces_in_a_million_are_held_up() {
        let mut loss = 0;
        let held_up = (0..1_000).filter(|_| !lost(&mut loss, 50_000).is_zero()).count();
        assert_eq!(held_up, 50);
    }
}
