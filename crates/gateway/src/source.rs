//! Where snapshots come from: the only thing that this crate knows about the process around it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidegate_check::Held;
use tidegate_eligibility::Request;
use tidegate_model::{Invalid, Outcomes, ReleaseId, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::ReportResponse;

use crate::admission::DeviceToken;
use crate::memory::{Memory, Recall, RegisterWrite, Relayed};
use crate::payload::{Payload, PayloadUnavailable};
use crate::status::Status;

/// A snapshot held for the length of one decision, together with whatever proves its age.
pub type HeldSnapshot<'a> = Box<dyn Held + Send + Sync + 'a>;

/// What became of install events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TakenIn {
    /// Events that were new.
    pub accepted: u32,
    /// Events that had been taken in before.
    pub duplicates: u32,
    /// Events that are safe here, and will be passed on to the cluster.
    pub queued: u32,
    /// Events that [`admit`](crate::admission::admit) rejected.
    pub discarded: u32,
}

impl From<TakenIn> for ReportResponse {
    fn from(TakenIn { accepted, duplicates, queued, discarded }: TakenIn) -> Self {
        Self { accepted, duplicates, queued, discarded }
    }
}

/// Why install events were not taken in. Whoever sends them again has them counted once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventsRefused {
    /// One of them breaks a rule; nothing of them is kept.
    Invalid {
        /// The field, with the number of the event.
        field: String,
        /// The rule.
        rule: String,
    },
    /// Too many are on their way.
    Busy,
    /// Nobody can take them in now.
    Unavailable,
    /// This process takes none.
    NotTaken,
}

impl From<Invalid> for EventsRefused {
    fn from(invalid: Invalid) -> Self {
        Self::Invalid { field: invalid.field, rule: invalid.rule }
    }
}

/// Supplies snapshots and their age. The server implements it over its applied state, an edge over what it follows.
///
/// The order of one check is fixed: [`current`](Self::current) once, [`decision_now`](Self::decision_now), decide, and
/// **then** the age of what is held, which reads the clock. A stop anywhere in between makes the answer older, never falsely
/// fresh.
pub trait SnapshotSource: Send + Sync + 'static {
    /// The newest snapshot; `None` before there is one (`NOT_READY`). The proof of age must be taken **before** the snapshot is
    /// loaded, so that the snapshot covers the proof.
    fn current(&self) -> Option<HeldSnapshot<'_>>;

    /// The time to decide at: the smaller of the local wall clock and the bound that the last probe gave.
    fn decision_now(&self) -> Timestamp;

    /// The node's own bound on staleness. A product may ask for a tighter one; the tighter one holds.
    fn max_staleness(&self) -> Duration;

    /// Tries to make the current snapshot at most `bound` old, by a probe that all callers share. Returns after 200 ms
    /// at the latest, whether or not it worked; at once when it is known not to work.
    fn ensure_fresh(&self, bound: Duration) -> BoxFuture<'_, ()>;

    /// A device asked, and its answer is written; it was offered this release, if any. Called once per answered check, after the decision; must neither wait
    /// nor fail, and may forget.
    fn seen(&self, _request: &Request<'_>, _offered: Option<&str>, _token: &DeviceToken) {}

    /// What became of the devices that tried a release, by the stage in which each began, for the dashboard. Only nodes know.
    fn outcomes(&self, _release: &ReleaseId) -> BTreeMap<Option<u32>, Outcomes> {
        BTreeMap::new()
    }

    /// Takes in what devices report of their installations; returns when it is safe.
    fn record(&self, _events: Vec<InstallEvent>, _token: DeviceToken) -> BoxFuture<'_, Result<TakenIn, EventsRefused>> {
        Box::pin(std::future::ready(Err(EventsRefused::NotTaken)))
    }

    /// What nodes remember of devices; `None` if that is not known now, or not here.
    fn memory(&self, _recall: Recall) -> BoxFuture<'_, Option<Box<dyn Memory>>> {
        Box::pin(std::future::ready(None))
    }

    /// Sets a register; false if somebody else has, since it was read.
    fn write_register(&self, _write: RegisterWrite) -> BoxFuture<'_, Result<bool, EventsRefused>> {
        Box::pin(std::future::ready(Err(EventsRefused::NotTaken)))
    }

    /// Has a node answer that remembers devices; `None`: this is one.
    fn relay(&self, _request: Relayed) -> Option<BoxFuture<'_, Result<Relayed, EventsRefused>>> {
        None
    }

    /// A file that the cluster keeps, by its SHA-256; `None` if there is none. Whether it may be read has been looked at.
    fn payload(&self, _sha256: &str) -> BoxFuture<'_, Result<Option<Arc<dyn Payload>>, PayloadUnavailable>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// The name of this node, as answers carry it.
    fn node(&self) -> &str;

    /// Whether this process wants traffic at all: false while it starts, drains or has found itself diverged. Whether
    /// the snapshot is fresh enough is judged separately.
    fn is_ready(&self) -> bool;

    /// Why checks are not decided here now, in a few words; nothing if they are, or if there is no more to say than that.
    fn unready(&self) -> Option<String> {
        None
    }

    /// The cluster as the dashboard shows it. Called at most once per second, not per check; may not block.
    fn status(&self) -> Status;
}
