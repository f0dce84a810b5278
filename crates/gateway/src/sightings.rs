//! Records which devices check, without delaying checks.
//!
//! An unchanged check is recorded once per window. If it gets an offer, it is recorded once per batch interval, because the device
//! may have installed that release and rolled back in between. A suppressed check costs a hash and a few atomic loads, and no check
//! takes a lock. If the queue is full, the sighting is dropped and a later check records it.

use std::sync::Mutex;

use prost::Message as _;
use tidegate_eligibility::Request;
use tidegate_model::Timestamp;
use tidegate_proto::edge::v1::Sighting;
use tokio::sync::mpsc;

use crate::admission::DeviceToken;
use crate::limits::{SIGHTINGS_BATCH_BYTES_MAX, SIGHTINGS_PER_BATCH_MAX, SIGHTINGS_QUEUE_MAX, SIGHTINGS_QUEUE_RESERVE};
use crate::recent_checks::{Lookup, Novelty, RecentChecks};

/// Sightings of this process that are not sent yet.
pub struct Sightings {
    recent: RecentChecks,
    /// One queue for new and repeated sightings, so that those of a device stay in order.
    sender: mpsc::Sender<Sighting>,
    receiver: Mutex<mpsc::Receiver<Sighting>>,
}

impl Default for Sightings {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(SIGHTINGS_QUEUE_MAX);
        Self { recent: RecentChecks::default(), sender, receiver: Mutex::new(receiver) }
    }
}

impl Sightings {
    /// Records a check that was decided at `at`, and the offered release, unless it is suppressed or the queue is full.
    pub fn record(&self, request: &Request<'_>, offered: Option<&str>, token: &DeviceToken, at: Timestamp) {
        let Some(device) = request.device.filter(|device| !device.is_empty()) else { return };
        // With the token, so that an unauthenticated check cannot suppress the device's own.
        let sender = (request.product, device, request.attributes, request.tags, token);
        let lookup = self.recent.lookup(sender, (request.release, request.bundle, request.version, offered));
        if lookup.novelty == Novelty::Duplicate || (lookup.novelty == Novelty::Repeat && offered.is_none()) {
            return;
        }
        self.push(lookup, || Sighting {
            product: request.product.to_owned(),
            device: device.to_owned(),
            attributes: request.attributes.iter().rev().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            tags: request.tags.iter().map(|tag| (*tag).to_owned()).collect(),
            release: request.release.unwrap_or_default().to_owned(),
            bundle: request.bundle.unwrap_or_default().to_owned(),
            version: request.version.unwrap_or_default().to_owned(),
            offered: offered.unwrap_or_default().to_owned(),
            authorization: token.expose().to_owned(),
            checked_at_ms: Some(at.as_millis()),
        });
    }

    /// Queues sightings from downstream, and drops those that do not fit.
    pub fn enqueue(&self, sightings: impl IntoIterator<Item = Sighting>) {
        for sighting in sightings {
            let Sighting { product, device, attributes, tags, authorization, release, bundle, version, offered, .. } = &sighting;
            let lookup =
                self.recent.lookup((product, device, attributes, tags, authorization), (release, bundle, version, offered));
            self.push(lookup, || sighting);
        }
    }

    /// Dequeues a batch, and starts the next batch interval. Call it every [`SIGHTINGS_INTERVAL`](crate::limits::SIGHTINGS_INTERVAL).
    #[must_use]
    pub fn next_batch(&self) -> Vec<Sighting> {
        let mut receiver = self.receiver.lock().expect("no panic happens under this lock");
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < SIGHTINGS_PER_BATCH_MAX
            && bytes < SIGHTINGS_BATCH_BYTES_MAX
            && let Ok(sighting) = receiver.try_recv()
        {
            bytes += sighting.encoded_len();
            batch.push(sighting);
        }
        self.recent.advance();
        batch
    }

    fn push(&self, lookup: Lookup<'_>, sighting: impl FnOnce() -> Sighting) {
        let reserve = if lookup.novelty == Novelty::New { 0 } else { SIGHTINGS_QUEUE_RESERVE };
        if self.sender.capacity() > reserve && self.sender.try_send(sighting()).is_ok() {
            lookup.store();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::SIGHTING_WINDOW_TICKS;

    const NOW: Timestamp = Timestamp::from_secs(7);

    fn check(sightings: &Sightings, device: &str, release: &str, offered: Option<&str>) {
        let request = Request { product: "os", device: Some(device), release: Some(release), ..Request::default() };
        sightings.record(&request, offered, &DeviceToken::default(), NOW);
    }

    fn check_all(sightings: &Sightings, prefix: &str, count: usize, offered: Option<&str>) {
        (0..count).for_each(|number| check(sightings, &format!("{prefix}{number}"), "r0", offered));
    }

    fn batch(sightings: &Sightings) -> Vec<String> {
        sightings.next_batch().into_iter().map(|sighting| format!("{} {}", sighting.device, sighting.release)).collect()
    }

    fn drain(sightings: &Sightings) -> Vec<String> {
        std::iter::repeat_with(|| batch(sightings)).take_while(|batch| !batch.is_empty()).flatten().collect()
    }

    #[test]
    fn an_unchanged_check_is_recorded_once_per_window() {
        let sightings = Sightings::default();
        let mut recorded = Vec::new();
        for _ in 0..SIGHTING_WINDOW_TICKS {
            ["d1", "d1", ""].into_iter().for_each(|device| check(&sightings, device, "r0", None));
            recorded.push(sightings.next_batch().len());
        }
        assert_eq!((recorded.first(), recorded.last(), recorded.iter().sum::<usize>()), (Some(&1), Some(&1), 2));
    }

    #[test]
    fn other_attributes_or_another_token_are_recorded() {
        let sightings = Sightings::default();
        for (region, token) in [("eu", ""), ("us", ""), ("us", "Bearer secret"), ("us", "")] {
            let request = Request { product: "os", device: Some("d1"), attributes: &[("region", region)], ..Request::default() };
            sightings.record(&request, None, &DeviceToken::new(token), NOW);
        }
        assert_eq!(sightings.next_batch().len(), 3);
    }

    #[test]
    fn a_check_with_an_offer_is_recorded_once_per_interval() {
        let sightings = Sightings::default();
        for _ in 0..3 {
            (0..2).for_each(|_| check(&sightings, "d1", "r0", Some("r1")));
            let times: Vec<_> = sightings.next_batch().iter().map(|sighting| sighting.checked_at_ms).collect();
            assert_eq!(times, [Some(7_000)]);
        }
    }

    #[test]
    fn a_return_to_an_earlier_release_is_recorded_without_an_offer() {
        let sightings = Sightings::default();
        ["r0", "r1", "r1", "r0"].into_iter().for_each(|release| check(&sightings, "d1", release, None));
        assert_eq!(batch(&sightings), ["d1 r0", "d1 r1", "d1 r0"]);
    }

    #[test]
    fn ten_thousand_devices_are_sent_in_two_batches_and_then_suppressed() {
        let sightings = Sightings::default();
        check_all(&sightings, "d", 10_000, None);
        assert_eq!(batch(&sightings).len() + batch(&sightings).len(), 10_000);
        check_all(&sightings, "d", 10_000, None);
        let evicted = batch(&sightings).len();
        assert!(evicted < 100, "{evicted}");
    }

    #[test]
    fn concurrent_checks_are_not_dropped() {
        let sightings = &Sightings::default();
        std::thread::scope(|scope| {
            for prefix in ["a", "b", "c", "d"] {
                scope.spawn(move || check_all(sightings, prefix, 1_000, None));
            }
        });
        assert_eq!(batch(sightings).len(), 4_000);
    }

    #[test]
    fn repeats_leave_room_for_new_sightings() {
        let repeated = Sighting { device: "d".to_owned(), offered: "r1".to_owned(), ..Sighting::default() };
        let sightings = Sightings::default();
        check(&sightings, "own", "r0", Some("r1"));
        assert_eq!(batch(&sightings), ["own r0"]);
        sightings.enqueue(vec![repeated; SIGHTINGS_QUEUE_MAX]);
        check(&sightings, "own", "r0", Some("r1"));
        check_all(&sightings, "new", SIGHTINGS_QUEUE_RESERVE, None);
        let sent = drain(&sightings);
        let count = |prefix: &str| sent.iter().filter(|name| name.starts_with(prefix)).count();
        assert_eq!((count("own"), count("new")), (0, SIGHTINGS_QUEUE_RESERVE));
    }

    #[test]
    fn a_full_queue_drops_sightings_until_a_later_check() {
        let sightings = Sightings::default();
        check_all(&sightings, "d", SIGHTINGS_QUEUE_MAX, None);
        check(&sightings, "late", "r0", None);
        assert_eq!(drain(&sightings).len(), SIGHTINGS_QUEUE_MAX);
        check(&sightings, "late", "r0", None);
        assert_eq!(batch(&sightings), ["late r0"]);
    }
}
