//! What devices wait for, and when they do not check.

use tidegate_model::{Ppm, Span};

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
    /// Whether the cluster has their reports on the previous release.
    pub has_history: bool,
    /// Whether the timing varies by a factor of three between seeds, and a run lasts until 95% of the willing devices have updated.
    pub is_typical: bool,
}
