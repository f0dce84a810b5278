//! Rolling restart or upgrade: stops each node with SIGTERM, restarts it, and waits until it is ready.

use std::collections::{BTreeSet, VecDeque};

use rustix::process::Signal;
use tidegate_harness::process::Build;

use crate::cluster::Cluster;
use crate::network::Host;

/// A rolling restart in progress.
pub struct Rolling {
    left: VecDeque<Host>,
    current: Option<(Host, Phase)>,
    newer: Option<Build>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Stopping,
    Starting,
}

impl Rolling {
    /// Restarts `nodes` in order, with the build `newer` if given.
    #[must_use]
    pub fn new(nodes: Vec<Host>, newer: Option<Build>) -> Self {
        Self { left: nodes.into(), current: None, newer }
    }

    /// Whether all nodes have been restarted.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.left.is_empty() && self.current.is_none()
    }

    /// Whether the rolling restart is stopping this node.
    #[must_use]
    pub fn has_stopped(&self, host: Host) -> bool {
        self.current == Some((host, Phase::Stopping))
    }

    /// Advances without blocking. Returns the node that it started, if any.
    pub fn advance(&mut self, cluster: &mut Cluster, starting: &BTreeSet<Host>) -> Option<Host> {
        match self.current {
            // Proceed only when all nodes are ready.
            None if starting.is_empty() => {
                let host = self.left.pop_front()?;
                // Another fault may have killed or removed it.
                let node = cluster.node(host).filter(|node| node.pid().is_some())?;
                node.signal(Signal::TERM);
                // A suspended process receives the signal when it resumes.
                self.current = Some((host, Phase::Stopping));
                None
            }
            None => None,
            Some((host, Phase::Stopping)) => {
                let Some(node) = cluster.node(host) else {
                    self.current = None;
                    return None;
                };
                node.has_ended();
                if node.pid().is_some() {
                    return None;
                }
                if let Some(newer) = self.newer {
                    node.set_build(newer);
                }
                cluster.start_node(host);
                self.current = Some((host, Phase::Starting));
                Some(host)
            }
            Some((host, Phase::Starting)) => {
                if !starting.contains(&host) {
                    self.current = None;
                }
                None
            }
        }
    }
}
