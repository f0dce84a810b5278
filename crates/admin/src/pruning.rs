//! Plans which releases can be deleted now, and applies the retention rules in the background.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_controller::plan_pruning;
use tidegate_events::Events;
use tidegate_machine::retention::{self, Plan};
use tidegate_model::{Command, ProductId, PruneReleases, ReleaseId, RetentionChange, RetentionRule, Span};
use tidegate_planning::plural;
use tidegate_replica::{Published, Replica, RequestError, Result};

use crate::limits::{PRUNE_INTERVAL, PRUNE_NAMES_MAX};

/// What can be deleted at one instant.
pub(crate) struct Planned {
    pub(crate) published: Arc<Published>,
    pub(crate) plan: Plan,
    /// The releases of the next command.
    pub(crate) batch: Vec<ReleaseId>,
}

/// On the leader: applies the rule of each product.
pub(crate) async fn apply_rules(replica: Arc<Replica>, events: Arc<Events>) {
    let mut failing = Vec::<String>::new();
    loop {
        tokio::time::sleep(PRUNE_INTERVAL).await;
        let (rules, mut failed) = (replica.snapshots.peek().state.trust().retention.clone(), Vec::new());
        for (product, rule) in rules.into_iter().filter(|_| replica.is_leader() && events.is_loaded()) {
            let task = format!("delete the old releases of product {product}");
            let prune = apply_rule(&replica, &events, product, rule);
            failed.extend(replica.report_task(&task, prune.await).is_none().then_some(task));
        }
        failing.iter().filter(|task| !failed.contains(task)).for_each(|task| replica.task_failures.clear(task));
        failing = failed;
    }
}

/// Deletes one batch of releases, or else clears one batch of the failures that prevent that.
async fn apply_rule(replica: &Replica, events: &Events, product: ProductId, rule: RetentionRule) -> Result<()> {
    let Planned { published, plan, batch } = plan_now(replica, events, product.clone(), rule, BTreeSet::new()).await?;
    if !batch.is_empty() {
        return replica.write_as_node(Command::PruneReleases(PruneReleases { product, releases: batch })).await;
    }
    let Some(command) = retention::clear_excess_failures(&published.state, &plan) else { return Ok(()) };
    let write = replica.own_write(command);
    events.clear_evidence(&write).await?;
    replica.write(write).await.map(drop)
}

/// Refuses a deletion that a device has come to need since it was previewed or proposed. The state machine knows no devices.
pub(crate) async fn require_unneeded(replica: &Replica, events: &Events, command: &Command) -> Result<()> {
    let Command::PruneReleases(PruneReleases { product, releases }) = command else { return Ok(()) };
    let (rule, only) = (RetentionRule { keep: 0, min_age: Span::ZERO }, releases.iter().cloned().collect());
    let Planned { plan, .. } = plan_now(replica, events, product.clone(), rule, only).await?;
    let Some((id, kept)) = releases.iter().find_map(|id| Some((id, (*plan.get(id)?)?))) else { return Ok(()) };
    Err(RequestError::rejected("CONFLICT", format!("{id} is needed now ({}), so nothing can be deleted", kept.as_str())))
}

/// What the command would delete at once, if it sets a rule.
pub(crate) async fn preview_rule(replica: &Replica, events: &Events, command: &Command) -> Option<String> {
    let Command::Retention(RetentionChange { product, rule: Some(rule) }) = command else { return None };
    Some(match plan_now(replica, events, product.clone(), *rule, BTreeSet::new()).await {
        Ok(Planned { plan, .. }) => describe_rule(&plan),
        Err(error) => format!("cannot tell which releases it deletes: {error}"),
    })
}

fn describe_rule(plan: &Plan) -> String {
    let mut unneeded = Vec::from_iter(plan.iter().filter(|(_, kept)| kept.is_none()).map(|(id, _)| id.as_str()));
    let count = unneeded.len();
    unneeded.truncate(PRUNE_NAMES_MAX);
    unneeded.extend((count > PRUNE_NAMES_MAX).then_some("…"));
    let names = if count > 0 { format!(" ({})", unneeded.join(", ")) } else { String::new() };
    format!("it deletes {}{names} now, and others as they age", plural(count, "release"))
}

/// Plans with everything that devices have reported so far.
pub(crate) async fn plan_now(
    replica: &Replica,
    events: &Events,
    product: ProductId,
    rule: RetentionRule,
    only: BTreeSet<ReleaseId>,
) -> Result<Planned> {
    events.sync_registers().await?;
    let (published, fleet_state, now) = (replica.read_linearizable().await?, events.evidence(), replica.now());
    events.require_loaded()?;
    let stored = published.state.catalog().products().get(&product);
    let unverified = stored.map(|stored| events.unverified_use(&stored.body, now)).transpose()?.unwrap_or_default();
    let work = move || {
        let plan = plan_pruning(&published.state, (&fleet_state, &unverified), &product, rule, &only, now);
        Planned { batch: retention::first_batch(&published.state, &product, &plan), published, plan }
    };
    replica.blocking("prune releases", work).await
}
