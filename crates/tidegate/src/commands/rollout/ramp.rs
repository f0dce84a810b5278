//! `rollout ramp`, and the warning that suggests it.

use tidegate_client::{Client, Consistency, Run};
use tidegate_machine::built_in::DEFAULT_INTERVAL;
use tidegate_model::platform::Platform;
use tidegate_model::{
    Artifact, Bundle, Command, Document, ObjectRef, Policy, Product, Protocol, ReleaseId, RolloutState, Selector, Spec,
    StoredBody as _, Transition, Verb,
};
use tidegate_planning::{RolloutView, time_based};

use super::{REACH_TIMEOUT, reach_summary, view};
use crate::cli::{Acknowledge, Output, RequestId};
use crate::commands::apply;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{lookup, time};

/// Replaces the stages that have not opened with a ramp. An active rollout advances to it in the same write.
pub async fn ramp(
    client: &Client,
    output: Output,
    release: &ReleaseId,
    bake: &str,
    request: &RequestId,
    known_failure: Acknowledge,
) -> Outcome {
    let ramp = time_based::policy(time::duration("--bake", bake)?, Selector::default()).map_err(Failure::flag("--bake"))?;
    let status = client.rollout_status(release, Consistency::Linearizable).await?.value;
    let view = view(&status)?;
    if time_based::is_converted(&view, &ramp) {
        note(format!("{release} already has this ramp; nothing was changed"));
        return Ok(());
    }
    let policy = time_based::convert(&view, &ramp)
        .map_err(|cause| Failure::Refused(format!("ILLEGAL_TRANSITION: cannot switch {release} to a ramp: {cause}")))?;
    let version = status.policy.as_ref().and_then(Policy::of).map_or(0, |stored| stored.version);
    let mut commands = vec![Command::Apply(vec![Document { spec: Spec::Policy(policy), expected_version: Some(version) }])];
    let is_active = view.release.rollout.state == RolloutState::Active;
    if is_active {
        let (reason, verb) = (Some("switched to a time-based ramp".to_owned()), Verb::Advance { domain: None });
        commands.push(Command::Transition(Transition { release: release.clone(), expected_version: None, reason, verb }));
    }
    let command = known_failure.add_to(Command::Batch(commands));
    apply::report(output, &client.batch(command.parts(), &request_id(client, request)?, Run::Commit).await?, false);
    if is_active {
        note(reach_summary(client, release).await);
    }
    Ok(())
}

/// Warns if a published release has stages or gates that the protocols of its product cannot follow.
pub async fn warn_without_evidence(client: &Client, release: &ReleaseId) {
    // The release is published, so a failed read must not fail the command.
    if let Ok(Ok(lines)) = tokio::time::timeout(REACH_TIMEOUT, warning(client, release)).await {
        lines.iter().for_each(note);
    }
}

/// What clients without a device key get in the current stage, where that differs from its share.
pub async fn keyless_effects(client: &Client, view: &RolloutView<'_>) -> Vec<String> {
    let product = lookup::get::<Product>(client, &ObjectRef::Product(view.release.product.clone())).await;
    let (protocols, policy) = (product.map(|product| product.protocols).unwrap_or_default(), view.policy());
    let effects = time_based::keyless_effects(&protocols, policy.stages.get(view.stage_index()..).unwrap_or_default());
    effects.into_iter().map(|(_, effect)| effect).collect()
}

async fn warning(client: &Client, release: &ReleaseId) -> Outcome<Vec<String>> {
    let status = client.rollout_status(release, Consistency::Linearizable).await?.value;
    let view = view(&status)?;
    let product: Product = lookup::get(client, &ObjectRef::Product(view.release.product.clone())).await?;
    let gaps = time_based::evidence_gaps(&product.protocols, &view.policy().stages);
    let mut protocols = product.protocols;
    if protocols.is_empty() {
        // With `protocols.all`, only the files tell who the clients are.
        let bundle: Bundle = lookup::get(client, &ObjectRef::Bundle(view.release.bundle.clone())).await?;
        let is_app = |file: &Artifact| {
            file.name.ends_with(".zip") && file.boards().next().is_none()
                || file.target().or(Platform::of_file_name(&file.name)).os == Some("macos")
        };
        protocols.extend(bundle.artifacts.iter().any(is_app).then_some(Protocol::Sparkle));
    }
    let effects = time_based::keyless_effects(&protocols, &view.policy().stages);
    let mut lines: Vec<_> = effects.iter().map(|(_, effect)| format!("warning: {effect}")).collect();
    if !status.is_latest {
        return Ok(Vec::new());
    }
    if !gaps.is_empty() {
        lines.push(format!(
            "warning: the gates of {release} need evidence from devices, and hold the rollout without it: {}",
            gaps.join("; ")
        ));
    } else if !effects.iter().any(|(protocol, _)| *protocol == Protocol::Sparkle) {
        return Ok(lines);
    }
    let ramp = time_based::policy(DEFAULT_INTERVAL, Selector::default()).map_err(Failure::usage)?;
    lines.push(match time_based::convert(&view, &ramp) {
        Ok(_) => format!("to roll it out by time instead: tidegate rollout ramp {release} --bake {DEFAULT_INTERVAL}"),
        Err(_) => format!("to pass a stage without evidence: tidegate rollout advance {release}"),
    });
    lines.push(format!("for later releases, use --time-based --bake {DEFAULT_INTERVAL} with `deploy`"));
    Ok(lines)
}
