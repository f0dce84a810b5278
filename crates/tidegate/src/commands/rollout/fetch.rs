//! Reads the status of rollouts. Nodes of an older build lack that call, so for them the same function runs here, on their objects.

use futures_util::future::try_join_all;
use tidegate_client::admin::v1::{self as admin, ListRolloutsRequest, RolloutSummary};
use tidegate_client::{Client, Consistency, Error, Read, RolloutStatus};
use tidegate_controller::status::{Counters, Statuses};
use tidegate_machine::Trust;
use tidegate_model::{Catalog, ObjectKind, ProductId, Release, ReleaseId, StoredBody as _};
use tidegate_planning::comparison::catalog_of;
use tidegate_planning::status::summary;

use crate::time;

/// One rollout, with its objects and gate verdicts.
pub async fn one(client: &Client, release: &ReleaseId) -> Result<(RolloutSummary, Read<RolloutStatus>), Error> {
    let mut request = request(Consistency::Linearizable);
    request.release = Some(release.to_string());
    let missing = || Error::Answer(format!("no status of {release}"));
    match client.rollouts(request).await {
        Err(error) if error.code() == "UNIMPLEMENTED" => {
            let read = client.rollout_status(release, Consistency::Linearizable).await?;
            let release = &Release::of(&read.value.release).ok_or_else(missing)?.body;
            let catalog = catalog(client, Some(&release.product), Consistency::Linearizable).await?;
            let statuses = Statuses::of_catalog(catalog.clone(), Trust::default(), read.value.as_of);
            Ok((summary(&catalog, &statuses.of(release, counters(&read.value).as_ref())), read))
        }
        rollouts => {
            let mut rollout = rollouts?.pop().ok_or_else(missing)?;
            let detail = rollout.detail.take().ok_or_else(missing)?;
            Ok((rollout, Read { config_version: detail.config_version, value: detail.try_into()? }))
        }
    }
}

/// The rollouts in progress, or those of every state.
pub async fn many(
    client: &Client,
    product: Option<&ProductId>,
    include_all: bool,
    consistency: Consistency,
) -> Result<Vec<RolloutSummary>, Error> {
    let mut request = request(consistency);
    (request.product, request.all) = (product.map(ToString::to_string), include_all);
    match client.rollouts(request).await {
        Err(error) if error.code() == "UNIMPLEMENTED" => {}
        rollouts => return rollouts,
    }
    let catalog = catalog(client, product, consistency).await?;
    let (statuses, mut rollouts) = (Statuses::of_catalog(catalog.clone(), Trust::default(), time::now()), Vec::new());
    for release in catalog.releases().values().map(|stored| &stored.body) {
        let mut status = statuses.of(release, None);
        if status.is_in_progress() && consistency == Consistency::Linearizable {
            status = statuses.of(release, counters(&client.rollout_status(&release.id, consistency).await?.value).as_ref());
        }
        rollouts.extend((include_all || status.is_in_progress()).then(|| summary(&catalog, &status)));
    }
    Ok(rollouts)
}

fn request(consistency: Consistency) -> ListRolloutsRequest {
    let mut request = ListRolloutsRequest::default();
    request.set_consistency(match consistency {
        Consistency::Linearizable => admin::Consistency::Linearizable,
        Consistency::Local => admin::Consistency::Local,
    });
    request
}

async fn catalog(client: &Client, product: Option<&ProductId>, consistency: Consistency) -> Result<Catalog, Error> {
    use ObjectKind::{Attestation, Bundle, Cohort, Hold, Override, Policy, Product, Release};
    let lists = [Product, Cohort, Bundle, Attestation, Release, Policy, Hold, Override]
        .map(|kind| client.list(kind, product, consistency));
    Ok(catalog_of(try_join_all(lists).await?.into_iter().flat_map(|list| list.value)))
}

fn counters(status: &RolloutStatus) -> Option<Counters> {
    let progress = status.progress.as_ref()?;
    let held = progress.held.as_ref().and_then(|held| held.to_model());
    Some(Counters { stage: progress.counts?.into(), targets: progress.known, held, ..Counters::default() })
}
