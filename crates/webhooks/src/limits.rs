//! Every limit of this crate, with what happens when it is reached.

use std::time::Duration;

/// Pause between looks for what webhooks are to be told.
pub const WEBHOOK_LOOK: Duration = Duration::from_millis(500);
/// How often it is written down how far a webhook has come while nothing concerns it.
pub const WEBHOOK_STATE_INTERVAL: Duration = Duration::from_secs(60);
/// First pause after a message that was not taken; it doubles with each one.
pub const WEBHOOK_PAUSE_MIN: Duration = Duration::from_secs(1);
/// Longest pause of these.
pub const WEBHOOK_PAUSE_MAX: Duration = Duration::from_secs(600);
/// Tries that each message has before it is given up.
pub const WEBHOOK_TRIES_MIN: u32 = 3;
/// Age at which a message that nobody takes is given up.
pub const WEBHOOK_GIVES_UP_AFTER: tidegate_model::Span = tidegate_model::Span::from_days(1);
/// Messages of a webhook that were given up and are shown, the newest ones.
pub const WEBHOOK_PARKED_MAX: usize = 100;
