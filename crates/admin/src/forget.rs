//! Erases devices from the catalog and from the fleet state.
//!
//! The two have separate logs, so this takes several steps, each of them idempotent. Records go first, which stops the reports of a
//! device that needs one. Holds go last, because the controller writes a backoff hold again while the fleet state has the failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidegate_fleet::{FleetState, known_device};
use tidegate_machine::Code;
use tidegate_machine::limits::{AUDIT_NAMES_MAX, BATCH_MAX};
use tidegate_model::limits::FORGOTTEN_DEVICES_MAX;
use tidegate_model::{
    Catalog, Command, Delete, Device, DeviceKey, DeviceRecord, DeviceState, Digest, Document, HoldId, HoldScope, ObjectBody as _,
    ObjectRef, Override, OverrideSpec, OverrideTarget, Product, Role, Spec, Stored, abridged,
};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::fields::id;
use crate::limits::FORGET_ATTEMPTS_MAX;

/// The devices to forget.
struct Erasure {
    product: Product,
    keys: BTreeSet<DeviceKey>,
    decommission: bool,
}

impl Admin {
    /// Erases devices: their records, what they reported, their holds, and their keys in overrides.
    pub async fn forget_devices(
        &self,
        caller: &Caller,
        request: admin::ForgetDevicesRequest,
    ) -> Result<admin::ForgetDevicesResponse> {
        let node = self.authorize_for(caller, Action::WriteFleet, Some(&request.product))?;
        if !(1..=FORGOTTEN_DEVICES_MAX).contains(&request.keys.len()) {
            let rule = format!("must have 1 to {FORGOTTEN_DEVICES_MAX} keys");
            return Err(RequestError::field("keys", request.keys.len().to_string(), rule));
        }
        let keys = request.keys.iter().map(|key| id("keys", key, DeviceKey::new)).collect::<Result<_>>()?;
        let (published, product) = node.product(&request.product, admin::Consistency::Linearizable.into()).await?;
        let erasure = Arc::new(Erasure { product, keys, decommission: request.decommission });
        let (wanted, fleet_state) = (Arc::clone(&erasure), node.events.evidence());
        let devices = node.replica.blocking("forget", move || wanted.found(published.state.catalog(), &fleet_state)).await?;
        // It erases failures too. The digest binds the approval to these keys without storing them.
        let keys = Digest::of("keys", request.keys.join("\n").as_bytes());
        self.require_permit(caller, Role::Operate, Some(&erasure.product.id), format!("{} (keys {keys})", erasure.action()))
            .await?;
        let erase = async {
            self.execute_plan(caller, node, &erasure, Erasure::record_commands).await?;
            node.events.forget_devices(&erasure.product.id, erasure.keys.iter().cloned().collect()).await?;
            self.execute_plan(caller, node, &erasure, Erasure::reference_commands).await
        };
        node.replica.audited(&caller.principal, &erasure.action(), erase).await?;
        Ok(admin::ForgetDevicesResponse { devices })
    }

    /// Executes the commands that `plan` derives from the catalog, and plans again if a concurrent write has outdated one.
    async fn execute_plan(
        &self,
        caller: &Caller,
        node: &Backends,
        erasure: &Arc<Erasure>,
        plan: fn(&Erasure, &Catalog) -> Vec<Command>,
    ) -> Result<()> {
        let mut attempts = 0;
        'plan: loop {
            attempts += 1;
            let (published, erasure) = (node.replica.read_linearizable().await?, Arc::clone(erasure));
            for command in node.replica.blocking("forget", move || plan(&erasure, published.state.catalog())).await? {
                match self.execute(caller, "", command).await {
                    Ok(_) => {}
                    Err(error) if attempts < FORGET_ATTEMPTS_MAX && matches!(error.code(), "CONFLICT" | "NOT_FOUND") => {
                        continue 'plan;
                    }
                    Err(RequestError::Rejected(mut rejection)) if rejection.code == Code::ReviewRequired.as_str() => {
                        rejection.message += ", then repeat this command: the erasure is not complete without that change";
                        return Err(RequestError::Rejected(rejection));
                    }
                    Err(error) => return Err(error),
                }
            }
            return Ok(());
        }
    }
}

impl Erasure {
    /// What the cluster has of each device.
    fn found(&self, catalog: &Catalog, fleet_state: &FleetState) -> Vec<admin::ForgottenDevice> {
        let find = |key: &DeviceKey| {
            let state = self.record(catalog, key).map(DeviceRecord::state);
            admin::ForgottenDevice {
                key: key.to_string(),
                was_seen: known_device(catalog, fleet_state, &self.product, key).is_some_and(|device| device.seen_at.is_some()),
                was_registered: state.is_some(),
                was_decommissioned: state == Some(DeviceState::Decommissioned),
                ..admin::ForgottenDevice::default()
            }
        };
        let mut devices: BTreeMap<_, _> = self.keys.iter().map(|key| (key, find(key))).collect();
        for (hold, key) in self.holds(catalog) {
            devices.entry(key).and_modify(|device| device.holds.push(hold.to_string()));
        }
        for (stored, named) in self.overrides(catalog) {
            for key in named.intersection(&self.keys) {
                devices.entry(key).and_modify(|device| device.overrides.push(stored.body.id.to_string()));
            }
        }
        devices.into_values().collect()
    }

    /// Deletes the devices' records, or replaces them with decommissioned ones.
    fn record_commands(&self, catalog: &Catalog) -> Vec<Command> {
        if !self.decommission {
            let registered = self.keys.iter().filter(|key| self.record(catalog, key).is_some());
            return deletions(registered.map(|key| ObjectRef::Device(self.product.id.clone(), key.clone())));
        }
        let document = |key: &DeviceKey| {
            let device = Device { state: DeviceState::Decommissioned, ..Device::new(key.clone(), self.product.id.clone()) };
            Document { spec: Spec::Device(device), expected_version: None }
        };
        let documents: Vec<_> = self.keys.iter().map(document).collect();
        documents.chunks(BATCH_MAX).map(|chunk| Command::Apply(chunk.to_vec())).collect()
    }

    /// Deletes the devices' holds and failures, and takes the devices out of overrides.
    fn reference_commands(&self, catalog: &Catalog) -> Vec<Command> {
        let failures = catalog.failures().values().map(|stored| &stored.body);
        let failures =
            failures.filter(|it| it.product == self.product.id && self.keys.contains(&it.device)).map(|it| it.reference());
        let mut commands = deletions(self.holds(catalog).map(|(hold, _)| ObjectRef::Hold(hold.clone())).chain(failures));
        for (stored, named) in self.overrides(catalog) {
            let (others, expected_version) = (named - &self.keys, Some(stored.version));
            commands.push(if others.is_empty() {
                Command::Delete(Delete { object: stored.body.reference(), expected_version })
            } else {
                let spec = Spec::Override(OverrideSpec { target: OverrideTarget::Devices(others), ..stored.body.wanted() });
                Command::Apply(vec![Document { spec, expected_version }])
            });
        }
        commands
    }

    fn record<'a>(&self, catalog: &'a Catalog, key: &DeviceKey) -> Option<&'a DeviceRecord> {
        catalog.records().get(&self.product.id, key.as_str())
    }

    /// The holds on one of the devices, each with that device.
    fn holds<'a>(&'a self, catalog: &'a Catalog) -> impl Iterator<Item = (&'a HoldId, &'a DeviceKey)> {
        let holds = catalog.holds().values().map(|stored| &stored.body).filter(|hold| hold.product == self.product.id);
        holds.filter_map(|hold| match &hold.scope {
            HoldScope::Device(key) => self.keys.contains(key).then_some((&hold.id, key)),
            HoldScope::Selector(_) | HoldScope::Cohort(_) | HoldScope::Product => None,
        })
    }

    /// The overrides that name one of the devices, each with all devices that it names.
    fn overrides<'a>(&'a self, catalog: &'a Catalog) -> impl Iterator<Item = (&'a Stored<Override>, &'a BTreeSet<DeviceKey>)> {
        let overrides = catalog.overrides().values().filter(|stored| stored.body.product == self.product.id);
        overrides.filter_map(|stored| match &stored.body.target {
            OverrideTarget::Devices(named) => (!named.is_disjoint(&self.keys)).then_some((&**stored, named)),
            OverrideTarget::Selector(_) => None,
        })
    }

    /// For the audit log.
    fn action(&self) -> String {
        format!("forget devices of product {}: {}", self.product.id, abridged(self.keys.iter(), AUDIT_NAMES_MAX))
    }
}

fn deletions(objects: impl Iterator<Item = ObjectRef>) -> Vec<Command> {
    let commands: Vec<_> = objects.map(|object| Command::Delete(Delete { object, expected_version: None })).collect();
    commands.chunks(BATCH_MAX).map(|chunk| Command::Batch(chunk.to_vec())).collect()
}
