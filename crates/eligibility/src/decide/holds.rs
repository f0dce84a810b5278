//! The device's active holds, and which of them a target bypasses (steps 4 and 11, check 12).

use std::sync::Arc;

use tidegate_model::{Failure, FailureCause, Hold, HoldKind, Timestamp};

use crate::bypass::Check;
use crate::compiled::HoldView;
use crate::decide::bypasses::Bypasses;
use crate::facts::Facts;
use crate::limits;
use crate::reason::Reason;
use crate::scope::ScopeIndex;

/// Hold kinds, subdivided by what can bypass them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Quarantine,
    Repair,
    Freeze,
    Safeguard,
    OptOut,
    /// An opt-out that critical releases bypass.
    MildOptOut,
    Consent,
    Backoff,
    /// A back-off without end.
    Memory,
    Window,
}

/// Classes in the order in which they are tried.
const CLASSES: [(Class, HoldKind, Check); 10] = [
    (Class::Quarantine, HoldKind::Quarantine, Check::Hard),
    (Class::Repair, HoldKind::Repair, Check::Hard),
    (Class::Freeze, HoldKind::Freeze, Check::Hard),
    (Class::Safeguard, HoldKind::Safeguard, Check::Hard),
    (Class::OptOut, HoldKind::OptOut, Check::OptOut),
    (Class::MildOptOut, HoldKind::OptOut, Check::OptOut),
    (Class::Consent, HoldKind::Consent, Check::Consent),
    (Class::Backoff, HoldKind::Backoff, Check::Backoff),
    (Class::Memory, HoldKind::Backoff, Check::Memory),
    (Class::Window, HoldKind::Window, Check::Window),
];

impl Class {
    fn of(hold: &Hold) -> Self {
        match hold.kind {
            HoldKind::Quarantine => Self::Quarantine,
            HoldKind::Repair => Self::Repair,
            HoldKind::Freeze => Self::Freeze,
            HoldKind::Safeguard => Self::Safeguard,
            HoldKind::OptOut if hold.critical_pierces => Self::MildOptOut,
            HoldKind::OptOut => Self::OptOut,
            HoldKind::Consent => Self::Consent,
            HoldKind::Backoff if hold.until.is_some() => Self::Backoff,
            HoldKind::Backoff => Self::Memory,
            HoldKind::Window => Self::Window,
        }
    }
}

/// Whether a release gets past an active hold in a background check.
pub(crate) fn is_hold_bypassed(hold: &Hold, is_critical: bool, has_consent: bool) -> bool {
    let mut active = Active::default();
    active.add(Class::of(hold) as usize, NEVER);
    let bypasses =
        Bypasses { is_critical, is_interactive: false, interactive_bypasses_phase: false, critical_ignores_domains: false };
    active.test_holds(&bypasses, has_consent).is_ok()
}

/// Calls `each` for every hold of `index` that is active for the device at `now`.
pub(super) fn visit_active<'s>(
    index: &'s ScopeIndex<HoldView>,
    facts: &Facts<'_>,
    now: Timestamp,
    mut each: impl FnMut(&'s Arc<HoldView>),
) {
    index.visit(facts, |view| {
        let is_closed = |view: &HoldView| view.openings.as_ref().is_none_or(|openings| !openings.is_open(now));
        if view.hold().is_in_force(now) && (view.hold().kind != HoldKind::Window || is_closed(view)) {
            each(view);
        }
    });
}

/// The active holds of a device in one index, summed up per class.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Active {
    /// One bit for every class that is active.
    classes: u16,
    /// For those: when its last hold ends.
    until: [Timestamp; CLASSES.len()],
}

/// The end of a hold that never ends by itself: later than any that can be written down.
const NEVER: Timestamp = Timestamp::from_millis(i64::MAX);

/// A blocking hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Blocked {
    pub(super) kind: HoldKind,
    /// When the holds of this kind end.
    pub(super) until: Option<Timestamp>,
}

impl Active {
    pub(super) fn of(index: &ScopeIndex<HoldView>, facts: &Facts<'_>, now: Timestamp) -> Self {
        let mut active = Self::default();
        visit_active(index, facts, now, |view| active.add(Class::of(view.hold()) as usize, view.hold().until.unwrap_or(NEVER)));
        active
    }

    /// A failure blocks like a hold of kind `backoff`.
    pub(super) fn of_failure(failure: &Failure) -> Self {
        let class = match failure.cause {
            FailureCause::Failed => Class::Backoff,
            FailureCause::RolledBack => Class::Memory,
        };
        let mut active = Self::default();
        active.add(class as usize, failure.until.unwrap_or(NEVER));
        active
    }

    /// The union of both sets.
    #[inline]
    pub(super) fn with(mut self, other: &Self) -> Self {
        if !other.is_free() {
            (0..CLASSES.len()).filter(|at| other.classes & 1 << at != 0).for_each(|at| self.add(at, other.until[at]));
        }
        self
    }

    fn add(&mut self, class: usize, until: Timestamp) {
        let is_first = self.classes & 1 << class == 0;
        self.classes |= 1 << class;
        let sum = &mut self.until[class];
        *sum = if is_first { until } else { until.max(*sum) };
    }

    /// The same without freezes.
    pub(super) fn without_freezes(self) -> Self {
        Self { classes: self.classes & !(1 << Class::Freeze as usize), ..self }
    }

    /// The same without maintenance windows.
    pub(super) fn without_windows(self) -> Self {
        Self { classes: self.classes & !(1 << Class::Window as usize), ..self }
    }

    /// The first active hard hold.
    pub(super) fn hard(&self) -> Option<Blocked> {
        self.first(HoldKind::is_hard, |_| true)
    }

    /// The first active soft hold, whatever may bypass it.
    pub(super) fn soft(&self) -> Option<Blocked> {
        self.first(|kind| !kind.is_hard(), |_| true)
    }

    /// True if no hold is active.
    pub(super) fn is_free(&self) -> bool {
        self.classes == 0
    }

    /// The first active hold that the target does not bypass. `has_consent`: its consents list the device.
    /// `Ok(true)` if it needed urgency to pass.
    pub(super) fn test_holds(&self, bypasses: &Bypasses, has_consent: bool) -> Result<bool, Blocked> {
        if self.is_free() {
            return Ok(false);
        }
        let concerns = |class: Class| !(class == Class::Consent && has_consent);
        let blocks = |by: &Bypasses| {
            let by = *by;
            self.first(|_| true, |(class, row)| concerns(class) && !by.allow_hold(row, class == Class::MildOptOut))
        };
        match blocks(bypasses) {
            Some(blocked) => Err(blocked),
            None => Ok(bypasses.is_critical && blocks(&bypasses.without_urgency()).is_some()),
        }
    }

    fn first(&self, is_relevant: impl Fn(HoldKind) -> bool, blocks: impl Fn((Class, Check)) -> bool) -> Option<Blocked> {
        let mut blocked: Option<Blocked> = None;
        let mut left = self.classes;
        while left != 0 {
            let at = left.trailing_zeros() as usize;
            left &= left - 1;
            let ((class, kind, row), ends) = (CLASSES[at], Some(self.until[at]).filter(|until| *until != NEVER));
            let is_of_kind = blocked.is_none_or(|blocked| blocked.kind == kind);
            if is_of_kind && is_relevant(kind) && blocks((class, row)) {
                // For two classes of one kind, the later end applies.
                let until = blocked.map_or(ends, |blocked| blocked.until.zip(ends).map(|(a, b)| a.max(b)));
                blocked = Some(Blocked { kind, until });
            }
        }
        blocked
    }
}

impl Blocked {
    pub(super) fn reason(&self) -> Reason {
        Reason::of_hold(self.kind)
    }
}

/// The first instant from `now` on at which every Window hold in `indexes` that concerns the device lets updates
/// through; absent if none is found.
pub(super) fn windows_open_from(indexes: &[&ScopeIndex<HoldView>], facts: &Facts<'_>, now: Timestamp) -> Option<Timestamp> {
    let mut candidate = now;
    for _ in 0..limits::WINDOW_ROUNDS_MAX {
        let mut latest = Some(candidate);
        for index in indexes {
            index.visit(facts, |view| {
                if let Some(before) = latest {
                    latest = let_through_from(view, candidate).map(|at| at.max(before));
                }
            });
        }
        if latest? == candidate {
            return Some(candidate);
        }
        candidate = latest?;
    }
    None
}

/// The first instant from `now` on at which this hold, if it is a Window, lets updates through: outside its term, or in
/// an opening.
fn let_through_from(view: &HoldView, now: Timestamp) -> Option<Timestamp> {
    let hold = view.hold();
    if hold.kind != HoldKind::Window || !hold.is_in_force(now) {
        return Some(now);
    }
    let opening = view.openings.as_ref().and_then(|openings| openings.open_from(now));
    opening.into_iter().chain(hold.until).min()
}
