//! The status of a product's devices, and the report on them.

use std::collections::BTreeSet;

use tidegate_events::CountedStatus;
use tidegate_fleet::DeviceFilter;
use tidegate_fleet::breakdown::{Breakdown, Share};
use tidegate_fleet::limits::BREAKDOWN_ROWS_MAX;
use tidegate_fleet::status::{Devices, Finding, FleetStatus, Place};
use tidegate_model::{ProductId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::known_devices::{condition_in, name, past_versions};
use crate::limits::REPORT_GROUPINGS_MAX;

impl Admin {
    /// What the devices of each cohort and environment run, from running counters.
    pub async fn get_fleet_status(
        &self,
        caller: &Caller,
        request: admin::GetFleetStatusRequest,
    ) -> Result<admin::GetFleetStatusResponse> {
        let node = self.authorize_for(caller, Action::ReadFleet, Some(&request.product))?;
        let (_, product) = node.product(&request.product, request.consistency).await?;
        Ok(match self.fleet_status(caller, &product.id).await? {
            CountedStatus::Counting(percent) => {
                admin::GetFleetStatusResponse { counted_percent: Some(percent), ..Default::default() }
            }
            CountedStatus::Known(FleetStatus { as_of, places, releases, findings }) => admin::GetFleetStatusResponse {
                counted_percent: None,
                as_of_ms: as_of.as_millis(),
                places: places.into_iter().map(place_out).collect(),
                releases: Vec::from_iter(releases.into_iter().map(|((cohort, runs), devices)| admin::VersionCount {
                    release: name(runs.as_ref()),
                    value: name(cohort.as_ref()),
                    devices,
                })),
                findings: findings.into_iter().map(finding_out).collect(),
            },
        })
    }

    /// The same from this node's state, for a page.
    pub async fn fleet_status(&self, caller: &Caller, product: &ProductId) -> Result<CountedStatus> {
        self.authorize_for(caller, Action::ReadFleet, Some(product.as_str()))?.events.fleet_status(product).await
    }

    /// Counts devices by their version or an attribute, in groups. It reads the whole fleet, unless the running counters have the answer.
    pub async fn get_fleet_report(
        &self,
        caller: &Caller,
        request: admin::GetFleetReportRequest,
    ) -> Result<admin::GetFleetReportResponse> {
        let node = self.authorize_for(caller, Action::ReadFleet, Some(&request.product))?;
        let (published, product) = node.product(&request.product, request.consistency).await?;
        if request.by.len() > REPORT_GROUPINGS_MAX || BTreeSet::from_iter(&request.by).len() < request.by.len() {
            let rule = format!("must be at most {REPORT_GROUPINGS_MAX} different attributes");
            return Err(RequestError::field("by", request.by.join(","), rule));
        }
        let condition = condition_in(request.condition.as_deref())?;
        let filter = DeviceFilter { attributes: request.attributes, condition, ..DeviceFilter::default() };
        let (breakdown, fleet_state, now) =
            (Breakdown { of: request.of, by: request.by, filter }, node.events.evidence(), node.replica.now());
        let counted = match node.events.fleet_status(&product.id).await? {
            CountedStatus::Known(status) => breakdown.by_counters(published.state.catalog(), &status.releases),
            CountedStatus::Counting(_) => None,
        };
        let report = move || {
            let Some(shares) = counted.or_else(|| breakdown.count(published.state.catalog(), &fleet_state, &product, now)) else {
                let rule = format!(
                    "gives more than {BREAKDOWN_ROWS_MAX} rows; choose attributes with fewer values, or filter the devices"
                );
                return Err(RequestError::field("by", breakdown.by.join(","), rule));
            };
            let codes = fleet_state.attempted_releases(&product.id).flat_map(|release| {
                fleet_state.all_codes(release).into_iter().map(|(code, count, _)| admin::FailureCount {
                    release: release.to_string(),
                    code,
                    count,
                })
            });
            Ok(admin::GetFleetReportResponse {
                shares: shares.into_iter().map(share_out).collect(),
                past: past_versions(&fleet_state, &product.id, request.since_ms.map(Timestamp::from_millis), now),
                failures: codes.collect(),
                as_of_ms: now.as_millis(),
            })
        };
        node.query("fleet report", report).await?
    }
}

fn place_out((place, devices): (Place, Devices)) -> admin::PlaceStatus {
    let Devices { desired, running, behind, updating, unhealthy, silent, departed } = devices;
    let (cohort, environment, desired) =
        (name(place.cohort.as_ref()), name(place.environment.as_ref()), desired.into_iter().collect());
    admin::PlaceStatus { cohort, environment, desired, running, updating, unhealthy, behind, silent, departed }
}

fn finding_out(Finding { cause, place, devices, message }: Finding) -> admin::FleetFinding {
    let (cohort, environment) = (name(place.cohort.as_ref()), name(place.environment.as_ref()));
    admin::FleetFinding { cause: cause.as_str().to_owned(), cohort, environment, devices, message }
}

fn share_out(Share { group, value, release, devices, group_devices }: Share) -> admin::FleetShare {
    admin::FleetShare { group, value, release: name(release.as_ref()), devices, group_devices }
}
