//! The installations that have failed lately, so that a device gets the full package after the incremental one. An edge has no fleet
//! state, and knows only the reports that it has forwarded. After a restart, a device tries the incremental package once more.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::{Mutex, PoisonError};

use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};

use crate::limits::RECENT_FAILURES_MAX;

/// Hashes of device and software, in a newer and an older generation.
#[derive(Default)]
pub(crate) struct RecentFailures(Mutex<[BTreeSet<u64>; 2]>);

impl RecentFailures {
    pub(crate) fn record(&self, events: &[InstallEvent]) {
        for event in events.iter().filter(|event| event.kind() == InstallEventKind::Failed) {
            let [newer, older] = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
            newer.extend(event.release.iter().chain(&event.bundle).map(|software| hash(&event.device, software)));
            if newer.len() >= RECENT_FAILURES_MAX {
                *older = std::mem::take(newer);
            }
        }
    }

    /// `software` is the ID of a release or bundle.
    pub(crate) fn contains(&self, device: &str, software: &str) -> bool {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .any(|generation| generation.contains(&hash(device, software)))
    }
}

fn hash(device: &str, software: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((device, software))
}
