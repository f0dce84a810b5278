//! The test network: a directed link between each pair of hosts, controlled by the nemesis.
//!
//! With sufficient privileges, each host is a network namespace and a user-space switch drops and delays packets: see
//! [`namespaces`]. Otherwise all hosts use loopback, with a TCP proxy in front of each peer listener, and client links cannot
//! fail.

pub mod dns;
pub mod namespaces;
pub mod sandbox;
mod switch;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tidegate_harness::link::Links;

use self::namespaces::Namespaces;

/// A host, counted from 1. The clients of the run are at host 0.
pub type Host = u8;

/// The host of the clients.
pub const CLIENTS: Host = 0;

/// First three octets of every host's address.
const NETWORK: [u8; 3] = [10, 77, 0];

/// The address of a host.
#[must_use]
pub fn address(host: Host, port: u16) -> SocketAddr {
    let [a, b, c] = NETWORK;
    SocketAddr::from((Ipv4Addr::new(a, b, c, host + 1), port))
}

/// The condition of a directed link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// All packets are dropped.
    pub is_cut: bool,
    /// Packet loss in parts per million.
    pub loss_ppm: u32,
    /// Fixed delay.
    pub delay: Duration,
    /// Maximum additional random delay per packet. Reorders packets.
    pub jitter: Duration,
}

impl Condition {
    /// A link that drops all packets.
    pub const CUT: Self = Self { is_cut: true, loss_ppm: 0, delay: Duration::ZERO, jitter: Duration::ZERO };

    /// Combines two conditions, taking the worse value of each field.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            is_cut: self.is_cut || other.is_cut,
            loss_ppm: self.loss_ppm.max(other.loss_ppm),
            delay: self.delay.max(other.delay),
            jitter: self.jitter.max(other.jitter),
        }
    }
}

/// Conditions by `(from, to)`. Absent links are healthy.
pub type Conditions = BTreeMap<(Host, Host), Condition>;

/// How the hosts are connected.
pub enum Network {
    /// One network namespace per host.
    Namespaces(Namespaces),
    /// Loopback, with a proxy in front of each peer listener.
    Loopback(Links),
}

impl Network {
    /// The DNS records. On loopback there are none.
    #[must_use]
    pub fn dns(&self) -> Option<&dns::Dns> {
        match self {
            Self::Namespaces(namespaces) => Some(&namespaces.dns),
            Self::Loopback(_) => None,
        }
    }

    /// Replaces all link conditions. Absent links are healthy.
    pub fn set(&self, conditions: &Conditions) {
        match self {
            Self::Namespaces(namespaces) => namespaces.set(conditions),
            Self::Loopback(links) => links.set(conditions.iter().map(|(link, condition)| {
                let quality = tidegate_harness::link::Quality {
                    is_cut: condition.is_cut,
                    delay: condition.delay + condition.jitter / 2,
                    loss_ppm: condition.loss_ppm,
                };
                ((u64::from(link.0), u64::from(link.1)), quality)
            })),
        }
    }
}
