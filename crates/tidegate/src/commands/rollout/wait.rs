//! `rollout wait`: blocks until a rollout reaches a state or stage.

use std::time::Duration;

use tidegate_client::admin::v1::{EventFilter, RolloutProgress};
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Consistency, Error, RolloutStatus};
use tidegate_manifest::print::Value;
use tidegate_model::{Bundle, BundleState, ObjectRef, Policy, Release, ReleaseId};
use tidegate_planning::wait::{Progress, Until};
use tidegate_planning::{RolloutView, plural};
use tokio::time::Instant;

use super::held;
use super::narrator::{Narrator, Observation};
use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::output::{note, number, print, text};
use crate::{lookup, time};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Failure reports that are shown when a gate fails, and the time limit for finding them.
const FAILURES_SHOWN: (usize, Duration) = (3, Duration::from_secs(2));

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
    /// Name of its current stage.
    stage: String,
}

/// Parses `--for`.
pub fn parse_timeout(text: Option<&str>) -> Outcome<Option<Duration>> {
    Ok(text.map(|text| time::duration("--for", text)).transpose()?.map(Duration::from))
}

/// Like [`wait`], with a parsed condition. A held rollout may continue, so it does not end the wait.
pub async fn wait_until(client: &Client, release: &ReleaseId, until: &Until, timeout: Option<Duration>) -> Outcome<Reached> {
    let started = Instant::now();
    let deadline = timeout.and_then(|timeout| started.checked_add(timeout));
    let mut narrator = Narrator::default();
    loop {
        let now = match client.rollout_status(release, Consistency::Linearizable).await {
            Ok(read) => {
                let (status, view) = (&read.value, super::view(&read.value)?);
                let rollout = &view.release.rollout;
                let stopped = |state| Err(Failure::Refused(format!("{release} {state}{}", reason(&rollout.reason))));
                match until.progress(&view).map_err(Failure::flag("--until"))? {
                    Progress::Reached => {
                        return Ok(Reached {
                            release: view.release.clone(),
                            policy: view.policy().into_owned(),
                            progress: status.progress.clone(),
                            stage: status.stage.clone(),
                        });
                    }
                    Progress::Paused => {
                        status
                            .progress
                            .iter()
                            .filter(|_| rollout.gate_failed)
                            .flat_map(|progress| &progress.waits)
                            .for_each(note);
                        if rollout.gate_failed {
                            note_failures(client, release).await;
                        }
                        return stopped("is paused");
                    }
                    Progress::Withdrawn => return stopped("was withdrawn"),
                    Progress::Unpublished => Observation::of("is not published yet".to_owned()),
                    Progress::Running if is_recalled(client, view.release).await => {
                        return stopped("cannot finish: its bundle was recalled");
                    }
                    Progress::Running => observe(status, &view),
                }
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            // The rollout continues even while the cluster is unreachable from here.
            Err(error) => Observation::of(format!("has an unknown status: {error}")),
        };
        narrator.lines(&now, started.elapsed()).iter().for_each(|line| note(format!("{release} {line}")));
        if deadline.is_some_and(|deadline| Instant::now() + POLL_INTERVAL > deadline) {
            let held = now.held.map(|held| format!(", held: {}", held.cause)).unwrap_or_default();
            return Err(Failure::TimedOut(format!("{release} {}{held}; timed out, but the rollout continues", now.state)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn is_recalled(client: &Client, release: &Release) -> bool {
    let bundle = lookup::get::<Bundle>(client, &ObjectRef::Bundle(release.bundle.clone())).await;
    bundle.is_ok_and(|bundle| bundle.state == BundleState::Recalled)
}

/// Prints the newest failure reports of a release, if they are found quickly.
pub async fn note_failures(client: &Client, release: &ReleaseId) {
    let (count, timeout) = FAILURES_SHOWN;
    for kind in [InstallEventKind::Failed, InstallEventKind::Crashed] {
        let filter = EventFilter { release: Some(release.to_string()), kind: kind.into(), ..EventFilter::default() };
        let Ok(Ok(page)) = tokio::time::timeout(timeout, client.newest_events(&filter, count)).await else { continue };
        for event in page.events.into_iter().filter_map(|recorded| recorded.event) {
            let parts = [event.device, event.code, event.message].map(|part| part.replace(char::is_control, " "));
            note(format!("reported by {}", parts.join(": ").trim_end_matches([':', ' '])));
        }
    }
}

fn observe(status: &RolloutStatus, view: &RolloutView<'_>) -> Observation {
    let (policy, index) = (view.policy(), view.stage_index());
    let stage = policy.stages.get(index);
    let mut state = format!(
        "is in stage {} of {}, {}: {}",
        index + 1,
        status.stage_count,
        status.stage,
        status.sub_status.as_deref().unwrap_or_default()
    );
    if view.release.disabled {
        state.push_str(&format!("; it is disabled, to continue: tidegate rollout enable {}", view.release.id));
    } else if index + 1 < policy.stages.len() && stage.is_some_and(|stage| stage.automatic_gate().is_none()) {
        state.push_str(&format!("; to open the next stage: tidegate rollout advance {}", view.release.id));
    } else if stage.and_then(|stage| stage.gate.as_ref()).is_some_and(|gate| gate.manual)
        && view.release.rollout.passed.len() <= index
    {
        state.push_str(&format!("; to pass the stage: tidegate rollout advance {}", view.release.id));
    }
    let waits = status.progress.iter().flat_map(|progress| &progress.waits).take(1);
    let is_suspended = |wait: &&String| {
        view.release.rollout.frozen_since.is_some()
            || wait.starts_with("reports may have been refused")
            || wait.starts_with("no gate passes")
    };
    state.extend(waits.filter(|_| !view.release.disabled).filter(is_suspended).map(|wait| format!("; {wait}")));
    let counts = status.progress.as_ref().filter(|progress| progress.known > 0).map(|progress| {
        let counts = progress.counts.unwrap_or_default();
        // Only a roster has an exact number of admitted devices.
        let has_roster = stage.is_some_and(|stage| stage.exposure.needs_roster());
        let admitted = if has_roster { format!("{} admitted, ", progress.admitted.min(progress.known)) } else { String::new() };
        let known = plural(progress.known, "known device");
        // Earlier stages may have had other targets.
        let scope = if counts.attempted > progress.known { "with earlier stages " } else { "" };
        format!(
            "has {known}: {admitted}{scope}{} tried, {} succeeded, {} failed",
            counts.attempted, counts.succeeded, counts.failed
        )
    });
    Observation { state, counts, held: held::of(status) }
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
pub fn report(output: Output, Reached { release, stage, .. }: &Reached, more: Option<(&str, Value)>) {
    let fields = [
        ("release", text(release.id.as_str())),
        ("state", text(release.rollout.state.as_str())),
        ("stage", text(stage)),
        ("stage_number", number(u64::from(release.rollout.stage_index) + 1)),
    ];
    let value = Value::Map(fields.into_iter().chain(more).map(|(name, value)| (name.to_owned(), value)).collect());
    print(output, &value, &[("release", "release"), ("state", "state"), ("stage", "stage")]);
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn conditions_ignore_case_and_spaces() {
        assert_eq!(parse_until("Completed").unwrap(), Until::Completed);
        assert_eq!(parse_until("stage = broad").unwrap(), Until::Stage("broad".to_owned()));
        for wrong in ["", "complete", "stage=", "stages=2"] {
            assert!(parse_until(wrong).unwrap_err().to_string().starts_with(&format!("--until: {wrong:?} must be")));
        }
    }
}
