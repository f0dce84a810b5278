//! Policies, stages, exposures, gates.

use tidegate_model::{Exposure, Gate, Proven, Ramp, ReleaseId, SequentialTest, Span, Timestamp, Trigger};
use wire::exposure::Kind as ExposureKind;
use wire::ramp::Kind as RampKind;
use wire::trigger::Kind as TriggerKind;

use crate::convert::fields::{Field as _, alternative, enumeration, inner, inners, set, share, share_if, text};
use crate::convert::message::message;
use crate::error::Malformed;
use crate::types::v1 as wire;

enumeration! {
    OnGateFail { Pause = Pause, Withdraw = Withdraw } unspecified Ok(Model::Pause);
    Basis { Hash = Hash, Roster = Roster } unspecified Ok(Model::Hash);
    DomainOrder { Listed = Listed, SmallestFirst = SmallestFirst, ByPosition = ByPosition } unspecified Ok(Model::Listed);
}

message! {
    Policy {
        release, trigger = Ok(Trigger::Now), stages, on_gate_fail, auto_complete, interactive_bypasses_phase,
        critical_ignores_domains,
    }
    Stage { name, selector = Ok(Default::default()), exposure = Ok(Exposure::All), domains, gate }
    RampStep { offset as offset_ms, share as share_ppm }
    Domains { key, values, order, parallel = Ok(1), gate_each = Ok(true) }
}

impl From<&Trigger> for wire::Trigger {
    fn from(value: &Trigger) -> Self {
        let kind = match value {
            Trigger::Now => TriggerKind::Now(wire::Unit {}),
            Trigger::At(at) => TriggerKind::AtMs(at.as_millis()),
            Trigger::After(release) => TriggerKind::After(release.to_string()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::Trigger> for Trigger {
    type Error = Malformed;

    fn try_from(value: wire::Trigger) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            TriggerKind::Now(wire::Unit {}) => Self::Now,
            TriggerKind::AtMs(at) => Self::At(Timestamp::from_millis(at)),
            TriggerKind::After(release) => Self::After(text("after", &release, ReleaseId::new)?),
        })
    }
}

impl From<&Exposure> for wire::Exposure {
    fn from(value: &Exposure) -> Self {
        let kind = match value {
            Exposure::All => ExposureKind::All(wire::Unit {}),
            Exposure::Percent { share, basis } => {
                ExposureKind::Percent(wire::Percent { share_ppm: share.get(), basis: wire::Basis::from(*basis).into() })
            }
            Exposure::Count(count) => ExposureKind::Count(*count),
            Exposure::Tags(tags) => ExposureKind::Tags(tags.into()),
            Exposure::Ramp(ramp) => ExposureKind::Ramp(ramp.into()),
            Exposure::Proven(Proven { first, factor, soak }) => {
                ExposureKind::Proven(wire::Proven { first: *first, factor: *factor, soak_ms: soak.as_millis() })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::Exposure> for Exposure {
    type Error = Malformed;

    fn try_from(value: wire::Exposure) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            ExposureKind::All(wire::Unit {}) => Self::All,
            ExposureKind::Percent(percent) => Self::Percent {
                share: share("percent.share_ppm", percent.share_ppm)?,
                basis: tidegate_model::Basis::read("percent.basis", percent.basis)?,
            },
            ExposureKind::Count(count) => Self::Count(count),
            ExposureKind::Tags(tags) => Self::Tags(set(tags.values)),
            ExposureKind::Ramp(ramp) => Self::Ramp(inner("ramp", ramp)?),
            ExposureKind::Proven(wire::Proven { first, factor, soak_ms }) => {
                Self::Proven(Proven { first, factor, soak: Span::from_millis(soak_ms) })
            }
        })
    }
}

impl From<&Ramp> for wire::Ramp {
    fn from(value: &Ramp) -> Self {
        let kind = match value {
            Ramp::Steps(steps) => RampKind::Steps(wire::RampSteps { steps: steps.write() }),
            Ramp::Groups { groups, interval } => {
                RampKind::Groups(wire::RampGroups { groups: *groups, interval_ms: interval.as_millis() })
            }
            Ramp::Apple => RampKind::Apple(wire::Unit {}),
            Ramp::Linear { from, duration } => {
                RampKind::Linear(wire::RampLinear { from_ppm: from.get(), duration_ms: duration.as_millis() })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::Ramp> for Ramp {
    type Error = Malformed;

    fn try_from(value: wire::Ramp) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            RampKind::Steps(steps) => Self::Steps(inners("steps", steps.steps)?),
            RampKind::Groups(wire::RampGroups { groups, interval_ms }) => {
                Self::Groups { groups, interval: Span::from_millis(interval_ms) }
            }
            RampKind::Apple(wire::Unit {}) => Self::Apple,
            RampKind::Linear(wire::RampLinear { from_ppm, duration_ms }) => {
                Self::Linear { from: share("linear.from_ppm", from_ppm)?, duration: Span::from_millis(duration_ms) }
            }
        })
    }
}

impl From<&Gate> for wire::Gate {
    fn from(value: &Gate) -> Self {
        let Gate {
            bake,
            min_sample,
            max_failure_share,
            max_failures,
            min_success_share,
            approvals,
            allow_empty,
            fail_on_new_problem,
            sequential_test,
            deadline,
            isolate,
            site,
        } = value;
        Self {
            bake_ms: bake.as_millis(),
            min_sample: *min_sample,
            max_failure_ppm: max_failure_share.map(tidegate_model::Ppm::get),
            max_failures: *max_failures,
            min_success_ppm: min_success_share.map(tidegate_model::Ppm::get),
            approvals: *approvals,
            allow_empty: *allow_empty,
            fail_on_new_problem: *fail_on_new_problem,
            tolerate_ppm: sequential_test.map(|test| test.tolerate.get()),
            stop_ppm: sequential_test.map(|test| test.stop.get()),
            deadline_ms: deadline.map(Span::as_millis),
            isolate: isolate.clone(),
            site: site.clone(),
        }
    }
}

impl TryFrom<wire::Gate> for Gate {
    type Error = Malformed;

    fn try_from(value: wire::Gate) -> Result<Self, Malformed> {
        Ok(Self {
            bake: Span::from_millis(value.bake_ms),
            min_sample: value.min_sample,
            max_failure_share: share_if("max_failure_ppm", value.max_failure_ppm)?,
            max_failures: value.max_failures,
            min_success_share: share_if("min_success_ppm", value.min_success_ppm)?,
            approvals: value.approvals,
            allow_empty: value.allow_empty,
            fail_on_new_problem: value.fail_on_new_problem,
            sequential_test: match (value.tolerate_ppm, value.stop_ppm) {
                (None, None) => None,
                (tolerate, stop) => Some(SequentialTest {
                    tolerate: share("tolerate_ppm", tolerate.unwrap_or_default())?,
                    stop: share("stop_ppm", stop.unwrap_or_default())?,
                }),
            },
            deadline: value.deadline_ms.map(Span::from_millis),
            isolate: value.isolate,
            site: value.site,
        })
    }
}
