//! Calls the cluster's release operation, and prints what it reports.

use std::time::{Duration, Instant};

use tidegate_client::admin::v1::{DeployNotice, DeployPreview, DeployRequest, DeployResponse};
use tidegate_client::{Client, Error, Written};
use tidegate_machine::WarningCode;
use tidegate_model::{Invalid, RequestId};
use tidegate_planning::deployment::{Intent, wire};
use tidegate_planning::plural;

use super::targets::COUNT_TIMEOUT;
use crate::cli::Acknowledge;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{cli, confirm, flags};

const COUNT_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Parallel jobs conflict once for each write that changes what their boards share: the product, its cohort and its first release.
const REPLANS_MAX: usize = 10;

/// A plan, and the result of its write or dry run.
pub struct Planned {
    pub plan: DeployResponse,
    pub written: Written,
}

/// The result of a call. The inner error is the cluster's, for callers that act on its code; [`failure`] reports it.
pub type Called = Outcome<Result<Planned, Error>>;

/// Makes a dry run. It waits a limited time for the counts of a large fleet.
pub async fn preview(client: &Client, intent: &Intent, assume_signed: bool, known_failure: Acknowledge) -> Outcome<Planned> {
    let (mut request, started) = (wire::request(intent), Instant::now());
    (request.dry_run, request.assume_signed, request.acknowledge) = (true, assume_signed, known_failure.acknowledge);
    loop {
        let planned = call(client, intent, &request, &client.request_id()).await.map_err(failure)?;
        if planned.plan.preview.as_ref().is_none_or(|preview| !preview.is_partial) || started.elapsed() > COUNT_TIMEOUT {
            return Ok(planned);
        }
        tokio::time::sleep(COUNT_POLL_INTERVAL).await;
    }
}

/// Applies an intent. A new release is planned again after a concurrent write, unless the user chose the request id.
pub async fn commit(client: &Client, intent: &Intent, id: &cli::RequestId, known_failure: Acknowledge) -> Called {
    let (mut request, may_retry) = (wire::request(intent), id.request_id.is_none() && matches!(intent, Intent::Release(_)));
    request.acknowledge = known_failure.acknowledge;
    let mut result = call(client, intent, &request, &request_id(client, id)?).await;
    for _ in 0..REPLANS_MAX {
        if !may_retry || !result.as_ref().is_err_and(|error| error.code() == "CONFLICT") {
            break;
        }
        result = call(client, intent, &request, &client.request_id()).await;
    }
    Ok(result)
}

async fn call(client: &Client, intent: &Intent, request: &DeployRequest, id: &RequestId) -> Result<Planned, Error> {
    Ok(without_expected_warnings(Planned::of(client.deploy(request.clone(), id).await?)?, intent))
}

/// An operator who names targets does not expect the release to reach everybody.
fn without_expected_warnings(mut planned: Planned, intent: &Intent) -> Planned {
    if matches!(intent, Intent::Release(wanted) if !wanted.selector.is_everybody()) {
        planned.written.warnings.retain(|warning| warning.code != WarningCode::LastStageNotEverybody.as_str());
    }
    planned
}

/// Reports an error in terms of flags.
pub fn failure(error: Error) -> Failure {
    match error.refusal().filter(|refusal| refusal.code == "INVALID_REQUEST").and_then(|refusal| refusal.fields.first()) {
        Some(field) => flags::invalid_release(Invalid::new(&field.field, &field.value, &field.rule)),
        None if error.code() == "TOO_LARGE" => Failure::Refused(format!(
            "{}; each stage stores the list of --to-file, so give a large group an attribute and select it with --to",
            Failure::from(error)
        )),
        None => flags::with_flag_names(error).into(),
    }
}

impl Planned {
    fn of(mut plan: DeployResponse) -> Result<Self, Error> {
        Ok(Self { written: plan.outcome.take().unwrap_or_default().try_into()?, plan })
    }

    /// Prints the notices that are not among those `shown`.
    pub fn print_notices(&self, shown: &[DeployNotice]) {
        self.plan.notices.iter().filter(|notice| !shown.contains(notice)).for_each(print_notice);
    }

    /// Prints how many devices the plan is for.
    pub fn print_preview(&self) {
        let Some(DeployPreview { known, matching, targets, blocked, canaries, is_partial, notices, .. }) = &self.plan.preview
        else {
            return note("warning: the node cannot count the matching devices");
        };
        let details = [
            (matching.saturating_sub(*targets), "already run this version or cannot take it"),
            (*blocked, "must wait for a hold, window, override or revert"),
        ];
        let details = details.into_iter().filter(|(count, _)| *count > 0).map(|(count, state)| format!("; {count} {state}"));
        let first = canaries.filter(|count| *count > 0).map(|count| format!("; at most {count} get it until one has proven it"));
        let details = details.chain(first);
        let suffix = if *is_partial { " counted so far" } else { "" };
        note(format!("matches {matching} of {}{suffix}{}", plural(*known, "known device"), String::from_iter(details)));
        notices.iter().for_each(print_notice);
    }

    /// Prompts if the plan admits all devices at once.
    pub fn confirm(&self) -> Outcome {
        let DeployResponse { release, cohort, opens_to_all: true, .. } = &self.plan else { return Ok(()) };
        confirm::ask(&format!("{release} will be offered to all devices in cohort {cohort} at once. Continue?"))
    }
}

fn print_notice(notice: &DeployNotice) {
    note(format!("{}{}", if notice.is_warning { "warning: " } else { "" }, notice.message));
}
