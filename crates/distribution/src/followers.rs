//! The followers that are connected to an origin, for status pages.

use std::sync::{Arc, Mutex, Weak};

use tidegate_proto::admin::v1::EdgeStatus;
use tokio::time::Instant;

/// Longer names are cut.
const NAME_CHARS_MAX: usize = 64;

/// The connected followers.
#[derive(Default)]
pub struct Followers(Mutex<Vec<Weak<Registration>>>);

/// One follower. Dropping it removes it from the list.
pub(crate) struct Registration {
    name: String,
    probed: Mutex<(u64, Instant)>,
}

impl Followers {
    /// Their status, in the order in which they connected.
    #[must_use]
    pub fn statuses(&self) -> Vec<EdgeStatus> {
        let status = |follower: Arc<Registration>| {
            let (config_version, at) = *follower.probed.lock().expect("no panic happens under this lock");
            let idle_ms = u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
            EdgeStatus { name: follower.name.clone(), config_version, idle_ms }
        };
        self.0.lock().expect("no panic happens under this lock").iter().filter_map(Weak::upgrade).map(status).collect()
    }

    pub(crate) fn register(&self, name: &str) -> Arc<Registration> {
        let name = name.chars().take(NAME_CHARS_MAX).collect();
        let follower = Arc::new(Registration { name, probed: Mutex::new((0, Instant::now())) });
        let mut all = self.0.lock().expect("no panic happens under this lock");
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&follower));
        follower
    }
}

impl Registration {
    pub(crate) fn record_probe(&self, config_version: u64) {
        *self.probed.lock().expect("no panic happens under this lock") = (config_version, Instant::now());
    }
}
