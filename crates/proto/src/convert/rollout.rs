//! The rollout part of `release.proto`.

use tidegate_model::{Evidence, GateTest, Lack};

use super::fields::{Field, enumeration, inner};
use super::message::{field, message, required};
use super::oneof::oneof;
use crate::error::{Malformed, Problem};
use crate::types::v1 as wire;

enumeration! {
    RolloutState { Draft = Draft, Active = Active, Paused = Paused, RolledBack = RolledBack, Completed = Completed }
        unspecified Err(Problem::Missing);
    StageState {
        Pending = Pending, Open = Open, Baking = Baking, Inconclusive = Inconclusive, Passed = Passed, Failed = Failed,
        AwaitingApproval = AwaitingApproval,
    } unspecified Err(Problem::Missing);
    CellState { Closed = Closed, Open = Open, Settled = Settled, Passed = Passed, Failed = Failed }
        unspecified Err(Problem::Missing);
    Lack { Sample = Sample, Success = Success, Approvals = Approvals, Devices = Devices }
        unspecified Err(Problem::Missing);
}

message! {
    Rollout {
        state, salt, salt_origin = required(), activated_at as activated_at_ms, stage_index, stage_state,
        stage_opened_at as stage_opened_at_ms, stage_settled_at as stage_settled_at_ms, stage_paused as stage_paused_ms, passed,
        paused_at as paused_at_ms, paused_total as paused_total_ms, cells, admitted, admitted_max, approvals, gate_failed,
        revert_to, revert_share as revert_share_ppm, open_barrier, was_completed, reason, flag, frozen_since as frozen_since_ms,
        acknowledged_at as acknowledged_at_ms, dismissed, evidence, held, late_pacing, open_boards, paces_stages,
    }
    LatePacing { since as since_ms, listed_at as listed_at_ms, is_replaced, trimmed }
    PassedStage { name, exposure = required() }
    Cell { state, opened_at as opened_at_ms, settled_at as settled_at_ms, lack }
    Evidence { stage = Ok(Default::default()), cells, failed_test }
    FailedTest { test, slice }
    Outcomes { attempted, succeeded, failed, rolled_back, running, silent }
}

// Empty evidence is omitted.
field! {
    Evidence: Option<wire::Evidence> =>
    |evidence| (!evidence.is_empty()).then(|| evidence.into()),
    |field, value| inner(field, value.unwrap_or_default())
}
field! {
    GateTest: String =>
    |test| test.as_str().to_owned(),
    |field, name| GateTest::parse(&name).ok_or_else(|| Malformed::new(field, Problem::UnknownAlternative))
}
field! {
    Option<Lack>: i32 =>
    |lack| lack.as_ref().map_or(0, Lack::write),
    |field, value| (value != 0).then(|| Lack::read(field, value)).transpose()
}

oneof! {
    SaltOrigin: wire::salt_origin::Kind => wire::SaltOrigin { Fresh, Inherited("inherited"), CohortFixed }
}
