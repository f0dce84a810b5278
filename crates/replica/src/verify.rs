//! Periodically compares this node's digest with the leader's at the same config version.
//!
//! A difference means a bug or corruption. The node raises an alarm and stops serving, since any of its responses may be wrong.

use std::sync::Arc;

use tidegate_consensus::Target;
use tidegate_proto::peer::v1 as wire;
use tokio::time::Instant;

use crate::limits::{PEER_TIMEOUT, VERIFY_INTERVAL};
use crate::peer;
use crate::replica::Replica;

pub(crate) async fn watch_digests(replica: Arc<Replica>) {
    loop {
        tokio::time::sleep(VERIFY_INTERVAL).await;
        compare(&replica).await;
    }
}

async fn compare(replica: &Replica) {
    if replica.is_leader() {
        return;
    }
    let published = replica.snapshots.load();
    let config_version = published.state.config_version();
    let request = wire::question::Kind::Digest(wire::DigestQuestion { config_version });
    let response = peer::request(&replica.consensus, Target::Leader, request, Instant::now() + PEER_TIMEOUT).await;
    let Some(wire::answer::Kind::Digest(response)) = response else { return };
    if differs(&response, published.state.epoch(), config_version, &published.snapshot.digest().0) {
        tracing::error!(
            config_version,
            own = %published.snapshot.digest(),
            "the digest of this node differs from the leader's at the same config version; it stops serving"
        );
        replica.snapshots.set_diverged();
    }
}

/// False too if the leader has no digest for this epoch and config version.
fn differs(response: &wire::DigestAnswer, epoch: u64, config_version: u64, digest: &[u8; 32]) -> bool {
    let is_comparable = !response.digest.is_empty() && response.epoch == epoch && response.config_version == config_version;
    is_comparable && response.digest[..] != digest[..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_equal_version_with_another_digest_is_divergence() {
        let response = |epoch, config_version, digest: &'static [u8]| wire::DigestAnswer {
            epoch,
            config_version,
            digest: bytes::Bytes::from_static(digest),
        };
        const OWN: [u8; 32] = [1; 32];
        assert!(!differs(&response(1, 7, &OWN), 1, 7, &OWN));
        assert!(differs(&response(1, 7, &[2; 32]), 1, 7, &OWN));
        assert!(!differs(&response(1, 7, &[]), 1, 7, &OWN));
        assert!(!differs(&response(2, 7, &[2; 32]), 1, 7, &OWN));
        assert!(!differs(&response(1, 8, &[2; 32]), 1, 7, &OWN));
    }
}
