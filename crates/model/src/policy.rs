//! A policy is an ordered list of stages; each widens who is admitted.

use crate::canonical::{encode_fields, encode_variants};
use crate::exposure::{Basis, Exposure, Ramp};
use crate::gate::Gate;
use crate::ids::{ObjectRef, Principal, ReleaseId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::named_enum;
use crate::position::Ppm;
use crate::selector::Selector;
use crate::time::{Span, Timestamp};
use crate::validate::FieldErrors;

/// How a release is rolled out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The release it belongs to; also the policy's id.
    pub release: ReleaseId,
    /// When the first stage opens.
    pub trigger: Trigger,
    /// In order; at least one.
    pub stages: Vec<Stage>,
    /// What a failed gate does.
    pub on_gate_fail: OnGateFail,
    /// Whether the rollout completes automatically when its last stage has passed.
    pub auto_complete: bool,
    /// Whether an interactive check bypasses stage and exposure.
    pub interactive_bypasses_phase: bool,
    /// Whether a critical release bypasses domains.
    pub critical_ignores_domains: bool,
}

/// What opens the first stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The publication.
    Now,
    /// The publication, but not before this instant: an embargo.
    At(Timestamp),
    /// The completion of another release.
    After(ReleaseId),
}

/// What a failed gate does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnGateFail {
    /// Pause.
    Pause,
    /// Withdraw.
    Withdraw,
}

/// One step of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stage {
    /// Unique within the policy.
    pub name: String,
    /// The targeted devices.
    pub selector: Selector,
    /// How many of them.
    pub exposure: Exposure,
    /// Splits the stage into domains that are updated in turn.
    pub domains: Option<Domains>,
    /// The conditions for passing; absent: only an operator advances.
    pub gate: Option<Gate>,
}

/// Fault domains that are updated in turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Domains {
    /// Attribute whose values are the domains.
    pub key: String,
    /// The values, in order.
    pub values: Vec<String>,
    /// In which order they open.
    pub order: DomainOrder,
    /// How many may be open at once.
    pub parallel: u32,
    /// Whether the gate evaluates each cell, or the entire stage.
    pub gate_each: bool,
}

named_enum! {
    /// In which order domains open.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum DomainOrder {
        /// As written.
        Listed = "listed",
        /// Fewest devices first.
        SmallestFirst = "smallest_first",
        /// By the position of the value.
        ByPosition = "by_position",
    }
}

impl Policy {
    /// What applies when a release has no policy: everybody, at once.
    #[must_use]
    pub fn implicit(release: ReleaseId) -> Self {
        Self {
            release,
            trigger: Trigger::Now,
            stages: vec![Stage::everybody()],
            on_gate_fail: OnGateFail::Pause,
            auto_complete: false,
            interactive_bypasses_phase: false,
            critical_ignores_domains: false,
        }
    }

    /// Validates each stage, and that their names are unique.
    pub(crate) fn validate_stages(stages: &[Stage]) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.count("stages", stages.len(), 1, limits::STAGES_MAX);
        for (i, stage) in stages.iter().enumerate() {
            errors.part(&format!("stages[{i}]"), stage.validate());
            let is_new = stages[..i].iter().all(|earlier| earlier.name != stage.name);
            errors.rule(is_new, &format!("stages[{i}].name"), &stage.name, "must not occur twice");
        }
        errors.into_vec()
    }
}

impl ObjectBody for Policy {
    type Spec = Self;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Policy(self.release.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(ObjectRef::Release(self.release.clone()))
    }

    fn uses(&self) -> Vec<ObjectRef> {
        // It is deleted with its own release, so that one is not listed.
        match &self.trigger {
            Trigger::After(release) => vec![ObjectRef::Release(release.clone())],
            Trigger::Now | Trigger::At(_) => Vec::new(),
        }
    }

    fn wanted(&self) -> Self::Spec {
        self.clone()
    }
}

impl ObjectSpec for Policy {
    type Body = Self;

    fn target(&self, _author: &Principal) -> ObjectRef {
        self.reference()
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        match &self.trigger {
            Trigger::Now => {}
            Trigger::At(at) => errors.instant("trigger.at", Some(*at)),
            Trigger::After(other) => {
                errors.rule(*other != self.release, "trigger.after", other.as_str(), "must be another release");
            }
        }
        let mut errors = errors.into_vec();
        errors.extend(Self::validate_stages(&self.stages));
        errors
    }
}

impl Stage {
    /// The only stage of a release without a policy.
    #[must_use]
    pub fn everybody() -> Self {
        Self { name: "all".to_owned(), selector: Selector::default(), exposure: Exposure::All, domains: None, gate: None }
    }

    /// The gate that passes the stage; `None` if only an operator does.
    #[must_use]
    pub fn automatic_gate(&self) -> Option<&Gate> {
        self.gate.as_ref().filter(|gate| !gate.manual)
    }

    /// Whether its gate [reuses slots](Gate::adaptive).
    #[must_use]
    pub fn is_adaptive(&self) -> bool {
        self.gate.as_ref().is_some_and(|gate| gate.adaptive)
    }

    /// Its time scale: the longer of its bake and its soak, if it has either.
    #[must_use]
    pub fn period(&self) -> Option<Span> {
        let soak = if let Exposure::Proven(proven) = self.exposure { Some(proven.soak) } else { None };
        self.gate.as_ref().map(|gate| gate.bake).max(soak).filter(|period| *period != Span::ZERO)
    }

    /// Whether it admits the roster in addition to a share by position, which may contain no active device.
    #[must_use]
    pub fn tops_up_share(&self) -> bool {
        let is_share = matches!(self.exposure, Exposure::Percent { share, basis: Basis::Hash } if share != Ppm::NOBODY && share != Ppm::EVERYBODY);
        is_share && self.is_adaptive() && self.domains.is_none()
    }

    /// Whether a slot on its roster goes to another device if its device is never offered the release. A count is a hard cap, and
    /// offers are recorded lossily, so its slots are never reassigned.
    #[must_use]
    pub fn reassigns_slots(&self) -> bool {
        let has_roster = self.exposure.needs_roster() && !matches!(self.exposure, Exposure::Count(_));
        self.tops_up_share() || (self.is_adaptive() && has_roster && !self.exposure.is_everybody(None, Timestamp::default()))
    }

    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.name("name", &self.name);
        errors.part("selector", self.selector.validate());
        errors.part("exposure", self.exposure.validate());
        if let Some(domains) = &self.domains {
            errors.part("domains", domains.validate());
            for value in &domains.values {
                let accepted = self.selector.attributes.get(&domains.key);
                let fits = accepted.is_none_or(|accepted| accepted.contains(value));
                errors.rule(fits, "domains.values", value, "must be accepted by the selector: no device can match");
            }
        }
        if let Exposure::Tags(tags) = &self.exposure {
            let forbidden = &self.selector.tags_none_of;
            let fits = tags.is_empty() || !tags.is_subset(forbidden);
            errors.rule(fits, "exposure.tags", "", "must not all be forbidden by the selector: no device can match");
        }
        if let Some(gate) = &self.gate {
            errors.part("gate", gate.validate());
        }
        if self.domains.is_some() {
            errors.rule(
                !self.reassigns_slots(),
                "gate.adaptive",
                "true",
                "cannot be combined with both domains and a growing roster",
            );
        }
        errors.into_vec()
    }
}

impl Exposure {
    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        match self {
            Self::All | Self::Percent { .. } => {}
            Self::Count(devices) => {
                let fits = (1..=limits::DEVICE_KEYS_MAX).contains(&usize::try_from(*devices).unwrap_or(usize::MAX));
                errors.rule(fits, "count", devices.to_string(), format!("must be 1 to {}", limits::DEVICE_KEYS_MAX));
            }
            Self::Tags(tags) => {
                errors.count("tags", tags.len(), 1, limits::TAGS_MAX);
                tags.iter().for_each(|tag| errors.name("tags", tag));
            }
            Self::Proven(proven) => errors.part("proven", proven.validate()),
            Self::Ramp(ramp) => {
                if let Err(invalid) = ramp.validate() {
                    errors.part("ramp", vec![invalid]);
                }
                match ramp {
                    Ramp::Steps(_) | Ramp::Apple => errors.span("ramp", ramp.length()),
                    Ramp::Groups { interval, .. } => errors.span("ramp.interval", *interval),
                    Ramp::Linear { duration, .. } => errors.span("ramp.linear.duration", *duration),
                }
            }
        }
        errors.into_vec()
    }
}

impl Domains {
    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.name("key", &self.key);
        errors.count("values", self.values.len(), 1, limits::DOMAINS_MAX);
        self.values.iter().for_each(|value| errors.name("values", value));
        errors.distinct("values", self.values.iter().map(String::as_str));
        errors.rule(self.parallel >= 1, "parallel", self.parallel.to_string(), "must be at least 1");
        errors.into_vec()
    }
}

encode_fields! {
    Policy { release, trigger, stages, on_gate_fail, auto_complete, interactive_bypasses_phase, critical_ignores_domains }
    Stage { name, selector, exposure, domains, gate }
    Domains { key, values, order, parallel, gate_each }
}

encode_variants! {
    Trigger { 1 Now, 2 At(instant), 3 After(release) }
    OnGateFail { 1 Pause, 2 Withdraw }
    DomainOrder { 1 Listed, 2 SmallestFirst, 3 ByPosition }
}
