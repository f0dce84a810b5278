//! What one test makes of some devices.

use std::fmt;

use tidegate_model::{GateTest, Ppm, named_enum};

named_enum! {
    /// What a test allows. Each verdict also forbids what the ones before it do.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub enum TestVerdict {
        /// Everything.
        #[default]
        Go = "GO",
        /// The stage does not pass.
        Wait = "WAIT",
        /// No more of these devices are admitted.
        Brake = "BRAKE",
        /// That will not end by itself soon, so the rollout is held.
        Hold = "HOLD",
        /// The gate fails.
        Stop = "STOP",
    }
}

/// What a test measures its count against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// A sequential test between two rates.
    Rates {
        /// The rate at which a release may pass.
        tolerated: Ppm,
        /// The rate at which it must not.
        unacceptable: Ppm,
    },
    /// The highest share.
    AtMost(Ppm),
    /// The lowest share.
    AtLeast(Ppm),
    /// The number that is too many.
    FewerThan(u64),
    /// The number that is enough.
    Needs(u64),
    /// The same signal of devices that do not have the release.
    ControlGroup,
    /// The bounds of a query or a metric.
    Bounds,
    /// The likelier of the two rates of the gate's test.
    LikelierRate,
}

/// The result of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// The devices that it looks for, and those among which it looks; `None` if it counts none.
    pub counted: Option<(u64, u64)>,
    /// Its limit.
    pub limit: Limit,
    /// Its verdict.
    pub verdict: TestVerdict,
}

/// The result of a test for a stage, a cell or a slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The test.
    pub test: GateTest,
    /// The name of the slice, such as `model corgi`.
    pub slice: Option<String>,
    /// The result.
    pub reading: Reading,
}

impl Reading {
    pub(crate) const fn of(counted: u64, devices: u64, limit: Limit) -> Self {
        Self { counted: Some((counted, devices)), limit, verdict: TestVerdict::Go }
    }

    pub(crate) const fn uncounted(limit: Limit) -> Self {
        Self { counted: None, limit, verdict: TestVerdict::Go }
    }

    /// Raises the verdict, if the condition `applies`.
    pub(crate) fn when(self, verdict: TestVerdict, applies: bool) -> Self {
        if applies { Self { verdict: self.verdict.max(verdict), ..self } } else { self }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = |share: &Ppm| f64::from(share.get()) / 1e4;
        match self {
            Self::Rates { tolerated, unacceptable } => {
                write!(f, "{}% tolerated, {}% unacceptable", percent(tolerated), percent(unacceptable))
            }
            Self::AtMost(share) => write!(f, "at most {}%", percent(share)),
            Self::AtLeast(share) => write!(f, "at least {}%", percent(share)),
            Self::FewerThan(count) => write!(f, "fewer than {count}"),
            Self::Needs(count) => write!(f, "at least {count}"),
            Self::ControlGroup => f.write_str("no worse than other devices"),
            Self::Bounds => f.write_str("within the policy's bounds"),
            Self::LikelierRate => f.write_str("nearer the tolerated rate"),
        }
    }
}
