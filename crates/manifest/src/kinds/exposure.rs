//! Exposures: which of a stage's devices are admitted.

use tidegate_model::{Basis, Exposure, Ppm, Proven, Ramp, RampStep};

use super::selector;
use crate::decode::context::Context;
use crate::decode::fields::Fields;
use crate::decode::values::{flag, list, nested, numeric, percent, small_number, span, word, word_or};
use crate::print::map::{Map, only};
use crate::print::value::Value;
use crate::scalar;
use crate::tree::{Data, Node};

/// `all`, a percentage such as `10%`, or a map with exactly one of `percent`, `count`, `tags`, `ramp`, `proven`, `phase_value`.
pub fn read(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Exposure> {
    if !matches!(node.data, Data::Map(_)) {
        // The sign is required: a bare number could be a percentage, a fraction or a count.
        if let Some(share) = scalar::percent(node.quote()).filter(|_| node.quote().ends_with('%')) {
            return Some(Exposure::Percent { share, basis: Basis::Hash });
        }
        let forms = &[
            "a percentage such as 10% or 0.5% (0% to 100%, at most four decimals)",
            "a map such as {percent: 10} or {count: 10}",
        ];
        return word_or(&[("all", ())], forms)(context, node, path).map(|()| Exposure::All);
    }
    let mut fields = Fields::open(context, node, path)?;
    let kind =
        fields.exactly_one_or(&["percent", "count", "tags", "ramp", "proven", "phase_value"], "all or a percentage such as 10%");
    let basis = fields.optional("basis", word(&[("hash", Basis::Hash), ("roster", Basis::Roster)]));
    if let (Some(written), Some("count" | "tags" | "ramp" | "proven" | "phase_value")) = (node.get("basis"), kind) {
        fields.refuse(written, "basis", "requires percent: only a percentage has a basis");
    }
    let exposure = match kind {
        Some("percent") => {
            let share = fields.required("percent", percent);
            share.map(|share| Exposure::Percent { share, basis: basis.unwrap_or(Basis::Hash) })
        }
        Some("count") => fields.required("count", small_number).map(Exposure::Count),
        Some("tags") => fields.required("tags", selector::tidy_texts).map(Exposure::Tags),
        Some("ramp") => fields.required("ramp", nested(read_ramp)).map(Exposure::Ramp),
        Some("proven") => fields.required("proven", nested(read_proven)).map(Exposure::Proven),
        Some(_) => {
            let rule = "must be 0 to 1 with at most six decimals (a share) or a whole number from 2 (a count of devices)";
            fields.required("phase_value", numeric(rule, read_phase_value))
        }
        None => None,
    };
    fields.finish();
    exposure
}

/// A fraction from 0 to 1, or an integer count from 2.
fn read_phase_value(text: &str) -> Option<Exposure> {
    if let Some(count @ 2..) = scalar::number(text) {
        return u32::try_from(count).ok().map(Exposure::Count);
    }
    let share = Ppm::new(u32::try_from(scalar::decimal(text, 6)?).ok()?).ok()?;
    Some(Exposure::Percent { share, basis: Basis::Hash })
}

/// A map with exactly one of `steps`, `groups` (with `interval`), `apple`, `linear`.
fn read_ramp(fields: &mut Fields<'_, '_, '_>) -> Option<Ramp> {
    let kind = fields.exactly_one(&["steps", "groups", "apple", "linear"]);
    match kind {
        Some("steps") => fields.required("steps", list(read_step)).map(Ramp::Steps),
        Some("groups") => {
            let (groups, interval) = (fields.required("groups", small_number), fields.required("interval", span));
            groups.zip(interval).map(|(groups, interval)| Ramp::Groups { groups, interval })
        }
        Some("apple") => fields.required("apple", |context: &mut Context<'_>, node: &Node, path: &str| {
            if flag(context, node, path)? {
                return Some(Ramp::Apple);
            }
            context.refuse(node, path, "must be true");
            None
        }),
        Some(_) => fields.required("linear", nested(read_linear)),
        None => {
            fields.find("interval");
            None
        }
    }
}

/// `[OFFSET, PERCENT]`.
fn read_step(context: &mut Context<'_>, node: &Node, path: &str) -> Option<RampStep> {
    if let Data::List(items) = &node.data
        && let [offset, share] = items.as_slice()
    {
        let offset = span(context, offset, &format!("{path}[0]"));
        let share = percent(context, share, &format!("{path}[1]"));
        return Some(RampStep { offset: offset?, share: share? });
    }
    context.refuse(node, path, "must be a duration and a percentage, such as [24h, 10]");
    None
}

fn read_linear(fields: &mut Fields<'_, '_, '_>) -> Option<Ramp> {
    let from = fields.optional("from", percent).unwrap_or(Ppm::NOBODY);
    let duration = fields.required("duration", span);
    Some(Ramp::Linear { from, duration: duration? })
}

/// `first`, `factor` and `soak`.
fn read_proven(fields: &mut Fields<'_, '_, '_>) -> Option<Proven> {
    let first = fields.required("first", small_number);
    let factor = fields.required("factor", small_number);
    let soak = fields.required("soak", span);
    Some(Proven { first: first?, factor: factor?, soak: soak? })
}

pub fn print(exposure: &Exposure) -> Value {
    match exposure {
        Exposure::All => Value::text("all"),
        Exposure::Percent { share, basis: Basis::Hash } => only("percent", print_percent(*share)),
        Exposure::Percent { share, basis: Basis::Roster } => {
            Map::default().put("percent", print_percent(*share)).text("basis", "roster").into_value()
        }
        Exposure::Count(devices) => only("count", Value::number(*devices)),
        Exposure::Tags(tags) => only("tags", Value::List(tags.iter().map(Value::text).collect())),
        Exposure::Ramp(generator) => only("ramp", print_ramp(generator)),
        Exposure::Proven(Proven { first, factor, soak }) => {
            let map = Map::default().put("first", Value::number(*first)).put("factor", Value::number(*factor));
            only("proven", map.text("soak", soak).into_value())
        }
    }
}

fn print_ramp(ramp: &Ramp) -> Value {
    match ramp {
        Ramp::Steps(steps) => {
            let step = |step: &RampStep| Value::List(vec![Value::text(step.offset), print_percent(step.share)]);
            only("steps", Value::List(steps.iter().map(step).collect()))
        }
        Ramp::Groups { groups, interval } => {
            Map::default().put("groups", Value::number(*groups)).text("interval", interval).into_value()
        }
        Ramp::Apple => only("apple", Value::Bool(true)),
        Ramp::Linear { from, duration } => {
            only("linear", Map::default().put("from", print_percent(*from)).text("duration", duration).into_value())
        }
    }
}

pub fn print_percent(share: Ppm) -> Value {
    Value::Number(share.to_string())
}
