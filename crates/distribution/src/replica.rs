//! Builds a verified catalog from upstream messages, without I/O or a clock.
//!
//! Invariant: [`Replica::verified`] matches the root hashes that an upstream sent for its stamp, and stamps never decrease. An
//! invalid message ends the stream and leaves the catalog unchanged; [`ReplicaError::recovery`] says how to continue.

use std::sync::Arc;
use std::time::Duration;

use tidegate_eligibility::Stamp;
use tidegate_model::{Catalog, CatalogChange, Object, canonical};
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::follow_response::Message;

use crate::batch::Batch;
use crate::limits::{SNAPSHOT_OBJECTS_MAX, STOPS_MAX, UNVOUCHED_CHANGES_MAX};
use crate::origin::StampedCatalog;
use crate::roots::Roots;
use crate::sabotage::Breakage;
use crate::scope::Scope;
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
    pub fn present(&self) -> StampedCatalog {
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
    Answered {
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

/// How to continue after an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Request a full snapshot.
    Anew,
    /// Try another upstream.
    Elsewhere,
}

/// Why a message was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaError {
    /// It belongs to another cluster.
    #[error("the upstream is of cluster {theirs:032x}, must be of {ours:032x}")]
    OtherCluster {
        /// The local cluster id.
        ours: u128,
        /// The received cluster id.
        theirs: u128,
    },
    /// It is older than the local catalog.
    #[error("config version {theirs} of epoch {epoch} must not be older than {ours} of epoch {our_epoch}, which is held")]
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
    #[error("the content at config version {config_version} differs from the content held at the same config version")]
    Differs {
        /// The config version of both.
        config_version: u64,
    },
    /// A delta does not start at the local config version.
    #[error("a change from config version {base} on must be of {held}, which is held")]
    MissingBase {
        /// Where it starts.
        base: u64,
        /// The local config version, or 0.
        held: u64,
    },
    /// The content does not match its root hashes.
    #[error("the content at config version {config_version} does not hash to the roots named")]
    Unvouched {
        /// The config version.
        config_version: u64,
    },
    /// The upstream uses another canonical encoding.
    #[error("roots are of canonical encoding {theirs}, this build knows {ours}")]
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
    /// How to continue.
    #[must_use]
    pub fn remedy(&self) -> Remedy {
        match self {
            Self::MissingBase { .. } | Self::Unvouched { .. } => Remedy::Anew,
            Self::OtherCluster { .. }
            | Self::Older { .. }
            | Self::Differs { .. }
            | Self::Schema { .. }
            | Self::Malformed { .. } => Remedy::Elsewhere,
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
    held: VerifiedCatalog,
    changes: usize,
    batches: Vec<Batch>,
}

/// One follower's copy.
pub struct Replica {
    scope: Scope,
    /// Set by the caller or the first stamp, and then fixed.
    cluster_id: Option<u128>,
    held: Option<VerifiedCatalog>,
    whole: Option<PartialSnapshot>,
    ahead: Option<UnverifiedChanges>,
    /// Whether the next stream must start with a full snapshot.
    asks_anew: bool,
    breakage: Breakage,
}

impl Replica {
    /// An empty replica, optionally pinned to a cluster.
    #[must_use]
    pub fn new(scope: Scope, cluster_id: Option<u128>) -> Self {
        let breakage = Breakage::default();
        Self { scope, cluster_id, held: None, whole: None, ahead: None, asks_anew: false, breakage }
    }

    /// Injects a fault: the replica drops some changes and verifies nothing.
    #[cfg(any(test, feature = "testing"))]
    #[must_use]
    pub fn careless(self) -> Self {
        Self { breakage: Breakage { is_careless: true }, ..self }
    }

    /// The verified catalog, if there is one.
    #[must_use]
    pub fn held(&self) -> Option<&VerifiedCatalog> {
        self.held.as_ref()
    }

    /// The followed products.
    #[must_use]
    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// The first message of a new stream. Discards unverified data.
    #[must_use]
    pub fn open(&mut self) -> edge::FollowOpen {
        (self.whole, self.ahead) = (None, None);
        let held = self.held.as_ref().filter(|_| !self.asks_anew);
        let have = held.map(|held| edge::Have { stamp: Some(wire(held)), roots: Some(self.scope.roots(&held.roots)) });
        edge::FollowOpen { products: self.scope.names(), have }
    }

    /// Applies one message.
    ///
    /// # Errors
    /// The catalog is unchanged, and the caller must close the stream.
    pub fn take(&mut self, message: Message) -> Result<Step, ReplicaError> {
        let step = self.judge(message);
        if let Err(refused) = &step {
            (self.whole, self.ahead) = (None, None);
            self.asks_anew = refused.remedy() == Remedy::Anew;
        }
        step
    }

    fn judge(&mut self, message: Message) -> Result<Step, ReplicaError> {
        match message {
            Message::Header(header) => self.begin(header),
            Message::Records(records) => self.records(records),
            Message::Trailer(trailer) => self.finish(trailer),
            Message::Delta(delta) => self.delta(delta),
            Message::ProbeAnswer(answer) => self.answer(answer),
            Message::StopList(list) => Ok(Step::Stopped(list.stops.into_iter().filter_map(Stop::read).take(STOPS_MAX).collect())),
        }
    }

    fn begin(&mut self, header: edge::SnapshotHeader) -> Result<Step, ReplicaError> {
        if self.whole.is_some() || self.ahead.is_some() {
            return Err(ReplicaError::malformed("a snapshot must not begin within another one or within changes"));
        }
        let stamp = self.stamp(header.stamp)?;
        if header.schema != canonical::SCHEMA {
            return Err(ReplicaError::Schema { theirs: header.schema, ours: canonical::SCHEMA });
        }
        if header.objects > SNAPSHOT_OBJECTS_MAX {
            return Err(ReplicaError::malformed(format!("{} objects must be <= {SNAPSHOT_OBJECTS_MAX}", header.objects)));
        }
        if let Some(held) = self.held.as_ref().filter(|held| order(held.stamp) > order(stamp)) {
            let (ours, our_epoch) = (held.stamp.config_version, held.stamp.epoch);
            let age = header.staleness_ms.map(Duration::from_millis);
            return Err(ReplicaError::Older { theirs: stamp.config_version, epoch: stamp.epoch, ours, our_epoch, age });
        }
        self.whole = Some(PartialSnapshot { stamp, announced: header.objects, count: 0, catalog: Catalog::default() });
        Ok(Step::Nothing)
    }

    fn records(&mut self, records: edge::SnapshotRecords) -> Result<Step, ReplicaError> {
        let whole = self.whole.as_mut().ok_or_else(|| ReplicaError::malformed("records must come after a header"))?;
        whole.count += records.objects.len() as u64;
        if whole.count > whole.announced {
            return Err(ReplicaError::malformed(format!("{} objects must be <= the {} announced", whole.count, whole.announced)));
        }
        for object in records.objects {
            let object = Object::try_from(object).map_err(|malformed| ReplicaError::malformed(malformed.to_string()))?;
            whole.catalog.apply(&CatalogChange::Put(object));
        }
        Ok(Step::Nothing)
    }

    fn finish(&mut self, trailer: edge::SnapshotTrailer) -> Result<Step, ReplicaError> {
        let whole = self.whole.take().ok_or_else(|| ReplicaError::malformed("a trailer must come after a header"))?;
        if whole.count != whole.announced {
            return Err(ReplicaError::malformed(format!("{} objects must be the {} announced", whole.count, whole.announced)));
        }
        let roots = Roots::of(&whole.catalog);
        let config_version = whole.stamp.config_version;
        if !trailer.roots.is_some_and(|told| self.scope.is_vouched(&roots, &told)) {
            return Err(ReplicaError::Unvouched { config_version });
        }
        let cluster_id = self.cluster_id.ok_or_else(|| ReplicaError::malformed("a snapshot must name its cluster"))?;
        self.asks_anew = false;
        if let Some(held) = self.held.as_ref().filter(|held| order(held.stamp) == order(whole.stamp)) {
            let is_same = self.breakage.verifies_nothing() || held.roots.digest() == roots.digest();
            return if is_same { Ok(Step::Nothing) } else { Err(ReplicaError::Differs { config_version }) };
        }
        self.held = Some(VerifiedCatalog { cluster_id, stamp: whole.stamp, catalog: whole.catalog, roots });
        Ok(Step::Replaced)
    }

    fn delta(&mut self, delta: edge::Delta) -> Result<Step, ReplicaError> {
        if self.whole.is_some() {
            return Err(ReplicaError::malformed("a change must not come within a snapshot"));
        }
        let (base, stamp) = (self.stamp(delta.base)?, self.stamp(delta.stamp)?);
        let current = self.ahead.as_ref().map(|ahead| &ahead.held).or(self.held.as_ref());
        let missing = |held| ReplicaError::MissingBase { base: base.config_version, held };
        let current = current.ok_or_else(|| missing(0))?;
        if order(current.stamp) != order(base) && !self.breakage.verifies_nothing() {
            return Err(missing(current.stamp.config_version));
        }
        if stamp.epoch != base.epoch || stamp.config_version <= base.config_version {
            return Err(ReplicaError::malformed("a change must lead forward within its epoch"));
        }
        let changes: Vec<CatalogChange> = delta
            .changes
            .into_iter()
            .filter(|_| !self.breakage.loses(stamp.config_version))
            .map(CatalogChange::try_from)
            .collect::<Result<_, _>>()
            .map_err(|malformed| ReplicaError::malformed(malformed.to_string()))?;
        let mut catalog = current.catalog.clone();
        for change in &changes {
            catalog.apply(change);
        }
        let count = changes.len();
        let changes = Arc::from(changes);
        let (batch, roots) = Batch::between(stamp.config_version, &current.catalog, &catalog, &current.roots, changes);
        let next = VerifiedCatalog { cluster_id: current.cluster_id, stamp, catalog, roots };
        let mut ahead =
            self.ahead.take().unwrap_or_else(|| UnverifiedChanges { held: next.clone(), changes: 0, batches: Vec::new() });
        ahead.held = next;
        ahead.changes += count;
        ahead.batches.push(batch);
        if ahead.changes.max(ahead.batches.len()) > UNVOUCHED_CHANGES_MAX {
            return Err(ReplicaError::Unvouched { config_version: stamp.config_version });
        }
        self.ahead = Some(ahead);
        match delta.roots {
            Some(told) => self.vouch(&told).map(Step::Advanced),
            None => Ok(Step::Nothing),
        }
    }

    /// Commits the pending changes if they match the expected roots.
    fn vouch(&mut self, told: &edge::Roots) -> Result<Vec<Batch>, ReplicaError> {
        let Some(ahead) = self.ahead.take() else { return Ok(Vec::new()) };
        if !self.is_vouched(&ahead.held.roots, told) {
            return Err(ReplicaError::Unvouched { config_version: ahead.held.stamp.config_version });
        }
        self.held = Some(ahead.held);
        Ok(ahead.batches)
    }

    fn is_vouched(&self, roots: &Roots, told: &edge::Roots) -> bool {
        self.breakage.verifies_nothing() || self.scope.is_vouched(roots, told)
    }

    fn answer(&mut self, answer: edge::ProbeAnswer) -> Result<Step, ReplicaError> {
        if self.whole.is_some() {
            return Err(ReplicaError::malformed("an answer must not come within a snapshot"));
        }
        let stamp = self.stamp(answer.stamp)?;
        let current = self.ahead.as_ref().map(|ahead| &ahead.held).or(self.held.as_ref());
        let at = current.map(|held| held.stamp).unwrap_or_default();
        if order(at) != order(stamp) {
            return Err(ReplicaError::MissingBase { base: stamp.config_version, held: at.config_version });
        }
        let advanced = match (&answer.roots, &self.ahead, &self.held) {
            (Some(told), Some(_), _) => self.vouch(told)?,
            (Some(told), None, Some(held)) if !self.is_vouched(&held.roots, told) => {
                return Err(ReplicaError::Differs { config_version: stamp.config_version });
            }
            // Without roots the pending changes stay unverified, so the response proves nothing.
            (None, Some(_), _) => return Ok(Step::Nothing),
            (Some(_) | None, None, _) => Vec::new(),
        };
        let (staleness_ms, decision_time_ms) = (answer.staleness_ms, answer.decision_time_ms);
        Ok(Step::Answered { nonce: answer.nonce, staleness_ms, decision_time_ms, advanced })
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

fn wire(held: &VerifiedCatalog) -> edge::Stamp {
    edge::Stamp {
        epoch: held.stamp.epoch,
        config_version: held.stamp.config_version,
        applied_index: held.stamp.applied_index,
        cluster_id: bytes::Bytes::copy_from_slice(&held.cluster_id.to_be_bytes()),
    }
}

#[cfg(test)]
mod tests;
