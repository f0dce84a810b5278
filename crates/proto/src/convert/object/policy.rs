//! Policies, stages, exposures, gates.

use tidegate_model::{Exposure, Gate, RampStep, SequentialTest, Span, Trigger};

use crate::convert::fields::{Field, enumeration, inners, share, share_if};
use crate::convert::message::{field, message};
use crate::convert::oneof::oneof;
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
    Proven { first, factor, soak as soak_ms }
    RampStep { offset as offset_ms, share as share_ppm }
    Domains { key, values, order, parallel = Ok(1), gate_each = Ok(true) }
}

oneof! {
    Trigger: wire::trigger::Kind => wire::Trigger { Now, At as AtMs("at_ms"), After("after") }
    Exposure: wire::exposure::Kind => wire::Exposure {
        All,
        Percent("percent": Percent { share as share_ppm, basis }),
        Count("count"),
        Tags("tags"),
        Ramp("ramp"),
        Proven("proven"),
    }
    Ramp: wire::ramp::Kind => wire::Ramp {
        Steps("steps"),
        Groups("groups": RampGroups { groups, interval as interval_ms }),
        Apple,
        Linear("linear": RampLinear { from as from_ppm, duration as duration_ms }),
    }
}

field! {
    Vec<RampStep>: wire::RampSteps =>
    |steps| wire::RampSteps { steps: steps.iter().map(Into::into).collect() },
    |field, value| inners(field, value.steps)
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
            adaptive,
            manual,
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
            adaptive: *adaptive,
            manual: *manual,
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
            adaptive: value.adaptive,
            manual: value.manual,
        })
    }
}
