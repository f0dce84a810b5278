//! The built-in rollout policy, and the policies that flags derive from it. Start with [`built_in`] and [`Staging`].

use tidegate_model::pairs::{self, Pair};
use tidegate_model::{
    Basis, DefaultPolicy, Exposure, Gate, Invalid, OnGateFail, Ppm, Proven, Selector, SequentialTest, Span, Stage,
};

/// The bake period of the built-in policy, unless the operator sets one.
pub const DEFAULT_BAKE: Span = Span::from_secs(15 * 60);
/// The usual sample for a fixed failure limit.
pub const FIXED_SAMPLE: u32 = 20;

const TOLERATE_PPM: u32 = 10_000;
const STOP_FACTOR: u32 = 10;
/// A derived sample is at most the stage's known devices divided by this, because some of them never return.
const SAMPLE_DIVISOR: u64 = 5;
/// Stages and failure limit for clusters without adaptive gates.
const FIXED_STAGES: [(&str, u32); 3] = [("canary", 10_000), ("pilot", 100_000), ("broad", 1_000_000)];
const FIXED_LIMIT_PPM: u32 = 50_000;

/// The built-in policy: a roster that grows with the number of healthy devices. Its second stage paces the devices that come late.
pub fn built_in(bake: Span) -> DefaultPolicy {
    let gate = adaptive_gate(bake);
    let stage = |name: &str, exposure| Stage { name: name.to_owned(), exposure, gate: Some(gate.clone()), ..Stage::everybody() };
    let roster = Exposure::Proven(Proven { first: 10, factor: 3, soak: bake });
    template(vec![stage("canary", roster.clone()), stage("everybody", roster)], true)
}

/// Removes from built-in stages what a cluster below version 8 does not support.
pub fn downgrade(stages: &mut [Stage]) {
    stages.iter_mut().flat_map(|stage| &mut stage.gate).for_each(|gate| (gate.learn, gate.continuous) = (false, false));
    unpace_last_stage(stages);
}

/// Opens the last of the built-in stages to all devices, for a policy or cluster in which `advance` would not.
fn unpace_last_stage(stages: &mut [Stage]) {
    if let [.., Stage { exposure: exposure @ Exposure::Proven(_), .. }] = stages {
        *exposure = Exposure::All;
    }
}

/// The operator's changes to the built-in policy.
#[derive(Clone, Debug)]
pub struct Staging {
    /// Name and cumulative share of each stage, instead of the built-in stages.
    pub stages: Option<Vec<(String, Ppm)>>,
    /// The bake period and deadline of each gate.
    pub bake: Span,
    /// Only an operator advances and completes the rollout.
    pub is_manual: bool,
    /// A fixed limit on the failure rate.
    pub max_failure_share: Option<Ppm>,
    /// The sample that a gate requires.
    pub min_sample: Option<u32>,
    /// The targeted devices.
    pub selector: Selector,
}

impl Staging {
    /// The policy with adaptive gates. `known_devices` matters only if [`Self::derives_sample`].
    pub fn adaptive(&self, known_devices: u64) -> DefaultPolicy {
        let gate = Gate {
            manual: self.is_manual,
            max_failure_share: self.max_failure_share,
            sequential_test: Some(sequential_test(self.max_failure_share)),
            ..adaptive_gate(self.bake)
        };
        let mut stages = self.stages.as_deref().map_or_else(|| built_in(self.bake).stages, shares);
        if self.is_manual {
            unpace_last_stage(&mut stages);
        }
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
        template(stages, !self.is_manual)
    }

    /// Whether the sample of the fixed limit depends on the size of the fleet.
    pub fn derives_sample(&self) -> bool {
        self.max_failure_share.is_some() && self.min_sample.is_none()
    }

    /// The policy for a cluster without adaptive gates: percentage stages with a fixed limit, or without a gate if they are manual.
    pub fn fixed(&self, default_sample: u32) -> DefaultPolicy {
        let gate = (!self.is_manual).then(|| Gate {
            bake: self.bake,
            min_sample: self.min_sample.unwrap_or(default_sample),
            max_failure_share: Some(self.max_failure_share.unwrap_or(ppm(FIXED_LIMIT_PPM))),
            ..Gate::default()
        });
        let defaults = FIXED_STAGES.map(|(name, share)| (name.to_owned(), ppm(share)));
        let stages = shares(self.stages.as_deref().unwrap_or(&defaults)).into_iter();
        template(
            stages.map(|stage| Stage { selector: self.selector.clone(), gate: gate.clone(), ..stage }).collect(),
            !self.is_manual,
        )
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
pub fn default_min_sample(known_devices: u64) -> u32 {
    (known_devices / 20).clamp(1, u64::from(FIXED_SAMPLE)) as u32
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

/// A policy of these stages that pauses when a gate fails.
pub fn template(stages: Vec<Stage>, auto_complete: bool) -> DefaultPolicy {
    DefaultPolicy {
        stages,
        on_gate_fail: OnGateFail::Pause,
        auto_complete,
        interactive_bypasses_phase: false,
        critical_ignores_domains: false,
    }
}

/// Percentage stages without gates.
pub(crate) fn shares(stages: &[(String, Ppm)]) -> Vec<Stage> {
    let stage = |(name, share)| {
        let exposure = if share == Ppm::EVERYBODY { Exposure::All } else { Exposure::Percent { share, basis: Basis::Hash } };
        Stage { name, exposure, ..Stage::everybody() }
    };
    stages.iter().cloned().map(stage).collect()
}

fn adaptive_gate(bake: Span) -> Gate {
    let (sequential_test, deadline) = (Some(sequential_test(None)), Some(bake));
    Gate { bake, adaptive: true, learn: true, continuous: true, sequential_test, deadline, ..Gate::default() }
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
