//! Lists in messages that name only their first items. Audit records store this wording.

use std::fmt::{self, Display};

/// `a, b and 3 more`.
pub fn abridged(items: impl ExactSizeIterator<Item: Display> + Clone, named_max: usize) -> impl Display {
    list(items, named_max, " and")
}

/// `a, b, and 3 more`.
pub fn abridged_with_comma(items: impl ExactSizeIterator<Item: Display> + Clone, named_max: usize) -> impl Display {
    list(items, named_max, ", and")
}

fn list(items: impl ExactSizeIterator<Item: Display> + Clone, named_max: usize, and: &'static str) -> impl Display {
    fmt::from_fn(move |f| {
        for (index, item) in items.clone().take(named_max).enumerate() {
            write!(f, "{}{item}", if index == 0 { "" } else { ", " })?;
        }
        if items.len() > named_max { write!(f, "{and} {} more", items.len() - named_max) } else { Ok(()) }
    })
}
