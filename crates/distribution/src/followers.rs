//! The followers that are connected to an origin, for status pages.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use tidegate_proto::admin::v1::EdgeStatus;
use tokio::time::Instant;

use crate::limits::{OUTDATED_FOLLOWERS_MAX, OUTDATED_LISTED_FOR};

/// Longer names are cut.
const NAME_CHARS_MAX: usize = 64;

/// The connected followers.
#[derive(Default)]
pub struct Followers {
    connected: Mutex<Vec<Weak<Registration>>>,
    /// When each outdated one was last refused.
    outdated: Mutex<BTreeMap<String, Instant>>,
}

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
        self.connected.lock().expect("no panic happens under this lock").iter().filter_map(Weak::upgrade).map(status).collect()
    }

    /// The names of those that were just refused, because they run an older build.
    #[must_use]
    pub fn outdated(&self) -> Vec<String> {
        let outdated = self.outdated.lock().expect("no panic happens under this lock");
        outdated.iter().filter(|(_, at)| at.elapsed() < OUTDATED_LISTED_FOR).map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn record_outdated(&self, name: &str) {
        let mut outdated = self.outdated.lock().expect("no panic happens under this lock");
        outdated.retain(|_, at| at.elapsed() < OUTDATED_LISTED_FOR);
        if outdated.len() < OUTDATED_FOLLOWERS_MAX {
            outdated.insert(name.chars().take(NAME_CHARS_MAX).collect(), Instant::now());
        }
    }

    pub(crate) fn register(&self, name: &str) -> Arc<Registration> {
        let name: String = name.chars().take(NAME_CHARS_MAX).collect();
        self.outdated.lock().expect("no panic happens under this lock").remove(&name);
        let follower = Arc::new(Registration { name, probed: Mutex::new((0, Instant::now())) });
        let mut all = self.connected.lock().expect("no panic happens under this lock");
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_outdated_follower_is_listed_until_it_is_upgraded_or_stays_away() {
        let followers = Followers::default();
        ["gone", "upgraded"].into_iter().for_each(|name| followers.record_outdated(name));
        assert_eq!(followers.outdated(), ["gone", "upgraded"]);
        drop(followers.register("upgraded"));
        assert_eq!(followers.outdated(), ["gone"]);
        tokio::time::advance(OUTDATED_LISTED_FOR).await;
        assert!(followers.outdated().is_empty());
    }
}
