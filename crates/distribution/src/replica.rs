//! Builds a verified catalog from upstream messages, without I/O or a clock.
//!
//! Invariant: [`Replica::verified`] matches the root hashes that an upstream sent for its stamp, and stamps never decrease. An
//! invalid message ends the stream and leaves the catalog unchanged; [`ReplicaError::needs_full_snapshot`] says how to continue.

use std::sync::Arc;
use std::time::Duration;

use tidegate_eligibility::Stamp;
use tidegate_model::{Catalog, CatalogChange, Object, canonical};
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::follow_response::Message;

use crate::batch::Batch;
use crate::limits::{SNAPSHOT_OBJECTS_MAX, STOPS_MAX, UNVERIFIED_CHANGES_MAX};
use crate::origin::StampedCatalog;
use crate::roots::Roots;
use crate::sabotage::InjectedFault;
use crate::scope::Scope;
use crate::stamp::encode_stamp;
use crate::stops::Stop;

/// A verified catalog. Cheap to clone.
#[derive(Clone)]
pub struct VerifiedCatalog {
    /// Its cluster.
    pub cluster_id: u128,
    /// Its epoch and config version.
    pub stamp: Stamp,
    /// Its objects.
    pub catalog: Catalog,
    /// Its root hashes.
    pub roots: Roots,
}

impl VerifiedCatalog {
    /// The catalog without its cluster id.
    #[must_use]
    pub fn stamped(&self) -> StampedCatalog {
        StampedCatalog { stamp: self.stamp, catalog: self.catalog.clone(), roots: self.roots.clone() }
    }
}

/// The effect of one message.
#[derive(Debug)]
pub enum Step {
    /// Nothing to act on yet, or nothing new.
    Nothing,
    /// A full snapshot replaced the catalog.
    Replaced,
    /// These batches were applied.
    Advanced(Vec<Batch>),
    /// New entries for the stop list.
    Stopped(Vec<Stop>),
    /// A probe response arrived, and everything before it is verified.
    ProbeResponse {
        /// The probe's nonce.
        nonce: u64,
        /// The upstream's own age, if it knows it.
        staleness_ms: Option<u64>,
        /// The upstream's decision time.
        decision_time_ms: i64,
        /// Batches that the response verified.
        advanced: Vec<Batch>,
    },
}

/// Why a message was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaError {
    /// It belongs to another cluster.
    #[error("the upstream belongs to cluster {theirs:032x}, expected {ours:032x}")]
    OtherCluster {
        /// The local cluster id.
        ours: u128,
        /// The received cluster id.
        theirs: u128,
    },
    /// It is older than the local catalog.
    #[error("config version {theirs} of epoch {epoch} is older than the local version {ours} of epoch {our_epoch}")]
    Older {
        /// The received config version.
        theirs: u64,
        /// Its epoch.
        epoch: u64,
        /// The local config version.
        ours: u64,
        /// Its epoch.
        our_epoch: u64,
        /// The staleness that the upstream reports, if known.
        age: Option<Duration>,
    },
    /// The same stamp with other content.
    #[error("the content at config version {config_version} differs from the local content at that version")]
    Differs {
        /// The config version of both.
        config_version: u64,
    },
    /// A delta does not start at the local config version.
    #[error("a delta starts at config version {base}, but the local version is {verified}")]
    MissingBase {
        /// Where it starts.
        base: u64,
        /// The local config version, or 0.
        verified: u64,
    },
    /// The content does not match its root hashes.
    #[error("the content at config version {config_version} does not match its root hashes")]
    HashMismatch {
        /// The config version.
        config_version: u64,
    },
    /// The upstream uses another canonical encoding.
    #[error("the root hashes use canonical encoding {theirs}, this build uses {ours}")]
    Schema {
        /// The received schema number.
        theirs: u32,
        /// This build's schema number.
        ours: u32,
    },
    /// The message is out of order, exceeds a limit, or cannot be decoded.
    #[error("{what}")]
    Malformed {
        /// What is wrong.
        what: String,
    },
}

impl ReplicaError {
    /// Whether a full snapshot from the same upstream helps. If not, another upstream must be tried.
    #[must_use]
    pub fn needs_full_snapshot(&self) -> bool {
        match self {
            Self::MissingBase { .. } | Self::HashMismatch { .. } => true,
            Self::OtherCluster { .. }
            | Self::Older { .. }
            | Self::Differs { .. }
            | Self::Schema { .. }
            | Self::Malformed { .. } => false,
        }
    }

    fn malformed(what: impl Into<String>) -> Self {
        Self::Malformed { what: what.into() }
    }
}

/// A snapshot that is still being received.
struct PartialSnapshot {
    stamp: Stamp,
    announced: u64,
    count: u64,
    catalog: Catalog,
}

/// Changes that await a message with root hashes.
struct UnverifiedChanges {
    verified: VerifiedCatalog,
    changes: usize,
    batches: Vec<Batch>,
}

/// One follower's copy.
pub struct Replica {
    scope: Scope,
    /// Set by the caller or the first stamp, and then fixed.
    cluster_id: Option<u128>,
    verified: Option<VerifiedCatalog>,
    partial: Option<PartialSnapshot>,
    pending: Option<UnverifiedChanges>,
    /// Whether the next stream must start with a full snapshot.
    needs_full_snapshot: bool,
    fault: InjectedFault,
}

impl Replica {
    /// An empty replica, optionally pinned to a cluster.
    #[must_use]
    pub fn new(scope: Scope, cluster_id: Option<u128>) -> Self {
        let fault = InjectedFault::default();
        Self { scope, cluster_id, verified: None, partial: None, pending: None, needs_full_snapshot: false, fault }
    }

    /// Injects a fault: the replica drops some changes and verifies nothing.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn without_verification(self) -> Self {
        Self { fault: InjectedFault { skips_verification: true }, ..self }
    }

    /// The verified catalog, if there is one.
    #[must_use]
    pub fn verified(&self) -> Option<&VerifiedCatalog> {
        self.verified.as_ref()
    }

    /// The first message of a new stream. Discards unverified data.
    #[must_use]
    pub fn open(&mut self) -> edge::FollowOpen {
        (self.partial, self.pending) = (None, None);
        let verified = self.verified.as_ref().filter(|_| !self.needs_full_snapshot);
        let have = verified.map(|verified| edge::Have {
            stamp: Some(encode_stamp(verified.cluster_id, verified.stamp)),
            roots: Some(self.scope.roots(&verified.roots)),
        });
        edge::FollowOpen {
            products: self.scope.names(),
            have,
            name: String::new(),
            enforces_trust: true,
            revision: crate::REVISION,
        }
    }

    /// Applies one message.
    ///
    /// # Errors
    /// The catalog is unchanged, and the caller must close the stream.
    pub fn apply(&mut self, message: Message) -> Result<Step, ReplicaError> {
        let step = self.dispatch(message);
        if let Err(refused) = &step {
            (self.partial, self.pending) = (None, None);
            self.needs_full_snapshot = refused.needs_full_snapshot();
        }
        step
    }

    fn dispatch(&mut self, message: Message) -> Result<Step, ReplicaError> {
        match message {
            // They are not part of the catalog.
            Message::Trust(_) => Ok(Step::Nothing),
            Message::Header(header) => self.begin(header),
            Message::Records(records) => self.records(records),
            Message::Trailer(trailer) => self.finish(trailer),
            Message::Delta(delta) => self.delta(delta),
            Message::ProbeAnswer(response) => self.probe_response(response),
            Message::StopList(list) => Ok(Step::Stopped(list.stops.into_iter().filter_map(Stop::read).take(STOPS_MAX).collect())),
        }
    }

    fn begin(&mut self, header: edge::SnapshotHeader) -> Result<Step, ReplicaError> {
        if self.partial.is_some() || self.pending.is_some() {
            return Err(ReplicaError::malformed("a snapshot must not begin within another one or within changes"));
        }
        let stamp = self.stamp(header.stamp)?;
        if header.schema != canonical::SCHEMA {
            return Err(ReplicaError::Schema { theirs: header.schema, ours: canonical::SCHEMA });
        }
        if header.objects > SNAPSHOT_OBJECTS_MAX {
            return Err(ReplicaError::malformed(format!("{} objects must be <= {SNAPSHOT_OBJECTS_MAX}", header.objects)));
        }
        if let Some(verified) = self.verified.as_ref().filter(|verified| order(verified.stamp) > order(stamp)) {
            let (ours, our_epoch) = (verified.stamp.config_version, verified.stamp.epoch);
            let age = header.staleness_ms.map(Duration::from_millis);
            return Err(ReplicaError::Older { theirs: stamp.config_version, epoch: stamp.epoch, ours, our_epoch, age });
        }
        self.partial = Some(PartialSnapshot { stamp, announced: header.objects, count: 0, catalog: Catalog::default() });
        Ok(Step::Nothing)
    }

    fn records(&mut self, records: edge::SnapshotRecords) -> Result<Step, ReplicaError> {
        let partial = self.partial.as_mut().ok_or_else(|| ReplicaError::malformed("records must come after a header"))?;
        partial.count += records.objects.len() as u64;
        if partial.count > partial.announced {
            return Err(ReplicaError::malformed(format!(
                "{} objects must be <= the {} announced",
                partial.count, partial.announced
            )));
        }
        for object in records.objects {
            let object = Object::try_from(object).map_err(|malformed| ReplicaError::malformed(malformed.to_string()))?;
            partial.catalog.apply(&CatalogChange::Put(object));
        }
        Ok(Step::Nothing)
    }

    fn finish(&mut self, trailer: edge::SnapshotTrailer) -> Result<Step, ReplicaError> {
        let partial = self.partial.take().ok_or_else(|| ReplicaError::malformed("a trailer must come after a header"))?;
        if partial.count != partial.announced {
            return Err(ReplicaError::malformed(format!(
                "{} objects must be the {} announced",
                partial.count, partial.announced
            )));
        }
        let roots = Roots::of(&partial.catalog);
        let config_version = partial.stamp.config_version;
        if !trailer.roots.is_some_and(|expected| self.scope.roots_match(&roots, &expected)) {
            return Err(ReplicaError::HashMismatch { config_version });
        }
        let cluster_id = self.cluster_id.ok_or_else(|| ReplicaError::malformed("a snapshot must name its cluster"))?;
        self.needs_full_snapshot = false;
        if let Some(verified) = self.verified.as_ref().filter(|verified| order(verified.stamp) == order(partial.stamp)) {
            let is_same = self.fault.verifies_nothing() || verified.roots.digest() == roots.digest();
            return if is_same { Ok(Step::Nothing) } else { Err(ReplicaError::Differs { config_version }) };
        }
        self.verified = Some(VerifiedCatalog { cluster_id, stamp: partial.stamp, catalog: partial.catalog, roots });
        Ok(Step::Replaced)
    }

    fn delta(&mut self, delta: edge::Delta) -> Result<Step, ReplicaError> {
        if self.partial.is_some() {
            return Err(ReplicaError::malformed("a change must not come within a snapshot"));
        }
        let (base, stamp) = (self.stamp(delta.base)?, self.stamp(delta.stamp)?);
        let current = self.pending.as_ref().map(|pending| &pending.verified).or(self.verified.as_ref());
        let missing = |verified| ReplicaError::MissingBase { base: base.config_version, verified };
        let current = current.ok_or_else(|| missing(0))?;
        if order(current.stamp) != order(base) && !self.fault.verifies_nothing() {
            return Err(missing(current.stamp.config_version));
        }
        if stamp.epoch != base.epoch || stamp.config_version <= base.config_version {
            return Err(ReplicaError::malformed("a delta must increase the config version within its epoch"));
        }
        let changes: Vec<CatalogChange> = delta
            .changes
            .into_iter()
            .filter(|_| !self.fault.loses(stamp.config_version))
            .map(|change| crate::roster_deltas::decode(change, &current.catalog))
            .collect::<Result<_, _>>()
            .map_err(ReplicaError::malformed)?;
        let mut catalog = current.catalog.clone();
        for change in &changes {
            catalog.apply(change);
        }
        let count = changes.len();
        let changes = Arc::from(changes);
        let (batch, roots) = Batch::between(stamp.config_version, &current.catalog, &catalog, &current.roots, changes);
        let next = VerifiedCatalog { cluster_id: current.cluster_id, stamp, catalog, roots };
        let (earlier, mut batches) = self.pending.take().map(|pending| (pending.changes, pending.batches)).unwrap_or_default();
        batches.push(batch);
        let pending = UnverifiedChanges { verified: next, changes: earlier + count, batches };
        if pending.changes.max(pending.batches.len()) > UNVERIFIED_CHANGES_MAX {
            return Err(ReplicaError::HashMismatch { config_version: stamp.config_version });
        }
        self.pending = Some(pending);
        match delta.roots {
            Some(expected) => self.commit(&expected).map(Step::Advanced),
            None => Ok(Step::Nothing),
        }
    }

    /// Commits the pending changes if they match the expected roots.
    fn commit(&mut self, expected: &edge::Roots) -> Result<Vec<Batch>, ReplicaError> {
        let Some(pending) = self.pending.take() else { return Ok(Vec::new()) };
        if !self.roots_match(&pending.verified.roots, expected) {
            return Err(ReplicaError::HashMismatch { config_version: pending.verified.stamp.config_version });
        }
        self.verified = Some(pending.verified);
        Ok(pending.batches)
    }

    fn roots_match(&self, roots: &Roots, expected: &edge::Roots) -> bool {
        self.fault.verifies_nothing() || self.scope.roots_match(roots, expected)
    }

    fn probe_response(&mut self, response: edge::ProbeAnswer) -> Result<Step, ReplicaError> {
        if self.partial.is_some() {
            return Err(ReplicaError::malformed("a probe response must not arrive within a snapshot"));
        }
        let stamp = self.stamp(response.stamp)?;
        let current = self.pending.as_ref().map(|pending| &pending.verified).or(self.verified.as_ref());
        let at = current.map(|verified| verified.stamp).unwrap_or_default();
        if order(at) != order(stamp) {
            return Err(ReplicaError::MissingBase { base: stamp.config_version, verified: at.config_version });
        }
        let advanced = match (&response.roots, &self.pending, &self.verified) {
            (Some(expected), Some(_), _) => self.commit(expected)?,
            (Some(expected), None, Some(verified)) if !self.roots_match(&verified.roots, expected) => {
                return Err(ReplicaError::Differs { config_version: stamp.config_version });
            }
            // Without roots the pending changes stay unverified, so the response proves nothing.
            (None, Some(_), _) => return Ok(Step::Nothing),
            (Some(_) | None, None, _) => Vec::new(),
        };
        let (staleness_ms, decision_time_ms) = (response.staleness_ms, response.decision_time_ms);
        Ok(Step::ProbeResponse { nonce: response.nonce, staleness_ms, decision_time_ms, advanced })
    }

    /// Decodes a stamp. The first one pins the cluster id.
    fn stamp(&mut self, stamp: Option<edge::Stamp>) -> Result<Stamp, ReplicaError> {
        let stamp = stamp.ok_or_else(|| ReplicaError::malformed("a stamp must be set"))?;
        let theirs = <[u8; 16]>::try_from(&stamp.cluster_id[..]).map(u128::from_be_bytes);
        let theirs = theirs.map_err(|_| ReplicaError::malformed("a cluster id must have 16 bytes"))?;
        let ours = *self.cluster_id.get_or_insert(theirs);
        if ours != theirs {
            return Err(ReplicaError::OtherCluster { ours, theirs });
        }
        Ok(Stamp { config_version: stamp.config_version, epoch: stamp.epoch, applied_index: stamp.applied_index })
    }
}

/// Stamps compare by this.
fn order(stamp: Stamp) -> (u64, u64) {
    (stamp.epoch, stamp.config_version)
}

#[cfg(test)]
mod tests;
