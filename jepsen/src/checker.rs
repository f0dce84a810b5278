//! Checkers for histories. Each verifies one guarantee and reads only the history.

pub mod linearizable;
mod register;
#[cfg(test)]
mod tests;
mod verdict;
pub mod versions;

pub use verdict::Verdict;
