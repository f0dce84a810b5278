//! Decides whether an active rollout is held: its gate can neither pass nor fail, and no device has succeeded for a long time, or
//! its reports are refused.

use tidegate_fleet::facts::VERSION_ATTRIBUTE;
use tidegate_fleet::limits::SIGHTING_LAG;
use tidegate_machine::rollback;
use tidegate_model::{
    Catalog, GateTest, Held, HeldCause, Lack, Release, RolloutState, Signal, Timestamp, continuous, pacing, waitlist,
};

use crate::device_reports::DeviceReports;
use crate::engine::control::Share;
use crate::engine::{self, TestVerdict};
use crate::gate::Verdict;
use crate::gate_counts::{GateCounts, StageCounts};
use crate::judge::{self, GateTarget};
use crate::ledger::{Ledger, Summary};
use crate::limits::{HELD_AFTER_PERIODS, PREVIOUS_RELEASE, PREVIOUS_VERSION, WINDOWED_SLICE};
use crate::metrics::MetricVerdict;
use crate::queries::QueryState;
use crate::quota;
use crate::rollout_view::RolloutView;
use crate::status::Cause;

const OUTAGE: &str = "possible outage: devices have stopped checking, also those that are not updating";

/// Why a rollout is held.
pub(crate) struct Diagnosis {
    /// The problem, and how to investigate it.
    held: Held,
    /// What the release may have done, if the operator should consider stopping it.
    suspicion: Option<&'static str>,
}

impl Diagnosis {
    pub(crate) fn cause(&self) -> Cause {
        Cause::of_held(&self.held)
    }

    /// Whether it keeps the release from the devices that have no slot.
    pub(crate) fn closes_stage(&self) -> bool {
        self.held.signal == Signal::Contact
    }

    /// Adds the command that stops a suspect release. This reads all releases.
    pub(crate) fn with_advice(self, catalog: &Catalog, release @ Release { id, product, .. }: &Release) -> Held {
        let Some(suspicion) = self.suspicion else { return self.held };
        let advice = match rollback::plan(catalog, release, rollback::Target::Default, false) {
            Ok(_) => format!("run `tidegate rollback {product} --version {id}`"),
            Err(_) => format!("withdraw it with `tidegate rollout withdraw {id}`"),
        };
        Held { message: format!("{}. If the release {suspicion}, {advice}", self.held.message), ..self.held }
    }
}

/// Why the rollout cannot progress; `None` if it can, or waits for an operator, a trigger or a hold by design.
pub(crate) fn held(
    reports: &DeviceReports<'_>,
    view: &RolloutView<'_>,
    counted: &StageCounts,
    is_frozen: bool,
) -> Option<Diagnosis> {
    let now = reports.now;
    if view.rollout().is_past_stages() && !is_frozen {
        return closing(reports, view, &counted.stage).or_else(|| held_waitlist(reports, view, &counted.stage));
    }
    if !view.is_running(now) {
        return None;
    }
    if is_frozen {
        return quota::held(reports.catalog, &view.release().id).map(|held| Diagnosis { held, suspicion: None });
    }
    let summary = reports.ledgers.get(view.release()).map(Ledger::summary);
    if let Some(closing) = closing(reports, view, &counted.stage).filter(|_| view.is_stage_open()) {
        return Some(closing);
    }
    if lacks_query(view, counted, now) {
        let (stage, result, release) = (&view.stage()?.name, reports.queries.describe(view)?, &view.release().id);
        let message = format!("stage {stage}: {result}. Check the query with `tidegate get policy {release}`");
        let held = Held { signal: Signal::Query, ..Held::new(HeldCause::NoReports, message) };
        return Some(Diagnosis { held, suspicion: None });
    }
    // More samples end that by themselves.
    if counted.stage.metrics == MetricVerdict::InDoubt {
        return None;
    }
    // A newer release takes the devices of the stage, but may never reach the other targets that wait behind it.
    let is_left_to_newer = continuous::is_overtaken(view.release(), &view.policy)
        && view.stages_for_others().all(|index| index < view.rollout().stage_index);
    let is_held = |target: &&GateTarget<'_>| {
        let counts = counted.of(target.domain);
        let is_quiet = held_at(reports, view, target).is_some_and(|at| at <= now);
        let is_empty = counts.known == 0 && target.begins_at(view).is_some_and(|at| at.plus(view.period()) <= now);
        let is_waiting = counts.mostly_waits && !counts.loses_contact() && !counts.stalls_in_slice();
        match target.verdict(view, &counts, now) {
            _ if counts.verdict_of(GateTest::LostProven) == TestVerdict::Hold => true,
            _ if counts.awaits_blocked => false,
            _ if counts.census.total() == 0 && is_left_to_newer => false,
            _ if is_waiting && patient_until(reports, view, target).is_some_and(|until| now < until) => false,
            _ if counts.awaits_crashes() && !counts.is_stalled() => false,
            // A device that checks rarely may take many bakes to prove its success.
            _ if counts.census.soaking > 0 && !counts.is_stalled() => false,
            // The rollout has been held, and is growing again.
            _ if is_resuming(view, &counts) => false,
            Verdict::Fail(_) | Verdict::Finishing | Verdict::Pass | Verdict::Lacks(Lack::Approvals) => false,
            Verdict::Lacks(Lack::Sample | Lack::Success | Lack::Devices) => is_quiet || counts.awaited == 0,
            Verdict::Unsettled => is_quiet || is_empty || counts.is_stalled(),
            Verdict::Baking => counts.is_stalled() || (is_quiet && target.bake_ends_at().is_some_and(|at| at <= now)),
        }
    };
    let targets = automatic_targets(view);
    let target = targets.iter().find(is_held)?;
    Some(describe(view, target.domain, &counted.of(target.domain), summary.unwrap_or(&Summary::default())))
}

/// The hold that keeps the release from the devices without a slot, while most of the updated ones are missing.
fn closing(reports: &DeviceReports<'_>, view: &RolloutView<'_>, counts: &GateCounts) -> Option<Diagnosis> {
    let is_offered = matches!(view.rollout().state, RolloutState::Active | RolloutState::Completed);
    reports.slots(view).filter(|slots| is_offered && slots.observed.closes_stage())?;
    let Diagnosis { mut held, suspicion } = describe(view, None, counts, reports.ledgers.get(view.release())?.summary());
    if view.rollout().is_past_stages() {
        held.message += &format!(". If they are retired, run `tidegate rollout advance {} --reason TEXT`", view.release().id);
    }
    Some(Diagnosis { held: Held { cause: HeldCause::NoReports, signal: Signal::Contact, ..held }, suspicion })
}

/// A waitlist is held by the devices that have lost contact or do not finish.
fn held_waitlist(reports: &DeviceReports<'_>, view: &RolloutView<'_>, counts: &GateCounts) -> Option<Diagnosis> {
    waitlist::of(view.release(), &view.policy).filter(|_| view.rollout().state != RolloutState::Paused)?;
    let ledger = reports.ledgers.get(view.release())?;
    let is_blocked = reports.slots(view)?.observed.is_blocked_by_overdue();
    (counts.loses_contact() || is_blocked).then(|| describe(view, None, counts, ledger.summary()))
}

/// Whether all devices that began are proven, and others have a slot.
fn is_resuming(view: &RolloutView<'_>, counts: &GateCounts) -> bool {
    let census = &counts.census;
    view.stage().is_some_and(pacing::is_paced)
        && census.waiting > 0
        && census.proven > 0
        && census.proven + census.in_progress == census.started()
}

/// Whether the gate's query has no usable result, although devices have run the release for a bake.
pub(crate) fn lacks_query(view: &RolloutView<'_>, counted: &StageCounts, now: Timestamp) -> bool {
    let has_baked = |target: &GateTarget<'_>| target.bake_ends_at().is_some_and(|at| at <= now);
    counted.stage.query == Some(QueryState::Unavailable)
        && view.is_stage_open()
        && (counted.stage.census.proven > 0 || automatic_targets(view).iter().any(has_baked))
}

/// When the rollout may become held without a new report.
pub(crate) fn edges(reports: &DeviceReports<'_>, view: &RolloutView<'_>) -> Vec<Timestamp> {
    let of_target = |target: &GateTarget<'_>| {
        let is_empty_at = target.begins_at(view).map(|at| at.plus(view.period()));
        [held_at(reports, view, target), patient_until(reports, view, target), is_empty_at]
    };
    automatic_targets(view).iter().flat_map(of_target).flatten().collect()
}

fn automatic_targets<'a>(view: &'a RolloutView<'_>) -> Vec<GateTarget<'a>> {
    let mut targets = judge::targets(view);
    targets.retain(|target| !target.gate.manual);
    targets
}

/// When the stage last made progress.
fn quiet_since(reports: &DeviceReports<'_>, view: &RolloutView<'_>, target: &GateTarget<'_>) -> Option<Timestamp> {
    // A pause that came before the success extends nothing. Its end is not stored, but it has changed the rules of the ledger.
    let resumed_by = reports.ledgers.get(view.release()).filter(|_| target.has_test()).map(|ledger| ledger.built_at);
    let last_success = reports.last_success(view).map(|at| match resumed_by {
        Some(_) if view.rollout().held().is_some() => at,
        Some(resumed_by) => resumed_by.clamp(at, at.plus(view.rollout().stage_paused)),
        None => at.plus(view.rollout().stage_paused),
    });
    Some(target.begins_at(view)?).max(last_success).max(view.rollout().acknowledged_at)
}

/// Until when devices that wait for a window of their own do not hold the rollout.
fn patient_until(reports: &DeviceReports<'_>, view: &RolloutView<'_>, target: &GateTarget<'_>) -> Option<Timestamp> {
    Some(quiet_since(reports, view, target)?.plus(reports.ledgers.get(view.release())?.rules().timing?.patience()?))
}

fn held_at(reports: &DeviceReports<'_>, view: &RolloutView<'_>, target: &GateTarget<'_>) -> Option<Timestamp> {
    let rollout = view.rollout();
    let unblocked_at = reports.ledgers.get(view.release()).filter(|_| target.has_test()).and_then(Ledger::resumed_at);
    let since = quiet_since(reports, view, target)?;
    let pace = reports.ledgers.get(view.release()).map_or(view.period(), |ledger| ledger.rules().pace());
    let outage = reports.ledgers.outage.filter(|_| rollout.held().is_none() && target.has_test());
    let resent_at = outage.and_then(|outage| outage.grace(rollout.stage_opened_at?)).map(|grace| grace.until);
    // Devices whose hold has just ended need one bake to check, and one to install. So do those that an outage has kept waiting.
    let resumed = unblocked_at.max(resent_at).map(|at| at.plus(pace.times(2)));
    Some(since.plus(pace.plus(SIGHTING_LAG).times(HELD_AFTER_PERIODS))).max(resumed)
}

fn describe(view: &RolloutView<'_>, domain: Option<&str>, counts: &GateCounts, summary: &Summary) -> Diagnosis {
    let (release, product) = (&view.release().id, &view.release().product);
    let (census, own) = (&counts.census, &counts.own);
    let has_test = view.has_test();
    let devices = format!("tidegate device list --known --product {product}");
    let lost_proven = summary.lost_proven.as_ref().map(|(_, arms)| engine::lost_proven_finding(None, *arms));
    let are_missing = counts.loses_contact() || lost_proven.is_some() || census.missing + census.silent > census.unfinished();
    let missing = Share { devices: census.started(), affected: census.missing + census.silent };
    let slice = summary.lost_proven.as_ref().map_or_else(|| engine::overdue_slice(&summary.population), |it| it.0.clone());
    let outcomes = format!("tidegate {}", outcomes_command(release.as_str(), slice.as_deref()));
    let prefix = slice.as_ref().map(|slice| format!("{slice}: ")).unwrap_or_default();
    let no_metric = summary.unreported_metric.as_ref().filter(|_| counts.awaits_metric() && !are_missing);
    let no_metric = no_metric.map(|name| format!("no updated device reports the metric {name}, which the gate limits"));
    let is_hanging = census.unfinished() > census.not_begun + census.download_errors;
    let is_unconfirmed = census.healthy() == 0 && (is_hanging || census.deferred > 0);
    let (cause, problem, command) = if counts.known == 0 {
        (HeldCause::NoDevices, "no known device matches it", devices)
    } else if let Some(problem) = &no_metric {
        (HeldCause::NoReports, problem.as_str(), format!("tidegate get policy {release}"))
    } else if has_test && census.started() == 0 {
        let problem = "no admitted device has been offered the release; each must check within one bake, and report a version that can update to it";
        (HeldCause::NoOffers, problem, format!("tidegate check --product {product} --device KEY --explain"))
    } else if let Some(problem) = &lost_proven {
        (HeldCause::NoReports, problem.as_str(), outcomes)
    } else if are_missing && summary.contact.overdue.explains(missing) {
        (HeldCause::NoReports, OUTAGE, outcomes)
    } else if are_missing {
        (HeldCause::NoReports, "devices have stopped checking since they began to update", outcomes)
    } else if 2 * census.download_errors > census.unfinished() {
        (HeldCause::DownloadErrors, "devices cannot download the release", outcomes)
    } else if counts.looks_bad && census.unfinished() + census.deferred > 0 {
        (HeldCause::TooFewSuccesses, "devices have failed, and the verdict depends on others that have not finished", outcomes)
    } else if is_unconfirmed {
        (HeldCause::NoReports, engine::NONE_FINISHED, outcomes)
    } else if own.running + census.deferred > 0 || (!has_test && counts.awaited > 0) {
        (HeldCause::NoReports, "admitted devices report no outcome", outcomes)
    } else {
        (HeldCause::TooFewSuccesses, "too few devices have succeeded", outcomes)
    };
    let numbers = if has_test {
        engine::summary(census, lost_proven.is_some())
    } else {
        format!("{} succeeded, {} failed, {} without an outcome", own.succeeded, own.failed, counts.awaited)
    };
    let stage = view.stage().map_or("", |stage| &stage.name);
    let (place, flag) =
        domain.map_or_else(Default::default, |domain| (format!(", domain {domain}"), format!(" --domain {domain}")));
    let is_suspect = census.strikes() > 0 || is_hanging || is_unconfirmed;
    let suspicion = are_missing.then_some("has cut them off").or(is_suspect.then_some("is at fault"));
    let skip = match suspicion {
        None if cause != HeldCause::NoOffers => {
            format!(", or skip the gate with `tidegate rollout advance {release}{flag} --reason TEXT`")
        }
        // No device has tried the release, or it may be at fault.
        None | Some(_) => String::new(),
    };
    let known = format!("{} known device{}", counts.known, if counts.known == 1 { "" } else { "s" });
    let message = format!("stage {stage}{place}: {prefix}{problem} ({known}; {numbers}). Investigate with `{command}`{skip}");
    let signal = if cause == HeldCause::NoReports && lost_proven.is_some() { Signal::ProvenContact } else { Signal::Outcomes };
    Diagnosis { held: Held { cause, signal, slice, message }, suspicion }
}

/// The arguments that show a release's outcomes, with the slice in rows of its own.
pub(crate) fn outcomes_command(release: &str, slice: Option<&str>) -> String {
    let slice = slice.filter(|slice| ![PREVIOUS_RELEASE, WINDOWED_SLICE].iter().any(|it| slice.starts_with(it)));
    let slice = slice.map(|slice| if slice.starts_with(PREVIOUS_VERSION) { VERSION_ATTRIBUTE } else { slice });
    // Devices choose the names of attributes, and operators paste this into a shell.
    let is_plain = |name: &&str| {
        name.starts_with(char::is_alphanumeric) && name.chars().all(|it| it.is_alphanumeric() || "._-".contains(it))
    };
    let attribute = slice.and_then(|slice| slice.split(' ').next()).filter(is_plain);
    format!("rollout outcomes {release}{}", attribute.map(|name| format!(" --by {name}")).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_attribute_becomes_an_argument() {
        assert_eq!(outcomes_command("r1", Some("hw.rev B 2")), "rollout outcomes r1 --by hw.rev");
        assert_eq!(outcomes_command("r1", Some("previous version 0.9")), "rollout outcomes r1 --by tidegate.version");
        for slice in ["previous release r0", WINDOWED_SLICE, "a;b c", "-o x"] {
            assert_eq!(outcomes_command("r1", Some(slice)), "rollout outcomes r1");
        }
    }
}
