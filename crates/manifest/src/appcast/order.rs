//! The order of a feed's versions.

use std::cmp::Ordering;

use tidegate_model::{Version, VersionScheme, VersionText};

/// Orders by version precedence, falling back to string order.
pub fn compare_versions(scheme: VersionScheme, a: &VersionText, b: &VersionText) -> Ordering {
    let read = |text: &VersionText| Version::parse(scheme, text.as_str()).ok();
    read(a).zip(read(b)).and_then(|(a, b)| a.precedence(&b)).unwrap_or_else(|| a.cmp(b))
}
