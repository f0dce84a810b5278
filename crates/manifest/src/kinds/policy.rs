//! Policies and their stages.

use tidegate_eligibility::spelling::Tidy as _;
use tidegate_model::gate::STORED_FIELDS;
use tidegate_model::gate::field::{Field, Slot};
use tidegate_model::{
    DefaultPolicy, DomainOrder, Domains, Exposure, Gate, MaxUnavailable, MetricLimit, OnGateFail, Policy, PrometheusQuery,
    ReleaseId, SequentialTest, Stage, Threshold, Trigger,
};

use super::{Manifest, exposure, selector};
use crate::decode::context::Context;
use crate::decode::fields::Fields;
use crate::decode::guards::{reject_empty, reject_empty_with_hint};
use crate::decode::values::{
    checked, checked_verbatim, flag, instant, list, map, nested, percent, small_number, span, text, word, word_or,
};
use crate::print::map::{Map, only};
use crate::print::value::Value;
use crate::scalar;
use crate::tree::{Data, Node};

/// What a policy and a default policy have in common.
fn read_common(fields: &mut Fields<'_, '_, '_>) -> Option<DefaultPolicy> {
    let stages = fields.required("stages", list(nested(read_stage)));
    let on_gate_fail = fields.optional("on_gate_fail", word(&[("pause", OnGateFail::Pause), ("withdraw", OnGateFail::Withdraw)]));
    Some(DefaultPolicy {
        on_gate_fail: on_gate_fail.unwrap_or(OnGateFail::Pause),
        auto_complete: fields.optional("auto_complete", flag).unwrap_or(false),
        interactive_bypasses_phase: fields.optional("interactive_bypasses_phase", flag).unwrap_or(false),
        critical_ignores_domains: fields.optional("critical_ignores_domains", flag).unwrap_or(false),
        stages: stages?,
    })
}

fn print_common(map: Map, common: &DefaultPolicy) -> Map {
    map.put("stages", Value::List(common.stages.iter().map(print_stage).collect()))
        .optional_text("on_gate_fail", (common.on_gate_fail == OnGateFail::Withdraw).then_some("withdraw"))
        .flag("auto_complete", common.auto_complete)
        .flag("interactive_bypasses_phase", common.interactive_bypasses_phase)
        .flag("critical_ignores_domains", common.critical_ignores_domains)
}

/// The `default_policy` of a cohort.
pub fn read_default(context: &mut Context<'_>, node: &Node, path: &str) -> Option<DefaultPolicy> {
    nested(read_common)(context, node, path)
}

pub fn print_default(policy: &DefaultPolicy) -> Value {
    print_common(Map::default(), policy).into_value()
}

impl Manifest for Policy {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let release = fields.required("release", checked(ReleaseId::new));
        reject_empty_with_hint(fields, &["trigger"], "now to begin at once");
        let trigger = fields.optional("trigger", read_trigger).unwrap_or(Trigger::Now);
        let common = read_common(fields);
        Some(Policy { trigger, ..common?.of(release?) })
    }

    fn print(&self, map: Map) -> Map {
        let trigger = match &self.trigger {
            Trigger::Now => None,
            Trigger::At(at) => Some(only("at", Value::text(scalar::print_instant(*at)))),
            Trigger::After(release) => Some(only("after", Value::text(release))),
        };
        let map = map.text("release", &self.release).optional("trigger", trigger);
        print_common(map, &DefaultPolicy::from(self.clone()))
    }
}

/// `now`, `{at: INSTANT}` or `{after: RELEASE}`.
fn read_trigger(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Trigger> {
    if !matches!(node.data, Data::Map(_)) {
        return word_or(&[("now", ())], &["{at: TIMESTAMP}", "{after: RELEASE}"])(context, node, path).map(|()| Trigger::Now);
    }
    let mut fields = Fields::open(context, node, path)?;
    let trigger = match fields.exactly_one_or(&["at", "after"], "now")? {
        "at" => fields.required("at", instant).map(Trigger::At),
        _ => fields.required("after", checked(ReleaseId::new)).map(Trigger::After),
    };
    fields.finish();
    trigger
}

fn read_stage(fields: &mut Fields<'_, '_, '_>) -> Option<Stage> {
    let name = fields.required("name", text);
    reject_empty_with_hint(fields, &["selector"], "{} for everybody");
    reject_empty_with_hint(fields, &["exposure"], "all for everybody");
    reject_empty(fields, &["domains", "gate"]);
    let selector = fields.optional("selector", nested(selector::read)).unwrap_or_default();
    let exposure = fields.optional("exposure", exposure::read).unwrap_or(Exposure::All);
    let domains = fields.optional("domains", nested(read_domains));
    let gate = fields.optional("gate", nested(read_gate));
    Some(Stage { name: name?, selector, exposure, domains, gate }.with_rules())
}

fn read_domains(fields: &mut Fields<'_, '_, '_>) -> Option<Domains> {
    let key = fields.required("key", text);
    let values = fields.required("values", list(text));
    let order = fields.optional("order", word(DomainOrder::NAMES)).unwrap_or(DomainOrder::Listed);
    let parallel = fields.optional("parallel", small_number).unwrap_or(1);
    let gate_each = fields.optional("gate_each", flag).unwrap_or(true);
    Some(Domains { key: key?, values: values?, order, parallel, gate_each }.tidied())
}

fn written_fields(gate: &mut Gate) -> impl Iterator<Item = Field<'_>> {
    gate.fields().filter(|field| !STORED_FIELDS.contains(&field.name))
}

fn read_gate(fields: &mut Fields<'_, '_, '_>) -> Option<Gate> {
    let mut gate = Gate::default();
    // An empty value must not loosen the gate unnoticed. Only `allow_empty` is stricter when it is absent.
    let names = written_fields(&mut gate).map(|field| field.name).filter(|name| *name != "allow_empty");
    reject_empty(fields, &names.chain(["stop_percent"]).collect::<Vec<_>>());
    for Field { name, slot, .. } in written_fields(&mut gate) {
        match slot {
            Slot::Flag(value) => *value = fields.optional(name, flag).unwrap_or_default(),
            Slot::Count(value) => *value = fields.optional(name, small_number).unwrap_or_default(),
            Slot::Limit(value) => *value = fields.optional(name, small_number),
            Slot::Share(value) => *value = fields.optional(name, percent),
            Slot::Wait(value) => *value = fields.optional(name, span).unwrap_or_default(),
            Slot::Timeout(value) => *value = fields.optional(name, span),
            Slot::Name(value) => *value = fields.optional(name, text),
            Slot::Names(value) => *value = fields.optional(name, list(text)).unwrap_or_default(),
            Slot::Test(value) => *value = read_sequential_test(fields),
            Slot::Query(value) => *value = fields.optional(name, nested(read_query)),
            Slot::Metrics(value) => *value = fields.optional(name, map(checked_verbatim(MetricLimit::parse))).unwrap_or_default(),
            Slot::Devices(value) => *value = fields.optional(name, checked_verbatim(MaxUnavailable::parse)),
        }
    }
    Some(gate.tidied())
}

/// `tolerate_percent` and `stop_percent`, which require each other.
fn read_sequential_test(fields: &mut Fields<'_, '_, '_>) -> Option<SequentialTest> {
    let (tolerate, stop) = (fields.optional("tolerate_percent", percent), fields.optional("stop_percent", percent));
    for (name, other) in [("tolerate_percent", "stop_percent"), ("stop_percent", "tolerate_percent")] {
        if let Some(alone) = fields.node.get(name).filter(|_| fields.node.get(other).is_none()) {
            fields.refuse(alone, name, format!("requires {other}"));
        }
    }
    Some(SequentialTest { tolerate: tolerate?, stop: stop? })
}

fn read_query(fields: &mut Fields<'_, '_, '_>) -> Option<PrometheusQuery> {
    reject_empty(fields, &["min", "max"]);
    let (endpoint, query) = (fields.required("endpoint", text), fields.required("query", text));
    let [min, max] = ["min", "max"].map(|name| fields.optional(name, checked_verbatim(Threshold::parse)));
    Some(PrometheusQuery::new(endpoint?, query?).within(min, max))
}

fn print_stage(stage: &Stage) -> Value {
    Map::default()
        .text("name", &stage.name)
        .some_map("selector", selector::print(&stage.selector))
        .put("exposure", exposure::print(&stage.exposure))
        .optional("domains", stage.domains.as_ref().map(print_domains))
        .optional("gate", stage.gate.as_ref().map(print_gate))
        .into_value()
}

fn print_domains(domains: &Domains) -> Value {
    Map::default()
        .text("key", &domains.key)
        .put("values", Value::List(domains.values.iter().map(Value::text).collect()))
        .optional_text("order", (domains.order != DomainOrder::Listed).then_some(domains.order.as_str()))
        .optional("parallel", (domains.parallel != 1).then(|| Value::number(domains.parallel)))
        .optional("gate_each", (!domains.gate_each).then_some(Value::Bool(false)))
        .into_value()
}

fn print_gate(gate: &Gate) -> Value {
    let print = |map: Map, Field { name, slot, .. }: Field<'_>| match slot {
        Slot::Flag(value) => map.flag(name, *value),
        Slot::Count(value) => map.put(name, Value::number(*value)),
        Slot::Limit(value) => map.optional(name, value.map(Value::number)),
        Slot::Share(value) => map.optional(name, value.map(exposure::print_percent)),
        Slot::Wait(value) => map.optional_text(name, Some(*value)),
        Slot::Timeout(value) => map.optional_text(name, *value),
        Slot::Name(value) => map.optional_text(name, value.as_ref()),
        Slot::Names(value) => map.put(name, Value::List(value.iter().map(Value::text).collect())),
        Slot::Test(test) => map
            .optional(name, test.map(|test| exposure::print_percent(test.tolerate)))
            .optional("stop_percent", test.map(|test| exposure::print_percent(test.stop))),
        Slot::Query(query) => map.optional(name, query.as_ref().map(print_query)),
        Slot::Metrics(limits) => {
            map.some_map(name, limits.iter().fold(Map::default(), |all, (name, limit)| all.text(name, limit)))
        }
        Slot::Devices(value) => map.optional_text(name, *value),
    };
    written_fields(&mut gate.clone()).filter(|field| field.slot.is_set()).fold(Map::default(), print).into_value()
}

fn print_query(query: &PrometheusQuery) -> Value {
    let number = |threshold: Threshold| Value::Number(threshold.to_string());
    Map::default()
        .text("endpoint", &query.endpoint)
        .text("query", &query.query)
        .optional("min", query.min.map(number))
        .optional("max", query.max.map(number))
        .into_value()
}
