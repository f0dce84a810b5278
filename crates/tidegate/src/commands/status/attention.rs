//! One thing that needs attention.

use tidegate_manifest::print::Value;

use crate::output::{map, number, text};

/// The fields after the message are empty where they do not apply.
pub struct Attention {
    pub cause: Cause,
    pub message: String,
    pub product: String,
    pub cohort: String,
    pub environment: String,
    pub release: String,
    pub devices: Option<u64>,
}

pub enum Cause {
    ClusterAlarm,
    AwaitsReview,
    ReportsDiscarded,
    DevicesAhead,
    DevicesUnknown,
    /// The code of a rollout's status, or of a finding about devices.
    Other(String),
}

impl Attention {
    pub fn new(cause: Cause, message: String) -> Self {
        let (product, cohort, environment, release, devices) = Default::default();
        Self { cause, message, product, cohort, environment, release, devices }
    }

    pub fn to_value(&self) -> Value {
        let cause = match &self.cause {
            Cause::ClusterAlarm => "CLUSTER_ALARM",
            Cause::AwaitsReview => "AWAITS_REVIEW",
            Cause::ReportsDiscarded => "REPORTS_DISCARDED",
            Cause::DevicesAhead => "DEVICES_AHEAD",
            Cause::DevicesUnknown => "DEVICES_UNKNOWN",
            Cause::Other(code) => code,
        };
        map([
            ("cause", text(cause)),
            ("product", text(&self.product)),
            ("cohort", text(&self.cohort)),
            ("environment", text(&self.environment)),
            ("release", text(&self.release)),
            ("devices", number(self.devices)),
            ("message", text(&self.message)),
        ])
    }
}
