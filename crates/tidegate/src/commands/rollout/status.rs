//! `rollout status` and `rollout watch`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Consistency, Error, Filter, RolloutStatus, WatchError, WatchPosition};
use tidegate_controller::status::Cause;
use tidegate_manifest::print::{Value, view};
use tidegate_model::{
    Attestation, CatalogChange, Object, ObjectKind, ObjectRef, Release, ReleaseId, RolloutState, StoredBody as _, Timestamp,
};
use tidegate_planning::reach::Reach;
use tidegate_planning::{findings, plural};
use tidegate_proto::admin::v1::{CellProgress, GateFinding, RolloutCounts, RolloutProgress, RolloutSummary, StageProgress};
use tokio::time::MissedTickBehavior;

use super::render::{self, counts};
use super::{fetch, wait};
use crate::cli::Output;
use crate::commands::rollback::progress::Progress;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, percentage, print, print_line, print_text, text};
use crate::time::instant;
use crate::{lookup, stages, stdio};

/// The newest crash reports that are read, and how many of their causes are shown.
const CRASHES_READ: u64 = 20;
const CRASH_CAUSES_SHOWN: usize = 3;

/// Prints the state and progress of a rollout.
pub async fn status(client: &Client, output: Output, release: &ReleaseId) -> Outcome {
    let (summary, read) = fetch::one(client, release).await?;
    let status = read.value;
    let stored = lookup::downcast::<Release>(&status.release)?;
    let rollout = &stored.body.rollout;
    let rollback = rollback_progress(client, &stored.body).await;
    let deadline = deadline(client, &stored.body, Consistency::Local).await;
    let value = map([
        ("release", text(release.as_str())),
        ("state", text(rollout.state.as_str())),
        ("sub_status", text(if output == Output::Table { render::label(&summary) } else { summary.sub_status.clone() })),
        (
            "stage",
            if rollout.state == RolloutState::Draft && status.policy.is_none() { Value::Null } else { text(&status.stage) },
        ),
        ("stage_number", number(u64::from(rollout.stage_index) + 1)),
        ("stages", number(u64::from(status.stage_count))),
        ("share", percentage(status.share_ppm)),
        ("next_change_at", status.next_change_at.map_or(Value::Null, |at| instant(at.as_millis()))),
        ("deadline", deadline.map_or(Value::Null, |at| instant(at.as_millis()))),
        ("latest", Value::Bool(status.is_latest)),
        ("disabled", Value::Bool(stored.body.disabled)),
        ("reason", text(&rollout.reason)),
        ("held", summary.held.as_ref().map_or(Value::Null, render::held)),
        ("status", render::status(&summary)),
        ("version", number(stored.version)),
        ("config_version", number(read.config_version)),
        ("as_of", instant(status.as_of.as_millis())),
        ("progress", status.progress.as_ref().map_or(Value::Null, progress)),
        ("rollback", rollback.as_ref().map_or(Value::Null, Progress::to_value)),
    ]);
    let columns = columns("release, state, sub-status=sub_status, stage, share, next change=next_change_at, reason, rev=version");
    print(output, &value, &columns);
    if output == Output::Table {
        print_details(&summary, &status);
        status.progress.iter().for_each(print_findings);
        render::estimate(&summary).into_iter().for_each(|time| print_line(format!("estimated finish: in {time}")));
        deadline.map(describe_deadline).into_iter().for_each(print_line);
        print_crashes(client, release, &status).await;
        if let Some((rollback, target)) = rollback.zip(rollout.revert_to.as_ref()) {
            print_line(format!("rollback: {rollback}"));
            rollback.revoked(client, stored.body.product.as_str()).await.into_iter().for_each(print_line);
            rollback.name_devices(client, target.as_str(), tidegate_model::withdrawal::is_halted(rollout)).await;
        }
        if rollout.state == RolloutState::Active {
            super::ramp::keyless_effects(client, &super::view(&status)?).await.iter().for_each(print_line);
        }
    }
    Ok(())
}

/// The install deadline of a release. It is no field of the release, but an attestation of its bundle.
pub async fn deadline(client: &Client, release: &Release, consistency: Consistency) -> Option<Timestamp> {
    let all = client.list(ObjectKind::Attestation, Some(&release.product), consistency).await.ok()?.value;
    let own = all.iter().filter_map(Attestation::of).map(|stored| &stored.body).filter(|it| it.bundle == release.bundle);
    tidegate_eligibility::deadline(&Vec::from_iter(own))
}

pub fn describe_deadline(at: Timestamp) -> String {
    format!("deadline: from {at}, devices install it without asking")
}

/// Prints the codes and messages of the newest crash reports.
pub async fn print_crashes(client: &Client, release: &ReleaseId, status: &RolloutStatus) {
    let count = status.progress.as_ref().map_or(0, |progress| progress.crashes).min(CRASHES_READ) as usize;
    if count == 0 {
        return;
    }
    let Some(reports) = wait::failures(client, release.as_str(), None, InstallEventKind::Crashed, count).await else {
        return wait::note_unread(release.as_str());
    };
    let mut devices: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    reports.iter().filter(|(_, what)| !what.is_empty()).for_each(|(device, what)| devices.entry(what).or_default().push(device));
    let mut causes = Vec::from_iter(devices);
    causes.sort_by_key(|(_, devices)| Reverse(devices.len()));
    for (what, devices) in causes.iter().take(CRASH_CAUSES_SHOWN) {
        let share = if count as u64 == CRASHES_READ {
            format!("{} of the last {count} crashes", devices.len())
        } else {
            plural(devices.len(), "recent crash")
        };
        print_line(format!("{share}, such as on {}: {what}", devices[0]));
    }
}

/// `None` unless devices are sent back from the release, and the node can count them.
pub async fn rollback_progress(client: &Client, release: &Release) -> Option<Progress> {
    release.rollout.revert_to.as_ref()?;
    client.rollback_progress(&release.id).await.ok().map(Progress)
}

/// Progress for JSON and YAML output.
fn progress(progress: &RolloutProgress) -> Value {
    let texts = |texts: &[String]| Value::List(texts.iter().map(text).collect());
    let cell = |cell: &CellProgress| {
        map([
            ("domain", text(&cell.domain)),
            ("state", text(&cell.state)),
            ("counts", cell.counts.as_ref().map_or(Value::Null, counts)),
            ("verdict", text(&cell.verdict)),
        ])
    };
    let codes = progress.new_codes.iter().map(|(code, count)| (code.clone(), number(*count)));
    map([
        ("counts", progress.counts.as_ref().map_or(Value::Null, counts)),
        ("verdict", text(&progress.verdict)),
        ("cells", Value::List(progress.cells.iter().map(cell).collect())),
        ("known", number(progress.known)),
        ("admitted", number(progress.admitted)),
        ("new_codes", Value::Map(codes.collect())),
        ("waits", texts(&progress.waits)),
        ("findings", Value::List(progress.findings.iter().map(finding).collect())),
        ("next_at", progress.next_at_ms.map_or(Value::Null, instant)),
        ("node", text(&progress.node)),
        ("stages", Value::List(progress.stages.iter().map(stage).collect())),
        ("crashes", number(progress.crashes)),
        ("restarts", number(progress.restarts)),
        ("run_hours", number(progress.run_minutes / 60)),
        (
            "discarded",
            map([
                ("unauthenticated", number(progress.discarded_unauthenticated)),
                ("decommissioned", number(progress.discarded_decommissioned)),
            ]),
        ),
    ])
}

fn finding(finding: &GateFinding) -> Value {
    map([
        ("test", text(&finding.test)),
        ("domain", finding.domain.as_ref().map_or(Value::Null, text)),
        ("slice", finding.slice.as_ref().map_or(Value::Null, text)),
        ("counted", number(finding.counted)),
        ("devices", number(finding.devices)),
        ("limit", text(&finding.limit)),
        ("verdict", text(&finding.verdict)),
    ])
}

fn print_findings(progress: &RolloutProgress) {
    let row = |finding: &GateFinding| {
        let (scope, count) = (findings::scope(finding), findings::count(finding));
        let cells = [
            ("test", &finding.test),
            ("devices", &scope),
            ("count", &count),
            ("limit", &finding.limit),
            ("verdict", &finding.verdict),
        ];
        map(cells.map(|(name, value)| (name, text(value))))
    };
    if !progress.findings.is_empty() {
        print(
            Output::Table,
            &Value::List(progress.findings.iter().map(row).collect()),
            &columns("test, devices, count, limit, verdict"),
        );
    }
}

fn stage(stage: &StageProgress) -> Value {
    map([
        ("name", text(&stage.name)),
        ("counts", stage.counts.as_ref().map_or(Value::Null, counts)),
        ("excluded_failure_rate", percentage(stage.excluded_ppm)),
    ])
}

/// Prints the reach, stage bars and device counts below the table.
fn print_details(summary: &RolloutSummary, status: &RolloutStatus) {
    print_line(render::advice(summary));
    let active = super::view(status).ok().filter(|view| view.release.rollout.state == RolloutState::Active);
    if let Some(reach) = active.as_ref().filter(|_| summary.offered).and_then(Reach::of) {
        print_line(reach.summary);
    }
    stages::render(status).iter().for_each(print_line);
    if let Some(view) = super::view(status).ok().filter(|view| !view.release.rollout.evidence.is_empty()) {
        let verdict = if view.release.rollout.gate_failed { "failed" } else { "passed" };
        print_line(format!("when the gate {verdict} (the bars above and the findings below include later reports):"));
    }
    let unavailable =
        || vec!["device progress is unavailable: the leader is unreachable, or has not loaded the fleet state".to_owned()];
    let was_skipped =
        super::view(status).is_ok_and(|view| tidegate_planning::wait::was_gate_skipped(view.release, &view.policy()));
    let has_ended = summary.lifecycle == RolloutState::RolledBack.as_str() && summary.cause != Cause::GateFailed.as_str()
        || summary.lifecycle == RolloutState::Completed.as_str() && was_skipped;
    let mut lines = status.progress.as_ref().map_or_else(unavailable, |progress| progress_lines(progress, has_ended));
    // With refused reports, the leader's only wait repeats the held line.
    let is_refused = Cause::parse(&summary.cause) == Some(Cause::ReportsRefused) && summary.held.is_some();
    lines.extend(status.progress.iter().filter(|_| !is_refused).flat_map(|progress| progress.waits.clone()));
    lines.extend(summary.held.as_ref().map(render::held_line));
    lines.iter().for_each(print_line);
}

/// Redraws the rollout every second until it is completed or withdrawn.
async fn draw(client: &Client, release: &ReleaseId) -> Outcome {
    const CLEAR: &str = "\u{1b}[H\u{1b}[J";
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = stdio::closed() => return Ok(()),
        }
        let (summary, status) = match fetch::one(client, release).await {
            Ok((summary, read)) => (summary, read.value),
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            // Keep the last frame while the cluster is unreachable.
            Err(error) => {
                note(error);
                continue;
            }
        };
        let Object::Release(stored) = &status.release else { return Ok(()) };
        let rollout = &stored.body.rollout;
        let sub_status = render::label(&summary);
        let words = [rollout.state.as_str(), sub_status.as_str(), rollout.reason.as_str()];
        let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
        print_text(CLEAR);
        print_line(format!("{release}  {}  {}", words.join("  "), status.as_of));
        print_details(&summary, &status);
        if matches!(rollout.state, RolloutState::Completed | RolloutState::RolledBack) {
            return Ok(());
        }
    }
}

/// Progress for table output. A rollout that `has_ended` without a verdict awaits none.
fn progress_lines(progress: &RolloutProgress, has_ended: bool) -> Vec<String> {
    let line = |name: &str, counts: &Option<RolloutCounts>, verdict: &str| {
        let counts = counts.unwrap_or_default();
        let verdict = if verdict.is_empty() || has_ended { String::new() } else { format!("; gate: {verdict}") };
        format!(
            "{name}: {} tried, {} succeeded, {} failed ({} rolled back), {} without an outcome, {} not started{verdict}",
            counts.attempted, counts.succeeded, counts.failed, counts.rolled_back, counts.running, counts.silent
        )
    };
    // A finished stage without a gate is not counted, and its zeros would contradict the bars.
    let is_uncounted = progress.counts.unwrap_or_default() == RolloutCounts::default()
        && progress.verdict.is_empty()
        && progress.stages.iter().any(|stage| stage.counts.is_some_and(|counts| counts.attempted > 0));
    let mut out = Vec::from_iter((!is_uncounted).then(|| line("devices", &progress.counts, &progress.verdict)));
    for cell in &progress.cells {
        out.push(line(&format!("cell {} {}", cell.domain, cell.state), &cell.counts, &cell.verdict));
    }
    for (code, count) in &progress.new_codes {
        out.push(format!("new failure {code}: {}", plural(count, "report")));
    }
    let RolloutProgress { crashes, restarts, run_minutes, .. } = progress;
    if crashes + restarts + run_minutes > 0 {
        let time = match run_minutes {
            0 => String::new(),
            1..60 => format!(" in {}", plural(run_minutes, "minute")),
            _ => format!(" in {}", plural(run_minutes / 60, "hour")),
        };
        out.push(format!("{} and {}{time}", plural(crashes, "crash"), plural(restarts, "unplanned restart")));
    }
    out.extend(tidegate_planning::diagnosis::discards_summary(progress));
    out
}

/// Prints the rollout's state after each change until interrupted, or draws it live on a terminal.
pub async fn watch(client: &Client, output: Output, release: &ReleaseId) -> Outcome {
    if output == Output::Table && std::io::stdout().is_terminal() {
        return draw(client, release).await;
    }
    let reference = ObjectRef::Release(release.clone());
    let now = client.get(&reference, Consistency::Linearizable).await?;
    print_change(output, now.config_version, Some(&now.value));
    let from = WatchPosition { epoch: 0, config_version: now.config_version };
    let mut watch = client.watch(from, Filter { kinds: vec![ObjectKind::Release], product: None });
    loop {
        let next = tokio::select! {
            next = watch.next() => next,
            () = stdio::closed() => return Ok(()),
        };
        let batch = next.map_err(|error| match error {
            WatchError::Call(error) => Failure::from(error),
            compacted @ WatchError::Compacted { .. } => Failure::Refused(format!("COMPACTED: {compacted}")),
        })?;
        for change in batch.changes.iter().filter(|change| change.reference() == reference) {
            let object = match change {
                CatalogChange::Put(object) => Some(object),
                CatalogChange::Remove(_) => None,
            };
            print_change(output, batch.place.config_version, object);
        }
    }
}

fn print_change(output: Output, config_version: u64, object: Option<&Object>) {
    if output != Output::Table {
        let value = object.map_or(Value::Null, view);
        return print(output, &map([("config_version", number(config_version)), ("object", value)]), &[]);
    }
    match object {
        Some(Object::Release(stored)) => {
            let rollout = &stored.body.rollout;
            let since = rollout.stage_opened_at.map_or(String::new(), |at| format!(", stage open since {at}"));
            print_line(format!(
                "{config_version}  {} rev {}  {}{}  stage {}{since}  {}",
                stored.body.id,
                stored.version,
                rollout.state.as_str(),
                if stored.body.disabled { " (disabled)" } else { "" },
                rollout.stage_index + 1,
                rollout.held().map_or_else(|| rollout.reason.clone(), |held| format!("held: {held}"))
            ));
        }
        _ => print_line(format!("{config_version}  gone")),
    }
}
