//! A fleet whose devices follow scripts. They check at a fixed interval, and only informative checks are logged.

use std::collections::BTreeMap;

use tidegate_controller::count_outcomes;
use tidegate_fleet::EventKind::{self, Succeeded};
use tidegate_fleet::{CheckTiming, Sighting};
use tidegate_model::presence::Tracking;
use tidegate_model::{HeldCause, Policy, Product, Span, Spec};

use crate::sequential::built_in;
use crate::support::{HOUR, Runner, after, key, os, release_id};

pub const STEP: u64 = HOUR / 6;
pub const COMPLETED: &str = "Completed all -";

/// What a device does so many seconds after its offer.
#[derive(Clone, Copy)]
pub enum Act {
    Report(EventKind),
    GoOffline,
    GoOnline,
}

pub type Script = &'static [(u64, Act)];

pub const SUCCEEDS: Script = &[(0, Act::Report(Succeeded))];
pub const IS_CUT_OFF: Script = &[(0, Act::Report(Succeeded)), (0, Act::GoOffline)];

pub struct Fleet {
    pub runner: Runner,
    pub size: usize,
    pub interval: u64,
    /// Whether the nodes have measured the device's interval at this time.
    pub is_regular: fn(usize, u64) -> bool,
    pub secs: u64,
    /// The script of each device that was offered the release, and when.
    pub offered: BTreeMap<usize, (Script, u64)>,
    pub logged_checks: usize,
    /// Whether a device has no power at this time.
    pub is_cut: fn(usize, u64) -> bool,
    /// The devices of a rare model.
    pub rare: usize,
    /// What they do. By default, the release cuts them off.
    pub rare_script: Script,
    pub release: &'static str,
}

impl Fleet {
    pub fn new(size: usize) -> Self {
        Self::with(built_in(), size)
    }

    /// All devices check once, and those for which `is_cut` holds then stay away.
    pub fn introduced(mut self) -> Self {
        (0..self.size).for_each(|device| self.check(device, false));
        self.secs = STEP;
        self.runner.settle();
        self.runner.at(STEP);
        self
    }

    /// Tells the devices to check as often as they do.
    pub fn polling(mut self) -> Self {
        let product = self.runner.state.catalog().products()[&os()].body.clone();
        self.runner.apply(vec![Spec::Product(Product { poll_interval: Some(Span::from_secs(self.interval)), ..product })]);
        self
    }

    pub fn with(policy: Policy, size: usize) -> Self {
        let (runner, offered, is_cut) = (Runner::with(policy), BTreeMap::new(), |_, _| false);
        Self {
            runner,
            size,
            interval: 2 * STEP,
            is_regular: |_, _| true,
            secs: 0,
            offered,
            logged_checks: 0,
            is_cut,
            rare: 0,
            rare_script: IS_CUT_OFF,
            release: "r1",
        }
    }

    /// `script` gets the number of earlier offers.
    pub fn play(&mut self, hours: u64, script: impl Fn(usize) -> Script) -> &mut Self {
        self.play_steps(hours * HOUR / STEP, script)
    }

    pub fn play_steps(&mut self, steps: u64, script: impl Fn(usize) -> Script) -> &mut Self {
        for _ in 0..steps {
            if self.secs.is_multiple_of(self.interval) {
                let offered = self.runner.offered(self.size, self.release);
                let (is_cut, secs) = (self.is_cut, self.secs);
                for device in (0..self.size).filter(|device| !is_cut(*device, secs)) {
                    let is_offered = offered.contains(&device) && !self.is_updated(device);
                    if self
                        .done(device)
                        .fold(true, |is_online, act| matches!((act, is_online), (Act::GoOnline, _) | (Act::Report(_), true)))
                    {
                        self.check(device, is_offered);
                        let turn = self.offered.len();
                        if is_offered {
                            let script = if device < self.rare { self.rare_script } else { script(turn) };
                            self.offered.entry(device).or_insert((script, self.secs));
                        }
                    }
                }
            }
            for (device, (script, since)) in &self.offered {
                for (_, act) in script.iter().filter(|(delay, _)| since + delay == self.secs) {
                    if let Act::Report(kind) = act {
                        self.runner.notes(*device, self.release, *kind, "");
                    }
                }
            }
            self.runner.settle();
            self.secs += STEP;
            self.runner.at(self.secs);
        }
        self
    }

    fn done(&self, device: usize) -> impl Iterator<Item = Act> {
        let (script, since) = self.offered.get(&device).copied().unwrap_or_default();
        script.iter().filter(move |(delay, _)| since + delay < self.secs).map(|(_, act)| *act)
    }

    fn is_updated(&self, device: usize) -> bool {
        self.done(device).any(|act| matches!(act, Act::Report(Succeeded)))
    }

    pub fn check(&mut self, device: usize, is_offered: bool) {
        let now = after(self.secs);
        let sighting = Sighting {
            report: None,
            product: os(),
            device: key(&format!("d{device}")),
            attributes: (device < self.rare).then(|| ("model".to_owned(), "corgi".to_owned())).into_iter().collect(),
            tags: [].into(),
            runs: Some(release_id(if self.is_updated(device) { self.release } else { "r0" })),
            offered: is_offered.then(|| release_id(self.release)),
            timing: Some(CheckTiming {
                at: now,
                interval: Some(Span::from_secs(if (self.is_regular)(device, self.secs) { self.interval } else { 0 })),
            }),
        };
        let catalog = self.runner.state.catalog();
        let refresh = Tracking::refresh_age(Tracking::of(catalog, self.runner.release(self.release)), Span::from_days(7), now);
        if tidegate_controller::is_informative(&self.runner.fleet_state, catalog, &sighting, now, refresh.as_millis()) {
            self.runner.fleet_state.record_sighting(&sighting, now);
            self.logged_checks += 1;
        }
    }

    pub fn held(&self) -> Option<HeldCause> {
        self.runner.release(self.release).rollout.held().map(|held| held.cause)
    }

    pub fn succeeded_and_silent(&self) -> (u64, u64) {
        let tidegate_virtual::Cluster { state, fleet_state, now, .. } = &self.runner.cluster;
        let counts = count_outcomes(state.catalog(), fleet_state, &release_id(self.release), None, *now).unwrap().counts;
        counts.iter().fold((0, 0), |sum, it| (sum.0 + it.succeeded, sum.1 + it.silent))
    }

    pub fn status(&self) -> String {
        format!("{:?}", self.runner.explain(self.release))
    }
}
