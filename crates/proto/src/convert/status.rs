//! Outcome counts and held causes in the admin API.

use tidegate_model::{Held, HeldCause, Outcomes};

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
        Self { cause: held.cause.as_str().to_owned(), message: held.message.clone() }
    }
}

impl RolloutHeld {
    /// `None` for a cause that this build does not know.
    #[must_use]
    pub fn to_model(&self) -> Option<Held> {
        Some(Held { cause: HeldCause::parse(&self.cause)?, message: self.message.clone() })
    }
}
