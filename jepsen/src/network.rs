//! The network of a run: every host can reach every other one through a link for each direction, whose condition the nemesis
//! sets.
//!
//! With the rights for it, each host is a network namespace of its own, and every packet passes a switch of ours, which
//! drops and delays packets as a network does: see [`namespaces`]. Without them everything is on loopback, with a proxy of
//! TCP streams before every peer listener; then links between clients and nodes are always good.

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

/// Where the clients are.
pub const CLIENTS: Host = 0;

/// First three parts of every host's address.
const NETWORK: [u8; 3] = [10, 77, 0];

/// The address of a host.
#[must_use]
pub fn address(host: Host, port: u16) -> SocketAddr {
    let [a, b, c] = NETWORK;
    SocketAddr::from((Ipv4Addr::new(a, b, c, host + 1), port))
}

/// What happens to what is sent from one host to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// Nothing arrives.
    pub is_cut: bool,
    /// So many packets in a million are lost.
    pub loss_ppm: u32,
    /// It arrives so much later.
    pub delay: Duration,
    /// And up to so much later than that, each packet for itself: they overtake each other.
    pub jitter: Duration,
}

impl Condition {
    /// Nothing arrives.
    pub const CUT: Self = Self { is_cut: true, loss_ppm: 0, delay: Duration::ZERO, jitter: Duration::ZERO };

    /// Two causes at once: each takes its part.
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

/// Conditions of links that are not simply good.
pub type Conditions = BTreeMap<(Host, Host), Condition>;

/// How the hosts are connected.
pub enum Network {
    /// Hosts of their own.
    Namespaces(Namespaces),
    /// Loopback, and a proxy before every peer listener. Hosts are nodes by their ids.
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

    /// Sets all links at once; those that are not named are good.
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
