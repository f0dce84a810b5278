//! A status in words. These texts are for people: they are neither stored nor parsed.

use std::fmt;

use tidegate_machine::{ReasonCode, rollback};
use tidegate_model::{CellState, Ppm, Release, RolloutState, Stage, StageState, Timestamp, continuous, pacing, withdrawal};

use super::{Cause, Condition, Status};

const RECALLED: &str = "Recalled; it is never offered again, and its devices keep it until you withdraw and revert it.";
const SHIP_FIX: &str =
    "To ship a fix to the same devices, repeat its `tidegate deploy` command with a higher version and --supersede.";

/// Formats a time with its preposition, such as "in 5 min" or "at 12:00".
type When<'w> = &'w dyn Fn(Timestamp) -> String;

impl fmt::Display for Status<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message(&|at| format!("at {at}")))
    }
}

impl Status<'_> {
    /// A sentence for the main condition, and one for each other that changes who is offered it. `when` formats a time, as in "in 5 min".
    #[must_use]
    pub fn message(&self, when: When<'_>) -> String {
        // While no device is offered it, exceptions for some devices do not matter.
        let matters = |cause: Cause| {
            if self.is_offered() { cause.is_exception() } else { cause.stops_offers() || cause >= Cause::CopyNotReverted }
        };
        let conditions = self.conditions.iter().filter(|condition| condition.cause == self.cause() || matters(condition.cause));
        let review = self.proposal.map(|id| format!("Change {id} awaits review by someone other than its proposer."));
        let stale = |id| format!("Change {id} can no longer be approved, because devices cannot go back to its target.");
        let review = review.or(self.stale_rollback.map(stale));
        let no_rollback =
            self.no_rollback().map(|refusal| format!("`tidegate rollback` would refuse, because {refusal}. {SHIP_FIX}"));
        conditions.map(|condition| self.sentence(condition, when)).chain(no_rollback).chain(review).collect::<Vec<_>>().join(" ")
    }

    fn sentence(&self, condition: &Condition, when: When<'_>) -> String {
        let (release, rollout, id) = (self.release, &self.release.rollout, self.object_id(condition));
        let (place, next, cohort) = (self.place(), self.next(), &release.cohort);
        let at = |unknown: &str| condition.until.map_or_else(|| unknown.to_owned(), when);
        let ends = condition.until.map(|until| format!(", which ends {}", when(until))).unwrap_or_default();
        let blocked = |why: &str| format!("Not offered, because {why}.");
        let slice = self.held_slice().map(|slice| format!(" ({slice})")).unwrap_or_default();
        let held = |problem: &str| format!("Held in {place} until this is resolved: {problem}{slice}.");
        match condition.cause {
            Cause::Superseded
            | Cause::Withdrawn
            | Cause::RollbackFailed
            | Cause::RevertBlocked
            | Cause::RevertStaged
            | Cause::GateFailed
            | Cause::Paused => self.stop(when),
            Cause::CopyNotReverted => {
                format!("Those in cohort {id} keep it, because that cohort has no copy of the revert target.")
            }
            Cause::DowngradeNotSigned => format!("However, {}.", self.revert_refusal.as_deref().unwrap_or_default()),
            Cause::RollbackIncomplete => "Some devices are not back yet.".into(),
            Cause::Recalled => RECALLED.into(),
            Cause::Disabled => "Disabled; no device is offered it until you enable it.".into(),
            Cause::DeadEnd => blocked("it is a dead end"),
            Cause::PublishFailed => {
                let code = rollout.flag.as_deref().unwrap_or_default();
                format!("Draft that could not be published automatically ({code}); it waits for you to publish it.")
            }
            Cause::AwaitingRelease => format!("Draft; it is published automatically when {id} completes."),
            Cause::NotPublished => "Draft; no device is offered it until you publish it.".into(),
            Cause::OriginPaused => blocked(&format!("it is a copy of {id}, which is paused")),
            Cause::NotUploaded => blocked("the upload of its bundle has not finished"),
            Cause::Unsigned => blocked("no trusted key has signed its bundle"),
            Cause::NotAttested => blocked("its bundle lacks a required attestation"),
            Cause::FilesMissing => blocked("a file of its bundle is missing"),
            Cause::Frozen if self.is_rollback_target() => {
                format!("Offered only to the devices that are rolled back to it, because of freeze {id}{ends}.")
            }
            Cause::Frozen => blocked(&format!("of freeze {id}{ends}")),
            Cause::OnHold => blocked(&format!("of hold {id}{ends}")),
            Cause::ReportsRefused => blocked("device reports are refused; it continues when there is space for them"),
            Cause::Scheduled => format!("Scheduled; {place} opens {}.", at("when its trigger fires")),
            Cause::ReportsUnavailable => blocked("device reports cannot be recorded or judged; it continues when they can"),
            Cause::Suspended => format!("Suspended in {place} by a hold on its targets; it continues when the hold ends."),
            Cause::AwaitingResends => format!("Waiting in {place} for devices to resend reports; it continues {}.", at("soon")),
            Cause::OutcomesInDoubt => format!(
                "Waiting in {place}, because at least one device has failed, crashed, stalled or is missing; it admits no more until the pending outcomes arrive or time out."
            ),
            Cause::TargetsBlocked => format!("Waiting in {place} for targets that are held, pinned or outside their window."),
            Cause::TargetsStranded if self.awaits_halted_rollback() => {
                format!("Waiting in {place} for targets on {id}, whose rollback has stopped. A version above it would reach them.")
            }
            Cause::TargetsStranded => format!("Waiting in {place} for targets that stay on {id} until you revert it."),
            Cause::QueryUnavailable => held("its Prometheus query returns no data, or cannot be run"),
            Cause::MetricInDoubt => {
                format!("Waiting in {place} for more samples, because a device metric looks worse or keeps growing. If that is intended, raise `metrics` in its policy.")
            }
            Cause::NoUpdateSlot => {
                "Held, because devices that are down since their update hold all update slots. If the release has broken them, roll it back; otherwise repair or forget them.".into()
            }
            Cause::NoDevices => held("no known device matches it"),
            Cause::NoOffers => held("no admitted device has been offered the release"),
            Cause::NoReports => held("admitted devices report no outcome, or have stopped checking"),
            Cause::DownloadErrors => held("devices cannot download the release"),
            Cause::TooFewSuccesses => held("too few devices have succeeded"),
            Cause::AwaitingApproval => {
                let (given, needed) = (rollout.approvals.len(), self.gate().map_or(0, |gate| gate.approvals));
                format!("Waiting for approval in {place}, with {given} of {needed} given; {next} after the last approval.")
            }
            Cause::UnauthenticatedReports => {
                format!("Waiting in {place}; under review, no gate passes automatically until you require device identity.")
            }
            Cause::AwaitingAdvance if self.open_domains().next().is_some() => {
                let domains = self.open_domains().collect::<Vec<_>>().join(" or ");
                format!("Rolling out in {place}; {next} when you advance domain {domains}.")
            }
            Cause::AwaitingAdvance => format!("Rolling out in {place}; {next} when you advance it."),
            Cause::AwaitingCompletion => self.finished(),
            Cause::Inconclusive => format!("Waiting in {place} because too few devices have reported; {next} when enough have."),
            Cause::WaitingDomain => format!("Waiting in {place} for another rollout to leave a fault domain; then {next}."),
            Cause::Baking if pacing::can_skip_bake(release, &self.policy) => {
                format!("Baking in {place}; {next} {}, or sooner if enough devices prove the release.", at("after the bake"))
            }
            Cause::Baking => format!("Baking in {place}; {next} {} at the earliest, unless devices fail.", at("after the bake")),
            Cause::Ramping => format!("Rolling out in {place}; more devices are admitted {}.", at("soon")),
            Cause::AwaitingOutcomes => {
                let bake = self.gate().map(|gate| gate.bake).unwrap_or_default();
                format!("Rolling out in {place}; {next} once its devices have reported and stayed healthy for {bake}.")
            }
            Cause::Completing => "All stages have passed; it is about to complete.".into(),
            Cause::Completed => match &condition.object {
                Some(_) => format!("Completed; {id} is the next release in cohort {cohort}."),
                None if tidegate_model::late_pacing::is_in_force(rollout) => {
                    format!("Completed; devices in cohort {cohort} are offered it at their next check, and new ones in steps.")
                }
                None => format!("Completed; devices in cohort {cohort} are offered it at their next check."),
            },
            Cause::Waitlist if rollout.stage_state != StageState::Passed => {
                "Targets on the waitlist of an earlier stage get it in steps, once the last stage has passed.".into()
            }
            Cause::Waitlist if self.held.is_some() => {
                format!("Targets that had not begun by its last gate ({}) do not get it meanwhile.", rollout.dismissed.len())
            }
            Cause::Waitlist => format!(
                "Targets that were offline, blocked or deferring at its last gate ({}) get it in steps, as the first of them prove it; \
                 `tidegate rollout advance {id}` offers it to them at once.",
                rollout.dismissed.len()
            ),
            Cause::WaitlistOnline => "Some of them are online.".into(),
            Cause::Failing => "Too many devices have failed since. Its gate has ended, so it is still offered.".into(),
            Cause::SliceStopped => {
                let why = self.catalog.holds().get(id).map_or("", |hold| &hold.body.reason);
                format!(
                    "Its gate has stopped it for one slice: {why}. Deploy a fix, or try the slice again with `tidegate delete hold {id}`."
                )
            }
            Cause::DevicesOffline => {
                "Most devices that installed it have stopped checking; the gate cannot tell whether it is the cause.".into()
            }
            Cause::MetadataExpired => {
                "Agents with --root install nothing, because the signed metadata has expired; `tidegate doctor` says how to renew it.".into()
            }
            Cause::FilesNotSigned => format!(
                "Agents with --root refuse it, because its files are not signed; run `tidegate bundle sign VERSION --product {} --keys DIR`, or withdraw it.",
                release.product
            ),
            Cause::Overtaken => format!("It continues behind {id}, until that has finished. Devices that skip it are not counted."),
            Cause::RequiredRelease => format!("Older devices need the required release {id} first, which is not offered."),
            Cause::DevicesFailed => "It is not offered again to the devices that have failed it; see `tidegate get failures`.".into(),
            Cause::DevicesHeld => format!("It is not offered to devices under hold {id}{ends}."),
            Cause::Window => {
                let opens = self.window_opens_at().map(|at| format!("; it opens {}", when(at))).unwrap_or_default();
                format!("Devices with maintenance window {id} get it while that is open{opens}.")
            }
            Cause::Pinned => format!("It is not offered to devices under override {id}{ends}."),
            Cause::Critical => "The devices for which it is critical skip its stages.".into(),
            Cause::NeedsUser => "Its install mode can leave the decision to a device's user.".into(),
        }
    }

    fn is_rollback_target(&self) -> bool {
        let goes_here = |it: &Release| {
            it.rollout.revert_to.as_ref() == Some(&self.release.id)
                && withdrawal::rollback_since(&it.rollout).is_some()
                && !withdrawal::is_halted(&it.rollout)
        };
        tidegate_eligibility::targets::can_revert_to(self.catalog, self.release)
            && continuous::successors(self.catalog, self.release).any(goes_here)
    }

    /// The sentence for a rollout whose last stage has passed.
    fn finished(&self) -> String {
        let step = match self.action() {
            Some(_) => "complete it",
            None if self.stage().is_some_and(|stage| stage.selector.is_everybody()) => "add a stage for the other devices",
            None => "deploy it to more devices",
        };
        format!("Offered to the devices of {}; it stays there until you {step}.", self.place())
    }

    fn gate(&self) -> Option<&tidegate_model::Gate> {
        self.stage().and_then(Stage::automatic_gate)
    }

    fn place(&self) -> String {
        let name = self.stage().map_or("", |stage| &stage.name);
        format!("stage {} of {} ({name})", self.release.rollout.stage_index + 1, self.policy.stages.len())
    }

    /// What happens when the current stage or cell passes.
    fn next(&self) -> String {
        let (rollout, index) = (&self.release.rollout, self.release.rollout.stage_index as usize + 1);
        match self.policy.stages.get(index) {
            _ if rollout.cells.values().any(|cell| cell.state == CellState::Closed) => "the next domain opens".to_owned(),
            Some(next) => format!("stage {} ({}) opens", index + 1, next.name),
            None if self.policy.auto_complete && self.stage().is_some_and(|stage| stage.selector.is_everybody()) => {
                "the rollout completes".to_owned()
            }
            None => "the last stage passes".to_owned(),
        }
    }

    /// The sentence for a paused or withdrawn rollout.
    fn stop(&self, format_time: When<'_>) -> String {
        let (rollout, because) = (&self.release.rollout, self.because());
        if rollout.state == RolloutState::Paused {
            let state = if rollout.gate_failed { "Stopped automatically" } else { "Paused" };
            let since = rollout.paused_at.map(|at| format!(" {}", format_time(at))).unwrap_or_default();
            let how = if rollout.gate_failed { " with --acknowledge" } else { "" };
            let options = if self.no_rollback().is_some() { "deploy a fix" } else { "roll it back, deploy a fix," };
            return format!("{state}{since}{because}; it stays paused until you {options} or resume it{how}.");
        }
        match &rollout.revert_to {
            Some(to) if self.has(Cause::RollbackFailed) => {
                format!(
                    "Withdrawn{because}; its rollback has stopped, because devices that went back to {to} have failed or fallen silent. \
                     To continue, repeat `tidegate rollback` with --acknowledge, or with --to and another version."
                )
            }
            Some(to) if self.has(Cause::RevertBlocked) => {
                let why = match self.paused_revert_target() {
                    Some(paused) if paused.id == *to => "is paused; resume that to continue the rollback",
                    Some(paused) => &format!("is a copy of {}, which is paused; resume that to continue the rollback", paused.id),
                    None => "cannot be offered",
                };
                format!("Withdrawn{because}; devices that installed it keep it, because its revert target {to} {why}.")
            }
            Some(to) => {
                let share = Some(rollout.revert_share).filter(|share| *share != Ppm::EVERYBODY);
                let devices = share.map_or("devices".to_owned(), |share| format!("{share}% of the devices"));
                let staged = self.has(Cause::RevertStaged);
                let when = match withdrawal::rollback_since(rollout) {
                    _ if staged => "as its stages admit them",
                    Some(_) => "at their next check, also during a freeze",
                    None => "at their next check that no hold blocks",
                };
                let pin = self.conditions.iter().find(|condition| condition.cause == Cause::Pinned);
                let except = pin.map(|pin| format!(", except those under override {}", self.object_id(pin))).unwrap_or_default();
                let newer = if self.release.next.as_ref().is_some_and(|next| next != to) { " or a newer release" } else { "" };
                let window = self
                    .window_opens_at()
                    .map(|at| format!(" Those with a closed maintenance window wait; it opens {}.", format_time(at)));
                format!(
                    "Withdrawn{because}; {devices} that installed it are offered {to}{newer} {when}{except}.{}",
                    window.unwrap_or_default()
                )
            }
            None if let Some(refusal) = rollback::no_way_back(self.catalog, self.release) => {
                format!("Withdrawn{because}; devices that installed it keep it until they get a fix, because {refusal}.")
            }
            None => {
                let Release { product, id, next, .. } = self.release;
                // A plan reads all releases, so only the latest of a cohort gets one.
                let plan = next.is_none().then(|| rollback::plan(self.catalog, self.release, rollback::Target::Default, false));
                let way_back = match plan {
                    Some(Err(refusal)) => format!(". `tidegate rollback` would refuse, because {refusal}"),
                    Some(Ok(_)) | None => format!(", or you run `tidegate rollback {product} --version {id}`"),
                };
                format!("Withdrawn{because}; devices that installed it keep it until they get a newer release{way_back}.")
            }
        }
    }

    fn because(&self) -> String {
        let (rollout, counts) = (&self.release.rollout, self.release.rollout.evidence.stage);
        let devices = if counts.attempted == 1 { "device" } else { "devices" };
        let cause = match ReasonCode::of(self.release) {
            None if rollout.reason.is_empty() => return String::new(),
            None => return format!(" with the reason “{}”", rollout.reason),
            Some(ReasonCode::GateFailed) if counts.failed > 0 => {
                &format!("{} of {} {devices} had failed, crashed or timed out", counts.failed, counts.attempted)
            }
            Some(ReasonCode::GateFailed) => "its gate failed",
            Some(ReasonCode::NewProblem) => "devices report a failure code that is new to the product",
            Some(ReasonCode::MoreCrashes) => "its devices crash more than similar devices",
            Some(ReasonCode::MoreSilent) => "too many of its devices have gone silent",
            Some(ReasonCode::QueryFailed) => match ReasonCode::split(&rollout.reason).1 {
                "" => "its Prometheus query is out of bounds",
                result => &format!("its Prometheus query returned {result}"),
            },
            Some(ReasonCode::MetricFailed) => match ReasonCode::split(&rollout.reason).1 {
                "" => "a metric of its devices is beyond its limit",
                metric => &format!("the metric {metric} went beyond its limit"),
            },
            Some(ReasonCode::LateTrouble) => "devices of a passed stage are failing",
            Some(ReasonCode::EmptyStage) => "its stage has no devices",
            Some(ReasonCode::Superseded) => "a newer release superseded it",
        };
        format!(" because {cause}{}", self.in_slice())
    }

    /// Names the slice in which most devices have failed, unless the gate has failed for a number that is not about them.
    pub(crate) fn in_slice(&self) -> String {
        let is_about_devices = !matches!(ReasonCode::of(self.release), Some(ReasonCode::QueryFailed | ReasonCode::MetricFailed));
        let slice = self.failing_slice.as_ref().filter(|_| is_about_devices);
        slice.map(|slice| format!(", mostly in one slice ({slice})")).unwrap_or_default()
    }
}
