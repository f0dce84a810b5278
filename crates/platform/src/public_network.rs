//! Connections to addresses that somebody wrote down: to the public internet, and to what is allowed besides. A name is looked up
//! here, and the connection goes to the address that was judged, so that the name cannot mean another one in between.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;

use crate::net::{Io, Listener, NetFuture, Network};

/// See the module text.
pub struct PublicNetwork {
    inner: Arc<dyn Network>,
    allowed: Vec<IpNet>,
    /// Whether the public internet is refused, too.
    only_allowed: bool,
}

impl PublicNetwork {
    /// Connects to public addresses, and to those of the networks that are allowed.
    #[must_use]
    pub fn new(inner: Arc<dyn Network>, allowed: Vec<IpNet>) -> Self {
        Self { inner, allowed, only_allowed: false }
    }

    /// Connects to nothing but the networks that are allowed.
    #[must_use]
    pub fn of_allowed(inner: Arc<dyn Network>, allowed: Vec<IpNet>) -> Self {
        Self { inner, allowed, only_allowed: true }
    }

    fn admits(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.allowed.iter().any(|network| network.contains(&address)) || !self.only_allowed && is_public(address)
    }
}

impl Network for PublicNetwork {
    fn connect<'a>(&'a self, authority: &'a str) -> NetFuture<'a, Box<dyn Io>> {
        Box::pin(async move {
            let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
            for address in tokio::net::lookup_host(authority).await? {
                if !self.admits(address.ip()) {
                    let what = if self.only_allowed { "allowed" } else { "public or allowed" };
                    last = io::Error::new(io::ErrorKind::PermissionDenied, format!("{} is no {what} address", address.ip()));
                    continue;
                }
                match self.inner.connect(&address.to_string()).await {
                    Ok(io) => return Ok(io),
                    Err(error) => last = error,
                }
            }
            Err(last)
        })
    }

    fn listen(&self, addr: SocketAddr) -> NetFuture<'_, Box<dyn Listener>> {
        self.inner.listen(addr)
    }
}

/// Whether an address is globally routable: not private, local, reserved or multicast.
#[must_use]
pub fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [first, second, third, _] = address.octets();
    let is_shared = first == 100 && (64..128).contains(&second);
    let is_for_protocols = (first, second, third) == (192, 0, 0);
    let is_for_benchmarks = first == 198 && (18..20).contains(&second);
    !(first == 0
        || first >= 224
        || address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_documentation()
        || is_shared
        || is_for_protocols
        || is_for_benchmarks)
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    let parts = address.segments();
    let embedded = |high: u16, low: u16| Ipv4Addr::from(u32::from(high) << 16 | u32::from(low));
    match parts {
        // NAT64 and 6to4 embed an IPv4 address.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] => is_public_v4(embedded(high, low)),
        [0x2002, high, low, ..] => is_public_v4(embedded(high, low)),
        // Documentation and other special uses within the global range.
        [0x2001, 0xdb8, ..] | [0x3fff, 0..=0xfff, ..] | [0x2001, 0..=0x1ff, ..] => false,
        [first, ..] => (0x2000..0x4000).contains(&first),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::net::TcpNetwork;

    #[test]
    fn only_global_addresses_are_public() {
        let is = |text: &str| is_public(text.parse().unwrap());
        for public in
            ["1.1.1.1", "93.184.216.34", "172.32.0.1", "100.63.255.255", "2606:4700::1111", "::ffff:8.8.8.8", "64:ff9b::808:808"]
        {
            assert!(is(public), "{public}");
        }
        let others = [
            "0.0.0.0",
            "127.0.0.1",
            "127.9.9.9",
            "10.0.0.1",
            "172.16.0.1",
            "192.168.1.1",
            "169.254.169.254",
            "100.64.0.1",
            "192.0.0.8",
            "192.0.2.1",
            "198.18.0.1",
            "203.0.113.9",
            "224.0.0.1",
            "255.255.255.255",
            "::",
            "::1",
            "fe80::1",
            "fc00::1",
            "fd12::1",
            "ff02::1",
            "fec0::1",
            "2001:db8::1",
            "::ffff:127.0.0.1",
            "::ffff:10.0.0.1",
            "64:ff9b::a00:1",
            "2002:7f00:1::",
            "::127.0.0.1",
        ];
        for other in others {
            assert!(!is(other), "{other}");
        }
    }

    #[tokio::test]
    async fn a_name_is_judged_by_the_address_that_it_means() {
        let inner: Arc<dyn Network> = Arc::new(TcpNetwork);
        let mut listener = inner.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let authority = format!("localhost:{}", listener.local_addr().unwrap().port());
        let refused = PublicNetwork::new(Arc::clone(&inner), Vec::new()).connect(&authority).await.err().unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::PermissionDenied);
        assert!(refused.to_string().ends_with(" is no public or allowed address"), "{refused}");
        let allowed = PublicNetwork::of_allowed(inner, vec!["127.0.0.0/8".parse().unwrap()]);
        let (connected, _) = tokio::join!(allowed.connect(&authority), listener.accept());
        assert!(connected.is_ok());
    }
}
