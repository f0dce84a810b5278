//! Reads the status of rollouts.

use tidegate_client::admin::v1::{self as admin, ListRolloutsRequest, RolloutSummary};
use tidegate_client::{Client, Consistency, Error, Read, RolloutStatus};
use tidegate_model::{ProductId, ReleaseId};

/// One rollout, with its objects and gate verdicts.
pub async fn one(client: &Client, release: &ReleaseId) -> Result<(RolloutSummary, Read<RolloutStatus>), Error> {
    let mut request = request(Consistency::Linearizable);
    request.release = Some(release.to_string());
    let missing = || Error::Answer(format!("no status of {release}"));
    let mut rollout = client.rollouts(request).await?.pop().ok_or_else(missing)?;
    let detail = rollout.detail.take().ok_or_else(missing)?;
    Ok((rollout, Read { config_version: detail.config_version, value: detail.try_into()? }))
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
    client.rollouts(request).await
}

fn request(consistency: Consistency) -> ListRolloutsRequest {
    let mut request = ListRolloutsRequest::default();
    request.set_consistency(match consistency {
        Consistency::Linearizable => admin::Consistency::Linearizable,
        Consistency::Local => admin::Consistency::Local,
    });
    request
}
