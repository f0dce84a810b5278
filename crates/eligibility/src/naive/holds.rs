//! Holds, tried one by one.

use tidegate_model::{
    BundleId, DeviceFacts, Failure, FailureCause, Hold, HoldId, HoldKind, HoldScope, Principal, Release, Stored, Timestamp,
    environment,
};

use crate::naive::Denial;
use crate::naive::device::Device;
use crate::reason::Reason;
use crate::request::Mode;
use crate::window::Openings;

/// How far to search for an opening, from now and from the end of each window hold.
const HORIZON_MINUTES: i64 = 3 * 24 * 60;

/// The candidate's grounds for bypassing a hold.
#[derive(Clone, Copy)]
struct BypassGrounds {
    as_critical: bool,
    has_consent: bool,
}

/// A hold that blocks the same. Its reason is the cause.
fn as_hold(Failure { product, bundle, device, cause, until }: &Failure) -> Hold {
    Hold {
        id: HoldId::new("failure").expect("letters are an id"),
        product: product.clone(),
        scope: HoldScope::Device(device.clone()),
        kind: HoldKind::Backoff,
        release: None,
        bundle: Some(bundle.clone()),
        from: Timestamp::from_millis(i64::MIN),
        until: *until,
        window: None,
        critical_pierces: false,
        reason: cause.as_str().to_owned(),
        author: Principal::new("controller").expect("letters are an id"),
    }
}

impl Device<'_> {
    fn concerned(&self, hold: &Hold) -> bool {
        hold.product == self.product.id
            && match &hold.scope {
                HoldScope::Device(key) => DeviceFacts::key(self) == Some(key.as_str()),
                HoldScope::Selector(selector) => selector.matches(self),
                HoldScope::Cohort(cohort) => {
                    self.cohort.is_some_and(|c| environment::is_within(self.catalog, &hold.product, &c.body.id, cohort))
                }
                HoldScope::Product => true,
            }
    }

    /// True if the hold is limited to this bundle, by name or by a release of it.
    fn is_about(&self, hold: &Hold, bundle: &BundleId) -> bool {
        let release = hold.release.as_ref().and_then(|id| self.catalog.releases().get(id));
        hold.bundle.as_ref() == Some(bundle)
            || release.is_some_and(|r| r.body.product == self.product.id && r.body.bundle == *bundle)
    }

    fn is_open(hold: &Hold, at: Timestamp) -> bool {
        hold.window.as_ref().and_then(Openings::compile).is_some_and(|openings| openings.is_open(at))
    }

    /// Holds that concern the device, in force or not, and its failures as holds.
    fn holds(&self) -> Vec<Hold> {
        let failures = self.catalog.failures().values().map(|stored| as_hold(&stored.body));
        self.catalog.all_holds().cloned().chain(failures).filter(|hold| self.concerned(hold)).collect()
    }

    /// The first kind of hold that blocks, and when its last hold ends.
    fn blocking(&self, is_relevant: impl Fn(&Hold) -> bool) -> Option<(HoldKind, Option<Timestamp>)> {
        let active = self
            .holds()
            .into_iter()
            .filter(|hold| hold.is_in_force(self.now) && !(hold.kind == HoldKind::Window && Self::is_open(hold, self.now)));
        let blocking: Vec<_> = active.filter(|hold| is_relevant(hold)).collect();
        HoldKind::ALL.into_iter().find_map(|kind| {
            let ends: Vec<_> = blocking.iter().filter(|hold| hold.kind == kind).map(|hold| hold.until).collect();
            let last = if ends.contains(&None) { None } else { ends.iter().flatten().max().copied() };
            (!ends.is_empty()).then_some((kind, last))
        })
    }

    /// The first instant, minute by minute, at which all windows that concern the bundle are open.
    fn windows_open_from(&self, bundle: &BundleId) -> Option<Timestamp> {
        let holds = self.holds();
        let windows: Vec<_> = holds
            .into_iter()
            .filter(|hold| hold.kind == HoldKind::Window && (!hold.is_limited() || self.is_about(hold, bundle)))
            .collect();
        let all_open = |at: Timestamp| windows.iter().all(|hold| !hold.is_in_force(at) || Self::is_open(hold, at));
        let minutes_from = |at: Timestamp| {
            let minute = at.as_millis().div_euclid(60_000);
            (minute..=minute + HORIZON_MINUTES).map(|minute| Timestamp::from_millis(minute * 60_000))
        };
        let ends: Vec<_> = windows.iter().filter_map(|hold| hold.until).filter(|until| *until > self.now).collect();
        let mut instants: Vec<_> = minutes_from(self.now).chain(ends.iter().copied()).collect();
        instants.extend(ends.into_iter().flat_map(minutes_from));
        instants.sort();
        instants.into_iter().find(|at| *at >= self.now && all_open(*at))
    }

    fn denial_by(&self, kind: HoldKind, until: Option<Timestamp>, bundle: Option<&BundleId>) -> Denial {
        let next = match (kind, bundle) {
            (HoldKind::Window, Some(bundle)) => self.windows_open_from(bundle),
            _ => until,
        };
        Denial { reason: Reason::of_hold(kind), next }
    }

    /// Step 4.
    pub(crate) fn no_hard_hold(&self) -> Result<(), Denial> {
        let blocking = self.blocking(|hold| hold.kind.is_hard() && !hold.is_limited());
        blocking.map_or(Ok(()), |(kind, until)| Err(self.denial_by(kind, until, None)))
    }

    pub(crate) fn has_hard_hold_besides_freezes(&self) -> bool {
        self.blocking(|hold| hold.kind.is_hard() && hold.kind != HoldKind::Freeze && !hold.is_limited()).is_some()
    }

    /// Step 5b.
    pub(crate) fn no_hard_hold_on(&self, bundle: &BundleId) -> Result<(), Denial> {
        let blocking = self.blocking(|hold| hold.kind.is_hard() && self.is_about(hold, bundle));
        blocking.map_or(Ok(()), |(kind, until)| Err(self.denial_by(kind, until, None)))
    }

    /// Step 5d.
    pub(crate) fn no_soft_hold_on(&self, bundle: &BundleId) -> Result<(), Denial> {
        let blocking = self.blocking(|h| !h.kind.is_hard() && (!h.is_limited() || self.is_about(h, bundle)));
        blocking.map_or(Ok(()), |(kind, until)| Err(self.denial_by(kind, until, Some(bundle))))
    }

    /// The bypass table for holds.
    fn bypasses(&self, hold: &Hold, grounds: BypassGrounds) -> bool {
        let is_interactive = self.request.mode == Mode::Interactive;
        match hold.kind {
            HoldKind::Quarantine | HoldKind::Repair | HoldKind::Freeze | HoldKind::Safeguard => false,
            HoldKind::OptOut => is_interactive || (grounds.as_critical && hold.critical_pierces),
            HoldKind::Consent => is_interactive || grounds.has_consent,
            HoldKind::Backoff => {
                is_interactive
                    && FailureCause::parse(&hold.reason).map_or(hold.until.is_some(), |cause| cause == FailureCause::Failed)
            }
            HoldKind::Window => is_interactive || grounds.as_critical,
        }
    }

    fn not_held(&self, release: &Release, is_relevant: impl Fn(&Hold) -> bool) -> Result<bool, Denial> {
        let has_consent = self.key().is_some_and(|key| release.consents.iter().any(|device| device.as_str() == key));
        let blocking = |as_critical: bool| {
            self.blocking(|hold| is_relevant(hold) && !self.bypasses(hold, BypassGrounds { as_critical, has_consent }))
        };
        match blocking(self.is_critical(release)) {
            Some((kind, until)) => Err(self.denial_by(kind, until, Some(&release.bundle))),
            None => Ok(blocking(false).is_some()),
        }
    }

    /// Check 12; true if only being critical gets past.
    pub(crate) fn not_held_by_limited(&self, release: &Release) -> Result<bool, Denial> {
        self.not_held(release, |hold| self.is_about(hold, &release.bundle))
    }

    /// Step 11 for one release; true if only being critical gets past.
    pub(crate) fn soft_holds(&self, release: &Stored<Release>) -> Result<bool, Denial> {
        self.not_held(&release.body, |hold| !hold.kind.is_hard() && !hold.is_limited())
    }
}
