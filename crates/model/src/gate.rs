//! Gates: the conditions for passing or failing a stage.

pub mod field;
mod metric;
mod query;
mod rules;
mod test;
mod unavailable;

use std::collections::BTreeMap;

pub use self::metric::{METRICS_MAX, MetricLimit, is_metric_name};
pub use self::query::{PrometheusQuery, Threshold};
pub use self::rules::STORED_FIELDS;
pub use self::test::{FailedTest, GateTest};
pub use self::unavailable::MaxUnavailable;
use crate::canonical::{Canonical, bitmap, encode_fields};
use crate::invalid::Invalid;
use crate::limits;
use crate::position::Ppm;
use crate::time::Span;
use crate::validate::FieldErrors;

/// The conditions for passing a stage. It gains fields, so build it with `..Gate::default()`.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Gate {
    /// Time to wait after it has settled.
    pub bake: Span,
    /// Devices that must have reported.
    pub min_sample: u32,
    /// More failures than this share fail it.
    pub max_failure_share: Option<Ppm>,
    /// This many failures fail it.
    pub max_failures: Option<u32>,
    /// At least this share must succeed.
    pub min_success_share: Option<Ppm>,
    /// Approvals by distinct people.
    pub approvals: u32,
    /// Whether a stage without any device may pass.
    pub allow_empty: bool,
    /// Fail immediately on a failure code that no other release of the product has reported. This needs no sample, so by itself
    /// it neither delays the gate nor makes a stage count as empty.
    pub fail_on_new_problem: bool,
    /// The tolerated and the unacceptable failure rate.
    pub sequential_test: Option<SequentialTest>,
    /// A device that starts the update and is then silent for this long counts as failed. A test allows longer if the fleet is slow.
    pub deadline: Option<Span>,
    /// Has no effect. Policies from before cluster version 9 may have it, and it is part of their digest.
    pub isolate: Vec<String>,
    /// The attribute that identifies a device's site. Counted failures are capped per site and hour.
    pub site: Option<String>,
    /// Whether a slot that stays unused goes to another device. [`Stage::with_rules`](crate::Stage::with_rules) sets it.
    pub adaptive: bool,
    /// The gate can fail, but only an operator passes the stage.
    pub manual: bool,
    /// A failure of the gate rolls the release back, if the product requires device identity for reports.
    pub auto_rollback: bool,
    /// It does so even if the product does not.
    pub trust_anonymous_reports: bool,
    /// A query that must stay within its bounds. Without data, the stage neither grows nor passes.
    pub prometheus: Option<PrometheusQuery>,
    /// Has no effect, but is part of the digest.
    pub learn: bool,
    /// Whether it stays on after the rollout has completed. [`Stage::with_rules`](crate::Stage::with_rules) sets it.
    pub continuous: bool,
    /// The limits on the numbers that devices report, by name. They need a sequential test.
    pub metrics: BTreeMap<String, MetricLimit>,
    /// How many devices of the cohort may update at a time, from this stage on and for as long as the release is its latest.
    pub max_unavailable: Option<MaxUnavailable>,
}

field::gate_fields! {
    bake: Wait, "bake", 1;
    min_sample: Count, "min_sample", 1;
    max_failure_share: Share, "max_failure_percent", 1;
    max_failures: Limit, "max_failures", 1;
    min_success_share: Share, "min_success_percent", 1;
    approvals: Count, "approvals", 1;
    allow_empty: Flag, "allow_empty", 1;
    fail_on_new_problem: Flag, "fail_on_new_problem", 1;
    sequential_test: Test, "tolerate_percent", 4;
    deadline: Timeout, "deadline", 4;
    isolate: Names, "isolate", 4;
    site: Name, "site", 4;
    adaptive: Flag, "adaptive", 6;
    manual: Flag, "manual", 6;
    auto_rollback: Flag, "auto_rollback", 8;
    trust_anonymous_reports: Flag, "trust_anonymous_reports", 8;
    prometheus: Query, "prometheus", 8;
    learn: Flag, "learn", 8;
    continuous: Flag, "continuous", 8;
    metrics: Metrics, "metrics", 8;
    max_unavailable: Devices, "max_unavailable", 8;
}

/// A sequential probability ratio test between two failure rates. Evaluating it after every device adds no false alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequentialTest {
    /// The failure rate at which a release may pass.
    pub tolerate: Ppm,
    /// The failure rate at which it must be stopped.
    pub stop: Ppm,
}

impl Gate {
    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.span("bake", self.bake);
        // `fail_on_new_problem` needs no wait: it applies while the stage is open. A sequential test waits for its own sample.
        let has_limit = self.max_failure_share.is_some()
            || self.max_failures.is_some()
            || self.min_success_share.is_some()
            || self.prometheus.is_some();
        let waits = self.min_sample >= 1 || self.bake > Span::ZERO || self.sequential_test.is_some();
        let rule = "must be at least 1, or bake more than 0s: a gate with a limit would pass as soon as its stage opens";
        errors.rule(!has_limit || waits, "min_sample", self.min_sample.to_string(), rule);
        let max = limits::APPROVALS_MAX;
        let fits = usize::try_from(self.approvals).is_ok_and(|approvals| approvals <= max);
        errors.rule(fits, "approvals", self.approvals.to_string(), format!("must be at most {max}"));
        errors.rule(self.max_failures != Some(0), "max_failures", "0", "must be at least 1: reaching it fails the gate");
        if let Some(SequentialTest { tolerate, stop }) = self.sequential_test {
            errors.rule(tolerate > Ppm::NOBODY, "tolerate_percent", tolerate.to_string(), "must be more than 0");
            errors.rule(stop < Ppm::EVERYBODY, "stop_percent", stop.to_string(), "must be less than 100");
            errors.rule(
                tolerate < stop,
                "stop_percent",
                stop.to_string(),
                format!("must be more than tolerate_percent, {tolerate}"),
            );
        }
        if let Some(deadline) = self.deadline {
            errors.positive_span("deadline", deadline);
        }
        errors.count("isolate", self.isolate.len(), 0, limits::ISOLATING_ATTRIBUTES_MAX);
        self.isolate.iter().for_each(|name| errors.name("isolate", name));
        errors.distinct("isolate", self.isolate.iter().map(String::as_str));
        if let Some(site) = &self.site {
            errors.name("site", site);
        }
        errors.part("prometheus", self.prometheus.as_ref().map(PrometheusQuery::validate).unwrap_or_default());
        let has_test = self.sequential_test.is_some() && self.deadline.is_some();
        errors.rule(!self.adaptive || has_test, "adaptive", "true", "needs tolerate_percent, stop_percent and deadline");
        errors.rule(self.adaptive || !self.learn, "learn", "true", "needs adaptive");
        errors.rule(self.adaptive || !self.continuous, "continuous", "true", "needs adaptive");
        errors.count("metrics", self.metrics.len(), 0, METRICS_MAX);
        for name in self.metrics.keys() {
            errors.rule(is_metric_name(name), "metrics", name, "must be named with 1 to 64 letters, digits and underscores");
            errors.rule(self.adaptive, "metrics", name, "needs tolerate_percent and stop_percent");
        }
        errors.into_vec()
    }

    /// Whether it sets a field that needs cluster version 4. Older builds would ignore it.
    #[must_use]
    pub fn has_analysis_fields(&self) -> bool {
        self.sequential_test.is_some() || self.deadline.is_some() || !self.isolate.is_empty() || self.site.is_some()
    }

    /// Whether it sets a field that needs cluster version 6.
    #[must_use]
    pub fn has_adaptive_fields(&self) -> bool {
        self.adaptive || self.manual
    }
}

impl Canonical for Gate {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.bake, self.min_sample).encode(out);
        field::encode_named(self.clone().fields(), out);
        ((self.max_failure_share, self.max_failures), (self.min_success_share, self.approvals)).encode(out);
        let Self { allow_empty, fail_on_new_problem, sequential_test, deadline, isolate, site, adaptive, manual, .. } = self;
        // A presence bitmap, because trailing optional fields would be ambiguous inside a policy.
        let isolate = (!isolate.is_empty()).then_some(isolate);
        bitmap(&[
            *allow_empty,
            sequential_test.is_some(),
            deadline.is_some(),
            isolate.is_some(),
            *fail_on_new_problem,
            site.is_some(),
            *adaptive,
            *manual,
        ])
        .encode(out);
        sequential_test.iter().for_each(|test| test.encode(out));
        deadline.iter().for_each(|deadline| deadline.encode(out));
        isolate.iter().for_each(|isolate| isolate.encode(out));
        site.iter().for_each(|site| site.encode(out));
    }
}

encode_fields! {
    SequentialTest { tolerate, stop }
}
