//! Canonical encoding of the values that objects consist of, and of rollouts.

use super::Canonical;
use crate::controller_step::Lack;
use crate::evidence::{Evidence, Outcomes};
use crate::exposure::{Basis, Exposure, Proven, Ramp, RampStep};
use crate::object::Stored;
use crate::position::{Ppm, Salt};
use crate::rollout::{Cell, CellState, LatePacing, PassedStage, Rollout, RolloutState, SaltOrigin, StageState};
use crate::time::{Span, Timestamp};
use crate::version::{DottedVersion, VersionScheme, VersionText};

impl Canonical for Timestamp {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_millis().encode(out);
    }
}

impl Canonical for Span {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_millis().encode(out);
    }
}

impl Canonical for Ppm {
    fn encode(&self, out: &mut Vec<u8>) {
        self.get().encode(out);
    }
}

impl Canonical for Salt {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.0);
    }
}

impl Canonical for VersionText {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_str().encode(out);
    }
}

impl Canonical for DottedVersion {
    fn encode(&self, out: &mut Vec<u8>) {
        self.parts().iter().for_each(|part| part.encode(out));
    }
}

impl<T: Canonical> Canonical for Stored<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { version, created, body } = self;
        version.encode(out);
        created.encode(out);
        body.encode(out);
    }
}

impl<T: Canonical> Canonical for std::sync::Arc<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        (**self).encode(out);
    }
}

// Fields added later are tagged and encoded only when set, so that older objects keep their digests. That is unambiguous because
// a rollout is the last field of a release. Cells, gates and products use spare bits of an existing byte instead.
impl Canonical for Rollout {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_leading! { self => out:
            state, salt, salt_origin, activated_at, stage_index, stage_state, stage_opened_at, stage_settled_at,
            stage_paused, passed, paused_at, paused_total, cells, admitted, admitted_max, approvals, gate_failed, revert_to,
            revert_share, open_barrier, was_completed, reason, flag;
            frozen_since, acknowledged_at, dismissed, evidence, held, late_pacing, open_boards, paces_stages
        }
        later(1, frozen_since.as_ref(), out);
        later(2, acknowledged_at.as_ref(), out);
        later(3, (!dismissed.is_empty()).then_some(dismissed), out);
        later(4, held.as_ref(), out);
        later(5, late_pacing.as_ref(), out);
        later(6, (!open_boards.is_empty()).then_some(open_boards), out);
        later(7, paces_stages.then_some(paces_stages), out);
        evidence.encode(out);
    }
}

/// Tags 253 and 254 differ from all that can follow, like that of [`Evidence`].
impl Canonical for crate::Held {
    fn encode(&self, out: &mut Vec<u8>) {
        self.to_string().encode(out);
        later(253, (self.signal != crate::Signal::Outcomes).then_some(&self.signal.as_str().to_owned()), out);
        later(254, self.slice.as_ref(), out);
    }
}

/// Empty evidence encodes as nothing, to preserve older digests. Tags 252 and 255 differ from all that can follow: a command, or another
/// optional rollout field.
impl Canonical for Evidence {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { stage, cells, failed_test } = self;
        later(255, (!self.is_empty()).then_some(&(stage, cells)), out);
        later(252, failed_test.as_ref().map(|failed| (failed.test.as_str().to_owned(), &failed.slice)).as_ref(), out);
    }
}

impl Canonical for Cell {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { state, opened_at, settled_at, lack } = self;
        // State tags are below 16, which leaves the upper nibble for `lack`.
        let start = out.len();
        state.encode(out);
        if let Some(lack) = lack {
            let mut tag = Vec::new();
            lack.encode(&mut tag);
            out[start] |= tag[0] << 4;
        }
        opened_at.encode(out);
        settled_at.encode(out);
    }
}

fn later<T: Canonical>(tag: u8, value: Option<&T>, out: &mut Vec<u8>) {
    if let Some(value) = value {
        tag.encode(out);
        value.encode(out);
    }
}

encode_fields! {
    Outcomes { attempted, succeeded, failed, rolled_back, running, silent }
    LatePacing { since, listed_at, is_replaced, trimmed }
    PassedStage { name, exposure }
    Proven { first, factor, soak }
    RampStep { offset, share }
}

encode_variants! {
    VersionScheme { 1 SemVer, 2 Dotted, 3 Integer }
    RolloutState { 1 Draft, 2 Active, 3 Paused, 4 RolledBack, 5 Completed }
    SaltOrigin { 1 Fresh, 2 Inherited(rollout), 3 CohortFixed }
    StageState { 1 Pending, 2 Open, 3 Baking, 4 Inconclusive, 5 Passed, 6 Failed, 7 AwaitingApproval }
    CellState { 1 Closed, 2 Open, 3 Settled, 4 Passed, 5 Failed }
    Lack { 1 Sample, 2 Success, 3 Approvals, 4 Devices }
    Exposure { 1 All, 2 Percent { share, basis }, 3 Count(devices), 4 Tags(tags), 5 Ramp(ramp), 6 Proven(proven) }
    Basis { 1 Hash, 2 Roster }
    Ramp { 1 Steps(steps), 2 Groups { groups, interval }, 3 Apple, 4 Linear { from, duration } }
}
