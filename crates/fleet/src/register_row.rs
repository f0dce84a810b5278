//! What is stored of a register.

use std::sync::Arc;

/// A register that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Register {
    /// Changes with each write, and is never 0.
    pub revision: u64,
    /// Never empty.
    pub value: Arc<[u8]>,
}
