//! Holds block updates.

use crate::canonical::{encode_fields, encode_variants};
use crate::ids::{BundleId, CohortId, DeviceKey, HoldId, ObjectRef, Principal, ProductId, ReleaseId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::named_enum;
use crate::selector::Selector;
use crate::time::{Span, Timestamp};
use crate::validate::FieldErrors;

/// A rule that blocks updates. Soft kinds can be bypassed; hard ones cannot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hold {
    /// Unique in the cluster.
    pub id: HoldId,
    /// The product it is about.
    pub product: ProductId,
    /// The affected devices.
    pub scope: HoldScope,
    /// What kind it is.
    pub kind: HoldKind,
    /// Only this release's bundle, if named.
    pub release: Option<ReleaseId>,
    /// Only this bundle, in every release and override of it, if named.
    pub bundle: Option<BundleId>,
    /// First instant at which it is active.
    pub from: Timestamp,
    /// First instant at which it is no longer active; absent: it never expires.
    pub until: Option<Timestamp>,
    /// The openings of a hold of kind Window.
    pub window: Option<Window>,
    /// Whether a critical release bypasses an opt-out.
    pub critical_pierces: bool,
    /// For humans.
    pub reason: String,
    /// Who set it.
    pub author: Principal,
}

/// The devices of the product that a hold affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldScope {
    /// One device.
    Device(DeviceKey),
    /// Devices that match.
    Selector(Selector),
    /// A cohort.
    Cohort(CohortId),
    /// Everybody.
    Product,
}

named_enum! {
    /// Kinds of holds, in the order in which they are checked. The first four are hard.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum HoldKind {
        /// Suspected of being broken or hostile.
        Quarantine = "quarantine",
        /// In maintenance.
        Repair = "repair",
        /// A change freeze.
        Freeze = "freeze",
        /// Known to harm this kind of device.
        Safeguard = "safeguard",
        /// The owner does not want updates.
        OptOut = "opt_out",
        /// The owner must agree first.
        Consent = "consent",
        /// Like a [`Failure`](crate::Failure), by an operator's decision.
        Backoff = "backoff",
        /// A maintenance window.
        Window = "window",
    }
}

impl HoldKind {
    /// Hard holds beat overrides.
    #[must_use]
    pub fn is_hard(self) -> bool {
        self <= Self::Safeguard
    }
}

impl Hold {
    /// True from `from` on and before `until`.
    #[must_use]
    pub fn is_in_force(&self, now: Timestamp) -> bool {
        self.from <= now && self.until.is_none_or(|until| now < until)
    }

    /// True if it holds back one bundle only.
    #[must_use]
    pub fn is_limited(&self) -> bool {
        self.release.is_some() || self.bundle.is_some()
    }
}

/// A maintenance window. It opens at each local time that matches `cron`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    /// Five-field cron expression.
    pub cron: String,
    /// Elapsed time that it stays open.
    pub duration: Span,
    /// IANA time zone; UTC if absent.
    pub timezone: Option<String>,
}

/// The desired state of a hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldSpec {
    /// See [`Hold`]; likewise for the fields of the same name.
    pub id: HoldId,
    /// Product.
    pub product: ProductId,
    /// The affected devices.
    pub scope: HoldScope,
    /// Kind.
    pub kind: HoldKind,
    /// Only this release's bundle.
    pub release: Option<ReleaseId>,
    /// Only this bundle.
    pub bundle: Option<BundleId>,
    /// Defaults to the time of creation.
    pub from: Option<Timestamp>,
    /// End.
    pub until: Option<Timestamp>,
    /// The maintenance window.
    pub window: Option<Window>,
    /// Whether a critical release bypasses an opt-out.
    pub critical_pierces: bool,
    /// For humans.
    pub reason: String,
}

impl HoldSpec {
    /// A hold on all bundles that starts when it is created and never ends.
    #[must_use]
    pub fn new(id: HoldId, product: ProductId, scope: HoldScope, kind: HoldKind) -> Self {
        Self {
            id,
            product,
            scope,
            kind,
            release: None,
            bundle: None,
            from: None,
            until: None,
            window: None,
            critical_pierces: false,
            reason: String::new(),
        }
    }
}

impl ObjectBody for Hold {
    type Spec = HoldSpec;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Hold(self.id.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Product(self.product.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        let mut used = vec![ObjectRef::Product(self.product.clone())];
        match &self.scope {
            HoldScope::Cohort(cohort) => used.push(ObjectRef::Cohort(self.product.clone(), cohort.clone())),
            HoldScope::Device(_) | HoldScope::Selector(_) | HoldScope::Product => {}
        }
        used.extend(self.release.clone().map(ObjectRef::Release));
        used.extend(self.bundle.clone().map(ObjectRef::Bundle));
        used
    }

    fn wanted(&self) -> Self::Spec {
        HoldSpec {
            id: self.id.clone(),
            product: self.product.clone(),
            scope: self.scope.clone(),
            kind: self.kind,
            release: self.release.clone(),
            bundle: self.bundle.clone(),
            from: Some(self.from),
            until: self.until,
            window: self.window.clone(),
            critical_pierces: self.critical_pierces,
            reason: self.reason.clone(),
        }
    }
}

impl ObjectSpec for HoldSpec {
    type Body = Hold;

    fn target(&self, _author: &Principal) -> ObjectRef {
        ObjectRef::Hold(self.id.clone())
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        if let HoldScope::Selector(selector) = &self.scope {
            errors.part("scope.selector", selector.validate());
        }
        if let (Some(_), Some(bundle)) = (&self.release, &self.bundle) {
            errors.rule(false, "bundle", bundle.as_str(), "must not be combined with release");
        }
        errors.instant("from", self.from);
        errors.instant("until", self.until);
        if let (Some(from), Some(until)) = (self.from, self.until) {
            errors.rule(from < until, "until", until.to_string(), "must come after from");
        }
        let is_window = self.kind == HoldKind::Window;
        match &self.window {
            Some(window) if is_window => errors.part("window", window.validate()),
            Some(window) => errors.rule(false, "window", &window.cron, "must only be given for a hold of kind window"),
            None => errors.rule(!is_window, "window", "", "must be given for a hold of kind window"),
        }
        let may_pierce = !self.critical_pierces || self.kind == HoldKind::OptOut;
        errors.rule(may_pierce, "critical_pierces", "true", "must only be given for a hold of kind opt_out");
        errors.text("reason", &self.reason);
        errors.into_vec()
    }
}

impl Window {
    /// Validates the fields. `tidegate-eligibility` parses the cron expression and the time zone.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        let fields = self.cron.split_ascii_whitespace().count();
        let fits = fields == 5 && self.cron.len() <= limits::ATTRIBUTE_BYTES_MAX;
        errors.rule(fits, "cron", &self.cron, "must have five fields: minute, hour, day, month, weekday");
        errors.positive_span("duration", self.duration);
        if let Some(timezone) = &self.timezone {
            errors.name("timezone", timezone);
        }
        errors.into_vec()
    }
}

encode_fields! {
    Hold { id, product, scope, kind, release, bundle, from, until, window, critical_pierces, reason, author }
    HoldSpec { id, product, scope, kind, release, bundle, from, until, window, critical_pierces, reason }
    Window { cron, duration, timezone }
}

encode_variants! {
    HoldScope { 1 Device(key), 2 Selector(selector), 3 Cohort(cohort), 4 Product }
    HoldKind { 1 Quarantine, 2 Repair, 3 Freeze, 4 Safeguard, 5 OptOut, 6 Consent, 7 Backoff, 8 Window }
}
