//! The status of rollouts.

use std::collections::BTreeMap;
use std::ops::Bound;

use prost::Message as _;
use tidegate_controller::status::Statuses;
use tidegate_controller::{RolloutView, has_counters};
use tidegate_model::{Catalog, ObjectRef, ProductId, Release, ReleaseId, Stored};
use tidegate_planning::status::summary;
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::limits::PAGE_BYTES_MAX;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::{id, invalid_page_token, page_size};
use crate::rollout::detail;

impl Admin {
    /// The status of one rollout, or of a page of them. A page reads no device, and takes one request to the leader.
    pub async fn list_rollouts(
        &self,
        caller: &Caller,
        request: admin::ListRolloutsRequest,
    ) -> Result<admin::ListRolloutsResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let published = node.replica.read(request.consistency).await?;
        let (catalog, now) = (published.state.catalog(), node.display_time(&published));
        let statuses = node.events.statuses(&published.state, now);
        let selected = select(caller, catalog, &statuses, &request)?;
        let (counters, mut progress) = if request.consistency() == admin::Consistency::Local {
            (BTreeMap::new(), None)
        } else {
            let counted = selected.iter().filter(|stored| has_counters(&RolloutView::of(catalog, stored)));
            let counted = counted.map(|stored| stored.body.id.clone()).collect();
            let named = selected.first().filter(|_| request.release.is_some());
            tokio::join!(node.events.counters(counted), async { node.events.progress(&named?.body.id).await })
        };
        let (mut response, mut bytes) = (admin::ListRolloutsResponse::default(), 0);
        response.config_version = published.state.config_version();
        for Stored { body: release, .. } in selected {
            if response.rollouts.len() == page_size(request.page_size) || bytes > PAGE_BYTES_MAX {
                response.next_page_token = release.id.to_string();
                break;
            }
            let mut rollout = summary(catalog, &statuses.of(release, counters.get(&release.id)));
            if request.release.is_some() {
                rollout.detail =
                    Some(admin::GetRolloutStatusResponse { progress: progress.take(), ..detail(&published, &release.id, now)? });
            }
            bytes += rollout.encoded_len();
            response.rollouts.push(rollout);
        }
        Ok(response)
    }
}

/// The releases of the requested page, and the first of the next.
fn select<'a>(
    caller: &Caller,
    catalog: &'a Catalog,
    statuses: &Statuses,
    request: &admin::ListRolloutsRequest,
) -> Result<Vec<&'a Stored<Release>>> {
    let product = request.product.as_deref().map(|text| id("product", text, ProductId::new)).transpose()?;
    product.iter().try_for_each(|product| caller.require(Some(product.as_str())))?;
    let is_of_product = |release: &Release| product.as_ref().is_none_or(|product| *product == release.product);
    if let Some(release) = &request.release {
        let reference = ObjectRef::Release(id("release", release, ReleaseId::new)?);
        caller.require_object(catalog, &reference)?;
        let stored = catalog.releases().get(release.as_str()).filter(|stored| is_of_product(&stored.body));
        return stored.map(|stored| vec![&**stored]).ok_or_else(|| RequestError::not_found(&reference));
    }
    let start = match request.page_token.as_str() {
        "" => Bound::Unbounded,
        token => Bound::Included(ReleaseId::new(token).map_err(|_| invalid_page_token(token))?),
    };
    let matches = |Stored { body, .. }: &&Stored<Release>| {
        (request.all
            || tidegate_model::waitlist::is_watched(catalog, body)
            || statuses.is_rolling_back(body)
            || statuses.is_failing(body)
            || statuses.leaves_slice_behind(body)
            || statuses.refusal_by_agents(body).is_some()
            || statuses.stuck_slots(body).is_some())
            && is_of_product(body)
            && caller.sees(Some(&body.product))
    };
    let releases = catalog.releases().range((start, Bound::Unbounded)).map(|(_, stored)| &**stored);
    Ok(releases.filter(matches).take(page_size(request.page_size) + 1).collect())
}
