//! Test results.

use std::fmt;

use tidegate_model::Timestamp;

/// The result of one file.
#[derive(Clone, Debug)]
pub struct Report {
    /// The test's own name.
    pub name: String,
    /// The file.
    pub source_name: String,
    /// The steps that ran, the failing one included.
    pub steps: Vec<StepReport>,
    /// The step that failed; none after it ran.
    pub failure: Option<Failure>,
}

/// What happened in one step.
#[derive(Clone, Debug)]
pub struct StepReport {
    /// From 1; 0 is the apply of the file's `objects`.
    pub number: usize,
    /// Line in the file.
    pub line: usize,
    /// The virtual time at which it ran.
    pub at: Timestamp,
    /// A description of the step.
    pub title: String,
    /// Its result.
    pub actual: String,
    /// Controller actions while the clock advanced to the step.
    pub actions_before: Vec<String>,
    /// Controller actions caused by the step.
    pub actions_after: Vec<String>,
}

/// A failed step.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The file.
    pub source_name: String,
    /// From 1; 0 is the apply of the file's `objects`.
    pub step: usize,
    /// Line in the file.
    pub line: usize,
    /// A description of the step.
    pub title: String,
    /// What was expected.
    pub expected: String,
    /// The actual result.
    pub actual: String,
    /// The decision trace; empty unless the step is a check.
    pub trace: Vec<String>,
}

impl Report {
    /// True if no step failed.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.failure.is_none()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}:{}: step {}: {}", self.source_name, self.line, self.step, self.title)?;
        writeln!(f, "  expected: {}", self.expected)?;
        write!(f, "  actual:   {}", self.actual)?;
        if !self.trace.is_empty() {
            write!(f, "\n  trace:")?;
            for line in &self.trace {
                write!(f, "\n    {line}")?;
            }
        }
        Ok(())
    }
}

/// A failed assertion, without its location.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mismatch {
    pub expected: String,
    pub actual: String,
    pub trace: Vec<String>,
}

impl Mismatch {
    pub(crate) fn new(expected: impl Into<String>, actual: impl Into<String>) -> Self {
        Self { expected: expected.into(), actual: actual.into(), trace: Vec::new() }
    }
}
