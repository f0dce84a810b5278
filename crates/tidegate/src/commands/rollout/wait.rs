//! `rollout wait`: blocks until a rollout reaches a state or stage.

use std::time::Duration;

use tidegate_client::admin::v1::{EventFilter, RolloutProgress, RolloutSummary};
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Error};
use tidegate_controller::status::{Cause, State};
use tidegate_manifest::print::Value;
use tidegate_model::{Policy, Release, ReleaseId};
use tidegate_planning::plural;
use tidegate_planning::status::has_cause;
use tidegate_planning::wait::{Stragglers, Until};
use tokio::time::Instant;

use super::narrator::{Narrator, Observation};
use super::{fetch, render};
use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, text};
use crate::time;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Failure reports that are shown when a gate fails.
const FAILURES_SHOWN: usize = 3;
/// The time limit for finding them.
const FAILURES_TIMEOUT: Duration = Duration::from_secs(2);

/// Polls until the condition holds. Fails if the rollout is paused or withdrawn, or on timeout.
pub async fn wait(client: &Client, output: Output, release: &ReleaseId, until: &str, timeout: Option<&str>) -> Outcome {
    report(output, &wait_until(client, release, &parse_until(until)?, parse_timeout(timeout)?).await?, None);
    Ok(())
}

/// A rollout that has met a condition.
pub struct Reached {
    /// Its release.
    pub release: Release,
    /// Its policy.
    pub policy: Policy,
    /// Its counts, if the leader responded.
    pub progress: Option<RolloutProgress>,
    /// Whether it met the condition only during the wait.
    pub was_awaited: bool,
    /// Whether most of its devices were offline when its gate last compared them.
    pub are_devices_offline: bool,
    /// Its status.
    pub summary: RolloutSummary,
}

impl Reached {
    /// What to do if its remaining targets get no update slot, or a hold keeps the release from them.
    pub fn slots_advice(&self) -> Option<String> {
        let has_waitlist = tidegate_model::waitlist::of(&self.release, &self.policy).is_some();
        let held = self.summary.held.as_ref().filter(|_| has_waitlist || self.release.rollout.is_closed());
        let lacks_slots = Cause::parse(&self.summary.cause) == Some(Cause::NoUpdateSlot);
        held.map(render::held_line).or_else(|| lacks_slots.then(|| render::advice(&self.summary)))
    }
}

/// Parses `--for`.
pub fn parse_timeout(text: Option<&str>) -> Outcome<Option<Duration>> {
    Ok(text.map(|text| time::duration("--for", text)).transpose()?.map(Duration::from))
}

/// Like [`wait`], with a parsed condition. A held rollout may continue, so it does not end the wait.
pub async fn wait_until(client: &Client, release: &ReleaseId, until: &Until, timeout: Option<Duration>) -> Outcome<Reached> {
    let started = Instant::now();
    let deadline = timeout.and_then(|timeout| started.checked_add(timeout));
    let (mut narrator, mut stragglers) = (Narrator::default(), Stragglers::default());
    let (mut was_awaited, mut are_devices_offline, mut stages) = (false, false, None);
    loop {
        let now = match fetch::one(client, release).await {
            Ok((summary, read)) => {
                let (progress, view) = (read.value.progress.as_ref(), super::view(&read.value)?);
                let until = until.within(*stages.get_or_insert(view.policy().stages.len()), &view.policy());
                let is_reached = until.is_reached(&view).map_err(Failure::flag("--until"))?;
                if is_reached {
                    stragglers.note_finished(&view, progress, started.elapsed());
                }
                // The gate samples no device once the rollout has completed.
                are_devices_offline &= view.release.rollout.was_completed;
                are_devices_offline |= has_cause(&summary, Cause::DevicesOffline);
                let is_moving = stragglers.are_updating(&summary, &view.policy(), started.elapsed());
                if is_reached && !(until == Until::Finished && is_moving) {
                    if has_cause(&summary, Cause::SliceStopped) && !matches!(until, Until::Stage(_)) {
                        note_failures(client, release.as_str()).await;
                        return Err(Failure::Refused(format!("{release} has not reached all its targets. {}", summary.message)));
                    }
                    return Ok(Reached {
                        release: view.release.clone(),
                        policy: view.policy().into_owned(),
                        progress: progress.cloned(),
                        was_awaited,
                        are_devices_offline,
                        summary,
                    });
                }
                was_awaited = true;
                if let Some(ending) = ending(&summary) {
                    if view.release.rollout.gate_failed {
                        progress.iter().flat_map(|progress| &progress.waits).for_each(note);
                        note_failures(client, release.as_str()).await;
                    }
                    if State::parse(&summary.state) == Some(State::Withdrawn) {
                        note(&summary.message);
                    }
                    return Err(Failure::Refused(format!("{release} {ending}{}", reason(&summary.reason))));
                }
                // With fewer, the other targets may still pass the gate.
                let is_majority = 2 * summary.blocked() > summary.targets();
                if is_majority && Cause::parse(&summary.cause) == Some(Cause::TargetsStranded) {
                    return Err(Failure::Refused(format!(
                        "{release} cannot reach most of its targets. {}",
                        render::advice(&summary)
                    )));
                }
                if is_reached {
                    observe_stragglers(&summary, progress.map(|it| it.known))
                } else {
                    observe(&summary, progress, has_other_targets(&view.policy(), view.stage_index()))
                }
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            // The rollout continues even while the cluster is unreachable from here.
            Err(error) => Observation::of(format!("has an unknown status: {error}")),
        };
        narrator.lines(&now, started.elapsed()).iter().for_each(|line| note(format!("{release} {line}")));
        if deadline.is_some_and(|deadline| Instant::now() + POLL_INTERVAL > deadline) {
            return Err(Failure::TimedOut(format!("{release} {}; timed out, but the rollout continues", now.state)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Why it is pointless to keep waiting, if it is.
fn ending(rollout: &RolloutSummary) -> Option<&'static str> {
    if State::parse(&rollout.state) == Some(State::Withdrawn) {
        return Some("was withdrawn");
    }
    rollout.conditions.iter().find_map(|condition| match Cause::parse(&condition.cause)? {
        Cause::Paused | Cause::GateFailed => Some("is paused"),
        Cause::Recalled => Some("cannot finish: its bundle was recalled"),
        _ => None, // It may continue.
    })
}

/// Prints the newest failure reports of a release, if they are found quickly.
pub async fn note_failures(client: &Client, release: &str) {
    for kind in [InstallEventKind::Failed, InstallEventKind::Crashed] {
        let Some(reports) = failures(client, release, None, kind, FAILURES_SHOWN).await else { return note_unread(release) };
        for (device, what) in reports {
            note(format!("reported by {device}: {}", if what.is_empty() { "a failure without details" } else { &what }));
        }
    }
}

/// Says that [`failures`] had no result, so that nobody takes the omission for a release without reports.
pub fn note_unread(release: &str) {
    note(format!("cannot read the devices' reports now; see `tidegate events tail --release {release}`"));
}

/// The devices of the newest reports of one kind, each with its code and message. `None` unless they are found quickly.
pub async fn failures(
    client: &Client,
    release: &str,
    device: Option<&str>,
    kind: InstallEventKind,
    count: usize,
) -> Option<Vec<(String, String)>> {
    let (release, device) = (Some(release.to_owned()), device.map(str::to_owned));
    let filter = EventFilter { release, device, kind: kind.into(), ..EventFilter::default() };
    let page = tokio::time::timeout(FAILURES_TIMEOUT, client.newest_events(&filter, count)).await.ok()?.ok()?;
    let printable = |text: &str| text.replace(char::is_control, " ");
    let what = |code: &str, message: &str| printable(format!("{code}: {message}").trim_end_matches([':', ' ']));
    let events = page.events.into_iter().filter_map(|recorded| recorded.event);
    Some(events.map(|event| (printable(&event.device), what(&event.code, &event.message))).collect())
}

/// Whether a stage before `current` was for other devices. The counts include those, and the known devices do not.
fn has_other_targets(policy: &Policy, current: usize) -> bool {
    policy.stages.get(current).is_some_and(|stage| policy.stages[..current].iter().any(|it| it.selector != stage.selector))
}

/// The gate's own counts end when it passes, so this has those of all stages.
fn observe_stragglers(rollout: &RolloutSummary, known: Option<u64>) -> Observation {
    let counts = rollout.total_counts.map(|it| {
        format!(
            "has reached {}: {} succeeded, {} failed, {} without an outcome",
            match known.filter(|known| *known > it.attempted) {
                Some(known) => format!("{} of {}", it.attempted, plural(known, "known device")),
                None => plural(it.attempted, "device"),
            },
            it.succeeded,
            it.failed,
            it.running
        )
    });
    let state = "has no stage left; waiting for the online targets that do not run it yet";
    Observation { counts, ..Observation::of(state.to_owned()) }
}

fn observe(rollout: &RolloutSummary, progress: Option<&RolloutProgress>, has_other_targets: bool) -> Observation {
    if State::parse(&rollout.state) == Some(State::Draft) {
        return Observation::of("is not published yet".to_owned());
    }
    let RolloutSummary { stage_number, stage_count, stage, .. } = rollout;
    let state = format!("is in stage {stage_number} of {stage_count}, {stage}: {}", render::label(rollout));
    let is_notable = render::obstacle(rollout).is_some() || !rollout.command.is_empty();
    let held = rollout.held.clone().filter(|held| held.cause == rollout.cause);
    let advice = (is_notable && held.is_none()).then(|| render::advice(rollout));
    let counts = progress.filter(|progress| progress.known > 0).map(|progress| {
        let counts = progress.counts.unwrap_or_default();
        // The roster lacks the devices of earlier stages that needed no slot.
        let admitted = rollout.admitted.filter(|_| !has_other_targets);
        let admitted = admitted.map(|admitted| format!("{} admitted, ", admitted.min(progress.known))).unwrap_or_default();
        let known = plural(progress.known, "known device");
        let scope = if has_other_targets { "with earlier stages, " } else { "" };
        let crashes = if progress.crashes > 0 { format!("; {}", plural(progress.crashes, "crash")) } else { String::new() };
        let open = if counts.running > 0 {
            format!(", {} in progress, retrying, deferred or missing", counts.running)
        } else {
            String::new()
        };
        format!(
            "has {known}: {scope}{admitted}{} tried, {} succeeded, {} failed{open}{crashes}",
            counts.attempted, counts.succeeded, counts.failed
        )
    });
    let estimate = render::estimate(rollout).zip(render::remaining(rollout).map(Duration::from));
    Observation { state, advice, counts, held, estimate }
}

fn parse_until(text: &str) -> Outcome<Until> {
    match text.split_once('=') {
        None if text.eq_ignore_ascii_case("completed") => Ok(Until::Completed),
        Some((word, stage)) if word.trim().eq_ignore_ascii_case("stage") && !stage.trim().is_empty() => {
            Ok(Until::Stage(stage.trim().to_owned()))
        }
        _ => Err(Failure::usage(format!("--until: {text:?} must be completed, stage=NAME or stage=NUMBER"))),
    }
}

fn reason(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(": {reason}") }
}

/// Prints the state of the rollout, and in JSON and YAML one more field.
pub fn report(output: Output, Reached { release, summary, .. }: &Reached, more: Option<(&str, Value)>) {
    let fields = [
        ("release", text(release.id.as_str())),
        ("state", text(release.rollout.state.as_str())),
        ("stage", text(&summary.stage)),
        ("stage_number", number(u64::from(release.rollout.stage_index) + 1)),
        ("status", render::status(summary)),
    ];
    print(output, &map(fields.into_iter().chain(more)), &columns("release, state, stage"));
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn progress_after_the_last_gate_includes_later_reports() {
        let mut rollout = RolloutSummary::default();
        rollout.total_counts =
            Some(tidegate_model::Outcomes { attempted: 50, succeeded: 40, running: 10, ..Default::default() }.into());
        assert_eq!(
            observe_stragglers(&rollout, Some(60)).counts.unwrap(),
            "has reached 50 of 60 known devices: 40 succeeded, 0 failed, 10 without an outcome"
        );
    }

    #[test]
    fn progress_names_crashes_before_they_count_as_failures() {
        let counts = |crashes| {
            let progress = RolloutProgress { known: 5, crashes, ..RolloutProgress::default() };
            observe(&RolloutSummary::default(), Some(&progress), false).counts.unwrap()
        };
        assert!(counts(0).ends_with("0 failed") && counts(2).ends_with("0 failed; 2 crashes"), "{}", counts(2));
    }

    #[test]
    fn conditions_ignore_case_and_spaces() {
        assert_eq!(parse_until("Completed").unwrap(), Until::Completed);
        assert_eq!(parse_until("stage = broad").unwrap(), Until::Stage("broad".to_owned()));
        for wrong in ["", "complete", "stage=", "stages=2"] {
            assert!(parse_until(wrong).unwrap_err().to_string().starts_with(&format!("--until: {wrong:?} must be")));
        }
    }
}
