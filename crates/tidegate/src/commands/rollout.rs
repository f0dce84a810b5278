//! `rollout`: dispatch and state transitions.

pub mod fetch;
mod list;
mod narrator;
pub mod ramp;
pub mod render;
pub mod status;
pub mod wait;

use std::time::Duration;

use tidegate_client::{Client, Consistency, Error, Moved, RolloutStatus, Run, Written};
use tidegate_controller::status::Cause;
use tidegate_machine::Impact;
use tidegate_machine::rollback::Refusal;
use tidegate_model::{
    CatalogChange, Command, DeviceKey, ObjectKind, ObjectRef, Policy, Ppm, Principal, Release, ReleaseId, RolloutState, Selector,
    StoredBody as _, Transition, Verb,
};
use tidegate_planning::deployment::Intent;
use tidegate_planning::reach::{self, Reach};
use tidegate_planning::{RolloutView, graph};

use self::list::list;
use self::status::{status, watch};
use self::wait::wait;
use super::apply;
use super::outcomes::outcomes;
use super::release::operation;
use super::replay::replay;
use crate::cli::rollout::IfNeeded;
use crate::cli::{self, Acknowledge, Output, Rollout, TransitionArgs};
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, percentage, print, text};
use crate::{confirm, flags, lookup};

/// The transition has already committed, so its summary is not worth a long wait.
const REACH_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs a rollout command.
pub async fn rollout(client: &Client, output: Output, command: &Rollout) -> Outcome {
    match (dispatch(client, output, command).await, command.release()) {
        (Err(failure), Some(release)) => Err(lookup::suggest_boards(client, release, failure).await),
        (outcome, _) => outcome,
    }
}

async fn dispatch(client: &Client, output: Output, command: &Rollout) -> Outcome {
    let (on, verb) = match command {
        Rollout::Status { release } => return status(client, output, &id(release)?).await,
        Rollout::Watch { release } => return watch(client, output, &id(release)?).await,
        Rollout::Outcomes { release, by } => return outcomes(client, output, &id(release)?, by.as_deref()).await,
        Rollout::List { product, all } => return list(client, output, product.as_deref(), *all).await,
        Rollout::Wait { release, until, max_wait } => {
            return wait(client, output, &id(release)?, until, max_wait.as_deref()).await;
        }
        Rollout::Ramp { release, bake, request, known_failure } => {
            return ramp::ramp(client, output, &id(release)?, bake, request, *known_failure).await;
        }
        Rollout::Withdraw { on, revert: true, .. } => return revert(client, output, on).await,
        Rollout::Replay { release, policy } => return replay(client, output, &id(release)?, policy.as_deref()).await,
        Rollout::Publish { on, supersede, insert_unphased, .. } => {
            (on, Verb::Publish { supersede: *supersede, insert_unphased: *insert_unphased })
        }
        Rollout::Pause { on, .. } => (on, Verb::Pause),
        Rollout::Resume { on, acknowledge, .. } => (on, Verb::Resume { acknowledge: *acknowledge }),
        Rollout::Withdraw { on, revert: false, revert_to, revert_percent, open_barrier } => {
            let revert_to = flags::optional("--revert-to", revert_to.as_deref(), ReleaseId::new)?;
            let revert_share = flags::percent("--revert-percent", revert_percent)?;
            (on, Verb::Withdraw { revert_to, revert_share, open_barrier: *open_barrier })
        }
        Rollout::Complete { on, .. } => (on, Verb::Complete),
        Rollout::Advance { on, domain, .. } => (on, Verb::Advance { domain: domain.clone() }),
        Rollout::Approve { on, by, device } => {
            let by = flags::optional("--by", by.as_deref(), Principal::new)?;
            let device = flags::optional("--device", device.as_deref(), DeviceKey::new)?;
            (on, Verb::Approve { by, device })
        }
        Rollout::Disable(on) => (on, Verb::Disable),
        Rollout::Enable { on, .. } => (on, Verb::Enable),
        Rollout::Discard(on) => (on, Verb::Discard),
        Rollout::Clear { on, device } => {
            let device = DeviceKey::new(device).map_err(Failure::flag("--device"))?;
            (on, Verb::Clear { device: device_key(client, &id(&on.release)?, device).await? })
        }
    };
    change(client, output, command, on, verb).await
}

/// The key of the device that has this key or host name. A device that is no longer known may still have a failure.
async fn device_key(client: &Client, release: &ReleaseId, name: DeviceKey) -> Outcome<DeviceKey> {
    let release: Release = lookup::get(client, &ObjectRef::Release(release.clone())).await?;
    let views = match client.describe_device(name.as_str(), Some(release.product.as_str()), 0).await {
        Err(error) if error.code() == "NOT_FOUND" => {
            let failure = client.get(&ObjectRef::Failure(release.bundle, name.clone()), Consistency::Linearizable).await;
            return Ok(failure.map(|_| name).map_err(|other| if other.code() == error.code() { error } else { other })?);
        }
        views => views?,
    };
    match Vec::from_iter(views.into_iter().filter_map(|view| Some(view.device?.key))).as_slice() {
        [key] => DeviceKey::new(key).map_err(Failure::flag("--device")),
        keys => Err(Failure::usage(format!("--device: {name} is the host name of several devices: {}", keys.join(", ")))),
    }
}

/// Executes a transition, after confirmation if it admits all devices at once.
async fn change(client: &Client, output: Output, command: &Rollout, on: &TransitionArgs, verb: Verb) -> Outcome {
    let (release, reason) = (id(&on.release)?, on.reason.clone());
    let transition = Transition { release, expected_version: on.expected_version, reason, verb };
    if !is_confirmed(command) && confirm::is_interactive() {
        confirm_full_exposure(client, &transition, known_failure_of(command)).await?;
    }
    match submit(client, &transition, &on.request, known_failure_of(command)).await? {
        Ok(moved) => announce(client, output, &transition, &moved).await,
        Err(error) if let (Some((repeat, done)), "ILLEGAL_TRANSITION") = (states_if_needed(command), error.code()) => {
            let (release, moved) = current(client, &transition.release).await?;
            let hint = match release.rollout.state {
                state if done.contains(&state) && repeat.if_needed => {
                    report_unchanged(client, output, &release, &moved).await;
                    return Ok(());
                }
                state if done.contains(&state) => "nothing is left to do; with --if-needed, that is no error".to_owned(),
                RolloutState::Completed => format!("to stop offering it: tidegate rollout disable {}", release.id),
                _ => return Err(error.into()), // The error names the state.
            };
            return Err(Failure::Refused(format!("{}\n  {hint}", Failure::from(error))));
        }
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// The states in which a command with `--if-needed` has nothing to do. A repeated `publish` does not resume a paused rollout.
fn states_if_needed(command: &Rollout) -> Option<(&IfNeeded, &'static [RolloutState])> {
    use RolloutState::{Active, Completed, Paused, RolledBack};
    Some(match command {
        Rollout::Publish { repeat, .. } => (repeat, &[Active, Paused, Completed]),
        Rollout::Pause { repeat, .. } => (repeat, &[Paused, RolledBack]),
        Rollout::Resume { repeat, .. } => (repeat, &[Active, Completed]),
        Rollout::Complete { repeat, .. } => (repeat, &[Completed]),
        _ => return None, // No other command has the flag.
    })
}

/// A release, and the result of a transition that leaves it as it is.
async fn current(client: &Client, release: &ReleaseId) -> Outcome<(Release, Moved)> {
    let read = client.get(&ObjectRef::Release(release.clone()), Consistency::Linearizable).await?;
    let stored = lookup::downcast::<Release>(&read.value)?;
    let written = Written { config_version: read.config_version, objects: Vec::new(), warnings: Vec::new() };
    Ok((stored.body.clone(), Moved { version: stored.version, state: Some(stored.body.rollout.state), written }))
}

/// Prints the result of a pause that has stopped one release.
pub fn report_paused(output: Output, release: &str, written: Written) -> Outcome {
    let release = id(release)?;
    report(output, &release, &moved(&release, written, RolloutState::Paused), None);
    Ok(())
}

/// Prints the result of a pause whose only release was stopped already.
pub async fn report_stopped(client: &Client, output: Output, release: &str) -> Outcome {
    let (release, moved) = current(client, &id(release)?).await?;
    report_unchanged(client, output, &release, &moved).await;
    Ok(())
}

fn moved(release: &ReleaseId, written: Written, state: RolloutState) -> Moved {
    let own = written.objects.iter().find(|outcome| outcome.object == ObjectRef::Release(release.clone()));
    Moved { version: own.map_or(0, |outcome| outcome.version), state: Some(state), written }
}

async fn report_unchanged(client: &Client, output: Output, release: &Release, moved: &Moved) {
    // The table would call it ROLLED_BACK.
    if output != Output::Table || release.rollout.state != RolloutState::RolledBack {
        report(output, &release.id, moved, None);
    }
    note(format!("nothing was changed: {} is {}", release.id, render::lifecycle(release.rollout.state)));
    if release.rollout.revert_to.is_some() {
        describe_revert(client, &release.id).await;
    } else if let Ok((status, _)) = fetch::one(client, &release.id).await
        && status.cause == Cause::OriginPaused.as_str()
    {
        note(render::advice(&status));
    }
}

/// Says which devices of a withdrawn release go back. The status has the details if that is not all of them.
async fn describe_revert(client: &Client, release: &ReleaseId) {
    let Ok(Ok((status, detail))) = tokio::time::timeout(REACH_TIMEOUT, fetch::one(client, release)).await else { return };
    let Ok(RolloutView { release: Release { rollout, .. }, .. }) = view(&detail.value) else { return };
    let is_plain = status.conditions.len() == 1 && rollout.revert_share == Ppm::EVERYBODY;
    match &rollout.revert_to {
        Some(to) if is_plain => note(format!("devices that run it are offered {to}")),
        Some(_) | None => note(render::advice(&status)),
    }
}

/// Publishes with the release operation, and sends other verbs as they are. The inner error is the cluster's.
async fn submit(
    client: &Client,
    transition: &Transition,
    request: &cli::RequestId,
    known_failure: Acknowledge,
) -> Outcome<Result<Moved, Error>> {
    let moved = |written, state| moved(&transition.release, written, state);
    let result = if matches!(transition.verb, Verb::Publish { .. }) {
        let planned = operation::commit(client, &Intent::Transition(transition.clone()), request, known_failure).await?;
        planned.inspect(|planned| planned.print_notices(&[])).map(|planned| moved(planned.written, RolloutState::Active))
    } else if known_failure.acknowledge {
        let command = known_failure.add_to(Command::Transition(transition.clone()));
        match client.batch(command.parts(), &request_id(client, request)?, Run::Commit).await {
            Ok(written) => Ok(moved(written, lookup::release(client, &transition.release).await?.rollout.state)),
            Err(error) => Err(error),
        }
    } else {
        client.transition(transition, &request_id(client, request)?).await
    };
    Ok(result.map_err(flags::with_flag_names))
}

fn known_failure_of(command: &Rollout) -> Acknowledge {
    match command {
        Rollout::Publish { known_failure, .. }
        | Rollout::Advance { known_failure, .. }
        | Rollout::Complete { known_failure, .. }
        | Rollout::Enable { known_failure, .. } => *known_failure,
        _ => Acknowledge::default(), // `resume` has it in its verb, and the others offer nothing.
    }
}

/// Prints the result of a transition, and what to do next.
async fn announce(client: &Client, output: Output, transition: &Transition, moved: &Moved) {
    let is_opened = matches!(transition.verb, Verb::Publish { .. } | Verb::Advance { .. } | Verb::Resume { .. });
    let reach = if is_opened { fetch_reach(client, &transition.release).await } else { None };
    report(output, &transition.release, moved, is_opened.then_some(reach));
    match &transition.verb {
        Verb::Publish { .. } => ramp::warn_without_evidence(client, &transition.release).await,
        Verb::Withdraw { .. } => describe_revert(client, &transition.release).await,
        Verb::Disable => note(format!("disabled: no device is offered {}, not even by a revert", transition.release)),
        Verb::Approve { device: None, .. } => {
            let progress = fetch_status(client, &transition.release).await.and_then(|status| status.progress);
            progress.unwrap_or_default().waits.iter().for_each(note);
        }
        _ => {} // Other verbs need no hint.
    }
}

/// Withdraws a release and reverts its devices to the previous one. Repeating it keeps the options of the withdrawal.
async fn revert(client: &Client, output: Output, on: &TransitionArgs) -> Outcome {
    let (release, moved) = current(client, &id(&on.release)?).await?;
    let rollout = &release.rollout;
    let target = revert_target(client, &release).await?;
    // The stop does not depend on a way back.
    let (revert_to, lacks_target) = (target.clone().ok(), target.is_err());
    let is_reverted = rollout.revert_to == revert_to && rollout.revert_share == Ppm::EVERYBODY;
    let is_expected = on.expected_version.is_none_or(|expected| expected == moved.version);
    let is_withdrawn = rollout.state == RolloutState::RolledBack;
    let verb = Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier: rollout.open_barrier };
    let transition =
        Transition { release: release.id.clone(), expected_version: on.expected_version, reason: on.reason.clone(), verb };
    if is_withdrawn && is_expected && lacks_target {
        report(output, &release.id, &moved, None);
    } else if is_withdrawn && is_expected && is_reverted {
        report_unchanged(client, output, &release, &moved).await;
        // The devices that the first request missed are still waiting.
        if let Ok(written) = client.batch(&[Command::Transition(transition)], &client.request_id(), Run::Dry).await {
            apply::warn(&written);
        }
    } else {
        if is_withdrawn {
            note(format!("{} is already withdrawn, so no device is offered it", release.id));
        }
        let moved = submit(client, &transition, &on.request, Acknowledge::default()).await??;
        if lacks_target { report(output, &release.id, &moved, None) } else { announce(client, output, &transition, &moved).await }
    }
    let (code, why) = match target {
        Ok(_) => return Ok(()),
        Err(Refusal::NoTarget) => {
            ("NOT_FOUND", "no earlier release is on offer. Enable or resume one, or deploy a fix".to_owned())
        }
        Err(refusal) => ("NO_ROLLBACK", format!("{refusal}. Deploy a fix, or overrule that with `rollout withdraw --revert-to`")),
    };
    Err(Failure::Refused(format!("{code}: {} is withdrawn, but its devices keep it: {why}", release.id)))
}

async fn revert_target(client: &Client, withdrawn: &Release) -> Outcome<Result<ReleaseId, Refusal>> {
    let (mut catalog, _) = lookup::catalog(client, &withdrawn.product).await?;
    for mark in client.list(ObjectKind::Attestation, Some(&withdrawn.product), Consistency::Linearizable).await?.value {
        catalog.apply(&CatalogChange::Put(mark));
    }
    Ok(graph::revert_to(&catalog, withdrawn))
}

/// Describes which devices a release is offered to now.
pub async fn reach_summary(client: &Client, release: &ReleaseId) -> String {
    summary_of(fetch_reach(client, release).await)
}

/// The same for a release that may have been widened, whose current stage can be for other devices.
pub async fn reach_summary_for(client: &Client, release: &ReleaseId, targets: &Selector) -> String {
    let status = fetch_status(client, release).await;
    match status.and_then(|status| reach::awaited_stage(&view(&status).ok()?, targets)) {
        Some(awaited) => awaited,
        None => reach_summary(client, release).await,
    }
}

fn summary_of(reach: Option<Reach>) -> String {
    reach.map_or_else(|| "cannot determine the rollout's reach; see `tidegate rollout status`".to_owned(), |reach| reach.summary)
}

/// Whether the flags make a prompt unnecessary.
fn is_confirmed(command: &Rollout) -> bool {
    match command {
        // `--insert-unphased` is itself a confirmation.
        Rollout::Publish { yes, insert_unphased, .. } => yes.yes || *insert_unphased,
        Rollout::Resume { yes, .. } | Rollout::Advance { yes, .. } | Rollout::Complete { yes, .. } => yes.yes,
        _ => true, // The other commands have no --yes, and never prompt.
    }
}

/// Prompts if the transition admits all devices. It is not pinned to the revision read here, so that retries stay identical.
async fn confirm_full_exposure(client: &Client, transition: &Transition, known_failure: Acknowledge) -> Outcome {
    let status = match client.rollout_status(&transition.release, Consistency::Linearizable).await {
        Ok(read) => read.value,
        Err(Error::Refused(_)) => return Ok(()), // The transition will fail with a more specific error.
        Err(error) => return Err(error.into()),
    };
    let view = view(&status)?;
    let (catalog, _) = lookup::catalog(client, &view.release.product).await?;
    let impact = Impact::of_command(&catalog, known_failure.add_to(Command::Transition(transition.clone())), view.as_of);
    let Some(prompt) = reach::confirmation(&view, &impact) else { return Ok(()) };
    if let Some(held) = status.progress.as_ref().and_then(|progress| progress.held.as_ref()) {
        note(format!("warning: {} is held in {}", transition.release, held.message));
    }
    confirm::ask(&prompt)
}

/// The rollout's current status; `None` on an error or timeout.
async fn fetch_status(client: &Client, release: &ReleaseId) -> Option<RolloutStatus> {
    let status = client.rollout_status(release, Consistency::Linearizable);
    Some(tokio::time::timeout(REACH_TIMEOUT, status).await.ok()?.ok()?.value)
}

async fn fetch_reach(client: &Client, release: &ReleaseId) -> Option<Reach> {
    let (status, detail) = tokio::time::timeout(REACH_TIMEOUT, fetch::one(client, release)).await.ok()?.ok()?;
    let mut reach = Reach::of(&view(&detail.value).ok()?)?;
    if !status.offered && render::obstacle(&status).is_some() {
        reach.summary = render::advice(&status);
    }
    Some(reach)
}

fn view(status: &RolloutStatus) -> Outcome<RolloutView<'_>> {
    Ok(RolloutView {
        release: &lookup::downcast(&status.release)?.body,
        policy: status.policy.as_ref().and_then(Policy::of).map(|policy| &policy.body),
        share: status.share_ppm.and_then(|ppm| Ppm::new(ppm).ok()),
        known_devices: status.progress.as_ref().map(|progress| progress.known),
        next_change_at: status.next_change_at,
        as_of: status.as_of,
    })
}

fn id(text: &str) -> Outcome<ReleaseId> {
    ReleaseId::new(text).map_err(Failure::flag("RELEASE"))
}

/// Prints the result of a transition. `reach` is `Some` if it admits devices, and `Some(None)` if the reach is then unknown.
fn report(output: Output, release: &ReleaseId, moved: &Moved, reach: Option<Option<Reach>>) {
    let is_gone = moved.written.objects.iter().any(|outcome| outcome.effect == tidegate_client::Effect::Deleted);
    let mut fields = vec![
        ("release", text(release.as_str())),
        ("state", text(moved.state.map_or(if is_gone { "gone" } else { "unknown" }, RolloutState::as_str))),
        ("version", number(moved.version)),
        ("config_version", number(moved.written.config_version)),
    ];
    let mut shown = columns("release, state, rev=version, config_version");
    if let Some(reach) = &reach {
        shown.extend(columns(if moved.state == Some(RolloutState::Completed) { "share" } else { "stage, share" }));
        let reach = reach.as_ref();
        fields.extend([
            ("stage", text(reach.map_or("", |reach| &reach.stage))),
            ("stage_number", number(reach.map(|reach| reach.stage_number))),
            ("stages", number(reach.map(|reach| reach.stages))),
            ("share", percentage(reach.and_then(|reach| reach.share).map(Ppm::get))),
            ("known_devices", number(reach.and_then(|reach| reach.known))),
            ("admitted_devices", number(reach.and_then(|reach| reach.admitted))),
        ]);
    }
    print(output, &map(fields), &shown);
    if let Some(reach) = reach {
        note(summary_of(reach));
    }
    super::apply::warn(&moved.written);
}
