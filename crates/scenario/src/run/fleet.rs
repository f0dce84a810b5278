//! Executes `fleet` steps: one check per device at a single instant.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidegate_check::CheckRequest;

use super::check::{self, PreparedCheck};
use crate::limits;
use crate::report::Mismatch;
use crate::response::trace_has;
use crate::script::{CheckFields, Fleet, FleetExpectation};
use crate::world::World;

/// Sets of device keys that fleets remember, by name.
pub(super) type Remembered = BTreeMap<String, BTreeSet<String>>;

/// Placeholder for the device number.
const NUMBER: &str = "{i}";

#[derive(Default)]
struct FleetResult {
    counted: BTreeSet<String>,
    /// Matching checks, including repeats of a device.
    count: u64,
    examples: Vec<String>,
    /// Uncounted devices whose response does not match `others`.
    mismatches: u64,
    first_mismatch: Option<Mismatch>,
}

/// `fleet`.
pub(super) fn fleet(world: &mut World, remembered: &mut Remembered, fleet: &Fleet) -> Result<String, Mismatch> {
    let result = result(world, fleet)?;
    let actual = result.summary(fleet.count);
    verify(&fleet.expected, &result, remembered, &actual)?;
    if let Some(name) = &fleet.remember {
        remembered.insert(name.clone(), result.counted);
    }
    Ok(actual)
}

/// Runs all checks, then records their sightings.
fn result(world: &mut World, fleet: &Fleet) -> Result<FleetResult, Mismatch> {
    let mut result = FleetResult::default();
    let is_simple = fleet.request.varies_in_device_alone();
    let last = fleet.first + fleet.count.saturating_sub(1);
    // Between the first and the last number no text is longer: if both are well-formed, all are.
    let mut request = checked(world, &fleet.request, fleet.first)?;
    checked(world, &fleet.request, last)?;
    if fleet.count == 0 {
        return Ok(result);
    }
    let template = fleet.request.fields.get("device").and_then(|device| device.as_str()).unwrap_or_default().to_owned();
    if is_simple {
        let prepared = PreparedCheck::new(&request);
        for number in fleet.first..=last {
            result.check(world, &fleet.expected, &prepared, &numbered(&template, number))?;
        }
        for number in fleet.first..=last {
            prepared.sight(world, Some(&numbered(&template, number)));
        }
        return Ok(result);
    }
    let mut requests = Vec::new();
    for number in fleet.first..=last {
        if number > fleet.first {
            request = checked(world, &fleet.request, number)?;
        }
        let device = request.device.clone().unwrap_or_default();
        result.check(world, &fleet.expected, &PreparedCheck::new(&request), &device)?;
        requests.push(request.clone());
    }
    for request in &requests {
        PreparedCheck::new(request).sight(world, request.device.as_deref());
    }
    Ok(result)
}

fn numbered(template: &str, number: u64) -> String {
    template.replace(NUMBER, &number.to_string())
}

/// The request of one device of the fleet.
fn checked(world: &World, fields: &CheckFields, number: u64) -> Result<CheckRequest, Mismatch> {
    fields.numbered(number).request(world).map_err(|bad| Mismatch::new("checks that are well-formed", bad.to_string()))
}

impl CheckFields {
    /// Substitutes the device number in all strings.
    fn numbered(&self, number: u64) -> Self {
        let fields = self.fields.iter().map(|(name, value)| (name.clone(), replaced(value, number))).collect();
        Self { fields }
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
    fn check(
        &mut self,
        world: &World,
        expected: &FleetExpectation,
        prepared: &PreparedCheck<'_>,
        device: &str,
    ) -> Result<(), Mismatch> {
        let key = (!device.is_empty()).then_some(device);
        let response = prepared.decide(world, key);
        let reason = response.decision.reason;
        if check::is_error(reason) {
            return Err(Mismatch::new("a response", format!("error {} for device {device:?}", reason.as_str())));
        }
        let is_counted = match &expected.target_release {
            None => response.decision.is_offer(),
            Some(release) => response.offered_release() == Some(release.as_str()),
        };
        if is_counted {
            self.count += 1;
            self.counted.insert(device.to_owned());
            return Ok(());
        }
        if self.examples.len() < limits::EXAMPLES_MAX {
            self.examples.push(format!("{device} receives {response}"));
        }
        let Some(others) = &expected.others else { return Ok(()) };
        let needs_trace = !others.trace_has.is_empty();
        let trace = if needs_trace { prepared.explain(world, key) } else { Vec::new() };
        if response.matches(others) && trace_has(&trace, &others.trace_has) {
            return Ok(());
        }
        self.mismatches += 1;
        if self.first_mismatch.is_none() {
            let trace = prepared.explain(world, key);
            let actual = format!("{device} receives {}", check::actual(&response, others));
            self.first_mismatch = Some(check::wrong(format!("others: {others}"), actual, &trace));
        }
        Ok(())
    }

    fn summary(&self, asked: u64) -> String {
        let mut text = format!("{} of {asked} counted", self.count);
        if !self.examples.is_empty() {
            text.push_str(&format!("; of the others {}", self.examples.join(", ")));
        }
        text
    }
}

/// Compares counts and sets.
fn verify(expected: &FleetExpectation, result: &FleetResult, remembered: &Remembered, actual: &str) -> Result<(), Mismatch> {
    let count = result.count;
    let bounds = [
        ("offered", expected.offered, expected.offered.is_none_or(|wanted| count == wanted)),
        ("offered_min", expected.offered_min, expected.offered_min.is_none_or(|min| count >= min)),
        ("offered_max", expected.offered_max, expected.offered_max.is_none_or(|max| count <= max)),
    ];
    for (name, wanted, holds) in bounds {
        if let (Some(wanted), false) = (wanted, holds) {
            let what = expected.target_release.as_ref().map_or_else(String::new, |release| format!(" of {release}"));
            return Err(Mismatch::new(format!("{name}: {wanted}{what}"), actual));
        }
    }
    if let Some(first_mismatch) = &result.first_mismatch {
        let actual = format!("{} ({} such devices)", first_mismatch.actual, result.mismatches);
        return Err(Mismatch { actual, ..first_mismatch.clone() });
    }
    verify_sets(expected, &result.counted, remembered)
}

fn verify_sets(expected: &FleetExpectation, counted: &BTreeSet<String>, remembered: &Remembered) -> Result<(), Mismatch> {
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
            let actual = format!("{} devices {what}, such as {}", some.len(), shown.join(", "));
            Err(Mismatch::new(format!("{rule}: {name}"), actual))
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
