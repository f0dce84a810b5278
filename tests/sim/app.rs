//! Wraps the production state machine and compiler, and reports every applied entry and publication to the oracles.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use tidegate_consensus::{Application, Frozen, InstallError};
use tidegate_machine::State;
use tidegate_model::BundleState;
use tidegate_proto::LogEntry;
use tidegate_proto::types::v1 as types;
use tidegate_replica::ReplicatedState;
use tidegate_replica::SnapshotStore;
use tidegate_replica::codec;
use tidegate_store::ContentId;

use crate::world::{Applied, Digest, Position, World};

/// The digest of a command's result, which every caller with the same request id must receive.
pub fn result_digest(result: Result<&types::Outcome, &types::Rejection>) -> Digest {
    let (tag, bytes) = match result {
        Ok(outcome) => (0, outcome.encode_to_vec()),
        Err(rejection) => (1, rejection.encode_to_vec()),
    };
    Sha256::new_with_prefix([tag]).chain_update(bytes).finalize().into()
}

fn response_digest(response: &[u8]) -> Option<Digest> {
    match codec::decode_result(response).ok()?.kind? {
        types::result::Kind::Outcome(outcome) => Some(result_digest(Ok(&outcome))),
        types::result::Kind::Rejection(rejection) => Some(result_digest(Err(&rejection))),
    }
}

/// The version and digests of a state. Blank entries change only the applied index, which is not included.
pub fn position(state: &State) -> Position {
    let audit = state.audit();
    let mut hash = Sha256::new();
    let catalog = state.catalog().digest().0;
    hash.update(catalog);
    hash.update(audit.head.0);
    let counts = [state.requests().len() as u64, state.tokens().len() as u64, state.settings().version, audit.count];
    counts.iter().for_each(|count| hash.update(count.to_be_bytes()));
    hash.update(state.log_time().as_millis().to_be_bytes());
    Position { config_version: state.config_version(), catalog, state: hash.finalize().into() }
}

/// Reports what the real state machine does to the oracles.
pub struct Observed {
    pub inner: ReplicatedState,
    pub snapshots: Arc<SnapshotStore>,
    pub node: u64,
    pub world: Arc<World>,
    pub applied_index: u64,
}

impl Application for Observed {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Bytes {
        if index <= self.applied_index {
            self.world.violated(format!("node {} applied index {index} after {}", self.node, self.applied_index));
        }
        self.applied_index = index;
        let response = self.inner.apply(index, payload);
        let (Ok(LogEntry::Command(entry)), Some(result_digest)) = (codec::decode_entry(payload), response_digest(&response))
        else {
            self.world.violated(format!("node {} could not apply index {index}", self.node));
            return response;
        };
        let bundles = self.inner.state().catalog().bundles().values().map(|bundle| &bundle.body);
        let artifacts = bundles.filter(|bundle| bundle.state == BundleState::Ready).flat_map(|bundle| &bundle.artifacts);
        self.world.files_ready(artifacts.filter_map(|artifact| ContentId::parse(&artifact.sha256)));
        let request = format!("{}/{}", entry.principal, entry.request_id);
        self.world.applied(self.node, index, Applied { request, result_digest, position: position(self.inner.state()) });
        response
    }

    fn is_publish_slow(&self) -> bool {
        self.inner.is_publish_slow()
    }

    fn publish(&mut self, applied_index: u64) {
        self.inner.publish(applied_index);
        self.applied_index = applied_index;
        let published = self.snapshots.load();
        self.world.published(self.node, applied_index, position(&published.state), published.snapshot.digest().0);
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        Box::new(ObservedFrozen { inner: self.inner.freeze(), world: Arc::clone(&self.world) })
    }

    fn install(&mut self, records: &mut dyn Iterator<Item = io::Result<Vec<u8>>>) -> Result<(), InstallError> {
        self.world.count(|counts| counts.snapshots_installed += 1);
        self.inner.install(records)
    }
}

/// A frozen state that counts the snapshots written from it.
pub struct ObservedFrozen {
    inner: Box<dyn Frozen>,
    world: Arc<World>,
}

impl Frozen for ObservedFrozen {
    fn write(&self, sink: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        self.world.count(|counts| counts.snapshots_built += 1);
        self.inner.write(sink)
    }
}
