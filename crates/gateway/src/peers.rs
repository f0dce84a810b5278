//! The tracker for peer-to-peer downloads within a site.
//!
//! A sharing device sends its site and address with each file request, and receives peers that have the file. It announces its
//! own copy with `HEAD`. The tracker is local and in memory; a device without peers downloads from the server.
//!
//! Devices that download a file at the same time form a tree in their order of arrival. Each is only told of earlier ones, so the
//! first downloads from the server and no two wait for each other.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};

use http::{HeaderMap, HeaderName};
use tokio::time::Instant;

use crate::limits::{
    DOWNLOADING_PEERS_MAX, PEER_FAN_OUT, PEER_TTL, PEERS_PER_FILE_MAX, PEERS_PER_RESPONSE_MAX, SHARED_FILES_MAX, SITE_BYTES_MAX,
};

/// Request header: `SITE ADDRESS:PORT`.
const SHARES: HeaderName = HeaderName::from_static("tidegate-shares");
/// Response header: `ADDRESS:PORT, ...`.
pub(crate) const PEERS_HEADER: HeaderName = HeaderName::from_static("tidegate-neighbours");
/// Request header: the device serves the file while it downloads it. Response header: earlier such devices, best first.
pub(crate) const DOWNLOADING_HEADER: HeaderName = HeaderName::from_static("tidegate-downloading");

/// A device that shares files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Peer {
    site: String,
    address: SocketAddr,
}

impl Peer {
    /// Parses the header. Only private addresses are accepted, so that devices cannot be directed to the internet or to loopback.
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let (site, address) = headers.get(SHARES)?.to_str().ok()?.trim().rsplit_once(' ')?;
        let address: SocketAddr = address.parse().ok()?;
        let is_private = match address.ip() {
            IpAddr::V4(ip) => ip.is_private(),
            IpAddr::V6(ip) => ip.is_unique_local(),
        };
        let is_site = (1..=SITE_BYTES_MAX).contains(&site.len());
        (is_private && is_site && address.port() > 0).then(|| Self { site: site.to_owned(), address })
    }
}

/// The peers of one site and file.
#[derive(Debug)]
struct Swarm {
    /// Peers that have the file, with the time of their announcement.
    complete: VecDeque<(SocketAddr, Instant)>,
    /// Peers that began to download it, in order of arrival.
    downloading: Vec<SocketAddr>,
    /// Peers that arrived when that list was full.
    overflow: usize,
    updated_at: Instant,
}

/// Peers by site and file SHA-256.
#[derive(Debug, Default)]
pub(crate) struct PeerTracker(Mutex<HashMap<(String, String), Swarm>>);

impl PeerTracker {
    /// Records that a peer has a file.
    pub(crate) fn add(&self, sha256: &str, peer: &Peer) {
        self.update(sha256, peer, |swarm| {
            swarm.complete.retain(|(address, _)| *address != peer.address);
            swarm.complete.push_back((peer.address, Instant::now()));
            if swarm.complete.len() > PEERS_PER_FILE_MAX {
                swarm.complete.pop_front();
            }
        });
    }

    /// Records that a peer downloads a file, and returns its sources: its ancestors in the tree, then the first arrivals.
    pub(crate) fn join(&self, sha256: &str, peer: &Peer) -> Vec<SocketAddr> {
        let sources = self.update(sha256, peer, |Swarm { downloading, overflow, .. }| {
            let position = downloading.iter().position(|address| *address == peer.address).unwrap_or_else(|| {
                if downloading.len() < DOWNLOADING_PEERS_MAX {
                    downloading.push(peer.address);
                    return downloading.len() - 1;
                }
                *overflow += 1;
                DOWNLOADING_PEERS_MAX + *overflow % (DOWNLOADING_PEERS_MAX * (PEER_FAN_OUT - 1))
            });
            let parent = |child: &usize| Some(child.checked_sub(1)? / PEER_FAN_OUT);
            let mut sources: Vec<usize> = std::iter::successors(parent(&position), parent).collect();
            let first: Vec<usize> = (0..position.min(PEERS_PER_RESPONSE_MAX)).filter(|first| !sources.contains(first)).collect();
            sources.extend(first);
            sources.into_iter().map(|source| downloading[source]).collect()
        });
        sources.unwrap_or_default()
    }

    /// Other peers of the site that have the file, in round-robin order to spread the load.
    pub(crate) fn others(&self, sha256: &str, peer: &Peer) -> Vec<SocketAddr> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(Swarm { complete, .. }) = known.get_mut(&(peer.site.clone(), sha256.to_owned())) else { return Vec::new() };
        complete.retain(|(_, announced_at)| announced_at.elapsed() < PEER_TTL);
        let others = complete.iter().map(|(address, _)| *address).filter(|address| *address != peer.address);
        let named: Vec<SocketAddr> = others.take(PEERS_PER_RESPONSE_MAX).collect();
        let count = named.len().min(complete.len());
        complete.rotate_left(count);
        named
    }

    /// Changes the peers of a site and file; `None` if the tracker is full.
    fn update<T>(&self, sha256: &str, peer: &Peer, change: impl FnOnce(&mut Swarm) -> T) -> Option<T> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (peer.site.clone(), sha256.to_owned());
        if known.len() >= SHARED_FILES_MAX && !known.contains_key(&key) {
            known.retain(|_, swarm| swarm.updated_at.elapsed() < PEER_TTL);
            if known.len() >= SHARED_FILES_MAX {
                return None;
            }
        }
        let empty = || Swarm { complete: VecDeque::new(), downloading: Vec::new(), overflow: 0, updated_at: Instant::now() };
        let swarm = known.entry(key).or_insert_with(empty);
        if std::mem::replace(&mut swarm.updated_at, Instant::now()).elapsed() >= PEER_TTL {
            *swarm = empty();
        }
        Some(change(swarm))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn peer(text: &str) -> Option<Peer> {
        let mut headers = HeaderMap::new();
        headers.insert(SHARES, HeaderValue::from_str(text).unwrap());
        Peer::of(&headers)
    }

    #[test]
    fn devices_of_a_site_discover_each_other() {
        let peers = PeerTracker::default();
        let [first, second, elsewhere] =
            ["shop 12 10.0.0.1:7420", "shop 12 10.0.0.2:7420", "shop 13 10.0.0.3:7420"].map(|text| peer(text).unwrap());
        peers.add("f", &first);
        peers.add("f", &elsewhere);
        assert_eq!(peers.others("f", &second), [first.address]);
        assert_eq!(peers.others("f", &first), [], "a device is not its own peer");
        assert_eq!(peers.others("g", &second), []);
        for number in 3..20 {
            peers.add("f", &peer(&format!("shop 12 10.0.0.{number}:7420")).unwrap());
        }
        let named: Vec<_> = (0..2).flat_map(|_| peers.others("f", &second)).collect();
        assert_eq!(named.iter().collect::<std::collections::BTreeSet<_>>().len(), 2 * PEERS_PER_RESPONSE_MAX, "{named:?}");
    }

    #[test]
    fn only_the_first_of_many_concurrent_downloads_has_no_source() {
        let tracker = PeerTracker::default();
        let peers: Vec<Peer> = (1..=500).map(|port| peer(&format!("shop 10.0.0.1:{port}")).unwrap()).collect();
        let mut supplied = HashMap::<SocketAddr, usize>::new();
        for (position, peer) in peers.iter().enumerate() {
            let sources = tracker.join("f", peer);
            assert_eq!(sources.is_empty(), position == 0);
            assert!(sources.iter().all(|source| source.port() < peer.address.port()), "a cycle is possible: {sources:?}");
            if position < DOWNLOADING_PEERS_MAX {
                assert_eq!(tracker.join("f", peer), sources, "a retry keeps its position");
            }
            sources.first().into_iter().for_each(|source| *supplied.entry(*source).or_default() += 1);
        }
        assert!(supplied.values().all(|count| *count <= 4 * PEER_FAN_OUT), "{supplied:?}");
    }

    #[test]
    fn only_private_addresses_are_accepted() {
        for bad in [
            "shop 8.8.8.8:80",
            "shop 127.0.0.1:80",
            "shop 169.254.169.254:80",
            "shop [::1]:80",
            "shop [fe80::1]:80",
            "shop [2001:db8::1]:80",
            "shop example.com:80",
            "10.0.0.1:80",
            " 10.0.0.1:80",
            "shop 10.0.0.1:0",
        ] {
            assert_eq!(peer(bad), None, "{bad}");
        }
        assert!(peer("shop [fd00::1]:80").is_some());
        assert_eq!(peer(&format!("{} 10.0.0.1:80", "x".repeat(SITE_BYTES_MAX + 1))), None);
    }
}
