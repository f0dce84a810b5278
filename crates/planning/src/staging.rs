//! The built-in rollout policy: percentage stages that share one selector and one gate.

use tidegate_model::{Basis, DefaultPolicy, Exposure, Gate, Invalid, OnGateFail, Policy, Ppm, ReleaseId, Selector, Span, Stage};

/// Parameters of the built-in policy.
#[derive(Clone, Debug)]
pub struct Staging {
    /// Name and cumulative share of each stage.
    pub stages: Vec<(String, Ppm)>,
    /// With a gate, the rollout advances and completes automatically, and pauses if the gate fails.
    pub gate: Option<Gate>,
    /// The targeted devices.
    pub selector: Selector,
}

impl Staging {
    /// Builds the policy of a release, or returns its first invalid field.
    pub fn policy(&self, release: ReleaseId) -> Result<Policy, Invalid> {
        let stage = |(name, share)| {
            let exposure = if share == Ppm::EVERYBODY { Exposure::All } else { Exposure::Percent { share, basis: Basis::Hash } };
            Stage { name, selector: self.selector.clone(), exposure, domains: None, gate: self.gate.clone() }
        };
        let template = DefaultPolicy {
            stages: self.stages.iter().cloned().map(stage).collect(),
            on_gate_fail: OnGateFail::Pause,
            auto_complete: self.gate.is_some(),
            interactive_bypasses_phase: false,
            critical_ignores_domains: false,
        };
        let policy = template.of(release);
        policy.validate().into_iter().next().map_or(Ok(policy), Err)
    }
}

/// A gate on the failure rate, followed by a bake time.
pub fn gate(bake: Span, max_failure_share: Ppm, min_sample: u32) -> Gate {
    Gate { bake, min_sample, max_failure_share: Some(max_failure_share), ..Gate::default() }
}

/// 5% of the fleet, between 1 and 20. A fixed sample would stall the rollouts of small fleets.
pub fn default_min_sample(known_devices: u64) -> u32 {
    (known_devices / 20).clamp(1, 20) as u32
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

/// Parses `KEY=VALUE` pairs. Values of the same key are alternatives.
pub fn parse_selector(pairs: &[String]) -> Result<Selector, Invalid> {
    let mut selector = Selector::default();
    for part in pairs {
        let pair = part.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
        let (key, value) = pair
            .filter(|(key, value)| !key.is_empty() && !value.is_empty())
            .ok_or_else(|| Invalid::new("selector", part, "must be KEY=VALUE, e.g. env=prod"))?;
        selector.attributes.entry(key.to_owned()).or_default().insert(value.to_owned());
    }
    Ok(selector)
}
