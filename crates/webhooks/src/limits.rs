//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Interval of polling for pending messages.
pub const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Interval of storing a position that advances without messages.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// First delay after a failed delivery. It doubles with each retry.
pub const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
/// Longest such delay.
pub const RETRY_DELAY_MAX: Duration = Duration::from_secs(600);
/// Attempts before a message may be parked.
pub const ATTEMPTS_MIN: u32 = 3;
/// Age at which an undelivered message is parked.
pub const MESSAGE_AGE_MAX: tidegate_model::Span = tidegate_model::Span::from_days(1);
/// Parked messages listed per receiver. Older ones are dropped from the list.
pub const PARKED_MAX: usize = 100;
/// How often the head of the audit chain is sent.
pub const AUDIT_HEAD_INTERVAL: Duration = Duration::from_secs(60);
/// Open findings about devices that are kept for one receiver. Further ones are sent once some have ended.
pub(crate) const FINDINGS_MAX: usize = 256;
