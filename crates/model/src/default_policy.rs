//! A cohort's policy for releases that have none.

use crate::canonical::encode_fields;
use crate::ids::ReleaseId;
use crate::invalid::Invalid;
use crate::policy::{OnGateFail, Policy, Stage, Trigger};

/// A policy template. Each new release gets a copy, which later edits of the template do not affect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefaultPolicy {
    /// In order; at least one.
    pub stages: Vec<Stage>,
    /// What a failed gate does.
    pub on_gate_fail: OnGateFail,
    /// Whether the rollout completes automatically when its last stage has passed.
    pub auto_complete: bool,
    /// Whether an interactive check bypasses stage and exposure.
    pub interactive_bypasses_phase: bool,
    /// Whether a critical release bypasses domains.
    pub critical_ignores_domains: bool,
}

impl DefaultPolicy {
    /// The policy for a release, triggered by its publication.
    #[must_use]
    pub fn of(&self, release: ReleaseId) -> Policy {
        let Self { stages, on_gate_fail, auto_complete, interactive_bypasses_phase, critical_ignores_domains } = self.clone();
        let trigger = Trigger::Now;
        Policy { release, trigger, stages, on_gate_fail, auto_complete, interactive_bypasses_phase, critical_ignores_domains }
    }

    /// Validates it like a policy.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        Policy::validate_stages(&self.stages)
    }
}

impl From<Policy> for DefaultPolicy {
    fn from(policy: Policy) -> Self {
        let Policy {
            release: _,
            trigger: _,
            stages,
            on_gate_fail,
            auto_complete,
            interactive_bypasses_phase,
            critical_ignores_domains,
        } = policy;
        Self { stages, on_gate_fail, auto_complete, interactive_bypasses_phase, critical_ignores_domains }
    }
}

encode_fields! { DefaultPolicy { stages, on_gate_fail, auto_complete, interactive_bypasses_phase, critical_ignores_domains } }
