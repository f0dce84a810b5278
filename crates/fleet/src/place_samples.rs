//! A uniform sample of the devices of each cohort and environment, which follows their changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdSet;
use tidegate_model::{CohortId, DeviceFacts, DeviceKey, environment};

use crate::limits::FIT_SAMPLE_ROWS;
use crate::row_hash::hash;

/// A cohort with all its boards, or one environment within it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// `None` for the devices that are in no cohort.
    pub cohort: Option<CohortId>,
    /// `None` for the devices that are in no environment.
    pub environment: Option<Arc<str>>,
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.cohort.as_ref().map_or("no cohort", CohortId::as_str))?;
        self.environment.iter().try_for_each(|name| write!(f, " (env={name})"))
    }
}

/// What all its devices have in common.
impl DeviceFacts for Place {
    fn key(&self) -> Option<&str> {
        None
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.environment.as_deref().filter(|_| name == environment::ATTRIBUTE)
    }

    fn has_tag(&self, _: &str) -> bool {
        false
    }
}

/// The keys with the lowest hashes. The next device that changes replaces one that has left. Cloning is cheap.
#[derive(Clone, Default)]
pub(crate) struct PlaceSamples(BTreeMap<Place, OrdSet<(u64, DeviceKey)>>);

impl PlaceSamples {
    pub(crate) fn insert(&mut self, place: Place, key: &DeviceKey) {
        let (sample, rank) = (self.0.entry(place).or_default(), hash(&key.as_str()));
        if sample.len() < FIT_SAMPLE_ROWS || sample.get_max().is_some_and(|(last, _)| rank < *last) {
            sample.insert((rank, key.clone()));
        }
        if sample.len() > FIT_SAMPLE_ROWS {
            sample.remove_max();
        }
    }

    pub(crate) fn remove(&mut self, place: &Place, key: &DeviceKey) {
        if let Some(sample) = self.0.get_mut(place) {
            sample.remove(&(hash(&key.as_str()), key.clone()));
        }
    }

    pub(crate) fn of(&self, place: &Place) -> impl Iterator<Item = &DeviceKey> + use<'_> {
        self.0.get(place).into_iter().flatten().map(|(_, key)| key)
    }
}
