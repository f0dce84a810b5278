//! The operations that delete old releases, and read and set each product's retention rule.

use std::collections::BTreeSet;

use tidegate_machine::retention::Kept;
use tidegate_model::{
    Catalog, Command, ObjectRef, ProductId, PruneReleases, Release, ReleaseId, RetentionChange, RetentionRule, Span, version_of,
};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::id;
use crate::pruning::{Planned, plan_now};

impl Admin {
    /// Deletes the releases that nothing needs.
    pub async fn prune_releases(
        &self,
        caller: &Caller,
        request: admin::PruneReleasesRequest,
    ) -> Result<admin::PruneReleasesResponse> {
        let (mut response, batch) = self.plan_pruning(caller, &request).await?;
        if let Some(batch) = batch.filter(|_| !request.dry_run) {
            let deleted = BTreeSet::from_iter(batch.releases.iter().map(ReleaseId::as_str));
            response.releases.iter_mut().for_each(|it| it.is_deleted = deleted.contains(it.release.as_str()));
            self.execute(caller, "", Command::PruneReleases(batch)).await?;
        }
        Ok(response)
    }

    /// What [`Self::prune_releases`] would keep, and the command that it would execute now.
    pub async fn plan_pruning(
        &self,
        caller: &Caller,
        request: &admin::PruneReleasesRequest,
    ) -> Result<(admin::PruneReleasesResponse, Option<PruneReleases>)> {
        let action = if request.dry_run { Action::ReadFleet } else { Action::WriteCatalog };
        let node = self.authorize_for(caller, action, Some(&request.product))?;
        let product = id("product", &request.product, ProductId::new)?;
        let state = &node.replica.read_linearizable().await?.state;
        let only = select(state.catalog(), &product, &request.releases)?;
        let stored = state.trust().retention.get(&product).copied().unwrap_or_default();
        let default = if only.is_empty() { stored } else { RetentionRule { keep: 0, min_age: Span::ZERO } };
        let rule = request.rule.map_or(default, rule_in);
        let Planned { published, plan, batch } =
            plan_now(&node.replica, &node.events, product.clone(), rule, only.clone()).await?;

        let mut response = admin::PruneReleasesResponse::default();
        let catalog = published.state.catalog();
        let mut listed: Vec<_> = plan.iter().filter_map(|(id, kept)| Some((catalog.releases().get(id)?, *kept))).collect();
        listed.retain(|(stored, _)| only.is_empty() || only.contains(&stored.body.id));
        listed.sort_by_key(|(stored, _)| (stored.body.rollout.activated_at, stored.created));
        response.releases = listed.into_iter().map(|(stored, kept)| release_out(catalog, &stored.body, kept)).collect();
        Ok((response, (!batch.is_empty()).then_some(PruneReleases { product, releases: batch })))
    }

    /// Reads a product's rule.
    pub async fn get_retention(&self, caller: &Caller, request: admin::GetRetentionRequest) -> Result<admin::Retention> {
        let node = self.authorize_for(caller, Action::ReadCatalog, Some(&request.product))?;
        let (product, published) = (id("product", &request.product, ProductId::new)?, node.replica.read_linearizable().await?);
        select(published.state.catalog(), &product, &[])?;
        let mut response = admin::Retention::default();
        if let Some(RetentionRule { keep, min_age }) = published.state.trust().retention.get(&product) {
            let rule = response.rule.insert(admin::RetentionRule::default());
            (rule.keep, rule.min_age_ms) = (*keep, min_age.as_millis());
        }
        Ok(response)
    }

    /// Replaces it.
    pub async fn set_retention(&self, caller: &Caller, request: admin::SetRetentionRequest) -> Result<admin::Retention> {
        self.authorize_for(caller, Action::ManageProduct, Some(&request.product))?;
        let change =
            RetentionChange { product: id("product", &request.product, ProductId::new)?, rule: request.rule.map(rule_in) };
        self.execute(caller, &request.request_id, Command::Retention(change)).await?;
        let mut response = admin::Retention::default();
        response.rule = request.rule;
        Ok(response)
    }
}

/// The published releases with these ids or versions.
fn select(catalog: &Catalog, product: &ProductId, names: &[String]) -> Result<BTreeSet<ReleaseId>> {
    catalog.products().get(product).ok_or_else(|| RequestError::not_found(&ObjectRef::Product(product.clone())))?;
    let (wanted, mut found, mut selected) =
        (BTreeSet::from_iter(names.iter().map(String::as_str)), BTreeSet::new(), BTreeSet::new());
    for release in catalog.releases().values().map(|stored| &stored.body).filter(|it| it.product == *product && it.linked) {
        let own = [Some(release.id.as_str()), version_of(catalog, release).map(|version| version.as_str())];
        for name in own.into_iter().flatten().filter(|name| wanted.contains(name)) {
            found.insert(name);
            selected.insert(release.id.clone());
        }
    }
    match wanted.difference(&found).next() {
        Some(unknown) => Err(RequestError::field(
            "releases",
            *unknown,
            format!("must be a published release of {product} that is not deleted yet"),
        )),
        None => Ok(selected),
    }
}

fn rule_in(rule: admin::RetentionRule) -> RetentionRule {
    RetentionRule { keep: rule.keep, min_age: Span::from_millis(rule.min_age_ms) }
}

fn release_out(catalog: &Catalog, release: &Release, kept: Option<Kept>) -> admin::PrunedRelease {
    let mut out = admin::PrunedRelease::default();
    let files = catalog.bundles().get(&release.bundle).into_iter().flat_map(|bundle| &bundle.body.artifacts);
    (out.release, out.cohort) = (release.id.to_string(), release.cohort.to_string());
    out.version = version_of(catalog, release).map(ToString::to_string).unwrap_or_default();
    out.kept = kept.map_or("", Kept::as_str).to_owned();
    out.file_bytes = files.filter(|file| file.is_hosted()).fold(0, |sum, file| file.size.saturating_add(sum));
    out
}
