//! Time buckets.

use tidegate_model::{Span, Timestamp};

/// The first multiple of `width` since 1970 that is not before `at`.
pub(crate) fn round_up(at: Timestamp, width: Span) -> Timestamp {
    let (epoch, width) = (Timestamp::from_millis(0), width.as_millis().max(1));
    epoch.plus(Span::from_millis(at.since(epoch).as_millis().div_ceil(width).saturating_mul(width)))
}
