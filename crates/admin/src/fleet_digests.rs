//! Compares the fleet state of the nodes.
//!
//! Nodes apply the event log at their own pace, so each keeps the digests after its most recent entries, and they are compared at
//! an index that they have in common.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use tidegate_consensus::{RpcError, RpcRejection, Target};
use tidegate_proto::admin::v1::NodeDigest;
use tidegate_proto::peer::v1::{FleetDigestsQuestion, answer, question};
use tidegate_replica::codec;
use tokio::time::Instant;

use crate::access::Backends;
use crate::limits::{FLEET_DIGESTS_TIMEOUT, VERIFY_RETRY_DELAY};

/// A node's digests by log index, or why it has none.
type Digests = Result<BTreeMap<u64, u64>, &'static str>;

const NO_RESPONSE: &str = "no response";
const UNUSABLE: &str = "cannot use its fleet store now";
const LAGGING: &str = "no recent entry in common";

impl Backends {
    /// Fills in the fleet fields of `nodes`. Returns false if two digests differ.
    pub(crate) async fn compare_fleet_digests(&self, nodes: &mut [NodeDigest]) -> bool {
        let deadline = Instant::now() + FLEET_DIGESTS_TIMEOUT;
        let mut all: Vec<Digests> = vec![Err(NO_RESPONSE); nodes.len()];
        loop {
            let responses = join_all(nodes.iter().map(|node| self.fleet_digests_of(node, deadline))).await;
            // A retry that times out must not discard what a node sent before.
            all.iter_mut().zip(responses).filter(|(_, new)| *new != Err(NO_RESPONSE)).for_each(|(old, new)| *old = new);
            let agree = compare(nodes, &all);
            let is_lagging = nodes.iter().any(|node| node.fleet_error == LAGGING);
            if !agree || !is_lagging || Instant::now() + VERIFY_RETRY_DELAY >= deadline {
                return agree;
            }
            tokio::time::sleep(VERIFY_RETRY_DELAY).await;
        }
    }

    async fn fleet_digests_of(&self, node: &NodeDigest, deadline: Instant) -> Digests {
        if !node.error.is_empty() {
            return Err(NO_RESPONSE);
        }
        let request = codec::encode_request(question::Kind::FleetDigests(FleetDigestsQuestion {}));
        match self
            .replica
            .consensus
            .call(Target::Node(node.node), request, deadline)
            .await
            .map(|bytes| codec::decode_response(&bytes))
        {
            Ok(Some(answer::Kind::FleetDigests(answer))) if answer.digests.is_empty() => Err("loading, or no entry applied yet"),
            Ok(Some(answer::Kind::FleetDigests(answer))) => Ok(answer.digests.into_iter().collect()),
            Err(RpcError::Refused { refused: RpcRejection::Invalid { .. }, .. }) => Err("older build"),
            Err(RpcError::Refused { refused: RpcRejection::Busy, .. }) => Err(UNUSABLE),
            Ok(_) | Err(_) => Err(NO_RESPONSE),
        }
    }
}

/// Compares at the newest of the indexes that most nodes have, so that one lagging node does not keep the others from being compared.
fn compare(nodes: &mut [NodeDigest], all: &[Digests]) -> bool {
    let mut holders: BTreeMap<u64, usize> = BTreeMap::new();
    all.iter().flatten().flat_map(BTreeMap::keys).for_each(|index| *holders.entry(*index).or_default() += 1);
    let (count, index) = holders.into_iter().map(|(index, count)| (count, index)).max().unwrap_or_default();
    let is_comparable = count > 1 || all.len() == 1;
    let reason = if all.iter().flatten().count() > 1 { LAGGING } else { "no other node has a digest" };
    let mut distinct: BTreeSet<u64> = BTreeSet::new();
    for (node, digests) in nodes.iter_mut().zip(all) {
        let digest = match digests {
            Ok(digests) => digests.get(&index).filter(|_| is_comparable).ok_or(reason),
            Err(error) => Err(*error),
        };
        // Like a node that is loading, it does not count for the quorum of the event log.
        if digest == Err(UNUSABLE) {
            (node.digest, node.error) = (String::new(), UNUSABLE.to_owned());
        }
        distinct.extend(digest.ok());
        (node.fleet_index, node.fleet_digest, node.fleet_error) = match digest {
            Ok(digest) => (index, format!("{digest:016x}"), String::new()),
            Err(error) => (0, String::new(), error.to_owned()),
        };
    }
    distinct.len() <= 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(digests: &[(u64, u64)]) -> BTreeMap<u64, u64> {
        digests.iter().copied().collect()
    }

    /// `expected` has the index at which each node is compared, or why it is not.
    fn check(all: &[Digests], agree: bool, expected: &[Result<u64, &str>]) {
        let mut nodes = vec![NodeDigest::default(); all.len()];
        assert_eq!(compare(&mut nodes, all), agree);
        let found =
            nodes.iter().map(|node| if node.fleet_digest.is_empty() { Err(&*node.fleet_error) } else { Ok(node.fleet_index) });
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn nodes_are_compared_at_their_newest_common_index() {
        let ahead = || Ok(node(&[(1, 10), (2, 20), (3, 30)]));
        check(&[ahead(), ahead(), Ok(node(&[(1, 10), (2, 20)]))], true, &[Ok(2), Ok(2), Ok(2)]);
        check(&[ahead(), ahead(), Ok(node(&[(1, 10), (2, 21)]))], false, &[Ok(2), Ok(2), Ok(2)]);
        check(&[ahead()], true, &[Ok(3)]);
    }

    #[test]
    fn only_a_node_with_an_unusable_store_fails_the_verification() {
        let mut nodes = vec![NodeDigest::default(); 2];
        assert!(compare(&mut nodes, &[Err(UNUSABLE), Err("older build")]), "they have not diverged");
        assert_eq!([&nodes[0].error, &nodes[1].error], [UNUSABLE, ""]);
    }

    #[test]
    fn a_node_that_cannot_be_compared_has_not_diverged() {
        let (behind, ahead) = (|| Ok(node(&[(1, 10)])), |digest| Ok(node(&[(9, digest)])));
        check(&[behind(), ahead(90)], true, &[Err(LAGGING), Err(LAGGING)]);
        check(&[behind(), ahead(90), ahead(91)], false, &[Err(LAGGING), Ok(9), Ok(9)]);
        check(&[Err("older build"), ahead(90)], true, &[Err("older build"), Err("no other node has a digest")]);
    }
}
