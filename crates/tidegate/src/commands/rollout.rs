//! `rollout`: the verbs, status and watch.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::time::Duration;

use tidegate_client::{Client, Consistency, Error, Filter, Moved, Place, RolloutStatus, WatchError};
use tidegate_manifest::print::Value;
use tidegate_model::{
    CatalogChange, CohortId, DeviceKey, Object, ObjectKind, ObjectRef, Ppm, Principal, Release, ReleaseId, RolloutState,
    Transition, Verb,
};
use tidegate_proto::admin::v1::{CellProgress, RolloutCounts, RolloutProgress, StageProgress};
use tokio::time::MissedTickBehavior;

use super::objects::view;
use super::outcomes::outcomes;
use super::replay::replay;
use super::rollout_list::list;
use super::rollout_wait::wait;
use crate::cli::{self, On, Output, Rollout};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print, print_line, print_text, text};
use crate::reach::{self, Reach};
use crate::time::{instant, print_instant};
use crate::{confirm, flags, stages, stdio};

/// Longest wait for what is said about a step after it was taken.
const REACH_WAIT_MAX: Duration = Duration::from_secs(3);

/// Runs a rollout command.
pub async fn rollout(client: &Client, output: Output, command: &Rollout) -> Outcome {
    match command {
        Rollout::Status { release } => status(client, output, &id(release)?).await,
        Rollout::Watch { release } => watch(client, output, &id(release)?).await,
        Rollout::Outcomes { release, by } => outcomes(client, output, &id(release)?, by.as_deref()).await,
        Rollout::List { product, all } => list(client, output, product.as_deref(), *all).await,
        Rollout::Wait { release, until, patience } => wait(client, output, &id(release)?, until, patience.as_deref()).await,
        Rollout::Undo { on, revert } => undo(client, output, on, *revert).await,
        Rollout::Replay { release, policy } => replay(client, output, &id(release)?, policy.as_deref()).await,
        _ => change(client, output, command).await,
    }
}

/// Carries out a verb. Whoever is about to let everybody in at once is asked first.
async fn change(client: &Client, output: Output, command: &Rollout) -> Outcome {
    let (on, verb) = verb(command)?;
    let (release, reason) = (id(&on.release)?, on.reason.clone());
    let transition = Transition { release, expected_version: on.expected_version, reason, verb };
    if !is_confirmed(command) && confirm::is_attended() {
        confirm_everybody(client, &transition).await?;
    }
    carry_out(client, output, &transition, &on.request).await
}

async fn carry_out(client: &Client, output: Output, transition: &Transition, request: &cli::RequestId) -> Outcome {
    let moved = client.transition(transition, &request_id(client, request)?).await.map_err(flags::spoken)?;
    let is_opened = matches!(transition.verb, Verb::Publish { .. } | Verb::Advance { .. } | Verb::Resume { .. });
    let reach = if is_opened { reached(client, &transition.release).await } else { None };
    report(output, &transition.release, &moved, is_opened.then_some(reach));
    match &transition.verb {
        Verb::Withdraw { revert_to: None, .. } => {
            note(format!(
                "devices that run it stay on it: tidegate rollout undo {} --revert sends them back",
                transition.release
            ));
        }
        Verb::Withdraw { revert_to: Some(to), .. } => note(format!("devices that run it are offered {to}")),
        _ => {} // The others speak for themselves.
    }
    Ok(())
}

/// Withdraws a release, and sends its devices back to the one before it if that is asked for.
async fn undo(client: &Client, output: Output, on: &On, revert: bool) -> Outcome {
    let release = id(&on.release)?;
    let revert_to = if revert { Some(before(client, &release).await?) } else { None };
    let verb = Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier: false };
    let transition = Transition { release, expected_version: on.expected_version, reason: on.reason.clone(), verb };
    carry_out(client, output, &transition, &on.request).await
}

/// The last release that led to this one and may still be offered.
async fn before(client: &Client, release: &ReleaseId) -> Outcome<ReleaseId> {
    let stored = client.get(&ObjectRef::Release(release.clone()), Consistency::Linearizable).await?.value;
    let Object::Release(stored) = stored else {
        return Err(Failure::Local(anyhow::anyhow!("the server answered with another kind of object")));
    };
    let objects = client.list(ObjectKind::Release, Some(&stored.body.product), Consistency::Linearizable).await?.value;
    let releases: Vec<&Release> = objects
        .iter()
        .filter_map(|object| match object {
            Object::Release(release) => Some(&release.body),
            _ => None, // A list holds one kind.
        })
        .collect();
    let found = good_before(&releases, release);
    found.cloned().ok_or_else(|| {
        Failure::Refused(format!(
            "NOT_FOUND: no release before {release} may still be offered; nothing was changed. Without --revert it is withdrawn, and \
             devices stay on it"
        ))
    })
}

/// Goes back step by step, past releases that were withdrawn or disabled; of several the one that was published last.
fn good_before<'r>(releases: &[&'r Release], release: &ReleaseId) -> Option<&'r ReleaseId> {
    let mut seen = BTreeSet::from([release]);
    let mut steps = vec![release];
    while !steps.is_empty() {
        let before: Vec<&Release> =
            releases.iter().copied().filter(|other| other.next.as_ref().is_some_and(|next| steps.contains(&next))).collect();
        let is_good = |release: &&&Release| release.rollout.state != RolloutState::RolledBack && !release.disabled;
        if let Some(found) = before.iter().filter(is_good).max_by_key(|release| release.rollout.activated_at) {
            return Some(&found.id);
        }
        steps = before.iter().map(|release| &release.id).filter(|id| seen.insert(*id)).collect();
    }
    None
}

/// Whom a release is offered to now, in one sentence.
pub async fn reach_in_words(client: &Client, release: &ReleaseId) -> String {
    words_of(reached(client, release).await)
}

fn words_of(reach: Option<Reach>) -> String {
    reach.map_or_else(|| "whom it is offered to now is not known: see `tidegate rollout status`".to_owned(), |reach| reach.words)
}

/// True if the command says that nobody is to be asked.
fn is_confirmed(command: &Rollout) -> bool {
    match command {
        // Whoever confirms an insertion has been told what it does.
        Rollout::Publish { yes, insert_unphased, .. } => yes.yes || *insert_unphased,
        Rollout::Resume { yes, .. } | Rollout::Advance { yes, .. } | Rollout::Complete { yes, .. } => yes.yes,
        _ => true, // No other verb lets anybody in.
    }
}

/// Asks if the step lets everybody in at once. The step itself stays as it was typed, so that it can be repeated under its request
/// id.
async fn confirm_everybody(client: &Client, transition: &Transition) -> Outcome {
    let status = match client.rollout_status(&transition.release, Consistency::Linearizable).await {
        Ok(read) => read.value,
        Err(Error::Refused(_)) => return Ok(()), // The step will be refused too, in words about itself.
        Err(error) => return Err(error.into()),
    };
    reach::question(&status, transition).map_or(Ok(()), |question| confirm::ask(&question))
}

/// Whom the rollout lets in now; `None` if that cannot be learnt soon. The step is done: nobody waits long for words about it.
async fn reached(client: &Client, release: &ReleaseId) -> Option<Reach> {
    let status = client.rollout_status(release, Consistency::Linearizable);
    let status = tokio::time::timeout(REACH_WAIT_MAX, status).await.ok()?.ok()?;
    Reach::of(&status.value)
}

fn id(text: &str) -> Outcome<ReleaseId> {
    release_at("RELEASE", text)
}

fn release_at(flag: &str, text: &str) -> Outcome<ReleaseId> {
    ReleaseId::new(text).map_err(|error| Failure::usage(error.at(flag)))
}

/// The verb of a command that moves a rollout.
fn verb(command: &Rollout) -> Outcome<(&On, Verb)> {
    let parsed = match command {
        Rollout::Publish { on, supersede, insert_unphased, .. } => {
            (on, Verb::Publish { supersede: *supersede, insert_unphased: *insert_unphased })
        }
        Rollout::Pause(on) => (on, Verb::Pause),
        Rollout::Resume { on, acknowledge, .. } => (on, Verb::Resume { acknowledge: *acknowledge }),
        Rollout::Withdraw { on, revert_to, revert_percent, open_barrier } => {
            let revert_to = revert_to.as_deref().map(|id| release_at("--revert-to", id)).transpose()?;
            (on, Verb::Withdraw { revert_to, revert_share: percent(revert_percent)?, open_barrier: *open_barrier })
        }
        Rollout::Complete { on, .. } => (on, Verb::Complete),
        Rollout::Advance { on, domain, .. } => (on, Verb::Advance { domain: domain.clone() }),
        Rollout::Approve { on, by, device } => {
            let by = by.as_deref().map(Principal::new).transpose().map_err(|error| Failure::usage(error.at("--by")))?;
            let device = device.as_deref().map(DeviceKey::new).transpose().map_err(|e| Failure::usage(e.at("--device")))?;
            (on, Verb::Approve { by, device })
        }
        Rollout::Disable(on) => (on, Verb::Disable),
        Rollout::Enable(on) => (on, Verb::Enable),
        Rollout::Discard(on) => (on, Verb::Discard),
        Rollout::Clear { on, device } => {
            let device = DeviceKey::new(device).map_err(|error| Failure::usage(error.at("--device")))?;
            (on, Verb::Clear { device })
        }
        Rollout::Promote { on, to, new_id, keep_version } => {
            let to = CohortId::new(to).map_err(|error| Failure::usage(error.at("--to")))?;
            let new_id = new_id.as_deref().map(|id| release_at("--as", id)).transpose()?;
            (on, Verb::Promote { to, new_id, keep_version: *keep_version })
        }
        Rollout::Status { .. }
        | Rollout::Watch { .. }
        | Rollout::Outcomes { .. }
        | Rollout::Replay { .. }
        | Rollout::List { .. }
        | Rollout::Wait { .. }
        | Rollout::Undo { .. } => {
            return Err(Failure::usage("this command moves nothing"));
        }
    };
    Ok(parsed)
}

fn percent(text: &str) -> Outcome<Ppm> {
    tidegate_manifest::percent(text)
        .ok_or_else(|| Failure::usage(format!("--revert-percent: {text:?} must be 0 to 100 with at most four decimals")))
}

/// Prints what a step did; `reach` is there for steps that let somebody in, as far as it could be learnt.
fn report(output: Output, release: &ReleaseId, moved: &Moved, reach: Option<Option<Reach>>) {
    let mut fields = vec![
        ("release", text(release.as_str())),
        ("state", text(moved.state.map_or("gone", RolloutState::as_str))),
        ("version", number(Some(moved.version))),
        ("config_version", number(Some(moved.written.config_version))),
    ];
    let mut columns = vec![("release", "release"), ("state", "state"), ("rev", "version"), ("config version", "config_version")];
    if let Some(reach) = &reach {
        columns.extend([("stage", "stage"), ("share", "share")]);
        fields.extend(reach::fields(reach.as_ref()));
    }
    let fields = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    print(output, &Value::Map(fields), &columns);
    if let Some(reach) = reach {
        note(words_of(reach));
    }
    for warning in &moved.written.warnings {
        note(format!("warning: {}: {}", warning.code, warning.message));
    }
}

async fn status(client: &Client, output: Output, release: &ReleaseId) -> Outcome {
    let read = client.rollout_status(release, Consistency::Linearizable).await?;
    let status = read.value;
    let Object::Release(stored) = &status.release else {
        return Err(Failure::Local(anyhow::anyhow!("the server answered with another kind of object")));
    };
    let rollout = &stored.body.rollout;
    let value = map([
        ("release", text(release.as_str())),
        ("state", text(rollout.state.as_str())),
        ("sub_status", text(status.sub_status.clone().unwrap_or_default())),
        ("stage", text(&status.stage)),
        ("stage_number", number(Some(u64::from(rollout.stage_index) + 1))),
        ("stages", number(Some(u64::from(status.stage_count)))),
        ("share", text(status.share_ppm.and_then(|ppm| Ppm::new(ppm).ok()).map_or(String::new(), |share| format!("{share} %")))),
        ("next_change_at", status.next_change_at.map_or(Value::Null, |at| instant(at.as_millis()))),
        ("latest", Value::Bool(status.is_latest)),
        ("disabled", Value::Bool(stored.body.disabled)),
        ("reason", text(&rollout.reason)),
        ("version", number(Some(stored.version))),
        ("config_version", number(Some(read.config_version))),
        ("as_of", instant(status.as_of.as_millis())),
        ("progress", status.progress.as_ref().map_or(Value::Null, progress)),
    ]);
    let columns = [
        ("release", "release"),
        ("state", "state"),
        ("sub-status", "sub_status"),
        ("stage", "stage"),
        ("share", "share"),
        ("next change", "next_change_at"),
        ("reason", "reason"),
        ("rev", "version"),
    ];
    print(output, &value, &columns);
    if output == Output::Table {
        print_sentences(&status);
    }
    Ok(())
}

/// The progress of a rollout as data.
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
    let codes = progress.new_codes.iter().map(|(code, count)| (code.clone(), number(Some(*count))));
    map([
        ("counts", progress.counts.as_ref().map_or(Value::Null, counts)),
        ("verdict", text(&progress.verdict)),
        ("cells", Value::List(progress.cells.iter().map(cell).collect())),
        ("known", number(Some(progress.known))),
        ("admitted", number(Some(progress.admitted))),
        ("new_codes", Value::Map(codes.collect())),
        ("waits", texts(&progress.waits)),
        ("next_at", progress.next_at_ms.map_or(Value::Null, instant)),
        ("node", text(&progress.node)),
        ("stages", Value::List(progress.stages.iter().map(stage).collect())),
        ("crashes", number(Some(progress.crashes))),
        ("restarts", number(Some(progress.restarts))),
        ("run_hours", number(Some(progress.run_minutes / 60))),
        (
            "discarded",
            map([
                ("unauthenticated", number(Some(progress.discarded_unauthenticated))),
                ("decommissioned", number(Some(progress.discarded_decommissioned))),
            ]),
        ),
    ])
}

fn stage(stage: &StageProgress) -> Value {
    let excluded = stage.excluded_ppm.and_then(|ppm| Ppm::new(ppm).ok());
    map([
        ("name", text(&stage.name)),
        ("counts", stage.counts.as_ref().map_or(Value::Null, counts)),
        ("excluded_failure_rate", text(excluded.map_or(String::new(), |share| format!("{share} %")))),
    ])
}

fn counts(counts: &RolloutCounts) -> Value {
    map([
        ("attempted", number(Some(counts.attempted))),
        ("succeeded", number(Some(counts.succeeded))),
        ("failed", number(Some(counts.failed))),
        ("rolled_back", number(Some(counts.rolled_back))),
        ("running", number(Some(counts.running))),
        ("silent", number(Some(counts.silent))),
    ])
}

/// What the table cannot say: whom the share is a share of, and how devices are getting on.
fn print_sentences(status: &RolloutStatus) {
    let is_active = matches!(&status.release, Object::Release(stored) if stored.body.rollout.state == RolloutState::Active);
    if let Some(reach) = Reach::of(status).filter(|_| is_active) {
        print_line(reach.words);
    }
    stages::drawn(status).iter().for_each(print_line);
    match &status.progress {
        Some(progress) => sentences(progress).iter().for_each(print_line),
        None => print_line("how devices are getting on is not known: no leader could be asked"),
    }
}

/// Draws the rollout anew every second on a terminal, until it has come to its end or is interrupted.
async fn draw(client: &Client, release: &ReleaseId) -> Outcome {
    const CLEAR: &str = "\u{1b}[H\u{1b}[J";
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = stdio::closed() => return Ok(()),
        }
        let status = match client.rollout_status(release, Consistency::Linearizable).await {
            Ok(read) => read.value,
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            // What was drawn last stays while nobody answers.
            Err(error) => {
                note(error);
                continue;
            }
        };
        let Object::Release(stored) = &status.release else { return Ok(()) };
        let rollout = &stored.body.rollout;
        let words = [rollout.state.as_str(), status.sub_status.as_deref().unwrap_or_default(), rollout.reason.as_str()];
        let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
        print_text(CLEAR);
        print_line(format!("{release}  {}  {}", words.join("  "), print_instant(status.as_of)));
        print_sentences(&status);
        if matches!(rollout.state, RolloutState::Completed | RolloutState::RolledBack) {
            return Ok(());
        }
    }
}

/// The same for humans.
fn sentences(progress: &RolloutProgress) -> Vec<String> {
    let line = |name: &str, counts: &Option<RolloutCounts>, verdict: &str| {
        let counts = counts.unwrap_or_default();
        let verdict = if verdict.is_empty() { String::new() } else { format!("; gate: {verdict}") };
        format!(
            "{name}: {} tried, {} succeeded, {} failed ({} rolled back), {} under way, {} silent{verdict}",
            counts.attempted, counts.succeeded, counts.failed, counts.rolled_back, counts.running, counts.silent
        )
    };
    let mut out = vec![line("devices", &progress.counts, &progress.verdict)];
    for cell in &progress.cells {
        out.push(line(&format!("cell {} {}", cell.domain, cell.state), &cell.counts, &cell.verdict));
    }
    for (code, count) in &progress.new_codes {
        out.push(format!("new failure {code}: {count}"));
    }
    let RolloutProgress { crashes, restarts, run_minutes, .. } = progress;
    if crashes + restarts + run_minutes > 0 {
        out.push(format!("{crashes} crashes and {restarts} unplanned restarts in {} hours", run_minutes / 60));
    }
    out.extend(super::discards::status_line(progress));
    out.extend(progress.waits.iter().cloned());
    out
}

/// Prints the rollout's state now and after each change, until interrupted. A terminal gets a picture instead.
async fn watch(client: &Client, output: Output, release: &ReleaseId) -> Outcome {
    if output == Output::Table && std::io::stdout().is_terminal() {
        return draw(client, release).await;
    }
    let reference = ObjectRef::Release(release.clone());
    let now = client.get(&reference, Consistency::Linearizable).await?;
    print_change(output, now.config_version, Some(&now.value));
    let from = Place { epoch: 0, config_version: now.config_version };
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
        return print(output, &map([("config_version", number(Some(config_version))), ("object", value)]), &[]);
    }
    match object {
        Some(Object::Release(stored)) => {
            let rollout = &stored.body.rollout;
            let since = rollout.stage_opened_at.map_or(String::new(), |at| format!(", stage open since {}", print_instant(at)));
            print_line(format!(
                "{config_version}  {} rev {}  {}{}  stage {}{since}  {}",
                stored.body.id,
                stored.version,
                rollout.state.as_str(),
                if stored.body.disabled { " (disabled)" } else { "" },
                rollout.stage_index + 1,
                rollout.reason
            ));
        }
        _ => print_line(format!("{config_version}  gone")),
    }
}
