//! Cohorts.

use crate::convert::message::message;

message! {
    Cohort { id, product, rules, entry_release, follows, fixed_salt, default_policy }
    DefaultPolicy { stages, on_gate_fail, auto_complete, interactive_bypasses_phase, critical_ignores_domains }
}
