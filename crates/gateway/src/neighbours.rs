//! The tracker for peer-to-peer downloads within a site.
//!
//! A sharing device sends its site and address with each file request, and receives peers that have the file. It announces its
//! own copy with `HEAD`. The tracker is local and in memory; a device without peers downloads from the server.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};

use http::{HeaderMap, HeaderName};
use tokio::time::Instant;

use crate::limits::{NEIGHBOUR_AGE_MAX, NEIGHBOURS_KNOWN_MAX, NEIGHBOURS_NAMED_MAX, NEIGHBOURS_OF_FILE_MAX, SITE_BYTES_MAX};

/// Request header: `SITE ADDRESS:PORT`.
const SHARES: HeaderName = HeaderName::from_static("tidegate-shares");
/// Response header: `ADDRESS:PORT, ...`.
pub(crate) const NEIGHBOURS: HeaderName = HeaderName::from_static("tidegate-neighbours");

/// A device that shares files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sharing {
    site: String,
    address: SocketAddr,
}

impl Sharing {
    /// Parses the header. Only private addresses are accepted, so that devices cannot be directed to the internet or to loopback.
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let (site, address) = headers.get(SHARES)?.to_str().ok()?.trim().rsplit_once(' ')?;
        let address: SocketAddr = address.parse().ok()?;
        let is_near = match address.ip() {
            IpAddr::V4(ip) => ip.is_private(),
            IpAddr::V6(ip) => ip.is_unique_local(),
        };
        let is_site = (1..=SITE_BYTES_MAX).contains(&site.len());
        (is_near && is_site && address.port() > 0).then(|| Self { site: site.to_owned(), address })
    }
}

/// Peers that have a file, with the time of their announcement.
type Devices = VecDeque<(SocketAddr, Instant)>;

/// Peers by site and file SHA-256.
#[derive(Debug, Default)]
pub(crate) struct Neighbours(Mutex<HashMap<(String, String), Devices>>);

impl Neighbours {
    /// Records that a peer has a file.
    pub(crate) fn add(&self, sha256: &str, sharing: Sharing) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (sharing.site, sha256.to_owned());
        if known.len() >= NEIGHBOURS_KNOWN_MAX && !known.contains_key(&key) {
            known.retain(|_, devices| devices.back().is_some_and(|(_, said)| said.elapsed() < NEIGHBOUR_AGE_MAX));
            if known.len() >= NEIGHBOURS_KNOWN_MAX {
                return;
            }
        }
        let devices = known.entry(key).or_default();
        devices.retain(|(address, _)| *address != sharing.address);
        devices.push_back((sharing.address, Instant::now()));
        if devices.len() > NEIGHBOURS_OF_FILE_MAX {
            devices.pop_front();
        }
    }

    /// Other peers of the site that have the file, in round-robin order to spread the load.
    pub(crate) fn others(&self, sha256: &str, sharing: &Sharing) -> Vec<SocketAddr> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(devices) = known.get_mut(&(sharing.site.clone(), sha256.to_owned())) else { return Vec::new() };
        devices.retain(|(_, said)| said.elapsed() < NEIGHBOUR_AGE_MAX);
        let others = devices.iter().map(|(address, _)| *address).filter(|address| *address != sharing.address);
        let named: Vec<SocketAddr> = others.take(NEIGHBOURS_NAMED_MAX).collect();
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

    fn sharing(text: &str) -> Option<Sharing> {
        let mut headers = HeaderMap::new();
        headers.insert(SHARES, HeaderValue::from_str(text).unwrap());
        Sharing::of(&headers)
    }

    #[test]
    fn devices_of_a_site_hear_of_each_other() {
        let neighbours = Neighbours::default();
        let [first, second, elsewhere] =
            ["shop 12 10.0.0.1:7420", "shop 12 10.0.0.2:7420", "shop 13 10.0.0.3:7420"].map(|text| sharing(text).unwrap());
        neighbours.add("f", first.clone());
        neighbours.add("f", elsewhere);
        assert_eq!(neighbours.others("f", &second), [first.address]);
        assert_eq!(neighbours.others("f", &first), [], "nobody is sent to himself");
        assert_eq!(neighbours.others("g", &second), []);
        for number in 3..20 {
            neighbours.add("f", sharing(&format!("shop 12 10.0.0.{number}:7420")).unwrap());
        }
        let named: Vec<_> = (0..2).flat_map(|_| neighbours.others("f", &second)).collect();
        assert_eq!(named.iter().collect::<std::collections::BTreeSet<_>>().len(), 2 * NEIGHBOURS_NAMED_MAX, "{named:?}");
    }

    #[test]
    fn nobody_is_sent_out_of_the_site() {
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
            assert_eq!(sharing(bad), None, "{bad}");
        }
        assert!(sharing("shop [fd00::1]:80").is_some());
        assert_eq!(sharing(&format!("{} 10.0.0.1:80", "x".repeat(SITE_BYTES_MAX + 1))), None);
    }
}
