//! The policies that flags derive from the built-in one. Start with [`Staging`].

use tidegate_machine::built_in::{self, STOP_FACTOR, TOLERATE_PPM};
use tidegate_model::pairs::{self, Pair};
use tidegate_model::{Basis, DefaultPolicy, Exposure, Gate, Invalid, Ppm, Selector, SequentialTest, Span, Stage};

/// The largest derived sample for a fixed failure limit.
const SAMPLE_MAX: u64 = 20;
/// A derived sample is at most the stage's known devices divided by this, because some of them never return.
const SAMPLE_DIVISOR: u64 = 5;

/// The operator's changes to the built-in policy.
#[derive(Clone, Debug)]
pub struct Staging {
    /// Name and cumulative share of each stage, instead of the built-in stages.
    pub stages: Option<Vec<(String, Ppm)>>,
    /// The bake period and deadline of each gate.
    pub bake: Span,
    /// A fixed limit on the failure rate.
    pub max_failure_share: Option<Ppm>,
    /// The sample that a gate requires.
    pub min_sample: Option<u32>,
    /// The targeted devices.
    pub selector: Selector,
}

impl Staging {
    /// The policy with these changes. `known_devices` matters only if [`Self::derives_sample`].
    pub fn policy(&self, known_devices: u64) -> DefaultPolicy {
        let gate = Gate {
            max_failure_share: self.max_failure_share,
            sequential_test: Some(sequential_test(self.max_failure_share)),
            ..built_in::gate(self.bake)
        };
        let mut stages = self.stages.as_deref().map_or_else(|| built_in::gated(self.bake).stages, shares);
        let mut admitted = 0;
        for stage in &mut stages {
            // A roster grows to all known devices, so the stage after it may have none of its own to sample.
            let share = if let Exposure::Percent { share, .. } = stage.exposure { share } else { Ppm::EVERYBODY };
            let added = share.get().saturating_sub(admitted);
            admitted = share.get();
            let min_sample = match self.min_sample {
                Some(count) if added > 0 => count,
                None if self.derives_sample() => derived_sample(known_devices, added),
                Some(_) | None => 0,
            };
            stage.selector = self.selector.clone();
            stage.gate = Some(Gate { min_sample, ..gate.clone() });
        }
        built_in::with_stages(stages)
    }

    /// Whether the sample of the fixed limit depends on the size of the fleet.
    pub fn derives_sample(&self) -> bool {
        self.max_failure_share.is_some() && self.min_sample.is_none()
    }
}

/// Restricts every stage to the attribute values and the devices of `selector`.
///
/// # Errors
/// A stage or one of its domains would have no device. Dropping it instead would skip its gate.
pub fn narrow(policy: &DefaultPolicy, selector: &Selector) -> Result<DefaultPolicy, Invalid> {
    let stages = policy.stages.iter().map(|stage| narrow_stage(stage, selector)).collect::<Result<_, _>>()?;
    Ok(DefaultPolicy { stages, ..policy.clone() })
}

/// As [`narrow`], for one stage.
pub(crate) fn narrow_stage(stage: &Stage, selector: &Selector) -> Result<Stage, Invalid> {
    let mut stage = stage.clone();
    if !selector.devices.is_empty() {
        let own = &mut stage.selector.devices;
        *own = if own.is_empty() { selector.devices.clone() } else { &*own & &selector.devices };
        if own.is_empty() {
            let rule = format!("exclude all devices from stage {}", stage.name);
            return Err(Invalid::new("selector", "the listed devices", rule));
        }
    }
    for (key, wanted) in &selector.attributes {
        let values = stage.selector.attributes.entry(key.clone()).or_insert_with(|| wanted.clone());
        values.retain(|value| wanted.contains(value));
        let mut domains = stage.domains.iter().filter(|domains| domains.key == *key).flat_map(|domains| &domains.values);
        let excluded = match domains.find(|domain| !wanted.contains(*domain)) {
            Some(domain) => format!("domain {domain} of stage {}", stage.name),
            None if values.is_empty() => format!("stage {}", stage.name),
            None => continue,
        };
        let pairs: Vec<String> = wanted.iter().map(|value| format!("{key}={value}")).collect();
        let rule = format!("excludes all devices from {excluded}");
        return Err(Invalid::new("selector", pairs.join(","), rule));
    }
    Ok(stage)
}

/// 5% of the fleet, between 1 and 20. A fixed sample would stall the rollouts of small fleets.
fn default_min_sample(known_devices: u64) -> u32 {
    (known_devices / 20).clamp(1, SAMPLE_MAX) as u32
}

/// Parses `canary=1,pilot=10,broad=100`. Shares must increase; an unnamed stage is named after its share.
pub fn parse_stages(text: &str) -> Result<Vec<(String, Ppm)>, Invalid> {
    let mut stages: Vec<(String, Ppm)> = Vec::new();
    for part in text.split(',').map(str::trim) {
        let invalid = |rule: &str| Invalid::new("stages", part, rule);
        let (name, number) = part.split_once('=').unwrap_or((part, part));
        let (name, number) = (name.trim(), number.trim().trim_end_matches('%').trim_end());
        let share = tidegate_manifest::percent(number).filter(|_| !name.is_empty());
        let share = share.ok_or_else(|| invalid("must be NAME=PERCENT with 0 to 100 percent, e.g. canary=1"))?;
        match stages.last() {
            None if share == Ppm::NOBODY => return Err(invalid("must exceed 0%")),
            Some((_, last)) if share <= *last => return Err(invalid(&format!("must exceed the previous stage's {last}%"))),
            _ => stages.push((name.to_owned(), share)),
        }
    }
    Ok(stages)
}

/// The stages in the syntax of [`parse_stages`]; `None` unless all are percentages.
pub(crate) fn print_stages(stages: &[Stage]) -> Option<String> {
    let text = |stage: &Stage| match stage.exposure {
        Exposure::Percent { share, .. } => Some(format!("{}={share}", stage.name)),
        Exposure::All => Some(format!("{}=100", stage.name)),
        _ => None, // Rosters, tags and ramps have no fixed share.
    };
    Some(stages.iter().map(text).collect::<Option<Vec<_>>>()?.join(","))
}

/// Parses [pairs](pairs::parse). Values of the same key are alternatives.
pub fn parse_selector(texts: &[String]) -> Result<Selector, Invalid> {
    let mut selector = Selector::default();
    for text in texts {
        for Pair { name, value, is_quoted } in pairs::parse(text)? {
            let rule = match value.split_once(',').filter(|_| !is_quoted) {
                Some((first, rest)) => {
                    format!("has a comma in a value: write {name}={first},{name}={rest} or {name}=\"{value}\"")
                }
                None if value.contains('|') && !is_quoted => {
                    format!("has a | in a value: repeat the key, as in {name}=a,{name}=b")
                }
                None if value.is_empty() => format!("has no value for {name}"),
                None => {
                    selector.attributes.entry(name).or_default().insert(value);
                    continue;
                }
            };
            return Err(Invalid::new("attributes", text, rule));
        }
    }
    Ok(selector)
}

/// Percentage stages without gates.
pub(crate) fn shares(stages: &[(String, Ppm)]) -> Vec<Stage> {
    let stage = |(name, share)| {
        let exposure = if share == Ppm::EVERYBODY { Exposure::All } else { Exposure::Percent { share, basis: Basis::Hash } };
        Stage { name, exposure, ..Stage::everybody() }
    };
    stages.iter().cloned().map(stage).collect()
}

/// Tolerates at least the operator's limit, so that the test does not stop what the limit allows. Both rates must be below 100%.
fn sequential_test(limit: Option<Ppm>) -> SequentialTest {
    let all = Ppm::EVERYBODY.get();
    let tolerate = limit.map_or(0, Ppm::get).clamp(TOLERATE_PPM, all - 2);
    SequentialTest { tolerate: ppm(tolerate), stop: ppm((tolerate * STOP_FACTOR).min(tolerate.midpoint(all))) }
}

/// A gate cannot pass without its sample, so the sample must fit the devices that the stage adds. With 0, the limit applies from the
/// first attempt.
fn derived_sample(known_devices: u64, added_ppm: u32) -> u32 {
    let added = known_devices.saturating_mul(u64::from(added_ppm)) / u64::from(Ppm::EVERYBODY.get());
    default_min_sample(known_devices).min(u32::try_from(added / SAMPLE_DIVISOR).unwrap_or(u32::MAX))
}

fn ppm(value: u32) -> Ppm {
    Ppm::new(value).expect("callers pass at most 100%")
}

#[cfg(test)]
mod tests;
