//! `deploy`: `release create --publish`, followed by `rollout wait`.

use tidegate_client::Client;
use tidegate_model::ProductId;

use super::release::{NewProduct, create};
use super::rollout::wait::wait;
use crate::cli::Output;
use crate::cli::bundle::Deploy;
use crate::cli::release::ReleaseCreate;
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::output::note;

/// Uploads the file, publishes a release and waits until it is offered to all targeted devices.
pub async fn deploy(client: &Client, output: Output, arguments: &Deploy) -> Outcome {
    let last_stage = arguments.stages.rsplit(',').next().unwrap_or_default();
    let last_stage = last_stage.split('=').next().unwrap_or_default().trim().to_owned();
    let min_sample = match arguments.min_sample {
        Some(count) => count,
        None => {
            let product = ProductId::new(&arguments.product).map_err(Failure::flag("--product"))?;
            let counts = lookup::installed_versions(client, &product).await?;
            tidegate_planning::staging::default_min_sample(counts.iter().map(|count| count.devices).sum())
        }
    };
    let release = ReleaseCreate {
        number: arguments.number.clone(),
        product: Some(arguments.product.clone()),
        new_product: false,
        cohort: arguments.cohort.clone(),
        file: Some(arguments.file.clone()),
        url: None,
        sha256: None,
        size: None,
        stages: Some(arguments.stages.clone()),
        bake: Some(arguments.bake.clone()),
        max_failure_percent: arguments.max_failure_percent.clone(),
        min_sample,
        to: arguments.to.clone(),
        id: None,
        deltas: arguments.deltas,
        publish: !arguments.dry_run,
        supersede: false,
        yes: arguments.yes.clone(),
        dry_run: arguments.dry_run,
        request: arguments.request.clone(),
    };
    let release = create(client, output, &release, NewProduct::IfMissing).await?;
    if arguments.dry_run || arguments.no_wait {
        return Ok(());
    }
    // A targeted rollout never completes, because completion would admit all devices.
    let until = if arguments.to.is_empty() { "completed".to_owned() } else { format!("stage={last_stage}") };
    tokio::select! {
        outcome = wait(client, output, &release, &until, None) => outcome,
        _ = tokio::signal::ctrl_c() => {
            note(format!("the rollout of {release} continues; to pause it: tidegate rollout pause {release}"));
            Ok(())
        }
    }
}
