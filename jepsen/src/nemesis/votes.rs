//! The one moment in which a vote counts: a node gives it, dies before it hears of the leader that it has made, and comes back
//! among those who know nothing of that leader. Who has forgotten its vote helps two of them to a majority then.

use std::time::Duration;

use crate::cluster::{self, Cluster};
use crate::network::{Condition, Conditions, Host};

/// Longest wait for the answer in which term a node is.
const TIMEOUT: Duration = Duration::from_millis(40);
/// Between two followers, so that there is time between a vote and the first word of the new leader.
const DELAY: Duration = Duration::from_millis(90);
/// `NodeRole::Follower`.
const FOLLOWS: i32 = 2;

/// How far it has come.
pub struct Votes {
    leader: Host,
    term: u64,
    has_happened: bool,
}

fn apart(one: Host, others: &[Host]) -> Conditions {
    others.iter().flat_map(|other| [((one, *other), Condition::CUT), ((*other, one), Condition::CUT)]).collect()
}

impl Votes {
    /// Takes the leader of `term` from the others, and has them answer each other late.
    #[must_use]
    pub fn begin(leader: Host, term: u64, nodes: &[Host]) -> (Self, Conditions) {
        let others: Vec<Host> = nodes.iter().copied().filter(|host| *host != leader).collect();
        let mut conditions = apart(leader, &others);
        let late = Condition { delay: DELAY, ..Condition::default() };
        let pairs = others.iter().flat_map(|from| others.iter().map(|to| (*from, *to))).filter(|(from, to)| from != to);
        conditions.extend(pairs.map(|link| (link, late)));
        (Self { leader, term, has_happened: false }, conditions)
    }

    /// Finds who has voted for another one, to be killed at once, and gives it back to its old leader: these are the links from then on.
    pub async fn go_on(&mut self, cluster: &Cluster) -> Option<(Host, Conditions)> {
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
