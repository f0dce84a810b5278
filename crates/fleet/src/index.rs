//! Finds the devices that have a rare attribute value or tag, such as a serial number.
//!
//! Common values are not indexed: that would take a row for each attribute of each device, and a scan soon finds a page of them. The
//! index is local to a node. It has every device with a value that is not common, and may have others.

use imbl::OrdMap;
use tidegate_model::DeviceKey;

use crate::facts::SeenFacts;
use crate::layered::{Layered, TableId};
use crate::limits::{INDEX_COMMON_DEVICES, INDEX_NAMES_MAX, INDEX_RARE_NAME_DEVICES, INDEX_VALUES_MAX};
use crate::row_hash::hash;

/// The hash of a name and a value, and a device that has them.
pub type IndexKey = (u64, DeviceKey);

/// An attribute with its value, or a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    pub(crate) name: u64,
    pub(crate) value: u64,
}

impl Term {
    /// An attribute with this value.
    pub fn attribute(name: &str, value: &str) -> Self {
        Self { name: hash(&name), value: hash(&(name, value)) }
    }

    /// This tag.
    pub fn tag(tag: &str) -> Self {
        Self { name: 0, value: hash(&tag) }
    }

    fn all(facts: Option<&SeenFacts>) -> Vec<Self> {
        let Some(facts) = facts else { return Vec::new() };
        facts.attributes().map(|(name, value)| Self::attribute(name, value)).chain(facts.tags().map(Self::tag)).collect()
    }
}

/// How many devices of a product have each value, by name. A count stops for good at [`INDEX_COMMON_DEVICES`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Frequencies(pub(crate) OrdMap<u64, OrdMap<u64, u32>>);

impl Frequencies {
    pub(crate) fn get(&self, term: Term) -> Option<u32> {
        self.0.get(&term.name)?.get(&term.value).copied()
    }

    pub(crate) fn is_common(&self, term: Term) -> bool {
        self.get(term) == Some(INDEX_COMMON_DEVICES)
    }

    /// Counts a device, and returns whether it must be indexed. A value without a counter always is.
    fn add(&mut self, term: Term) -> bool {
        if self.0.len() >= INDEX_NAMES_MAX && !self.0.contains_key(&term.name) {
            self.drop_rarest_names();
        }
        let has_room = || self.0.get(&term.name).map_or(self.0.len() < INDEX_NAMES_MAX, |values| values.len() < INDEX_VALUES_MAX);
        match self.get(term) {
            Some(INDEX_COMMON_DEVICES) => return false,
            None if !has_room() => {}
            count => drop(self.0.entry(term.name).or_default().insert(term.value, count.unwrap_or_default() + 1)),
        }
        true
    }

    /// Makes room, so that the names of a few devices never keep those of a fleet from being counted. Their values stay indexed.
    fn drop_rarest_names(&mut self) {
        let devices = |values: &OrdMap<u64, u32>| values.values().take(INDEX_RARE_NAME_DEVICES as usize).sum::<u32>();
        let Some(fewest) = self.0.values().map(devices).min().filter(|fewest| *fewest < INDEX_RARE_NAME_DEVICES) else { return };
        self.0 =
            self.0.iter().filter(|(_, values)| devices(values) > fewest).map(|(name, values)| (*name, values.clone())).collect();
    }

    fn remove(&mut self, term: Term) {
        match self.get(term) {
            None | Some(INDEX_COMMON_DEVICES) => {}
            Some(1) => drop(self.0.entry(term.name).or_default().remove(&term.value)),
            Some(count) => drop(self.0.entry(term.name).or_default().insert(term.value, count - 1)),
        }
    }

    /// Updates the index for a device whose facts have changed from `old` to `new`.
    pub(crate) fn update(
        &mut self,
        index: &mut Layered<IndexKey, ()>,
        (table, key): (TableId, &DeviceKey),
        old: Option<&SeenFacts>,
        new: Option<&SeenFacts>,
    ) {
        if old == new {
            return;
        }
        let (old, new) = (Term::all(old), Term::all(new));
        for term in old.iter().filter(|term| !new.contains(term)) {
            self.remove(*term);
            // A common value has rows from when it was rare.
            index.put(table, (term.value, key.clone()), None);
        }
        let mut added = Vec::from_iter(new.iter().filter(|term| !old.contains(term)));
        // A name that two devices share must be counted before the second one's own names make room for themselves.
        added.sort_by_key(|term| !self.0.contains_key(&term.name));
        for term in added {
            if self.add(*term) {
                index.put(table, (term.value, key.clone()), Some(()));
            }
        }
    }
}

/// The hash of an attribute's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(pub(crate) u64);

impl Name {
    /// Hashes a name.
    pub fn of(name: &str) -> Self {
        Self(hash(&name))
    }
}

/// The smallest valid key.
pub fn min_key() -> DeviceKey {
    DeviceKey::new(" ").expect("a space is printable")
}
