//! The error of converting a message to the model.

use thiserror::Error;
use tidegate_model::Invalid;

/// A message that the model cannot represent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{field}: {problem}")]
pub struct Malformed {
    /// Path of the part within the message, such as `stages[1].exposure.percent.share_ppm`.
    pub field: String,
    /// What is wrong with it.
    pub problem: Problem,
}

/// Why a field cannot be converted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Problem {
    /// A required field is missing.
    #[error("is missing")]
    Missing,
    /// No alternative of a oneof, or one that this build does not know: the sender may be newer.
    #[error("is unset, or has a variant that this build does not support")]
    UnknownAlternative,
    /// An enum value that this build does not know: the sender may be newer.
    #[error("value {0} is not supported by this build")]
    UnknownValue(i32),
    /// A hash, salt or seed of the wrong length.
    #[error("has {actual} bytes, must have {expected}")]
    Length {
        /// The received length.
        actual: usize,
        /// Bytes that it must have.
        expected: usize,
    },
    /// A value that is invalid for its type.
    #[error("{value:?} {rule}")]
    Invalid {
        /// The value, shortened.
        value: String,
        /// The rule it breaks.
        rule: String,
    },
    /// A batch within a batch.
    #[error("batches must not be nested")]
    NestedBatch,
}

impl Malformed {
    pub(crate) fn new(field: impl Into<String>, problem: Problem) -> Self {
        Self { field: field.into(), problem }
    }

    /// Prefixes the field path with that of the enclosing message.
    #[must_use]
    pub(crate) fn within(mut self, outer: &str) -> Self {
        self.field = format!("{outer}.{}", self.field);
        self
    }

    /// Converts it to a field error of the model.
    #[must_use]
    pub fn into_invalid(self) -> Invalid {
        match self.problem {
            Problem::Invalid { value, rule } => Invalid { field: self.field, value, rule },
            problem => Invalid { field: self.field, value: String::new(), rule: problem.to_string() },
        }
    }
}
