//! Walks two sorted sequences side by side.

use std::cmp::Ordering;

/// The items of both in order. Two that `compare` as equal come together, and no pair is empty.
pub fn join<A, B>(
    left: impl Iterator<Item = A>,
    right: impl Iterator<Item = B>,
    compare: impl Fn(&A, &B) -> Ordering,
) -> impl Iterator<Item = (Option<A>, Option<B>)> {
    let (mut left, mut right) = (left.peekable(), right.peekable());
    std::iter::from_fn(move || {
        let order = match left.peek() {
            Some(first) => right.peek().map_or(Ordering::Less, |other| compare(first, other)),
            None => right.peek().map(|_| Ordering::Greater)?,
        };
        Some((if order.is_le() { left.next() } else { None }, if order.is_ge() { right.next() } else { None }))
    })
}
