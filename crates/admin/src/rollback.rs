//! The rollback operation, and the settings that allow it without an operator or a reviewer.

use tidegate_controller::scans::RollbackScan;
use tidegate_eligibility::{Snapshot, compile};
use tidegate_events::{Downgrade, SignedDowngrades};
use tidegate_model::{
    CohortId, Command, IdentityMode, ObjectRef, ProductId, ReleaseId, Rollback, RollbackSettings, RollbackSettingsChange,
    RolloutState, Span, version_of,
};
use tidegate_planning::rollback::{self, Options, Selection};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{DryRun, RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::fields::id;
use crate::scans::Demand;
use crate::warnings;

impl Admin {
    /// Stops a release, and sends its devices back.
    pub async fn rollback(&self, caller: &Caller, request: admin::RollbackRequest) -> Result<admin::RollbackResponse> {
        let node = self.authorize_for(caller, Action::WriteCatalog, Some(&request.product))?;
        let selection = selection(&request.product, request.environment, request.cohort.as_deref(), request.version)?;
        let published = node.replica.read_linearizable().await?;
        let catalog = published.state.catalog();
        let release = selection.resolve_rollback(catalog, request.to.as_deref())?;
        let options = Options { to: request.to, acknowledge: request.acknowledge, reason: request.reason };
        let plan = rollback::plan(catalog, release, &options);

        let mut response = admin::RollbackResponse::default();
        (response.release, response.cohort, response.notices) =
            (release.id.to_string(), release.cohort.to_string(), plan.notices);
        match &plan.way_back {
            Ok(way) => {
                let version = catalog.releases().get(&way.target).and_then(|target| version_of(catalog, &target.body));
                (response.target, response.target_version) = (Some(way.target.to_string()), version.map(ToString::to_string));
                response.releases = way.releases.iter().map(ToString::to_string).collect();
                let others = way.releases.iter().skip(1).filter_map(|id| catalog.releases().get(id)).map(|stored| &stored.body);
                let withdrawn = others.filter(|other| other.rollout.state == RolloutState::RolledBack);
                response.withdrawn_before = withdrawn.map(|other| other.id.to_string()).collect();
            }
            Err(refusal) => response.refusal = Some(refusal.to_string()),
        }
        match plan.command {
            None => response.is_in_effect = request.dry_run,
            Some(command) if request.dry_run => {
                let run = self.dry_run(caller, "", command).await?;
                (response.outcome, response.is_in_effect) = (Some(warnings::dry_outcome(&run)), run.changes.is_empty());
                if let Some(way) = plan.way_back.ok().filter(|_| request.count_devices) {
                    response.progress = planned_progress(node, &run, &way.releases, Demand::User).await.ok();
                }
            }
            Some(command) => response.outcome = Some(self.execute(caller, &request.request_id, command).await?),
        }
        Ok(response)
    }

    /// Counts the devices of a release that is being rolled back.
    pub async fn get_rollback_progress(
        &self,
        caller: &Caller,
        request: admin::GetRollbackProgressRequest,
    ) -> Result<admin::RollbackProgress> {
        self.authorize(caller, Action::ReadFleet)?.replica.read_linearizable().await?;
        self.rollback_progress(caller, &id("release", &request.release, ReleaseId::new)?, Demand::User).await
    }

    /// The same from this node's state, for a page.
    pub async fn rollback_progress(
        &self,
        caller: &Caller,
        release: &ReleaseId,
        demand: Demand,
    ) -> Result<admin::RollbackProgress> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let (snapshot, name) = (node.replica.published()?.snapshot.clone(), ObjectRef::Release(release.clone()));
        caller.require_object(snapshot.catalog(), &name)?;
        let stored = snapshot.catalog().releases().get(release).ok_or_else(|| RequestError::not_found(&name))?;
        if stored.body.rollout.revert_to.is_none() {
            return Ok(admin::RollbackProgress::default());
        }
        progress(node, snapshot, std::slice::from_ref(release), demand, true).await
    }

    /// Counts the devices of a rollback after its dry run.
    pub async fn preview_rollback(
        &self,
        caller: &Caller,
        rollback: &Rollback,
        run: &DryRun,
        demand: Demand,
    ) -> Result<admin::RollbackProgress> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        caller.require_object(&run.after, &ObjectRef::Release(rollback.release.clone()))?;
        planned_progress(node, run, &Vec::from_iter([&rollback.release].into_iter().chain(&rollback.others).cloned()), demand)
            .await
    }

    /// Reads a product's rollback settings.
    pub async fn get_rollback_settings(
        &self,
        caller: &Caller,
        request: admin::GetRollbackSettingsRequest,
    ) -> Result<admin::RollbackSettings> {
        let node = self.authorize_for(caller, Action::ReadCatalog, Some(&request.product))?;
        let product = id("product", &request.product, ProductId::new)?;
        let settings = node.replica.read_linearizable().await?.state.trust().rollback_settings(&product);
        let mut response = admin::RollbackSettings::default();
        (response.automatic, response.trust_anonymous_reports) = (settings.is_automatic, settings.trusts_anonymous_reports);
        response.without_review_for_ms = settings.without_review_for.as_millis();
        Ok(response)
    }

    /// Replaces them.
    pub async fn set_rollback_settings(
        &self,
        caller: &Caller,
        request: admin::SetRollbackSettingsRequest,
    ) -> Result<admin::RollbackSettings> {
        let node = self.authorize_for(caller, Action::ManageProduct, Some(&request.product))?;
        let (product, wanted) = (id("product", &request.product, ProductId::new)?, request.settings.unwrap_or_default());
        if wanted.automatic && !wanted.trust_anonymous_reports {
            require_authenticated_reports(node, "automatic", &product, false).await?;
        }
        let settings = RollbackSettings {
            is_automatic: wanted.automatic,
            trusts_anonymous_reports: wanted.trust_anonymous_reports,
            without_review_for: Span::from_millis(wanted.without_review_for_ms),
        };
        self.execute(caller, &request.request_id, Command::RollbackSettings(RollbackSettingsChange { product, settings }))
            .await?;
        Ok(wanted)
    }
}

/// Reads the fields of a request that name a release.
pub(crate) fn selection(
    product: &str,
    environment: Option<String>,
    cohort: Option<&str>,
    version: Option<String>,
) -> Result<Selection> {
    let cohort = cohort.map(|cohort| id("cohort", cohort, CohortId::new)).transpose()?;
    Ok(Selection { product: id("product", product, ProductId::new)?, environment, cohort, version })
}

/// Fails early, because a failed gate would only pause the release. `opens` says that the request makes the product public.
pub(crate) async fn require_authenticated_reports(node: &Backends, field: &str, product: &ProductId, opens: bool) -> Result<()> {
    let published = node.replica.read_linearizable().await?;
    let guards = &published.state.trust().products;
    let identity = match published.state.catalog().products().get(product) {
        Some(stored) if !opens => IdentityMode::in_force(&stored.body, guards),
        None if !opens && !node.replica.config.are_products_public => IdentityMode::All,
        Some(_) | None => guards.get(product).map_or(IdentityMode::Off, |trust| trust.identity),
    };
    if identity >= IdentityMode::Reports {
        return Ok(());
    }
    let rule = format!(
        "needs authenticated reports, so that invented failures cannot downgrade the fleet: run \
         `tidegate trust set --product {product} --device-identity reports`, or add --trust-anonymous-reports"
    );
    Err(RequestError::field(field, "true", rule))
}

async fn planned_progress(
    node: &Backends,
    run: &DryRun,
    releases: &[ReleaseId],
    demand: Demand,
) -> Result<admin::RollbackProgress> {
    let snapshot = compile(&run.before, &run.after, &run.changes, run.before.stamp());
    progress(node, snapshot, releases, demand, run.changes.is_empty()).await
}

/// Counts the devices of `releases` in the background. The first is the bad one.
async fn progress(
    node: &Backends,
    snapshot: Snapshot,
    releases: &[ReleaseId],
    demand: Demand,
    is_in_effect: bool,
) -> Result<admin::RollbackProgress> {
    let bad = releases.first().and_then(|id| snapshot.catalog().releases().get(id)).cloned();
    let signed = SignedDowngrades::new(node.replica.published()?.state.trust().clone());
    let downgrade = |id: &ReleaseId| Downgrade::of(snapshot.catalog(), &ObjectRef::Release(id.clone()));
    let is_signed = releases.first().and_then(downgrade).is_none_or(|it| signed.refusals(&it).is_empty());
    let scan = bad.as_ref().and_then(|bad| RollbackScan::new(snapshot, &bad.body.id, releases, is_signed));
    let Some((bad, scan)) = bad.zip(scan) else { return Ok(admin::RollbackProgress::default()) };
    // A count for the plan must not be taken for one of the rollback in progress.
    let key = format!("rollback {releases:?} {} {:?} {is_in_effect} {is_signed}", bad.version, bad.body.rollout.revert_to);
    let rows = node.events.evidence().usage(&bad.body.product).devices;
    let scanned = node.scans.get(key, (demand, rows), async move { Ok(scan) }).await?;
    let mut progress = admin::RollbackProgress::default();
    (progress.is_partial, progress.as_of_ms) = (scanned.percent.is_some(), scanned.as_of.as_millis());
    for (state, returns) in scanned.value.iter() {
        let mut devices = admin::RollbackDevices::default();
        (devices.state, devices.count) = (state.as_str().to_owned(), returns.devices);
        devices.retry_within_ms = returns.retry_within.as_millis();
        devices.reasons = returns.named.iter().map(|(key, reason)| (key.to_string(), reason.as_str().to_owned())).collect();
        progress.devices.push(devices);
    }
    Ok(progress)
}
