//! Holds.

use tidegate_model::{Span, Window};

use crate::convert::fields::enumeration;
use crate::convert::message::{message, required};
use crate::convert::oneof::oneof;
use crate::error::Problem;
use crate::types::v1 as wire;

enumeration! {
    HoldKind {
        Quarantine = Quarantine, Repair = Repair, Freeze = Freeze, Safeguard = Safeguard, OptOut = OptOut, Consent = Consent,
        Backoff = Backoff, Window = Window,
    } unspecified Err(Problem::Missing);
}

message! {
    Hold {
        id, product, scope = required(), kind, release, bundle, from as from_ms = required(), until as until_ms, window,
        critical_pierces, reason, author,
    }
    HoldSpec {
        id, product, scope = required(), kind, release, bundle, from as from_ms, until as until_ms, window, critical_pierces,
        reason,
    }
}

oneof! {
    HoldScope: wire::hold_scope::Kind => wire::HoldScope { Device("device"), Selector("selector"), Cohort("cohort"), Product }
}

impl From<&Window> for wire::Window {
    fn from(value: &Window) -> Self {
        let Window { cron, duration, timezone } = value;
        Self { cron: cron.clone(), duration_ms: duration.as_millis(), timezone: timezone.clone() }
    }
}

impl From<wire::Window> for Window {
    fn from(value: wire::Window) -> Self {
        let wire::Window { cron, duration_ms, timezone } = value;
        Self { cron, duration: Span::from_millis(duration_ms), timezone }
    }
}
