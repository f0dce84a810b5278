//! Two-step writes: show what a command would do to objects and devices, then execute exactly that.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_controller::scans::{Cursor, Inputs, Scan};
use tidegate_eligibility::{Membership, Request, Snapshot, compile};
use tidegate_fleet::LastCheck;
use tidegate_fleet::known::{Known, Loaded};
use tidegate_fleet::known_devices::to_known_device;
use tidegate_model::{
    CohortId, Command, DeviceKey, ObjectRef, Operation, OperationStatus, ProductId, ReleaseId, RequestId, Timestamp,
};
use tidegate_planning::audience::Audience;
use tidegate_planning::comparison::{FleetComparison, assumed_version};
use tidegate_proto::types::v1 as types;
use tidegate_replica::{DryRun, RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::id;
use crate::scans::{Demand, Scanned};

/// A previewed command.
pub struct Confirmation {
    /// The command, with its own compare-and-set conditions.
    pub command: Command,
    /// The idempotency key, chosen at the preview.
    pub request_id: String,
    /// The other objects that the preview depended on, with their revisions; 0 for those that did not exist.
    pub revisions: Vec<(ObjectRef, u64)>,
    /// For the audit log.
    pub reason: String,
}

impl Confirmation {
    /// How the action of an audit record begins if it only gives the reason for the record with the same request id.
    pub const REASON_PREFIX: &str = "reason: ";
    /// Such a record is looked for within this many log entries after its action.
    pub const REASON_DISTANCE: u32 = 50;
}

impl Admin {
    /// What a command would do now.
    pub async fn preview(&self, caller: &Caller, command: Command) -> Result<DryRun> {
        self.dry_run(caller, "", command).await
    }

    /// Compares what the known devices of the affected products are offered before and after a previewed command.
    pub async fn impact(
        &self,
        caller: &Caller,
        command: &Command,
        run: &DryRun,
        demand: Demand,
    ) -> Result<Scanned<FleetComparison>> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let product_of =
            |object: ObjectRef| run.after.product_named(&object).or_else(|| run.before.catalog().product_named(&object));
        let products: BTreeSet<ProductId> = run.changes.iter().filter_map(|change| product_of(change.reference())).collect();
        let (fleet_state, run) = (node.events.evidence(), run.clone());
        let rows = products.iter().map(|product| fleet_state.usage(product).devices).sum();
        let key = format!("impact {}", command.digest());
        let scan = async move {
            let audience = Audience::of(&run.after, &run.changes, &products);
            Ok(ImpactScan(Cursor::new(products), Impact::of(&run), audience))
        };
        node.scans.get(key, (demand, rows), scan).await
    }

    /// Like [`Self::impact`], for a command that concerns only these devices.
    pub fn impact_on(
        &self,
        caller: &Caller,
        run: &DryRun,
        devices: &[(ProductId, DeviceKey)],
    ) -> Result<Scanned<FleetComparison>> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let (catalog, now, mut impact) = (run.before.catalog(), node.replica.decision_time(), Impact::of(run));
        let fleet_state = node.events.evidence();
        for (product, key) in devices {
            caller.require(Some(product.as_str()))?;
            let device = Loaded::find(catalog, &fleet_state, product, key);
            let known = device.known();
            if let Some(stored) = catalog.products().get(product).filter(|_| known.record.is_some() || known.seen.is_some()) {
                impact.add(product, None, (&known, Membership::of(catalog, &stored.body).cohort_of(known.record, &known)), now);
            }
        }
        Ok(Scanned { value: Arc::new(impact.counts), percent: None, as_of: now })
    }

    /// Executes a previewed command, unless what the preview showed has changed. A retry returns the first result.
    pub async fn confirm(&self, caller: &Caller, confirmation: Confirmation) -> Result<types::Outcome> {
        let Confirmation { mut command, request_id, revisions, reason } = confirmation;
        let node = self.authorize(caller, Action::Execute(&command))?;
        node.replica.read_linearizable().await?;
        let state = node.replica.published_with_requests().await?.state;
        let is_retry = state.requests().get(&caller.principal, &id("request_id", &request_id, RequestId::new)?).is_some();
        let has_changed =
            |(object, revision): &&(ObjectRef, u64)| state.catalog().get(object).map_or(0, |now| now.version()) != *revision;
        if let Some((object, _)) = revisions.iter().find(has_changed).filter(|_| !is_retry) {
            return Err(RequestError::rejected("CONFLICT", format!("{object} has changed")));
        }
        drop(state);
        let has_reason = set_reason(&mut command, &reason);
        let outcome = self.execute(caller, &request_id, command).await;
        let is_recorded = outcome.as_ref().err().is_none_or(|error| error.code() == "REVIEW_REQUIRED");
        if is_recorded && !has_reason && !is_retry {
            self.record_reason(caller, &request_id, &reason).await?;
        }
        outcome
    }

    /// Records the reason for an action that has no field for it, as an audit record of its own.
    pub async fn record_reason(&self, caller: &Caller, request_id: &str, reason: &str) -> Result<()> {
        let replica = &self.authorize(caller, Action::WriteCatalog)?.replica;
        let operation = Operation {
            proposed_at: replica.now(),
            principal: caller.principal.clone(),
            request_id: id("request_id", request_id, RequestId::new)?,
            action: format!("{}{reason}", Confirmation::REASON_PREFIX),
            status: OperationStatus::Done,
        };
        replica.audit_result(operation, None).await;
        Ok(())
    }
}

/// Returns whether the command has a field for the reason.
fn set_reason(command: &mut Command, reason: &str) -> bool {
    match command {
        Command::Transition(tidegate_model::Transition { reason: own, .. })
        | Command::Rollback(tidegate_model::Rollback { reason: own, .. }) => {
            *own = Some(reason.to_owned());
            true
        }
        Command::Batch(commands) => commands.iter_mut().any(|command| set_reason(command, reason)),
        _ => false, // No other has a reason.
    }
}

struct Impact {
    before: Snapshot,
    after: Snapshot,
    /// Holds and stages begin at this log time, which may be ahead of the decision time.
    applied_at: Timestamp,
    counts: FleetComparison,
}

impl Impact {
    fn of(run: &DryRun) -> Self {
        let after = compile(&run.before, &run.after, &run.changes, run.before.stamp());
        Self { before: run.before.clone(), after, applied_at: run.at, counts: FleetComparison::default() }
    }

    fn add(
        &mut self,
        product: &ProductId,
        target_of: Option<&ReleaseId>,
        (known, cohort): (&Known<'_>, Option<&CohortId>),
        now: Timestamp,
    ) {
        let Self { before, after, applied_at, counts } = self;
        // A device that is only registered will report a version.
        let is_unreported = known.seen.is_none_or(|seen| seen.runs.is_none()) && known.unreleased_version().is_none();
        let assumed = is_unreported.then(|| assumed_version(before.catalog(), product, cohort));
        LastCheck::replay(before.catalog(), product, known, |request| {
            let version = assumed.as_ref().map_or(request.version, Option::as_deref);
            counts.add(before, after, &Request { version, ..request }, target_of, now.max(*applied_at));
        });
    }
}

struct ImpactScan(Cursor, Impact, Audience);

impl Scan for ImpactScan {
    type Output = FleetComparison;

    fn step(&mut self, inputs: Inputs<'_>) -> Option<u64> {
        let release_of = self.2.finder();
        self.0.next_devices(inputs, |product, known, cohort| {
            let target_of = if self.2.is_empty() { None } else { release_of(&product.id, &to_known_device(known, cohort)) };
            self.1.add(&product.id, target_of, (known, cohort), inputs.now);
        })
    }

    fn output(&self) -> FleetComparison {
        self.1.counts.clone()
    }
}
