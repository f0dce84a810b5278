//! The devices and products that were erased recently. Nodes hide their archived events until they have deleted them.

use imbl::OrdMap;
use siphasher::sip128::SipHasher24;
use tidegate_model::Timestamp;
use tidegate_proto::storage::v1::Erasure;

use crate::limits::ERASURE_LIFETIME;

/// A clone is a cheap snapshot. It has hashes, because the keys themselves must not remain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Erasures {
    erased_at_ms: OrdMap<[u8; 16], i64>,
    /// The time of the latest erasure. Most events that are read are newer.
    last_at_ms: Option<i64>,
    pub(crate) generation: u64,
}

fn hash(product: &str, device: &str) -> [u8; 16] {
    SipHasher24::new().hash(&[product.as_bytes(), &[0], device.as_bytes()].concat()).as_bytes()
}

impl Erasures {
    /// Whether the device, or its product, was erased at or after this ingestion time.
    #[must_use]
    pub fn covers(&self, product: &str, device: &str, taken_in_at_ms: i64) -> bool {
        let is_erased = |device| self.erased_at_ms.get(&hash(product, device)).is_some_and(|at_ms| taken_in_at_ms <= *at_ms);
        Some(taken_in_at_ms) <= self.last_at_ms && (is_erased(device) || is_erased(""))
    }

    /// Whether nothing was erased recently.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.erased_at_ms.is_empty()
    }

    /// Grows with each erasure.
    #[must_use]
    pub const fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether the device has an erasure that has not expired at `at`.
    pub(crate) fn has(&self, product: &str, device: &str, at: Timestamp) -> bool {
        self.erased_at_ms.get(&hash(product, device)).is_some_and(|at_ms| is_live(*at_ms, at))
    }

    /// The number of erasures that have not expired at `at`.
    pub(crate) fn count_live(&self, at: Timestamp) -> usize {
        self.erased_at_ms.values().filter(|at_ms| is_live(**at_ms, at)).count()
    }

    /// Records the erasure of devices. An empty key stands for the whole product.
    pub(crate) fn add<'a>(&mut self, product: &str, devices: impl IntoIterator<Item = &'a str>, at: Timestamp) {
        if !self.erased_at_ms.values().all(|at_ms| is_live(*at_ms, at)) {
            self.erased_at_ms =
                std::mem::take(&mut self.erased_at_ms).into_iter().filter(|(_, at_ms)| is_live(*at_ms, at)).collect();
        }
        self.erased_at_ms.extend(devices.into_iter().map(|device| (hash(product, device), at.as_millis())));
        self.last_at_ms = Some(at.as_millis());
        self.generation += 1;
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = Erasure> {
        self.erased_at_ms.iter().map(|(hash, at_ms)| Erasure { hash: hash.to_vec().into(), at_ms: *at_ms })
    }

    pub(crate) fn restore(&mut self, row: &Erasure) -> Result<(), String> {
        let hash = row.hash[..].try_into().map_err(|_| format!("a hash of {} bytes must have 16", row.hash.len()))?;
        self.erased_at_ms.insert(hash, row.at_ms);
        self.last_at_ms = self.last_at_ms.max(Some(row.at_ms));
        Ok(())
    }
}

fn is_live(erased_at_ms: i64, now: Timestamp) -> bool {
    now < Timestamp::from_millis(erased_at_ms).plus(ERASURE_LIFETIME)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_erasure_covers_earlier_events_of_its_device_or_product_until_it_expires() {
        let (mut erasures, at) = (Erasures::default(), Timestamp::from_millis(50));
        erasures.add("os", ["d1"], at);
        erasures.add("app", [""], at);
        let covered = [("os", "d1", 50), ("os", "d1", 51), ("os", "d2", 1), ("app", "d2", 1)];
        assert_eq!(covered.map(|(product, device, at_ms)| erasures.covers(product, device, at_ms)), [true, false, false, true]);
        erasures.add("os", ["d2"], at.plus(ERASURE_LIFETIME));
        assert_eq!((erasures.rows().count(), erasures.generation()), (1, 3));
    }
}
