//! `snapshot.json` and `timestamp.json`, which nodes sign.

use serde_json::json;
use tidegate_model::{OnlineMetadata, Span, Timestamp};

use crate::envelope::{Unsigned, next_version};
use crate::root::Root;

const LIFETIME: Span = Span::from_days(7);
const RENEWAL_INTERVAL: Span = Span::from_days(1);

/// Both files, before they are signed.
#[derive(Clone, Debug)]
pub struct Online {
    /// The snapshot and the timestamp.
    pub drafts: [Unsigned; 2],
    version: u64,
    expires_at: Timestamp,
}

impl Online {
    /// The files after version `previous`, for a version of the targets.
    #[must_use]
    pub fn new(root: &Root, targets_version: u64, previous: u64, now: Timestamp) -> Self {
        let (version, expires_at) = (next_version(previous, now), now.plus(LIFETIME));
        let draft = |(role, file, pinned): (&str, &str, u64)| {
            Unsigned::new(role, version, expires_at, json!({"meta": {file: {"version": pinned}}}), root.role(role).keys)
        };
        let drafts = [("snapshot", "targets.json", targets_version), ("timestamp", "snapshot.json", version)].map(draft);
        Self { drafts, version, expires_at }
    }

    /// The signed files.
    #[must_use]
    pub fn finish(self) -> OnlineMetadata {
        let [snapshot, timestamp] = self.drafts.map(Unsigned::finish);
        OnlineMetadata { version: self.version, snapshot, timestamp, expires_at: self.expires_at }
    }
}

/// Whether the files are a day old.
#[must_use]
pub fn is_renewal_due(online: &OnlineMetadata, now: Timestamp) -> bool {
    online.expires_at.plus(RENEWAL_INTERVAL) <= now.plus(LIFETIME)
}
