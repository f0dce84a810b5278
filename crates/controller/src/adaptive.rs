//! The adaptive gate. Every device has one [`Standing`]; a [`Population`] counts them; sequential tests on its slices give the verdict,
//! and the same tests pace the roster. `docs/reference/gate-details.md` derives the error rates.

mod assessment;
mod census;
pub(crate) mod control;
mod crashes;
mod forecast;
mod learned;
mod overtaken;
mod pace;
mod slice_set;
mod slots;
mod standing;
mod summary;
mod timeline;
mod timing;
mod waitlist;
mod weak_proof;

pub(crate) use self::assessment::{Assessment, Tests};
pub(crate) use self::census::{Census, Membership, Population, Scope};
pub(crate) use self::crashes::Unsettled;
pub(crate) use self::learned::{Habits, Learned};
pub(crate) use self::overtaken::Overtaken;
pub(crate) use self::slots::Slots;
pub(crate) use self::standing::{Proof, Stall, Standing};
pub(crate) use self::summary::{
    NONE_FINISHED, acknowledged as acknowledged_finding, crashes as crash_finding, failing_slice, findings,
    lost_proven as lost_proven_finding, outage as outage_finding, overdue_slice, retrying as retrying_finding, summary,
    weak_proof as weak_proof_finding,
};
pub(crate) use self::timeline::{End, Offer};
pub(crate) use self::timing::Timing;
pub(crate) use self::weak_proof::{Habit, Regularity, WeakProof};
