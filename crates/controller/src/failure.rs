//! The ways in which a gate fails.

/// Which limit was exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A problem that no other release of the product has shown.
    NewProblem,
    /// The Prometheus query is out of bounds.
    Query,
    /// A device metric has changed by more than its limit.
    Metric,
    /// The failure rate exceeds `max_failure_percent`.
    Share,
    /// The failures reached `max_failures`.
    Number,
    /// The sequential test rejected the tolerated failure rate.
    Test,
    /// Too many devices of one model fail.
    Model,
    /// Too many devices with one previous release, or one value of another attribute, fail.
    Slice,
    /// Too many of the devices that have a maintenance window fail.
    Windowed,
    /// Too many devices fail their first attempt, or crash once.
    Strikes,
    /// The devices are too few for a significant result, but most have failed, or no more evidence can come and what there is looks bad.
    SmallSample,
    /// Too many devices fail some time after their installation.
    Age,
    /// More crashes and restarts than similar devices on other releases.
    Crashes,
    /// More silent devices than among similar devices on other releases.
    Silence,
}
