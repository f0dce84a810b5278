//! The ways in which a gate fails.

tidegate_model::named_enum! {
    /// Which limit was exceeded, and how a status words that.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Failure {
        /// A problem that no other release of the product has shown.
        NewProblem = "a failure code that is new to the product",
        /// The Prometheus query is out of bounds.
        Query = "the Prometheus query is out of bounds",
        /// A device metric has changed by more than its limit.
        Metric = "a device metric is beyond its limit",
        /// The failure rate exceeds `max_failure_percent`.
        Share = "failure rate above max_failure_percent",
        /// The failures reached `max_failures`.
        Number = "max_failures reached",
        /// The sequential test rejected the tolerated failure rate.
        Test = "failure rate significantly above tolerate_percent",
        /// Too many devices of one model fail.
        Model = "too many devices of one model fail",
        /// Too many devices with one previous release, or one value of another attribute, fail.
        Slice = "too many devices of one slice fail",
        /// Too many of the devices that have a maintenance window fail.
        Windowed = "too many devices with a maintenance window fail",
        /// Too many devices fail their first attempt, or crash once.
        Strikes = "too many devices fail their first attempt or crash",
        /// The devices are too few for a significant result, but most have failed, or no more evidence can come and what there is
        /// looks bad.
        SmallSample = "too many devices have failed for the remaining ones to change the result",
        /// Too many devices fail some time after their installation.
        Age = "too many devices fail some time after installing",
        /// More crashes and restarts than similar devices on other releases.
        Crashes = "more crashes and restarts than similar devices on other releases",
        /// More silent devices than among similar devices on other releases.
        Silence = "too many devices have gone silent",
    }
}
