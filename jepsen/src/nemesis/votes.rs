//! Tests that votes are durable. Kills a node after it votes but before it learns of the new leader, then restarts it on the old
//! leader's side of a partition. A node that forgot its vote can then elect a second leader in the same term.

use std::time::Duration;

use crate::cluster::{self, Cluster};
use crate::network::{Condition, Conditions, Host};

/// Timeout for polling a node's term.
const TIMEOUT: Duration = Duration::from_millis(40);
/// Delay between followers. Widens the window between a vote and the new leader's first heartbeat.
const DELAY: Duration = Duration::from_millis(90);
/// `NodeRole::Follower`.
const FOLLOWS: i32 = 2;

/// State of the `votes` fault.
pub struct Votes {
    leader: Host,
    term: u64,
    has_happened: bool,
}

fn apart(one: Host, others: &[Host]) -> Conditions {
    others.iter().flat_map(|other| [((one, *other), Condition::CUT), ((*other, one), Condition::CUT)]).collect()
}

impl Votes {
    /// Isolates the leader of `term` and delays the links between the other nodes.
    #[must_use]
    pub fn begin(leader: Host, term: u64, nodes: &[Host]) -> (Self, Conditions) {
        let others: Vec<Host> = nodes.iter().copied().filter(|host| *host != leader).collect();
        let mut conditions = apart(leader, &others);
        let late = Condition { delay: DELAY, ..Condition::default() };
        let pairs = others.iter().flat_map(|from| others.iter().map(|to| (*from, *to))).filter(|(from, to)| from != to);
        conditions.extend(pairs.map(|link| (link, late)));
        (Self { leader, term, has_happened: false }, conditions)
    }

    /// Looks for a node that has just voted. Returns it, for the caller to kill, with link conditions that put it on the old
    /// leader's side.
    pub async fn advance(&mut self, cluster: &Cluster) -> Option<(Host, Conditions)> {
        if self.has_happened {
            return None;
        }
        let others: Vec<Host> = cluster.node_hosts().into_iter().filter(|host| *host != self.leader).collect();
        for voter in others.iter().copied() {
            let Ok(status) = cluster::client_at(cluster.place(voter), TIMEOUT).cluster_status().await else { continue };
            if status.term > self.term && status.role == FOLLOWS && status.leader.is_none() {
                self.has_happened = true;
                let rest: Vec<Host> = others.into_iter().filter(|host| *host != voter).collect();
                let conditions = rest.iter().flat_map(|host| apart(*host, &[self.leader, voter])).collect();
                return Some((voter, conditions));
            }
        }
        None
    }
}
