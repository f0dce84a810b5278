//! `deploy`: `release create --publish`, followed by `rollout wait`.

use tidegate_client::Client;
use tidegate_planning::wait::Until;

use super::release::{Caller, Created, create};
use super::rollout::wait::wait_until;
use crate::cli::Output;
use crate::cli::bundle::Deploy;
use crate::cli::release::ReleaseCreate;
use crate::exit::Outcome;
use crate::output::note;

/// Uploads the file, publishes a release and waits until it is offered to all targeted devices.
pub async fn deploy(client: &Client, output: Output, arguments: &Deploy) -> Outcome {
    let release = ReleaseCreate {
        number: arguments.number.clone(),
        product: Some(arguments.product.clone()),
        new_product: false,
        cohort: arguments.cohort.clone(),
        file: Some(arguments.file.clone()),
        url: None,
        sha256: None,
        size: None,
        stages: arguments.stages.clone(),
        bake: arguments.bake.clone(),
        max_failure_percent: arguments.max_failure_percent.clone(),
        min_sample: arguments.min_sample,
        time_based: arguments.time_based,
        to: arguments.to.clone(),
        id: None,
        deltas: arguments.deltas,
        publish: !arguments.dry_run,
        supersede: arguments.supersede,
        yes: arguments.yes.clone(),
        dry_run: arguments.dry_run,
        request: arguments.request.clone(),
    };
    let Created { release, stages } = create(client, output, &release, Caller::Deploy).await?;
    if arguments.dry_run || arguments.no_wait {
        return Ok(());
    }
    // A targeted rollout never completes, because completion would admit all devices.
    let until = match stages.last() {
        Some(last) if !arguments.to.is_empty() && !arguments.time_based => Until::Stage(last.name.clone()),
        Some(_) | None => Until::Finished,
    };
    tokio::select! {
        outcome = wait_until(client, output, &release, &until, None) => outcome,
        _ = tokio::signal::ctrl_c() => {
            note(format!("the rollout of {release} continues; to pause it: tidegate rollout pause {release}"));
            Ok(())
        }
    }
}
