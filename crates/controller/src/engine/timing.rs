//! The time limits of a stage, from its policy and from what the gate has learned about the fleet.

use tidegate_fleet::FleetState;
use tidegate_fleet::attempt::{Baseline, Moment};
use tidegate_fleet::bucket::end_of;
use tidegate_fleet::limits::OVERDUE_INTERVALS;
use tidegate_model::{Catalog, InstallMode, ReleaseId, RolloutState, Span, Timestamp, cadence, pacing, withdrawal};

use super::learned::{Learned, install_time};
use super::pace::Pace;
use crate::contact::Contact;
use crate::device_failures::retry_of;
use crate::limits::{
    INSTALL_PERCENTILE, PATIENCE_DEADLINES, PATIENCE_MAX, PRESENCE_LAG, PROMPT_INTERVALS, PROMPT_PERCENTILE, SILENT_DEADLINES_MAX,
};
use crate::quota;
use crate::rollout_view::RolloutView;

/// The time limits of a stage.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Timing {
    pub(crate) soak: Span,
    /// The time for a download or an installation.
    pub(crate) deadline: Span,
    /// The deadline in the policy. It is shorter if the gate has learned that the fleet is slow.
    pub(super) configured: Span,
    /// See [`own_silence_limit`].
    pub(super) own_silence: Span,
    pub(crate) learned: Learned,
    /// Whether users decide when to install the release.
    pub(super) needs_user: bool,
    /// See [`Self::may_wait`].
    pub(super) expects_waits: bool,
    pub(super) pace: Pace,
    /// Whether a hold can keep the release from all devices without a slot.
    pub(super) can_close: bool,
    /// When the stage of a completed rollout settled. Unchanged checks were logged at least until then.
    pub(super) settled_at: Option<Timestamp>,
    /// Whether it was withdrawn after its gate had failed. Its devices then go back before they can crash again.
    pub(super) was_stopped: bool,
    /// Since when it is rolled back, so that nodes pass on few checks of the devices that are still installing it.
    pub(super) rolled_back_at: Option<Timestamp>,
    /// The time for which an installing device may be silent; `None` while its reports may be refused.
    pub(super) silence: Option<Span>,
    /// The time for a retry. A stopped rollout offers nothing, so pauses extend it, and it is `None` during a freeze.
    pub(crate) retry: Option<Span>,
    /// Whether the product sets `retry`, so that no first failure is final.
    pub(super) has_product_retry: bool,
    pub(crate) acknowledged: Option<(Timestamp, Baseline)>,
    /// Since when checks after the soak are logged: the opening of the stage, or the rollback of a completed release.
    pub(super) logged_since: Option<Timestamp>,
    /// When it took over from a stage that awaited the same checks.
    pub(super) continued_at: Option<Timestamp>,
}

impl Timing {
    /// `None` unless the gate of the current stage has a sequential test.
    pub(crate) fn of(
        catalog: &Catalog,
        view: &RolloutView<'_>,
        fleet_state: &FleetState,
        learn: impl FnOnce() -> Learned,
    ) -> Option<Self> {
        let (stage, rollout) = (view.stage()?, view.rollout());
        let gate = stage.gate.as_ref()?;
        let (configured, learned) = (gate.test_deadline()?, learn());
        let Learned { check_interval, install, .. } = learned;
        let checks = check_interval.unwrap_or_default().times(OVERDUE_INTERVALS);
        let deadline = configured.max(checks).max(with_margin(install.unwrap_or_default()));
        let pace = Pace::of(view);
        let is_completed = pace == Pace::Completed;
        let timing = Self {
            soak: cadence::soak(view.release(), &view.policy)?,
            deadline,
            configured,
            own_silence: own_silence_limit(fleet_state, &view.release().id, configured, learned),
            learned,
            needs_user: view.release().install_mode != InstallMode::Auto,
            expects_waits: true,
            pace,
            can_close: view.can_close(),
            settled_at: rollout.stage_settled_at.filter(|_| is_completed),
            was_stopped: rollout.gate_failed && rollout.state == RolloutState::RolledBack,
            rolled_back_at: withdrawal::rollback_since(rollout),
            silence: quota::silence_limit(catalog, view.release(), configured),
            retry: rollout.frozen_since.is_none().then(|| deadline.plus(rollout.stage_paused)),
            has_product_retry: retry_of(catalog, &view.release().product).is_some(),
            acknowledged: rollout.acknowledged_at.map(|at| (at, fleet_state.baseline(&view.release().id, at))),
            continued_at: rollout
                .stage_opened_at
                .filter(|_| pacing::continues_pace(&view.policy, rollout.stage_index as usize))
                .max(view.listed_at()),
            logged_since: if is_completed {
                withdrawal::rollback_since(rollout)
            } else {
                Some(view.opened_at().max(view.listed_at()).unwrap_or_default())
            },
        };
        Some(Self { expects_waits: timing.may_wait(fleet_state, &view.release().id), ..timing })
    }

    pub(crate) fn is_completed(&self) -> bool {
        self.pace == Pace::Completed
    }

    /// Whether the evidence since has changed a limit clearly. `check_interval` is the median that the nodes have measured.
    pub(crate) fn is_outdated(&self, fleet_state: &FleetState, release: &ReleaseId, check_interval: Option<Span>) -> bool {
        self.learned.is_outdated_by(check_interval)
            || self.own_silence != own_silence_limit(fleet_state, release, self.configured, self.learned)
            || self.expects_waits != self.may_wait(fleet_state, release)
    }

    /// Whether a device that has begun and does not finish may be waiting for a window, a lock or its user. It hangs instead if nearly
    /// all earlier installations finished or, with few of those, if most of the release's own were prompt.
    fn may_wait(&self, fleet_state: &FleetState, release: &ReleaseId) -> bool {
        let learned = self.learned;
        if self.needs_user || learned.leaves_unfinished() {
            return true;
        }
        let own = install_time(fleet_state, release, PROMPT_PERCENTILE);
        if learned.has_rates {
            return own > Some(self.deadline);
        }
        let is_prompt =
            own.or(learned.install).zip(learned.check_interval).is_some_and(|(it, check)| it <= check.times(PROMPT_INTERVALS));
        !is_prompt || self.is_slow(self.deadline)
    }

    /// Whether a time is far beyond what the policy expects.
    fn is_slow(&self, time: Span) -> bool {
        time > self.configured.times(2)
    }

    /// The deadline, if earlier installations were [slow](Self::is_slow).
    pub(crate) fn slow_install(&self) -> Option<Span> {
        self.is_slow(with_margin(self.learned.install?)).then_some(self.deadline)
    }

    /// The time for an update. The download and the installation have a deadline each, unless their joint time is known.
    pub(super) fn stalled_after(&self) -> Span {
        self.deadline.times(if self.slow_install().is_some() || !self.expects_waits { 1 } else { 2 })
    }

    /// The deadline, if it is that long and a failure may take longer still to show: installations are slow, or nothing reports them.
    /// The release's `own` installations count too, because earlier ones may be unknown or may not have waited for a window.
    pub(crate) fn slow_failures(&self, own: Option<Span>) -> Option<Span> {
        let own = own.map(with_margin).filter(|own| self.is_slow(*own));
        let is_unreported = !self.learned.reports_progress && self.is_slow(self.deadline);
        (self.slow_install().is_some() || is_unreported || own.is_some()).then(|| self.deadline.max(own.unwrap_or_default()))
    }

    /// For how long devices that keep checking may wait to begin, before that holds the rollout. Without an earlier installation that
    /// they reported, they may as well have failed.
    pub(crate) fn patience(&self) -> Option<Span> {
        self.learned.install.filter(|_| self.learned.reports_progress)?;
        Some(self.configured.times(PATIENCE_DEADLINES).min(PATIENCE_MAX))
    }

    /// For how long a device with the fleet's check interval may stay away.
    pub(crate) fn usual_overdue_after(&self) -> Option<Span> {
        Some(self.learned.check_interval?.times(OVERDUE_INTERVALS))
    }

    /// When a device is missing whose check is awaited from `soaked_at` on.
    pub(super) fn missing_at(&self, soaked_at: Timestamp, overdue_after: Span) -> Timestamp {
        end_of(soaked_at, overdue_after.plus(cadence::repeat_interval(self.soak)).plus(PRESENCE_LAG))
    }

    /// When a device that succeeded at `since` would be missing, had the release cut it off during or after its installation.
    pub(crate) fn loss_shows_at(&self, since: Timestamp, overdue_after: Span) -> Timestamp {
        let (silence, _) =
            self.silence_limits(self.configured, Contact { overdue_after: Some(overdue_after), ..Contact::default() });
        self.missing_at(end_of(since, self.soak), overdue_after).max(end_of(since, silence))
    }

    pub(super) fn covers(&self, moment: Moment) -> bool {
        self.acknowledged.is_some_and(|(_, baseline)| baseline.covers(moment))
    }

    /// Whether an operator has resumed the release since the loss of a device, at `missing_at`, could have paused it.
    pub(super) fn covers_loss(&self, missing_at: Timestamp) -> bool {
        self.pace != Pace::Stage && self.acknowledged.is_some_and(|(at, _)| missing_at <= at)
    }

    /// After how long a silent device that installs is missing, and after how long it has failed.
    pub(super) fn silence_limits(&self, silence: Span, contact: Contact) -> (Span, Span) {
        let overdue = contact.overdue_after.or(self.usual_overdue_after()).unwrap_or_default().max(silence);
        let longest = overdue.max(silence.times(SILENT_DEADLINES_MAX));
        match self.learned.install {
            None => (self.own_silence.clamp(overdue, longest), longest),
            Some(install) => {
                let limit = with_margin(install).clamp(overdue, longest);
                (limit, limit)
            }
        }
    }
}

/// The `configured` deadline, or the multiple of it that the release's own installations need if there are no earlier ones to learn from.
fn own_silence_limit(fleet_state: &FleetState, release: &ReleaseId, configured: Span, learned: Learned) -> Span {
    let own = install_time(fleet_state, release, INSTALL_PERCENTILE).filter(|_| learned.install.is_none());
    let needed = with_margin(own.unwrap_or_default()).as_millis().div_ceil(configured.as_millis().max(1));
    // Silence must hold the rollout before it fails the gate.
    configured.times(needed.clamp(1, SILENT_DEADLINES_MAX - 1))
}

/// Covers the rounding of a learned time, and installations that take longer than any before.
fn with_margin(install: Span) -> Span {
    Span::from_millis(install.as_millis() / 2).times(3)
}
