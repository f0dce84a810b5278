//! Outcome counts and held causes in the admin API.

use tidegate_model::{Held, HeldCause, Outcomes, Signal};

use crate::admin::v1::{RolloutCounts, RolloutHeld};

impl From<Outcomes> for RolloutCounts {
    fn from(Outcomes { attempted, succeeded, failed, rolled_back, running, silent }: Outcomes) -> Self {
        Self { attempted, succeeded, failed, rolled_back, running, silent }
    }
}

impl From<RolloutCounts> for Outcomes {
    fn from(RolloutCounts { attempted, succeeded, failed, rolled_back, running, silent }: RolloutCounts) -> Self {
        Self { attempted, succeeded, failed, rolled_back, running, silent }
    }
}

impl From<&Held> for RolloutHeld {
    fn from(held: &Held) -> Self {
        let Held { cause, signal, slice, message } = held.clone();
        Self { cause: cause.as_str().to_owned(), signal: signal.as_str().to_owned(), slice, message }
    }
}

impl RolloutHeld {
    /// `None` for a cause that this build does not know.
    #[must_use]
    pub fn to_model(&self) -> Option<Held> {
        let Self { cause, signal, slice, message } = self.clone();
        Some(Held { cause: HeldCause::parse(&cause)?, signal: Signal::parse(&signal).unwrap_or_default(), slice, message })
    }
}
