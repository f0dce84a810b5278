//! The engine behind every gate. Every device has one [`Standing`]; a [`Population`] counts them; the [`table`] of tests turns the counts
//! into [`Finding`]s, and [`Slots`] admits the devices that those allow. `docs/reference/gate.md` derives the error rates.
//!
//! Thresholds that have no constant in `limits.rs`:
//!
//! - **Missing.** A device is overdue for its proof counted from 7/6 of the soak plus 10 s. After completion, it has three intervals
//!   plus five minutes from its success; one that waits to finish installing gets up to half the time that it has waited, too.
//! - **Lost contact.** Silent devices count as missing, not failed, unless their share clearly exceeds twice that of overdue control
//!   devices. The release pauses if at least five that need no slot, and clearly more than a quarter, lose contact.
//! - **Comparisons.** "Clearly" is p < 0.001 per look, also for the test that denies canaries their proof by time.
//! - **Passing.** Each slice needs as many proven as pending devices. Without further evidence, more than one unfinished device
//!   in eight holds the rollout.
//! - **Learning.** The stop rate rises about twice as much as the tolerance. The early limit on slow installations ends once the
//!   test rules out a fifth more unfinished ones than usual: 90 successes of 100.

mod census;
pub(crate) mod control;
mod crashes;
mod finding;
mod forecast;
mod learned;
mod observed;
mod overtaken;
mod pace;
mod slice_set;
mod slots;
mod standing;
mod statistics;
mod summary;
pub(crate) mod table;
mod timeline;
mod timing;
mod waitlist;
mod weak_proof;

pub(crate) use self::census::{Census, Membership, Population, Scope, Slice};
pub(crate) use self::crashes::Unsettled;
pub use self::finding::{Finding, Limit, Reading, TestVerdict};
pub(crate) use self::learned::{Habits, Learned};
pub(crate) use self::observed::{Observed, Outlook};
pub(crate) use self::overtaken::Overtaken;
pub(crate) use self::slots::Slots;
pub(crate) use self::standing::{Proof, Stall, Standing};
pub(crate) use self::statistics::Tests;
pub(crate) use self::summary::{
    NONE_FINISHED, acknowledged as acknowledged_finding, crashes as crash_finding, failing_slice, findings,
    lost_proven as lost_proven_finding, outage as outage_finding, overdue_slice, retrying as retrying_finding,
    slices as slices_finding, summary, weak_proof as weak_proof_finding,
};
pub(crate) use self::timeline::{End, Offer};
pub(crate) use self::timing::Timing;
pub(crate) use self::weak_proof::{Habit, Regularity, WeakProof};
