//! Records which devices check, without delaying checks.
//!
//! A check costs a hash and an atomic load, plus one copy per device and window. If the queue is full or locked, the sighting is
//! dropped and a later check records it.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use prost::Message as _;
use tidegate_eligibility::Request;
use tidegate_proto::edge::v1::Sighting;

use crate::admission::DeviceToken;
use crate::limits::{SIGHTING_SLOTS, SIGHTINGS_BATCH_BYTES_MAX, SIGHTINGS_QUEUE_MAX};

/// Sightings of this process that are not sent yet.
pub struct Sightings {
    /// Hashes of the sightings recorded in this window.
    recorded: Box<[AtomicU64]>,
    /// Part of every hash, so that incrementing it invalidates them all.
    window: AtomicU64,
    queue: Mutex<Vec<Sighting>>,
}

impl Default for Sightings {
    fn default() -> Self {
        let recorded = (0..SIGHTING_SLOTS).map(|_| AtomicU64::new(0)).collect();
        Self { recorded, window: AtomicU64::new(1), queue: Mutex::new(Vec::new()) }
    }
}

impl Sightings {
    /// Records a check and the offered release, unless it is a duplicate or the queue is full.
    pub fn record(&self, request: &Request<'_>, offered: Option<&str>, token: &DeviceToken) {
        let Some(device) = request.device.filter(|device| !device.is_empty()) else { return };
        let mut hasher = DefaultHasher::new();
        (self.window.load(Ordering::Relaxed), request.product, device, request.attributes, request.tags).hash(&mut hasher);
        // With the token, so that an unauthenticated check cannot suppress the device's own.
        (request.release, request.bundle, request.version, offered, token).hash(&mut hasher);
        let hash = hasher.finish();
        let slot = &self.recorded[usize::try_from(hash % SIGHTING_SLOTS as u64).expect("a slot number")];
        if slot.load(Ordering::Relaxed) == hash {
            return;
        }
        let Ok(mut queue) = self.queue.try_lock() else { return };
        if queue.len() < SIGHTINGS_QUEUE_MAX {
            let attributes: BTreeMap<String, String> =
                request.attributes.iter().rev().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            queue.push(Sighting {
                product: request.product.to_owned(),
                device: device.to_owned(),
                attributes,
                tags: request.tags.iter().map(|tag| (*tag).to_owned()).collect(),
                release: request.release.unwrap_or_default().to_owned(),
                bundle: request.bundle.unwrap_or_default().to_owned(),
                version: request.version.unwrap_or_default().to_owned(),
                offered: offered.unwrap_or_default().to_owned(),
                authorization: token.expose().to_owned(),
            });
            slot.store(hash, Ordering::Relaxed);
        }
    }

    /// Queues sightings from downstream, and drops those that do not fit.
    pub fn enqueue(&self, sightings: impl IntoIterator<Item = Sighting>) {
        let mut queue = self.queue.lock().expect("no panic happens under this lock");
        let capacity = SIGHTINGS_QUEUE_MAX.saturating_sub(queue.len());
        queue.extend(sightings.into_iter().take(capacity));
    }

    /// Dequeues up to `count` sightings, within the batch size limit.
    #[must_use]
    pub fn take(&self, count: usize) -> Vec<Sighting> {
        let mut queue = self.queue.lock().expect("no panic happens under this lock");
        let mut bytes = 0;
        let fits = |sighting: &&Sighting| {
            bytes += sighting.encoded_len();
            bytes <= SIGHTINGS_BATCH_BYTES_MAX
        };
        let fitting = queue.iter().take(count).take_while(fits).count();
        // Always take one, or an oversized sighting would block the queue.
        let taken = fitting.max(1).min(queue.len());
        let rest = queue.split_off(taken);
        std::mem::replace(&mut *queue, rest)
    }

    /// Starts a new window, in which every device is recorded again.
    pub fn begin_window(&self) {
        self.window.fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<'r>(device: &'r str, attributes: &'r [(&'r str, &'r str)]) -> Request<'r> {
        Request { product: "os", device: Some(device), attributes, ..Request::default() }
    }

    #[test]
    fn sightings_are_deduplicated_within_a_window() {
        let sightings = Sightings::default();
        let (eu, us) = ([("region", "eu")], [("region", "us")]);
        for _ in 0..3 {
            sightings.record(&check("d1", &eu), None, &DeviceToken::default());
            sightings.record(&check("", &eu), None, &DeviceToken::default());
            sightings.record(&Request { device: None, ..check("d1", &eu) }, None, &DeviceToken::default());
        }
        sightings.record(&check("d1", &us), None, &DeviceToken::default());
        sightings.record(&check("d2", &eu), None, &DeviceToken::default());
        sightings.record(&check("d2", &eu), Some("r2"), &DeviceToken::default());
        let named = |recorded: Vec<Sighting>| {
            let name = |sighting: Sighting| format!("{} {}", sighting.device, sighting.attributes["region"]);
            recorded.into_iter().map(name).collect::<Vec<_>>()
        };
        assert_eq!(named(sightings.take(2)), ["d1 eu", "d1 us"]);
        assert_eq!(named(sightings.take(2)), ["d2 eu", "d2 eu"], "it was offered something");
        sightings.record(&check("d2", &eu), None, &DeviceToken::default());
        assert!(sightings.take(9).is_empty());
        sightings.begin_window();
        sightings.record(&check("d2", &eu), None, &DeviceToken::default());
        assert_eq!(named(sightings.take(9)), ["d2 eu"]);
    }

    #[test]
    fn a_full_queue_drops_sightings_until_a_later_check() {
        let sightings = Sightings::default();
        let keys: Vec<String> = (0..SIGHTINGS_QUEUE_MAX + 1).map(|number| format!("d{number}")).collect();
        keys.iter().for_each(|key| sightings.record(&check(key, &[]), None, &DeviceToken::default()));
        assert_eq!(sightings.take(usize::MAX).len(), SIGHTINGS_QUEUE_MAX);
        sightings.record(&check(&keys[SIGHTINGS_QUEUE_MAX], &[]), None, &DeviceToken::default());
        assert_eq!(sightings.take(usize::MAX).len(), 1);
    }
}
