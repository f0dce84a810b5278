//! Fleets: one check per device, all at one instant, and the counts and sets that come of it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidegate_check::CheckRequest;

use super::asking::{self, Question};
use crate::answer::trace_has;
use crate::limits;
use crate::report::Mismatch;
use crate::script::{CheckFields, Fleet, FleetExpectation};
use crate::world::World;

/// Sets of device keys that fleets remember, by name.
pub(super) type Remembered = BTreeMap<String, BTreeSet<String>>;

/// Stands for the number of the device.
const NUMBER: &str = "{i}";

/// What a fleet came to.
#[derive(Default)]
struct FleetResult {
    counted: BTreeSet<String>,
    /// Checks that counted; two of one device are two.
    count: u64,
    examples: Vec<String>,
    /// Devices that were not counted and heard something else than the others are to hear.
    strays: u64,
    stray: Option<Mismatch>,
}

/// `fleet`.
pub(super) fn fleet(world: &mut World, remembered: &mut Remembered, fleet: &Fleet) -> Result<String, Mismatch> {
    let result = result(world, fleet)?;
    let came = result.told(fleet.count);
    judge(&fleet.expected, &result, remembered, &came)?;
    if let Some(name) = &fleet.remember {
        remembered.insert(name.clone(), result.counted);
    }
    Ok(came)
}

/// Asks for every device; then all of them are known.
fn result(world: &mut World, fleet: &Fleet) -> Result<FleetResult, Mismatch> {
    let mut result = FleetResult::default();
    let is_simple = fleet.ask.varies_in_device_alone();
    let last = fleet.first + fleet.count.saturating_sub(1);
    // Between the first and the last number no text is longer: if both are well-formed, all are.
    let mut request = checked(world, &fleet.ask, fleet.first)?;
    checked(world, &fleet.ask, last)?;
    if fleet.count == 0 {
        return Ok(result);
    }
    let template = fleet.ask.fields.get("device").and_then(|device| device.as_str()).unwrap_or_default().to_owned();
    if is_simple {
        let question = Question::new(&request);
        for number in fleet.first..=last {
            result.ask(world, &fleet.expected, &question, &numbered(&template, number))?;
        }
        for number in fleet.first..=last {
            question.sight(world, Some(&numbered(&template, number)));
        }
        return Ok(result);
    }
    let mut requests = Vec::new();
    for number in fleet.first..=last {
        if number > fleet.first {
            request = checked(world, &fleet.ask, number)?;
        }
        let device = request.device.clone().unwrap_or_default();
        result.ask(world, &fleet.expected, &Question::new(&request), &device)?;
        requests.push(request.clone());
    }
    for request in &requests {
        Question::new(request).sight(world, request.device.as_deref());
    }
    Ok(result)
}

fn numbered(template: &str, number: u64) -> String {
    template.replace(NUMBER, &number.to_string())
}

/// The request of one device of the fleet.
fn checked(world: &World, ask: &CheckFields, number: u64) -> Result<CheckRequest, Mismatch> {
    ask.numbered(number).request(world).map_err(|bad| Mismatch::new("checks that are well-formed", bad.to_string()))
}

impl CheckFields {
    /// The same with the number of the device in all texts.
    fn numbered(&self, number: u64) -> Cow<'_, Self> {
        if !self.fields.values().any(varies) {
            return Cow::Borrowed(self);
        }
        let fields = self.fields.iter().map(|(name, value)| (name.clone(), replaced(value, number))).collect();
        Cow::Owned(Self { fields })
    }

    /// True if the devices of a fleet differ in nothing but their keys.
    fn varies_in_device_alone(&self) -> bool {
        !self.fields.iter().any(|(name, value)| name != "device" && varies(value))
            && self.fields.get("device").is_some_and(Value::is_string)
    }
}

fn varies(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains(NUMBER),
        Value::Array(items) => items.iter().any(varies),
        Value::Object(fields) => fields.iter().any(|(name, value)| name.contains(NUMBER) || varies(value)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn replaced(value: &Value, number: u64) -> Value {
    match value {
        Value::String(text) => Value::String(numbered(text, number)),
        Value::Array(items) => items.iter().map(|item| replaced(item, number)).collect(),
        Value::Object(fields) => fields.iter().map(|(name, value)| (numbered(name, number), replaced(value, number))).collect(),
        other => other.clone(), // Neither null nor a number nor a flag holds text.
    }
}

impl FleetResult {
    /// One device asks.
    fn ask(&mut self, world: &World, expected: &FleetExpectation, question: &Question<'_>, device: &str) -> Result<(), Mismatch> {
        let (snapshot, now) = (world.snapshot(), world.now());
        let key = (!device.is_empty()).then_some(device);
        let heard = question.ask(snapshot, key, now);
        let reason = heard.decision.reason;
        if asking::is_error(reason) {
            return Err(Mismatch::new("an answer", format!("error {} for device {device:?}", reason.as_str())));
        }
        let is_counted = match &expected.target_release {
            None => heard.decision.is_offer(),
            Some(release) => heard.offered_release() == Some(release.as_str()),
        };
        if is_counted {
            self.count += 1;
            self.counted.insert(device.to_owned());
            return Ok(());
        }
        if self.examples.len() < limits::EXAMPLES_MAX {
            self.examples.push(format!("{device} hears {heard}"));
        }
        let Some(others) = &expected.others else { return Ok(()) };
        let needs_trace = !others.trace_has.is_empty();
        let trace = if needs_trace { question.explain(snapshot, key, now) } else { Vec::new() };
        if heard.fits(others) && trace_has(&trace, &others.trace_has) {
            return Ok(());
        }
        self.strays += 1;
        if self.stray.is_none() {
            let trace = question.explain(snapshot, key, now);
            let came = format!("{device} hears {}", asking::came(&heard, others));
            self.stray = Some(asking::wrong(format!("others: {others}"), came, &trace));
        }
        Ok(())
    }

    fn told(&self, asked: u64) -> String {
        let mut text = format!("{} of {asked} counted", self.count);
        if !self.examples.is_empty() {
            text.push_str(&format!("; of the others {}", self.examples.join(", ")));
        }
        text
    }
}

/// Compares counts and sets.
fn judge(expected: &FleetExpectation, result: &FleetResult, remembered: &Remembered, came: &str) -> Result<(), Mismatch> {
    let count = result.count;
    let bounds = [
        ("offered", expected.offered, expected.offered.is_none_or(|wanted| count == wanted)),
        ("offered_min", expected.offered_min, expected.offered_min.is_none_or(|min| count >= min)),
        ("offered_max", expected.offered_max, expected.offered_max.is_none_or(|max| count <= max)),
    ];
    for (name, wanted, holds) in bounds {
        if let (Some(wanted), false) = (wanted, holds) {
            let what = expected.target_release.as_ref().map_or_else(String::new, |release| format!(" of {release}"));
            return Err(Mismatch::new(format!("{name}: {wanted}{what}"), came));
        }
    }
    if let Some(stray) = &result.stray {
        let came = format!("{} ({} such devices)", stray.came, result.strays);
        return Err(Mismatch { came, ..stray.clone() });
    }
    judge_sets(expected, &result.counted, remembered)
}

fn judge_sets(expected: &FleetExpectation, counted: &BTreeSet<String>, remembered: &Remembered) -> Result<(), Mismatch> {
    let set = |name: &String| {
        let known = || remembered.keys().cloned().collect::<Vec<_>>().join(", ");
        remembered
            .get(name)
            .ok_or_else(|| Mismatch::new(format!("a set remembered as {name}"), format!("there are [{}]", known())))
    };
    let difference = |rule: &str, name: &str, extra: Vec<&String>, what: &str| match extra.as_slice() {
        [] => Ok(()),
        some => {
            let shown: Vec<_> = some.iter().take(limits::EXAMPLES_MAX).map(|device| device.as_str()).collect();
            let came = format!("{} devices {what}, such as {}", some.len(), shown.join(", "));
            Err(Mismatch::new(format!("{rule}: {name}"), came))
        }
    };
    if let Some(name) = &expected.same_as {
        let other = set(name)?;
        difference("same_as", name, other.difference(counted).collect(), "of it were not counted")?;
        difference("same_as", name, counted.difference(other).collect(), "were counted that are not in it")?;
    }
    if let Some(name) = &expected.contains {
        difference("contains", name, set(name)?.difference(counted).collect(), "of it were not counted")?;
    }
    if let Some(name) = &expected.within {
        difference("within", name, counted.difference(set(name)?).collect(), "were counted that are not in it")?;
    }
    if let Some(overlap) = &expected.overlap {
        let common = u64::try_from(set(&overlap.with)?.intersection(counted).count()).unwrap_or(u64::MAX);
        if overlap.min.is_some_and(|min| common < min) || overlap.max.is_some_and(|max| common > max) {
            let bound = |bound: Option<u64>| bound.map_or_else(|| "-".to_owned(), |bound| bound.to_string());
            let wanted = format!("overlap with {}: {} to {}", overlap.with, bound(overlap.min), bound(overlap.max));
            return Err(Mismatch::new(wanted, format!("{common} devices are in both")));
        }
    }
    Ok(())
}
