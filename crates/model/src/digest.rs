//! SHA-256 digests and the incremental hash tree of one product.
//!
//! The tree is a radix-16 trie over the hashes of object names. Its shape depends on the names alone: there is a branch exactly
//! where two or more names share a prefix. So its root is a function of the content, and one change costs one hash per level.
//! A small subtree is held as a sorted list, which takes a fifth of the memory and has the same hash.

use std::fmt;
use std::sync::{Arc, OnceLock};

use sha2::{Digest as _, Sha256};

/// A SHA-256 hash.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// Hashes `bytes`, with `domain` for domain separation.
    #[must_use]
    pub fn of(domain: &str, bytes: &[u8]) -> Self {
        let mut hasher = Self::hasher(domain);
        hasher.update(bytes);
        Self(hasher.finalize().into())
    }

    fn hasher(domain: &str) -> Sha256 {
        let mut hasher = Sha256::new();
        hasher.update(domain.as_bytes());
        hasher.update([0]);
        hasher
    }

    fn nibble(&self, depth: usize) -> usize {
        let byte = self.0[depth / 2];
        usize::from(if depth.is_multiple_of(2) { byte >> 4 } else { byte & 15 })
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The most leaves that are held as a list. A change copies and hashes all of them.
const BUCKET_MAX: usize = 32;
/// Levels without such lists. They have at most 17 branches, so a list would save next to no memory there.
const TOP_LEVELS: usize = 2;

#[derive(Clone, Copy)]
struct Leaf {
    key: Digest,
    /// Over key and value.
    hash: Digest,
}

#[derive(Clone)]
enum Node {
    /// One or more leaves, by key.
    Bucket(Arc<Hashed<Box<[Leaf]>>>),
    /// Two or more leaves are below it.
    Branch(Arc<Hashed<[Option<Node>; 16]>>),
}

/// The hash is computed lazily, since many changes may precede a read.
#[derive(Clone, Default)]
struct Hashed<T> {
    content: T,
    hash: OnceLock<Digest>,
}

impl<T> Hashed<T> {
    /// Invalidates the cached hash.
    fn edit(&mut self) -> &mut T {
        self.hash = OnceLock::new();
        &mut self.content
    }
}

fn branch_hash(children: impl Iterator<Item = Option<Digest>>) -> Digest {
    let mut hasher = Digest::hasher("branch");
    for child in children {
        hasher.update([u8::from(child.is_some())]);
        child.iter().for_each(|child| hasher.update(child.0));
    }
    Digest(hasher.finalize().into())
}

/// Splits sorted leaves, which share `depth` nibbles, by the next one.
fn by_nibble(mut leaves: &[Leaf], depth: usize) -> [&[Leaf]; 16] {
    std::array::from_fn(|nibble| {
        let own;
        (own, leaves) = leaves.split_at(leaves.iter().take_while(|leaf| leaf.key.nibble(depth) == nibble).count());
        own
    })
}

fn subtree_hash(leaves: &[Leaf], depth: usize) -> Option<Digest> {
    match leaves {
        [] | [_] => leaves.first().map(|leaf| leaf.hash),
        _ => Some(branch_hash(by_nibble(leaves, depth).into_iter().map(|child| subtree_hash(child, depth + 1)))),
    }
}

impl Node {
    /// The subtree of sorted leaves.
    fn of(leaves: Vec<Leaf>, depth: usize) -> Option<Self> {
        let hash = OnceLock::new();
        match leaves.len() {
            0 => None,
            count if count == 1 || count <= BUCKET_MAX && depth >= TOP_LEVELS => {
                Some(Self::Bucket(Arc::new(Hashed { content: leaves.into(), hash })))
            }
            _ => {
                let content = by_nibble(&leaves, depth).map(|child| Self::of(child.to_vec(), depth + 1));
                Some(Self::Branch(Arc::new(Hashed { content, hash })))
            }
        }
    }

    fn hash(&self, depth: usize) -> Digest {
        match self {
            Self::Bucket(it) => *it.hash.get_or_init(|| subtree_hash(&it.content, depth).expect("a bucket is never empty")),
            Self::Branch(it) => {
                *it.hash.get_or_init(|| branch_hash(it.content.iter().map(|child| Some(child.as_ref()?.hash(depth + 1)))))
            }
        }
    }

    /// Sets or removes the leaf of `key` in a subtree.
    fn edit(node: Option<Self>, depth: usize, key: &Digest, leaf: Option<Leaf>) -> Option<Self> {
        match node {
            None => Self::of(Vec::from_iter(leaf), depth),
            Some(Self::Bucket(bucket)) => {
                let (before, rest) = bucket.content.split_at(bucket.content.partition_point(|other| other.key < *key));
                let after = &rest[usize::from(rest.first().is_some_and(|other| other.key == *key))..];
                Self::of([before, leaf.as_slice(), after].concat(), depth)
            }
            Some(Self::Branch(mut branch)) => {
                let children = Arc::make_mut(&mut branch).edit();
                let slot = &mut children[key.nibble(depth)];
                *slot = Self::edit(slot.take(), depth + 1, key, leaf);
                let mut left = children.iter().flatten();
                match (left.next(), left.next()) {
                    // Its hash depends on its depth.
                    (Some(Self::Bucket(only)), None) => Self::of(only.content.to_vec(), depth),
                    _ => Some(Self::Branch(branch)),
                }
            }
        }
    }
}

/// The hash tree of one product's objects. A clone shares everything.
#[derive(Clone, Default)]
pub struct HashTree(Option<Node>);

impl HashTree {
    /// True if nothing is in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Sets the value hash under a key hash.
    pub fn insert(&mut self, key: Digest, value: Digest) {
        let leaf = Leaf { key, hash: Digest::of("leaf", &[key.0, value.0].concat()) };
        self.0 = Node::edit(self.0.take(), 0, &key, Some(leaf));
    }

    /// Removes a key hash.
    pub fn remove(&mut self, key: &Digest) {
        self.0 = Node::edit(self.0.take(), 0, key, None);
    }

    /// The root hash; that of the empty tree is a constant.
    #[must_use]
    pub fn root(&self) -> Digest {
        self.0.as_ref().map_or_else(|| Digest::of("empty", &[]), |node| node.hash(0))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// The definition of the trie's hash, which released nodes and edges compute too.
    fn defined_hash(entries: &[(Digest, Digest)], depth: usize) -> Digest {
        if let [(key, value)] = entries {
            return Digest::of("leaf", &[key.0, value.0].concat());
        }
        let child = |nibble| match Vec::from_iter(entries.iter().copied().filter(|(key, _)| key.nibble(depth) == nibble)) {
            none if none.is_empty() => vec![0],
            below => [&[1], &defined_hash(&below, depth + 1).0[..]].concat(),
        };
        Digest::of("branch", &Vec::from_iter((0..16).flat_map(child)))
    }

    proptest! {
        /// Keys share long prefixes, so that buckets split at several depths.
        #[test]
        fn the_root_is_that_of_the_trie_while_it_grows_and_shrinks(edits in proptest::collection::vec((0..3u8, any::<u8>(), 0..2u8), 0..200)) {
            let (mut tree, mut map) = (HashTree::default(), BTreeMap::new());
            let digest = |first: u8, second: u8| Digest(std::array::from_fn(|at| if at == 0 { first * 9 } else { second }));
            let defined = |map: &BTreeMap<Digest, Digest>| match Vec::from_iter(map.clone()) {
                none if none.is_empty() => Digest::of("empty", &[]),
                entries => defined_hash(&entries, 0),
            };
            for (count, (first, second, value)) in edits.iter().enumerate() {
                tree.insert(digest(*first, *second), digest(0, *value));
                map.insert(digest(*first, *second), digest(0, *value));
                prop_assert!(count % 16 != 0 || tree.root() == defined(&map));
            }
            for (first, second, _) in edits {
                prop_assert!(map.len() > 4 && map.len() % 16 != 0 || tree.root() == defined(&map));
                tree.remove(&digest(first, second));
                map.remove(&digest(first, second));
            }
            prop_assert!(tree.is_empty());
        }
    }
}
