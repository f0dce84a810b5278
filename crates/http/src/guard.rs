//! Protection against server-side request forgery: which addresses a configured URL may reach.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::IpNet;

/// Admits the allowed networks, and public addresses over HTTPS.
#[derive(Clone, Debug)]
pub struct Guard {
    /// Networks that may be reached even if they are private, and without TLS.
    pub allowed: Vec<IpNet>,
}

impl Guard {
    /// Reads the list `allow` of a configuration file.
    ///
    /// # Errors
    /// An entry is neither an address nor a network.
    pub fn parse(allow: &[String]) -> Result<Self, String> {
        let network = |text: &String| {
            let address = || text.parse::<IpAddr>().ok().map(IpNet::from);
            text.parse()
                .ok()
                .or_else(address)
                .ok_or_else(|| format!("allow: {text:?} must be an address or a network such as 10.1.0.0/16"))
        };
        Ok(Self { allowed: allow.iter().map(network).collect::<Result<_, _>>()? })
    }

    pub(crate) fn check(&self, address: IpAddr, is_https: bool) -> io::Result<()> {
        if self.allowed.iter().any(|network| network.contains(&address.to_canonical())) || is_https && is_public(address) {
            return Ok(());
        }
        let required = if is_https { "a public or allowed" } else { "an allowed" };
        Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("{address} is not {required} address")))
    }

    /// Drops the forbidden addresses of a name. Fails if that leaves none.
    pub(crate) fn filter(&self, mut addresses: Vec<SocketAddr>, is_https: bool) -> io::Result<Vec<SocketAddr>> {
        let first = addresses.first().map_or(Ok(()), |address| self.check(address.ip(), is_https));
        addresses.retain(|address| self.check(address.ip(), is_https).is_ok());
        if addresses.is_empty() {
            first?;
        }
        Ok(addresses)
    }
}

/// Whether an address is globally routable: not private, local, reserved or multicast.
fn is_public(address: IpAddr) -> bool {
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

    #[test]
    fn a_name_keeps_only_its_admitted_addresses() {
        let guard = Guard { allowed: vec!["10.1.0.0/16".parse().unwrap()] };
        let all @ [private, allowed, public] = ["10.2.0.1:0", "10.1.0.1:0", "1.1.1.1:0"].map(|text| text.parse().unwrap());
        assert_eq!(guard.filter(all.into(), true).unwrap(), [allowed, public]);
        assert_eq!(guard.filter(all.into(), false).unwrap(), [allowed]);
        assert!(guard.filter(vec![private], true).is_err());
    }
}
