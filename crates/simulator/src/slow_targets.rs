//! The targets of a rollout policy on the [typical fleets](Kind), and their measurement.

use std::collections::BTreeMap;

use tidegate_model::{Policy, Ppm, Span, named_enum};

use crate::fleet::{Fault, Fleet, Symptom};
use crate::habits::{CUT_REGION, Memory};
use crate::mix::Mix;
use crate::report::{Ending, Report};
use crate::run::Run;
use crate::targets::{Figure, percentile};
use crate::typical::Kind;

/// The numbers of active devices at which the targets apply.
pub const SIZES: [u64; 3] = [5, 300, LARGE];
const LARGE: u64 = 30_000;
/// The attribute and value of 2% of the devices.
const RARE_SLICE: (&str, &str) = ("carrier", "rare");

named_enum! {
    /// A kind of release.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Release {
        /// It breaks no device.
        Good = "good",
        /// The same, but 3% of the devices fail every release.
        Background = "background-failures",
        /// The same as a good one, but a quarter of the fleet loses power for about three hours early in the rollout.
        PowerCut = "power-cut",
        /// Every device is cut off a minute after its success.
        CutOff = "cuts-off-all",
        /// 20% of the devices fail, long after the others have succeeded.
        SlowFailures = "slow-failures",
        /// It bricks 3% of the devices, and 1% vanish anyway.
        FewBricks = "bricks-few",
        /// It bricks every device of one carrier, which has 2% of the fleet.
        Slice = "bricks-slice",
        /// Memory grows by 10% an hour.
        Leak = "leaks-memory",
        /// Memory warms up and levels off.
        WarmUp = "warms-up",
    }
}

impl Release {
    /// Whether it has targets in a fleet of this size.
    #[must_use]
    pub fn applies_to(self, kind: Kind, devices: u64) -> bool {
        match self {
            Self::Good | Self::CutOff | Self::SlowFailures => true,
            Self::Background | Self::PowerCut => devices >= 300,
            Self::Leak => kind == Kind::Servers && devices >= LARGE,
            Self::WarmUp => kind == Kind::Servers,
            Self::FewBricks | Self::Slice => devices >= LARGE,
        }
    }

    /// One run of it.
    #[must_use]
    pub fn run(self, policy: &Policy, kind: Kind, devices: u64, seed: u64) -> Run {
        let share = |percent: u32| Ppm::new(percent * 10_000).expect("at most 100%");
        let carriers = BTreeMap::from([("large".to_owned(), share(60)), (RARE_SLICE.1.to_owned(), share(2))]);
        let mut mix = Mix { attributes: [(RARE_SLICE.0.to_owned(), carriers)].into(), ..Mix::default() };
        if self == Self::PowerCut {
            mix.attributes
                .insert(CUT_REGION.0.to_owned(), [(CUT_REGION.1.to_owned(), share(25)), ("north".to_owned(), share(75))].into());
        }
        let mut groups = mix.completed(policy).groups_with_models(devices).unwrap_or_default();
        let (percent, symptom, after) = match self {
            Self::Good | Self::Background | Self::PowerCut | Self::Leak | Self::WarmUp => (0, Symptom::Failure, None),
            Self::CutOff => (100, Symptom::Brick, Some(Span::from_secs(60))),
            Self::SlowFailures => (20, Symptom::SlowFailure, None),
            Self::FewBricks => (3, Symptom::Brick, None),
            Self::Slice => (100, Symptom::Brick, None),
        };
        for group in &mut groups {
            let is_rare = group.attributes.get(RARE_SLICE.0).is_some_and(|value| value == RARE_SLICE.1);
            group.failing = (is_rare || self != Self::Slice).then(|| share(percent));
        }
        let mut fleet = Fleet::realistic(groups, policy, Fault { symptom, after });
        kind.apply(&mut fleet);
        match self {
            Self::Background => fleet.conditions.permanent_failures = share(3),
            Self::FewBricks => fleet.conditions.retired = share(1),
            Self::PowerCut => {
                let generation = fleet.update_max().plus(fleet.check_interval).plus(fleet.period);
                fleet.habits.power_cut = Some((generation.times(3), Span::from_secs(3 * 60 * 60)));
            }
            Self::Leak => fleet.habits.memory = Some(Memory::Leaks),
            Self::WarmUp => fleet.habits.memory = Some(Memory::WarmsUp),
            Self::Good | Self::CutOff | Self::SlowFailures | Self::Slice => {}
        }
        Run { policy: policy.clone(), fleet, seed }
    }

    /// The numbers of its runs, compared with the targets. Harm is the 95th percentile.
    #[must_use]
    pub fn figures(self, kind: Kind, devices: u64, reports: &[Report]) -> Vec<Figure> {
        let harmed = |max: u64| {
            let value = percentile(reports.iter().map(|report| report.last().harmed as f64), 95);
            Figure { name: "harmed_p95", value, text: format!("{value} harmed"), is_missed: value > max as f64 }
        };
        match self {
            Self::Leak => {
                let value = percentile(reports.iter().map(|report| report.last().reached as f64), 95);
                let is_missed = 10.0 * value >= devices as f64;
                let is_named = |report: &Report| {
                    let names = |line: &String| line.contains(tidegate_model::metrics::MEMORY) && !line.contains("within");
                    matches!(report.ending, Ending::Stopped(_)) && report.status.iter().any(names)
                };
                let named = Figure::rate("named_percent", "stopped and named", 95.0, reports.iter().map(is_named));
                vec![Figure { name: "reached_p95", value, text: format!("{value} reached"), is_missed }, named]
            }
            Self::Good | Self::Background | Self::PowerCut | Self::WarmUp => {
                let is_finished = Report::is_unattended;
                let hours =
                    |it: &Report| if is_finished(it) { it.last().after.as_millis() as f64 / 3.6e6 } else { f64::INFINITY };
                let value = percentile(reports.iter().map(hours), 50);
                let text = if value < 48.0 { format!("{value:.1} h") } else { format!("{:.1} d", value / 24.0) };
                let hours_max = [(Kind::Servers, 8.0), (Kind::Phones, 45.0 * 24.0)].into_iter().find(|(of, _)| *of == kind);
                let is_missed = devices == LARGE && hours_max.is_some_and(|(_, max)| value > max);
                let finished = Figure::rate("finished_percent", "finish", 97.0, reports.iter().map(is_finished));
                vec![finished, Figure { name: "hours_median", value, text, is_missed }]
            }
            Self::CutOff => vec![harmed(devices.div_ceil(3).min(10))],
            Self::SlowFailures => vec![harmed(30)],
            Self::FewBricks => vec![harmed(100)],
            Self::Slice => {
                let name = format!("{} {}", RARE_SLICE.0, RARE_SLICE.1);
                let is_named = |report: &Report| report.status.iter().any(|line| line.contains(&name));
                vec![harmed(30), Figure::rate("named_percent", "named", 95.0, reports.iter().map(is_named))]
            }
        }
    }
}
