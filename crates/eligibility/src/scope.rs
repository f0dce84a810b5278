//! An inverted index from a device to its holds, overrides and cohort rules.
//!
//! A selector is indexed by one of its conditions: device keys, else the attribute with the fewest values, else tags. Selectors
//! without any of these are tested for every device.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_model::{CohortId, DeviceFacts, DeviceKey, Selector};

use crate::facts::Facts;
use crate::table::Table;

/// The devices that an item applies to.
pub(crate) enum Scope<'a> {
    Everybody,
    /// A cohort, and those that were split off it.
    Cohorts(&'a CohortId, &'a [CohortId]),
    Device(&'a DeviceKey),
    Devices(&'a BTreeSet<DeviceKey>),
    Selector(&'a Selector),
}

/// An item that can be indexed.
pub(crate) trait Scoped: Clone + PartialEq {
    /// Unique among its kind; orders the lists, so that equal content has equal shape.
    fn id(&self) -> &str;
    fn scope(&self) -> Scope<'_>;
    /// The selector to test after an index hit.
    fn selector(&self) -> Option<&Selector> {
        if let Scope::Selector(selector) = self.scope() { Some(selector) } else { None }
    }
}

/// Short lists, replaced as a whole: a decision walks them without allocating.
type List<T> = Arc<[Indexed<T>]>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Indexed<T> {
    item: Arc<T>,
    /// Whether its selector has conditions beyond the index key.
    needs_recheck: bool,
}

/// Items by scope.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ScopeIndex<T> {
    everybody: List<T>,
    unindexed: List<T>,
    by_cohort: Table<List<T>>,
    by_device: Table<List<T>>,
    by_tag: Table<List<T>>,
    // Ordered by attribute name. Few names are in use, whatever the number of selectors.
    by_attribute: Vec<(Arc<str>, Table<List<T>>)>,
}

impl<T> Default for ScopeIndex<T> {
    fn default() -> Self {
        Self {
            everybody: List::default(),
            unindexed: List::default(),
            by_cohort: Table::default(),
            by_device: Table::default(),
            by_tag: Table::default(),
            by_attribute: Vec::new(),
        }
    }
}

impl<T: Scoped> ScopeIndex<T> {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Number of selectors that no index serves.
    pub(crate) fn unindexed(&self) -> usize {
        self.unindexed.len()
    }

    /// Removes `gone` and adds `new`, whose ids must not be indexed yet. Each affected list is rebuilt once.
    pub(crate) fn change(&mut self, gone: &[Arc<T>], new: &[Arc<T>]) {
        let mut places: BTreeMap<ListKey<'_>, Change<'_, T>> = BTreeMap::new();
        for (items, is_new) in [(gone, false), (new, true)] {
            for item in items {
                for place in keys_of(&**item) {
                    let change = places.entry(place).or_default();
                    if is_new { change.new.push(item) } else { change.gone.push(item) }
                }
            }
        }
        places.into_iter().for_each(|(place, change)| self.edit(&place, &change));
    }

    fn edit(&mut self, place: &ListKey<'_>, change: &Change<'_, T>) {
        match *place {
            ListKey::Everybody => self.everybody = change.apply_to(&self.everybody),
            ListKey::Unindexed => self.unindexed = change.apply_to(&self.unindexed),
            ListKey::Cohort(cohort) => edit_table(&mut self.by_cohort, cohort, change),
            ListKey::Device(key) => edit_table(&mut self.by_device, key, change),
            ListKey::Tag(tag) => edit_table(&mut self.by_tag, tag, change),
            ListKey::Attribute(name, value) => {
                let at = self.by_attribute.binary_search_by(|(found, _)| (**found).cmp(name)).unwrap_or_else(|at| {
                    self.by_attribute.insert(at, (Arc::from(name), Table::default()));
                    at
                });
                edit_table(&mut self.by_attribute[at].1, value, change);
                if self.by_attribute[at].1.is_empty() {
                    self.by_attribute.remove(at);
                }
            }
        }
    }

    /// Calls `each` for everything that concerns the device, in no particular order; for some things more than once.
    pub(crate) fn visit<'s>(&'s self, facts: &Facts<'_>, mut each: impl FnMut(&'s Arc<T>)) {
        let mut try_list = |list: &'s List<T>| {
            let is_match = |item: &T| item.selector().is_none_or(|selector| selector.matches(facts));
            let concerned = list.iter().filter(|indexed| !indexed.needs_recheck || is_match(&indexed.item));
            concerned.for_each(|indexed| each(&indexed.item));
        };
        try_list(&self.everybody);
        try_list(&self.unindexed);
        if let Some(list) = facts.cohort.and_then(|(cohort, hash)| self.by_cohort.get_hashed(hash, cohort.as_str())) {
            try_list(list);
        }
        if let Some(list) = facts.key.and_then(|(key, hash)| self.by_device.get_hashed(hash, key)) {
            try_list(list);
        }
        for (name, values) in &self.by_attribute {
            if let Some(list) = facts.attribute(name).and_then(|value| values.get(value)) {
                try_list(list);
            }
        }
        if !self.by_tag.is_empty() {
            facts.for_each_tag(|tag| self.by_tag.get(tag).into_iter().for_each(&mut try_list));
        }
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ListKey<'a> {
    Everybody,
    /// Selectors that no index serves.
    Unindexed,
    Cohort(&'a str),
    Device(&'a str),
    Tag(&'a str),
    /// Name and value.
    Attribute(&'a str, &'a str),
}

/// The index keys of an item.
fn keys_of<T: Scoped>(item: &T) -> Vec<ListKey<'_>> {
    let selector = match item.scope() {
        Scope::Everybody => return vec![ListKey::Everybody],
        Scope::Cohorts(own, split_off) => return split_off.iter().chain([own]).map(|id| ListKey::Cohort(id.as_str())).collect(),
        Scope::Device(key) => return vec![ListKey::Device(key.as_str())],
        Scope::Devices(keys) => return keys.iter().map(|key| ListKey::Device(key.as_str())).collect(),
        Scope::Selector(selector) => selector,
    };
    let fewest = selector.attributes.iter().min_by_key(|(_, values)| values.len());
    if !selector.devices.is_empty() {
        selector.devices.iter().map(|key| ListKey::Device(key.as_str())).collect()
    } else if let Some((name, values)) = fewest {
        values.iter().map(|value| ListKey::Attribute(name, value)).collect()
    } else if let Some(tag) = selector.tags_all_of.first() {
        vec![ListKey::Tag(tag)]
    } else if !selector.tags_any_of.is_empty() {
        selector.tags_any_of.iter().map(|tag| ListKey::Tag(tag)).collect()
    } else {
        vec![ListKey::Unindexed]
    }
}

/// The pending edits of one list.
struct Change<'a, T> {
    gone: Vec<&'a Arc<T>>,
    new: Vec<&'a Arc<T>>,
}

impl<T> Default for Change<'_, T> {
    fn default() -> Self {
        Self { gone: Vec::new(), new: Vec::new() }
    }
}

impl<T: Scoped> Change<'_, T> {
    /// The list as it is afterwards, ordered by id.
    fn apply_to(&self, list: &[Indexed<T>]) -> List<T> {
        let gone: BTreeSet<&str> = self.gone.iter().map(|item| item.id()).collect();
        let mut edited: Vec<_> = list.iter().filter(|indexed| !gone.contains(indexed.item.id())).cloned().collect();
        let indexed = |item: &Arc<T>| Indexed { item: item.clone(), needs_recheck: item.selector().is_some_and(needs_recheck) };
        edited.extend(self.new.iter().map(|item| indexed(item)));
        edited.sort_by(|a, b| a.item.id().cmp(b.item.id()));
        Arc::from(edited)
    }
}

fn edit_table<T: Scoped>(table: &mut Table<List<T>>, key: &str, change: &Change<'_, T>) {
    let list = change.apply_to(table.get(key).map_or(&[][..], |list| list));
    if list.is_empty() { table.remove(key) } else { table.insert(key, list) }
}

/// False if the selector's only condition is the attribute that it is indexed by.
fn needs_recheck(selector: &Selector) -> bool {
    let Selector { attributes, tags_any_of, tags_all_of, tags_none_of, devices } = selector;
    let is_one_attribute = attributes.len() == 1
        && tags_any_of.is_empty()
        && tags_all_of.is_empty()
        && tags_none_of.is_empty()
        && devices.is_empty();
    !is_one_attribute
}
