//! The result type of all checkers.

/// The result of checking a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The guarantee held.
    Valid,
    /// The guarantee was violated. One message per violation.
    Invalid(Vec<String>),
    /// The check is inconclusive for this reason. Never counts as a pass.
    Unknown(String),
}

impl Verdict {
    /// `Valid` if `violations` is empty, otherwise `Invalid`.
    #[must_use]
    pub fn of(violations: Vec<String>) -> Self {
        if violations.is_empty() { Self::Valid } else { Self::Invalid(violations) }
    }

    /// Combines two verdicts: `Invalid` takes precedence over `Unknown`, and `Unknown` over `Valid`.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Invalid(mut violations), Self::Invalid(more)) => {
                violations.extend(more);
                Self::Invalid(violations)
            }
            (Self::Invalid(violations), _) | (_, Self::Invalid(violations)) => Self::Invalid(violations),
            (Self::Unknown(reason), Self::Unknown(more)) => Self::Unknown(format!("{reason}; {more}")),
            (Self::Unknown(reason), Self::Valid) | (Self::Valid, Self::Unknown(reason)) => Self::Unknown(reason),
            (Self::Valid, Self::Valid) => Self::Valid,
        }
    }
}
