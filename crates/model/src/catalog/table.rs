//! How a catalog holds the objects of one kind.

use std::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;

use crate::object::Stored;

/// The form of all kinds but devices.
pub(super) type Unpacked<Key, Body> = OrdMap<Key, Arc<Stored<Body>>>;

/// A persistent ordered map of objects. Changes return the previous object.
pub(super) trait Table<Key, Body> {
    fn find(&self, key: &Key) -> Option<Arc<Stored<Body>>>;

    fn put(&mut self, key: Key, stored: Arc<Stored<Body>>) -> Option<Arc<Stored<Body>>>;

    fn delete(&mut self, key: &Key) -> Option<Arc<Stored<Body>>>;

    /// The objects whose key is greater than `last`; all of them without one.
    fn after(&self, last: Option<Key>) -> impl Iterator<Item = Arc<Stored<Body>>>;

    fn unpacked(&self) -> &Unpacked<Key, Body>;
}

impl<Key: Ord + Clone, Body> Table<Key, Body> for Unpacked<Key, Body> {
    fn find(&self, key: &Key) -> Option<Arc<Stored<Body>>> {
        self.get(key).cloned()
    }

    fn put(&mut self, key: Key, stored: Arc<Stored<Body>>) -> Option<Arc<Stored<Body>>> {
        self.insert(key, stored)
    }

    fn delete(&mut self, key: &Key) -> Option<Arc<Stored<Body>>> {
        self.remove(key)
    }

    fn after(&self, last: Option<Key>) -> impl Iterator<Item = Arc<Stored<Body>>> {
        self.range((last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)).map(|(_, stored)| stored.clone())
    }

    #[inline]
    fn unpacked(&self) -> &Self {
        self
    }
}
