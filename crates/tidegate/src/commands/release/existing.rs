//! A repeated `deploy` or `release create`: does only what is still missing, which may be to add targets.

use tidegate_client::{Client, Effect, ObjectOutcome, Written};
use tidegate_model::{Command, Document, ObjectRef, Policy, Release, RolloutState, Spec, Stage, Transition, Verb};
use tidegate_planning::wait::Until;
use tidegate_planning::{graph, targeting};

use super::{Attempt, Caller, Created, Request, commit, order, policy, print_manifests, targets};
use crate::cli::Output;
use crate::commands::{apply, rollout};
use crate::exit::{Failure, Outcome};
use crate::output::note;

/// Continues with a release that exists.
pub(super) async fn resume(client: &Client, output: Output, request: &Request<'_>, release: &Release) -> Outcome<Attempt> {
    let (Request { arguments, catalog, environment, .. }, id) = (request, &release.id);
    require_same_release(request, release)?;
    let bundle =
        catalog.bundles().get(&release.bundle).ok_or_else(|| anyhow::anyhow!("the bundle of {id} was deleted meanwhile"))?;
    request.require_same_file(&bundle.body)?;
    let (widened, until) = stages(client, request, release).await?;
    let created = Created { release: id.clone(), until, selector: environment.selector.clone() };
    let revision = catalog.policies().get(id).map_or(0, |stored| stored.version);
    let documents: Vec<_> =
        widened.into_iter().map(|policy| Document { spec: Spec::Policy(policy), expected_version: Some(revision) }).collect();
    let is_published_now = arguments.publish && release.rollout.state == RolloutState::Draft;
    if is_published_now || !documents.is_empty() {
        targets::announce(client, request).await;
    }
    if arguments.dry_run {
        print_manifests(&documents);
        note(format!("nothing was changed; {id} already exists with this file"));
        return Ok(Attempt::Done(created));
    }
    request.upload(client, &mut bundle.body.clone()).await?;
    let mut commands = Vec::from_iter(request.product.clone().map(|product| Command::Apply(vec![product])));
    if !documents.is_empty() {
        commands.push(Command::Apply(documents));
        commands.extend(skip_empty_stages(client, request, release).await?);
    }
    if is_published_now {
        let (supersede, insert_unphased) = (arguments.supersede, arguments.insert.insert_unphased);
        commands.extend(order::place_draft(client, id, supersede, insert_unphased).await?);
        if !insert_unphased {
            request.confirm(id, &graph::policy(catalog, id).into())?;
        }
        commands.push(Command::Transition(Transition::new(id.clone(), Verb::Publish { supersede, insert_unphased })));
    }
    if !commands.is_empty() {
        return commit(client, output, request, &commands, created).await;
    }
    let names = [ObjectRef::Bundle(release.bundle.clone()), ObjectRef::Release(id.clone()), ObjectRef::Policy(id.clone())];
    let unchanged =
        |object: ObjectRef| Some(ObjectOutcome { version: catalog.get(&object)?.version(), object, effect: Effect::Unchanged });
    let objects = names.into_iter().filter_map(unchanged).collect();
    let written = Written { config_version: request.config_version, objects, warnings: Vec::new() };
    if request.caller == Caller::ApprovedDeploy {
        // Programs expect this document from every deploy.
        if output != Output::Table {
            apply::print_effects(output, &written, false);
        }
        note(rollout::reach_summary(client, id).await);
    } else {
        apply::print_effects(output, &written, false);
        note(format!(
            "nothing was changed: {id} already exists with this file, is {}, and keeps its policy",
            release.rollout.state.as_str()
        ));
    }
    if let Some(next) = release.next.as_ref().filter(|_| !arguments.insert.insert_unphased) {
        note(format!(
            "warning: {next} follows {id}, and devices do not go back; to revert them: tidegate rollout undo {next} --revert"
        ));
    }
    Ok(Attempt::Done(created))
}

/// Passes the next stages as long as they select no known device, as after a mistyped selector. They would block all later ones.
async fn skip_empty_stages(client: &Client, request: &Request<'_>, release: &Release) -> Outcome<Vec<Command>> {
    let (policy, mut commands) = (graph::policy(&request.catalog, &release.id), Vec::new());
    let is_skippable = |stage: &&Stage| {
        release.rollout.state == RolloutState::Active && stage.automatic_gate().is_some() && stage.domains.is_none()
    };
    for stage in policy.stages.iter().skip(release.rollout.passed.len()).take_while(is_skippable) {
        let matches = targets::matching(client, &release.product, &release.cohort, &stage.selector).await?;
        let awaits_approval = stage.gate.as_ref().is_some_and(|gate| gate.approvals > 0);
        if !matches.devices.is_empty() || matches.is_partial || awaits_approval {
            break;
        }
        note(format!("warning: skipping stage {}, which selects no known device", stage.name));
        let advance = Transition::new(release.id.clone(), Verb::Advance { domain: None });
        // Only the first can be conditional, which makes the batch so.
        let stored = request.catalog.releases().get(&release.id).filter(|_| commands.is_empty());
        let reason = Some("the stage selects no known device".to_owned());
        commands.push(Command::Transition(Transition {
            reason,
            expected_version: stored.map(|stored| stored.version),
            ..advance
        }));
    }
    Ok(commands)
}

fn require_same_release(request: &Request<'_>, release: &Release) -> Outcome {
    let (id, target) = (&release.id, &request.environment.target);
    let is_same = (&release.product, &release.cohort) == (&target.product, &target.cohort)
        && release.version.as_ref().is_none_or(|version| *version == request.version);
    let problem = match release.rollout.state {
        _ if !is_same => "is of another product, cohort or version. Set another ID with --id".to_owned(),
        _ if !request.arguments.publish => return Ok(()),
        RolloutState::RolledBack => "was withdrawn. Use a new version".to_owned(),
        _ if release.disabled => format!("is disabled. To offer it again: tidegate rollout enable {id}"),
        RolloutState::Draft | RolloutState::Active | RolloutState::Paused | RolloutState::Completed => return Ok(()),
    };
    Err(Failure::Refused(format!("ALREADY_EXISTS: nothing was changed: release {id} already exists and {problem}")))
}

/// The policy with stages for the targets if it lacks them, and when the rollout has finished for the targets.
async fn stages(client: &Client, request: &Request<'_>, release: &Release) -> Outcome<(Option<Policy>, Until)> {
    let (id, current) = (&release.id, graph::policy(&request.catalog, &release.id));
    let names_targets = request.caller != Caller::ReleaseCreate || !request.environment.selector.is_everybody();
    let is_limited =
        release.next.is_none() && !matches!(release.rollout.state, RolloutState::Completed | RolloutState::RolledBack);
    if !names_targets || !is_limited {
        return Ok((None, Until::Finished));
    }
    let wanted = policy::choose(client, request).await?.policy();
    match targeting::last_stage_for(&current, &wanted) {
        Some(index) if index + 1 < current.stages.len() => Ok((None, Until::Passed(index))),
        Some(_) => Ok((None, Until::Finished)),
        None if release.rollout.state == RolloutState::Paused => {
            Err(Failure::Refused(format!("{id} is paused, so no targets were added; see `tidegate rollout status {id}`")))
        }
        None => {
            if !request.arguments.dry_run {
                request.confirm(id, &wanted)?;
            }
            note(format!("adding stages for these targets to {id}; they open when its earlier stages have passed"));
            Ok((Some(targeting::widen(&current, &wanted)), Until::Finished))
        }
    }
}
