//! Reboot slots for operators. Machines use the same registers through FleetLock.

use prost::Message as _;
use tidegate_dialects::fleet_lock::{self, KEY_PREFIX, RebootGroup, SLOTS_MAX};
use tidegate_model::Role;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::storage::v1::RegisterWrite;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;

/// Compare-and-set attempts on a contended group. Then `BUSY`.
const ATTEMPTS_MAX: usize = 16;

impl Admin {
    /// Lists the reboot groups and who holds their slots.
    pub async fn list_reboots(&self, caller: &Caller, _: admin::ListRebootsRequest) -> Result<admin::ListRebootsResponse> {
        let node = self.authorize_for(caller, Action::ReadFleet, None)?;
        Ok(admin::ListRebootsResponse { groups: node.reboots().await? })
    }

    /// Sets how many machines of a group may reboot at once.
    pub async fn set_reboot_slots(
        &self,
        caller: &Caller,
        request: admin::SetRebootSlotsRequest,
    ) -> Result<admin::SetRebootSlotsResponse> {
        let node = self.authorize_for(caller, Action::WriteFleet, None)?;
        let admin::SetRebootSlotsRequest { group, slots } = request;
        let action = format!("set reboot slots of group {group} to {slots}");
        if slots > node.reboots().await?.iter().find(|known| known.name == group).map_or(1, |known| known.slots) {
            self.require_permit(caller, Role::Operate, None, action.clone()).await?;
        }
        node.replica.audited(&caller.principal, &action, node.set_reboot_slots(&group, slots)).await?;
        Ok(admin::SetRebootSlotsResponse {})
    }

    /// Releases a machine's reboot slot.
    pub async fn release_reboot(
        &self,
        caller: &Caller,
        request: admin::ReleaseRebootRequest,
    ) -> Result<admin::ReleaseRebootResponse> {
        let node = self.authorize_for(caller, Action::WriteFleet, None)?;
        let admin::ReleaseRebootRequest { group, id } = request;
        let action = format!("release reboot slot of {id} in group {group}");
        self.require_permit(caller, Role::Operate, None, action.clone()).await?;
        node.replica.audited(&caller.principal, &action, node.release_reboot(&group, &id)).await?;
        Ok(admin::ReleaseRebootResponse {})
    }
}

impl Backends {
    /// All groups that were ever used, by name.
    async fn reboots(&self) -> Result<Vec<admin::RebootGroup>> {
        self.events.sync_registers().await?;
        let registers: Vec<_> = self.events.read_registers(|registers| registers.with_prefix(KEY_PREFIX).collect())?;
        let groups = registers.into_iter().filter_map(|(key, value)| {
            let group = RebootGroup::decode(value).ok()?;
            let slots = u32::try_from(fleet_lock::slots(&group)).unwrap_or(u32::MAX);
            let reboots = group.holders.into_iter().map(|holder| admin::Reboot { id: holder.id, since_ms: holder.since_ms });
            Some(admin::RebootGroup { name: key[KEY_PREFIX.len()..].to_owned(), slots, reboots: reboots.collect() })
        });
        Ok(groups.collect())
    }

    async fn set_reboot_slots(&self, name: &str, slots: u32) -> Result<()> {
        if !(1..=SLOTS_MAX).contains(&slots) {
            return Err(RequestError::field("slots", slots.to_string(), format!("must be 1 to {SLOTS_MAX}")));
        }
        self.change_reboots(name, |group| {
            group.slots = slots;
            Ok(())
        })
        .await
    }

    async fn release_reboot(&self, name: &str, id: &str) -> Result<()> {
        self.change_reboots(name, |group| {
            let before = group.holders.len();
            fleet_lock::unlock(group, id);
            if group.holders.len() < before {
                return Ok(());
            }
            let holders: Vec<&str> = group.holders.iter().map(|holder| holder.id.as_str()).take(5).collect();
            let rule = format!("has no slot in group {name}; these have one: [{}]", holders.join(", "));
            Err(RequestError::field("id", id, rule))
        })
        .await
    }

    async fn change_reboots(&self, name: &str, change: impl Fn(&mut RebootGroup) -> Result<()>) -> Result<()> {
        if !fleet_lock::is_group(name) {
            return Err(RequestError::field("group", name, "must be letters, digits, dots and hyphens"));
        }
        let key = format!("{KEY_PREFIX}{name}");
        for _ in 0..ATTEMPTS_MAX {
            self.events.sync_registers().await?;
            let (expected_revision, value) = self.events.read_registers(|registers| registers.get(&key))?;
            let mut group = RebootGroup::decode(value).map_err(|_| RequestError::NotConfirmed)?;
            change(&mut group)?;
            let write = RegisterWrite { key: key.clone(), expected_revision, value: group.encode_to_vec().into() };
            if self.events.write_register(write).await? {
                return Ok(());
            }
        }
        Err(RequestError::Busy)
    }
}
