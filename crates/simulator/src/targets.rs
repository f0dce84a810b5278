//! The safety targets of a rollout policy on the realistic fleet, and their measurement.

use std::fmt;

use tidegate_model::{Policy, Ppm};

use crate::batch::play_seeds;
use crate::cluster::SimulationError;
use crate::fleet::{Fault, Fleet, Symptom};
use crate::mix::{Mix, RARE_MODEL};
use crate::report::{Ending, Report};
use crate::run::Run;

/// The numbers of active devices at which the targets apply.
pub const SIZES: [u64; 6] = [1, 5, 30, 300, 3_000, 3_000_000];

/// A kind of release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// It breaks no device.
    Good,
    /// It breaks this percentage of the devices.
    Share(u32, Symptom),
    /// It breaks every device of a model that is 1% of the fleet.
    Model(Symptom),
    /// Every device rolls back six bake periods after its installation.
    Late,
}

/// The results of one scenario at one size.
#[derive(Clone, Debug)]
pub struct Measurement {
    /// The release.
    pub scenario: Scenario,
    /// Active devices.
    pub devices: u64,
    /// The seed and report of each run.
    pub runs: Vec<(u64, Report)>,
    period_ms: u64,
}

/// One number of a measurement.
#[derive(Clone, Debug, PartialEq)]
pub struct Figure {
    /// Its key in results.
    pub name: &'static str,
    /// Its value.
    pub value: f64,
    /// The value with its unit.
    pub text: String,
    /// Whether it has a target and misses it.
    pub is_missed: bool,
}

impl Scenario {
    /// The rows of the target table.
    #[must_use]
    pub fn all() -> Vec<Self> {
        let symptoms = [Symptom::Failure, Symptom::Brick, Symptom::CrashLoop, Symptom::Rollback];
        let of_share = |percent| symptoms.map(|symptom| Self::Share(percent, symptom));
        [&[Self::Good][..], &of_share(100), &of_share(20), &symptoms.map(Self::Model), &[Self::Late]].concat()
    }

    /// Whether it has targets in a fleet of this size.
    #[must_use]
    pub fn applies_to(self, devices: u64) -> bool {
        matches!(self, Self::Good | Self::Share(..)) || devices >= 3_000
    }

    /// Simulates `count` seeds from `first_seed` on. With [`Symptom::Rollback`], the second half has unreported rollbacks.
    ///
    /// # Errors
    /// The policy cannot be applied.
    pub fn measure(self, policy: &Policy, devices: u64, first_seed: u64, count: u64) -> Result<Measurement, SimulationError> {
        let mut run = self.run(policy, devices, first_seed);
        let unreported = if self != Self::Late && run.fleet.fault.symptom == Symptom::Rollback { count / 2 } else { 0 };
        let mut reports = play_seeds(&run, count - unreported)?;
        run.seed = first_seed.wrapping_add(count - unreported);
        run.fleet.fault.symptom = Symptom::UnreportedRollback;
        reports.extend(play_seeds(&run, unreported)?);
        let runs = (0..).map(|number| first_seed.wrapping_add(number)).zip(reports).collect();
        Ok(Measurement { scenario: self, devices, runs, period_ms: run.fleet.period.as_millis() })
    }

    /// One run of it on the realistic fleet.
    #[must_use]
    pub fn run(self, policy: &Policy, devices: u64, seed: u64) -> Run {
        let mut groups = Mix::default().completed(policy).groups_with_models(devices).unwrap_or_default();
        let (percent, symptom) = match self {
            Self::Good => (0, Symptom::Failure),
            Self::Share(percent, symptom) => (percent, symptom),
            Self::Model(symptom) => (100, symptom),
            Self::Late => (100, Symptom::Rollback),
        };
        for group in &mut groups {
            let is_rare = group.attributes.get("model").is_some_and(|model| model == RARE_MODEL);
            group.failing = Ppm::new(percent.min(100) * 10_000).ok().filter(|_| is_rare || !matches!(self, Self::Model(_)));
        }
        let mut fleet = Fleet::realistic(groups, policy, Fault { symptom, after: None });
        fleet.fault.after = (self == Self::Late).then(|| fleet.period.times(6));
        Run { policy: policy.clone(), fleet, seed }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |symptom: &Symptom| match symptom {
            Symptom::Failure => "failure",
            Symptom::SlowFailure => "slow failure",
            Symptom::Brick => "brick",
            Symptom::CrashLoop => "crash loop",
            Symptom::Rollback => "rollback",
            Symptom::UnreportedRollback => "unreported rollback",
        };
        match self {
            Self::Good => write!(f, "good"),
            Self::Share(percent, symptom) => write!(f, "{percent}%: {}", name(symptom)),
            Self::Model(symptom) => write!(f, "1% model: {}", name(symptom)),
            Self::Late => write!(f, "100% after 6 bakes"),
        }
    }
}

impl Measurement {
    /// Its numbers, compared with the targets. Harm and growth are 99th percentiles.
    #[must_use]
    pub fn figures(&self) -> Vec<Figure> {
        let devices = self.devices;
        let is_stopped = |report: &Report| matches!(report.ending, Ending::Stopped(_));
        let harmed = |max: u64| {
            let value = self.percentile(99, |report| report.last().harmed as f64);
            Figure { name: "harmed_p99", value, text: format!("{value} harmed"), is_missed: value > max as f64 }
        };
        let stopped = |min| self.rate("stopped_percent", "stopped", min, is_stopped);
        match self.scenario {
            Scenario::Good => {
                let is_complete = Report::is_unattended;
                let bakes = |report: &Report| report.last().after.as_millis() as f64 / self.period_ms as f64;
                let value = self.percentile(50, |report| if is_complete(report) { bakes(report) } else { f64::INFINITY });
                let median = Figure { name: "bakes_median", value, text: format!("{value:.1} bakes"), is_missed: value > 24.0 };
                vec![self.rate("completed_percent", "complete", 97.0, is_complete), median]
            }
            Scenario::Share(100, _) => vec![harmed(devices.div_ceil(3).min(10)), stopped(0.0)],
            Scenario::Share(..) => vec![harmed(25), stopped(if devices >= 300 { 99.8 } else { 0.0 })],
            Scenario::Model(_) => {
                let is_named = |report: &Report| report.status.iter().any(|line| line.contains(RARE_MODEL));
                vec![harmed(25), self.rate("named_percent", "named", 99.0, is_named)]
            }
            Scenario::Late => {
                let growth = |report: &Report| {
                    report.reached_at_tenth_failure.map_or(1.0, |before| report.last().reached as f64 / before as f64)
                };
                let value = self.percentile(99, growth);
                vec![Figure { name: "growth_p99", value, text: format!("×{value:.2}"), is_missed: value > 2.0 }, stopped(0.0)]
            }
        }
    }

    /// The smallest value that this percentage of the runs do not exceed.
    #[must_use]
    pub fn percentile(&self, percent: usize, value: impl Fn(&Report) -> f64) -> f64 {
        percentile(self.runs.iter().map(|(_, report)| value(report)), percent)
    }

    fn rate(&self, name: &'static str, unit: &str, min: f64, holds: impl Fn(&Report) -> bool) -> Figure {
        Figure::rate(name, unit, min, self.runs.iter().map(|(_, report)| holds(report)))
    }
}

pub(crate) fn percentile(values: impl Iterator<Item = f64>, percent: usize) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get((values.len() * percent).div_ceil(100).saturating_sub(1)).copied().unwrap_or(f64::NAN)
}

impl Figure {
    /// The percentage of the runs for which something holds.
    pub(crate) fn rate(name: &'static str, unit: &str, min: f64, holds: impl ExactSizeIterator<Item = bool>) -> Self {
        let runs = holds.len();
        let value = (100 * holds.filter(|holds| *holds).count()) as f64 / runs as f64;
        // Rounded down, so that a miss never reads as the target.
        Self { name, value, text: format!("{}% {unit}", (value * 10.0).floor() / 10.0), is_missed: value < min }
    }

    /// A table cell. † marks a missed target.
    #[must_use]
    pub fn cell(figures: &[Self]) -> String {
        let text = |figure: &Self| format!("{}{}", figure.text, if figure.is_missed { "†" } else { "" });
        figures.iter().map(text).collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Figure::cell(&self.figures()))
    }
}
