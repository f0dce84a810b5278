//! Source positions.

/// A place in a source text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Mark {
    /// Line, from 1; 0 for what came from no text.
    pub line: usize,
    /// Column in characters, from 1; 0 for what came from no text.
    pub column: usize,
}
