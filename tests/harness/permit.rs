//! Limits how many tests run clusters at the same time. Most tests mainly wait, so they overlap.
//!
//! The harness takes a [`shared`] permit for every cluster. A test that asserts latency, or saturates the CPU or the disk, calls
//! [`exclusive`] first.

use std::cell::RefCell;
use std::sync::{Arc, LazyLock, Weak};

use tokio::sync::{Semaphore, SemaphorePermit};

const CLUSTERS_PER_CORE: usize = 2;

static CAPACITY: LazyLock<usize> =
    LazyLock::new(|| CLUSTERS_PER_CORE * std::thread::available_parallelism().map_or(1, usize::from));
static SLOTS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(*CAPACITY));

thread_local! {
    /// The permit of the test on this thread. Its further clusters reuse it: waiting for a second one could deadlock.
    static HELD: RefCell<Weak<SemaphorePermit<'static>>> = const { RefCell::new(Weak::new()) };
}

/// The right to run clusters, until dropped.
#[must_use]
pub struct Permit {
    _slots: Arc<SemaphorePermit<'static>>,
}

/// Waits for a free slot, unless this test has one.
pub async fn shared() -> Permit {
    match HELD.with_borrow(Weak::upgrade) {
        Some(slots) => Permit { _slots: slots },
        None => acquire(1).await,
    }
}

/// Waits until no other test runs a cluster.
///
/// # Panics
/// If this test already holds a permit.
pub async fn exclusive() -> Permit {
    assert_eq!(HELD.with_borrow(Weak::strong_count), 0, "take the exclusive permit before starting a cluster");
    acquire(*CAPACITY).await
}

async fn acquire(count: usize) -> Permit {
    let count = u32::try_from(count).expect("a machine has few cores");
    let slots = Arc::new(SLOTS.acquire_many(count).await.expect("the semaphore is never closed"));
    HELD.set(Arc::downgrade(&slots));
    Permit { _slots: slots }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_test_holds_its_slots_once_until_its_last_cluster_ends() {
        let (first, cluster) = (exclusive().await, shared().await);
        drop(first);
        assert_eq!(SLOTS.available_permits(), 0);
        drop(cluster);
        let _clusters = (shared().await, shared().await);
        assert_eq!(SLOTS.available_permits(), *CAPACITY - 1);
    }
}
