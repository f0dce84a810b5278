//! The tracker for peer-to-peer downloads within a site.
//!
//! A sharing device sends its site and address with each file request, and receives peers that have the file. It announces its
//! own copy with `HEAD`. The tracker is local and in memory; a device without peers downloads from the server.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};

use http::{HeaderMap, HeaderName};
use tokio::time::Instant;

use crate::limits::{PEER_TTL, PEERS_PER_FILE_MAX, PEERS_PER_RESPONSE_MAX, SHARED_FILES_MAX, SITE_BYTES_MAX};

/// Request header: `SITE ADDRESS:PORT`.
const SHARES: HeaderName = HeaderName::from_static("tidegate-shares");
/// Response header: `ADDRESS:PORT, ...`.
pub(crate) const PEERS_HEADER: HeaderName = HeaderName::from_static("tidegate-neighbours");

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

/// Peers that have a file, with the time of their announcement.
type Devices = VecDeque<(SocketAddr, Instant)>;

/// Peers by site and file SHA-256.
#[derive(Debug, Default)]
pub(crate) struct PeerTracker(Mutex<HashMap<(String, String), Devices>>);

impl PeerTracker {
    /// Records that a peer has a file.
    pub(crate) fn add(&self, sha256: &str, peer: Peer) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (peer.site, sha256.to_owned());
        if known.len() >= SHARED_FILES_MAX && !known.contains_key(&key) {
            known.retain(|_, devices| devices.back().is_some_and(|(_, announced_at)| announced_at.elapsed() < PEER_TTL));
            if known.len() >= SHARED_FILES_MAX {
                return;
            }
        }
        let devices = known.entry(key).or_default();
        devices.retain(|(address, _)| *address != peer.address);
        devices.push_back((peer.address, Instant::now()));
        if devices.len() > PEERS_PER_FILE_MAX {
            devices.pop_front();
        }
    }

    /// Other peers of the site that have the file, in round-robin order to spread the load.
    pub(crate) fn others(&self, sha256: &str, peer: &Peer) -> Vec<SocketAddr> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(devices) = known.get_mut(&(peer.site.clone(), sha256.to_owned())) else { return Vec::new() };
        devices.retain(|(_, announced_at)| announced_at.elapsed() < PEER_TTL);
        let others = devices.iter().map(|(address, _)| *address).filter(|address| *address != peer.address);
        let named: Vec<SocketAddr> = others.take(PEERS_PER_RESPONSE_MAX).collect();
        let count = named.len().min(devices.len());
        devices.rotate_left(count);
        named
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
        peers.add("f", first.clone());
        peers.add("f", elsewhere);
        assert_eq!(peers.others("f", &second), [first.address]);
        assert_eq!(peers.others("f", &first), [], "a device is not its own peer");
        assert_eq!(peers.others("g", &second), []);
        for number in 3..20 {
            peers.add("f", peer(&format!("shop 12 10.0.0.{number}:7420")).unwrap());
        }
        let named: Vec<_> = (0..2).flat_map(|_| peers.others("f", &second)).collect();
        assert_eq!(named.iter().collect::<std::collections::BTreeSet<_>>().len(), 2 * PEERS_PER_RESPONSE_MAX, "{named:?}");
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
