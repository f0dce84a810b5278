//! What devices wait for, and when they do not check.

use tidegate_model::{Ppm, Span};

use crate::agenda::Random;

/// The attribute and value of the devices that a power cut hits.
pub(crate) const CUT_REGION: (&str, &str) = ("region", "south");

/// What a device waits for after its download. It keeps checking meanwhile, and does not report `deferred`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wait {
    /// It installs at once.
    #[default]
    Nothing,
    /// Its maintenance window.
    Window,
    /// Its next check.
    NextCheck,
    /// A lock or its user, for up to this long. It has reported `installing`.
    Restart(Span),
}

/// What the release does to the memory that devices report. Each sample has 5% of noise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Memory {
    /// It grows by 10% an hour.
    Leaks,
    /// It starts at 70% of the old value, and levels off at 110% with a time constant of half an hour.
    WarmsUp,
}

impl Memory {
    /// The bytes of a device that has run the release for `age`, or else the previous one.
    pub(crate) fn sample(self, device: usize, age: Option<Span>, random: &mut Random) -> u64 {
        let hours = age.map(|age| age.as_millis() as f64 / 3.6e6);
        let factor =
            hours.map_or(1.0, |hours| if self == Self::Leaks { 1.0 + 0.1 * hours } else { 1.1 - 0.4 * (-2.0 * hours).exp() });
        // The sum of twelve uniform numbers is about normal.
        let noise = (0..12).map(|_| random.below(1_001) as f64 / 1_000.0).sum::<f64>() - 6.0;
        (2e8 * (1 + device % 4) as f64 * factor * (1.0 + 0.05 * noise)) as u64
    }
}

/// The behaviour that sets a typical fleet apart. By default, devices are prompt and the cluster has no history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Habits {
    /// What devices wait for.
    pub wait: Wait,
    /// Devices that wait for ever.
    pub unwilling: Option<Ppm>,
    /// Checks that do not happen.
    pub missed_checks: Option<Ppm>,
    /// Whether no check happens on Saturday and Sunday.
    pub skips_weekends: bool,
    /// Whether devices send only checks.
    pub sends_no_events: bool,
    /// When the devices of one region lose power, from the publication on, and for how long.
    pub power_cut: Option<(Span, Span)>,
    /// Their memory, if they report it.
    pub memory: Option<Memory>,
    /// Whether the cluster has their reports on the previous release.
    pub has_history: bool,
    /// Whether the timing varies by a factor of three between seeds, and a run lasts until 95% of the willing devices have updated.
    pub is_typical: bool,
}
