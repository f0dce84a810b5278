//! The bounds of a virtual cluster. At each, it gives up with [`NoConvergence`](crate::NoConvergence).

/// Rounds of the controller at one instant.
pub const ROUNDS_MAX: usize = 10_000;
/// Instants at which the controller acts while the clock moves once.
pub const INSTANTS_MAX: usize = 100_000;
