//! Compares versions of persistent maps. Shared nodes are skipped, so the cost is that of the changes.

use imbl::{OrdMap, OrdSet, ordmap, ordset};

pub(crate) fn changed_keys<'a, K: Ord, V: PartialEq>(
    old: &'a OrdMap<K, V>,
    new: &'a OrdMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    old.diff(new).map(|item| match item {
        ordmap::DiffItem::Add(key, _) | ordmap::DiffItem::Remove(key, _) | ordmap::DiffItem::Update { new: (key, _), .. } => key,
    })
}

pub(crate) fn changed_members<'a, K: Ord>(old: &'a OrdSet<K>, new: &'a OrdSet<K>) -> impl Iterator<Item = &'a K> {
    old.diff(new).map(|item| match item {
        ordset::DiffItem::Add(key) | ordset::DiffItem::Remove(key) => key,
    })
}
