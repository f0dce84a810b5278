//! Policies, stages, exposures, gates.

use tidegate_model::{Exposure, Gate, PrometheusQuery, RampStep, SequentialTest, Threshold, Trigger};

use crate::convert::fields::{Field, enumeration, inners, share, text};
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

field! { Threshold: String => |threshold| threshold.to_string(), |field, value| text(field, &value, Self::parse) }
field! { tidegate_model::MaxUnavailable: String => |limit| limit.to_string(), |field, value| text(field, &value, Self::parse) }
field! {
    std::collections::BTreeMap<String, tidegate_model::MetricLimit>: Vec<String> =>
    |limits| tidegate_model::MetricLimit::print_all(limits),
    |field, items| text(field, "", |_| tidegate_model::MetricLimit::parse_all(&items))
}
field! {
    PrometheusQuery: wire::PrometheusQuery =>
    |it| wire::PrometheusQuery { endpoint: it.endpoint.clone(), query: it.query.clone(), min: it.min.write(), max: it.max.write() },
    |_, it| Ok(Self::new(it.endpoint, it.query).within(Field::read("min", it.min)?, Field::read("max", it.max)?))
}

/// Like `message!`, but the sequential test is two fields on the wire.
macro_rules! gate {
    ($($field:ident as $wire:ident,)*) => {
        impl From<&Gate> for wire::Gate {
            fn from(value: &Gate) -> Self {
                let (tolerate_ppm, stop_ppm) = value.sequential_test.map(|test| (test.tolerate.get(), test.stop.get())).unzip();
                Self { $($wire: Field::write(&value.$field),)* tolerate_ppm, stop_ppm }
            }
        }

        impl TryFrom<wire::Gate> for Gate {
            type Error = Malformed;

            fn try_from(value: wire::Gate) -> Result<Self, Malformed> {
                Ok(Self {
                    $($field: Field::read(stringify!($wire), value.$wire)?,)*
                    sequential_test: sequential_test(value.tolerate_ppm, value.stop_ppm)?,
                })
            }
        }
    };
}

gate! {
    bake as bake_ms, min_sample as min_sample, max_failure_share as max_failure_ppm, max_failures as max_failures,
    min_success_share as min_success_ppm, approvals as approvals, allow_empty as allow_empty,
    fail_on_new_problem as fail_on_new_problem, deadline as deadline_ms, isolate as isolate, site as site, adaptive as adaptive,
    manual as manual, auto_rollback as auto_rollback, trust_anonymous_reports as trust_anonymous_reports,
    prometheus as prometheus, learn as learn, continuous as continuous, metrics as metrics, max_unavailable as max_unavailable,
}

fn sequential_test(tolerate: Option<u32>, stop: Option<u32>) -> Result<Option<SequentialTest>, Malformed> {
    let test = SequentialTest {
        tolerate: share("tolerate_ppm", tolerate.unwrap_or_default())?,
        stop: share("stop_ppm", stop.unwrap_or_default())?,
    };
    Ok(tolerate.or(stop).map(|_| test))
}
