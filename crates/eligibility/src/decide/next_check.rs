//! When a device must check so as not to sleep through its next maintenance window.

use std::cell::OnceCell;

use tidegate_model::{HoldKind, Salt, Span, Timestamp};

use crate::decide::context::Context;
use crate::decide::holds;
use crate::decision::Decision;
use crate::premises::Premises;
use crate::reason::Reason;
use crate::request::Request;
use crate::snapshot::Snapshot;

/// Devices check within the first half of a window, and within this time.
const SPREAD_MAX: Span = Span::from_secs(600);
/// Covers the rounding of delays to seconds.
const MARGIN: Span = Span::from_secs(2);

/// A time early in the device's next window, if that is closed now. Each device has its own, so that they do not all check at once.
#[inline]
#[must_use]
pub fn check_in_window(snapshot: &Snapshot, request: &Request<'_>, decision: &Decision<'_>, now: Timestamp) -> Option<Timestamp> {
    let (view, product) = snapshot.view(request.product).filter(|(view, _)| !view.names.windows.is_empty())?;
    let owned = OnceCell::new();
    let context = Context::new(view, product, request, Premises::default(), now, &owned);
    let open_from = |at| holds::windows_open_from(&[&view.holds.unlimited], &context.facts, at);
    // The decision also knows the windows that are limited to its bundle.
    let held_until = decision.next_eligible_at.filter(|_| decision.reason == Reason::HoldWindow);
    let opens = held_until.or_else(|| open_from(now)).filter(|opens| *opens > now)?;
    let mut shortest = None;
    holds::visit_active(&view.holds.unlimited, &context.facts, now, |view| {
        let window = view.hold().window.as_ref().filter(|_| view.hold().kind == HoldKind::Window);
        shortest = shortest.into_iter().chain(window.map(|window| window.duration)).min();
    });
    let spread_ms = (shortest.unwrap_or_default().as_millis() / 2).min(SPREAD_MAX.as_millis());
    let position = request.key().map_or(0, |key| Salt([0; 16]).position(key).0);
    let spread = opens.plus(MARGIN).plus(Span::from_millis(position % spread_ms.max(1)));
    // Several windows may overlap only briefly.
    Some(if open_from(spread) == Some(spread) { spread } else { opens.plus(MARGIN) })
}
