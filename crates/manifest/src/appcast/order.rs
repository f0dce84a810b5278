//! The order of a feed's versions.

use std::cmp::Ordering;

use tidegate_model::{Scheme, VersionText};

/// Orders by version precedence, falling back to string order.
pub fn compare_versions(scheme: impl Into<Scheme>, a: &VersionText, b: &VersionText) -> Ordering {
    let scheme = scheme.into();
    let read = |text: &VersionText| scheme.version(text.as_str());
    read(a).zip(read(b)).and_then(|(a, b)| a.precedence(&b)).unwrap_or_else(|| a.cmp(b))
}
