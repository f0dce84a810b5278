//! The fleet state of each product against its limits.

use tidegate_events::{ProductUsage, Shedding};
use tidegate_machine::FleetLimitTable;
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::Result;

use crate::access::{Action, Admin};
use crate::caller::Caller;

impl Admin {
    /// Reads the usage and the limits of all products.
    pub async fn get_fleet_usage(
        &self,
        caller: &Caller,
        request: admin::GetFleetUsageRequest,
    ) -> Result<admin::GetFleetUsageResponse> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let published = node.read(request.consistency).await?;
        let (table, settings) = (published.state.fleet_limit_table(), published.state.settings());
        let mut products: Vec<_> = node
            .events
            .fleet_usage()
            .iter()
            .filter(|usage| caller.sees(Some(&usage.product)))
            .map(|usage| usage_out(usage, table))
            .collect();
        products.sort_by(|a, b| a.product.cmp(&b.product));
        Ok(admin::GetFleetUsageResponse {
            products,
            default_overrides: Some(table.overrides(None).into()),
            default_limits: Some(table.default_limits().into()),
            settings_version: settings.version,
            cluster_version: settings.cluster_version,
        })
    }
}

fn usage_out(usage: &ProductUsage, table: &FleetLimitTable) -> admin::ProductUsage {
    let shedding = match usage.shedding {
        Shedding::Nothing => admin::Shedding::Nothing,
        Shedding::Heartbeats => admin::Shedding::Heartbeats,
        Shedding::Reports => admin::Shedding::Reports,
        Shedding::Failures => admin::Shedding::Failures,
    };
    admin::ProductUsage {
        product: usage.product.to_string(),
        devices: usage.devices,
        attempts: usage.attempts,
        event_ids: usage.event_ids,
        bytes: usage.bytes,
        limits: Some(usage.limits.into()),
        overrides: Some(table.overrides(Some(&usage.product)).into()),
        shedding: shedding.into(),
    }
}
