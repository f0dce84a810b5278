//! Holds.

use tidegate_model::{CohortId, DeviceKey, HoldScope, Span, Window};
use wire::hold_scope::Kind as ScopeKind;

use crate::convert::fields::{alternative, enumeration, inner, text};
use crate::convert::message::{message, required};
use crate::error::{Malformed, Problem};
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

impl From<&HoldScope> for wire::HoldScope {
    fn from(value: &HoldScope) -> Self {
        let kind = match value {
            HoldScope::Device(key) => ScopeKind::Device(key.to_string()),
            HoldScope::Selector(selector) => ScopeKind::Selector(selector.into()),
            HoldScope::Cohort(cohort) => ScopeKind::Cohort(cohort.to_string()),
            HoldScope::Product => ScopeKind::Product(wire::Unit {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::HoldScope> for HoldScope {
    type Error = Malformed;

    fn try_from(value: wire::HoldScope) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            ScopeKind::Device(key) => Self::Device(text("device", &key, DeviceKey::new)?),
            ScopeKind::Selector(selector) => Self::Selector(inner("selector", selector)?),
            ScopeKind::Cohort(cohort) => Self::Cohort(text("cohort", &cohort, CohortId::new)?),
            ScopeKind::Product(wire::Unit {}) => Self::Product,
        })
    }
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
