//! `rollout wait`: blocks until a rollout reaches a state or stage.

use std::time::Duration;

use tidegate_client::{Client, Consistency, Error};
use tidegate_model::{Release, ReleaseId};
use tidegate_planning::wait::{Progress, Until};
use tokio::time::Instant;

use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print, text};
use crate::time;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Polls until the condition holds. Fails if the rollout is paused or withdrawn, or on timeout.
pub async fn wait(client: &Client, output: Output, release: &ReleaseId, until: &str, timeout: Option<&str>) -> Outcome {
    let until = parse_until(until)?;
    let timeout = timeout.map(|text| time::duration("--for", text)).transpose()?;
    let deadline = timeout.map(|span| Instant::now() + Duration::from_millis(span.as_millis()));
    let mut printed = String::new();
    loop {
        let now = match client.rollout_status(release, Consistency::Linearizable).await {
            Ok(read) => {
                let (status, view) = (&read.value, super::view(&read.value)?);
                let stopped = |state| Err(Failure::Refused(format!("{release} {state}{}", reason(&view.release.rollout.reason))));
                match until.progress(&view).map_err(Failure::flag("--until"))? {
                    Progress::Reached => return report(output, view.release, &status.stage),
                    Progress::Paused => return stopped("is paused"),
                    Progress::Withdrawn => return stopped("was withdrawn"),
                    Progress::Unpublished => "is not published yet".to_owned(),
                    Progress::Running => {
                        let (number, sub_status) = (view.stage_index() + 1, status.sub_status.as_deref().unwrap_or_default());
                        format!("is in stage {number} of {}, {}: {sub_status}", status.stage_count, status.stage)
                    }
                }
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            // The rollout continues even while the cluster is unreachable from here.
            Err(error) => format!("has an unknown status: {error}"),
        };
        if now != printed {
            note(format!("{release} {now}"));
            printed = now;
        }
        if deadline.is_some_and(|deadline| Instant::now() + POLL_INTERVAL > deadline) {
            return Err(Failure::TimedOut(format!("{release} {printed}; timed out, but the rollout continues")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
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

fn report(output: Output, release: &Release, stage: &str) -> Outcome {
    let value = map([
        ("release", text(release.id.as_str())),
        ("state", text(release.rollout.state.as_str())),
        ("stage", text(stage)),
        ("stage_number", number(u64::from(release.rollout.stage_index) + 1)),
    ]);
    print(output, &value, &[("release", "release"), ("state", "state"), ("stage", "stage")]);
    Ok(())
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
