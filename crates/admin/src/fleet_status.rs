//! The status of a product's devices, and the report on them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::future::try_join_all;
use tidegate_events::CountedStatus;
use tidegate_fleet::breakdown::{Breakdown, Counted, Share};
use tidegate_fleet::limits::BREAKDOWN_ROWS_MAX;
use tidegate_fleet::status::{Devices, Finding, FleetStatus, Place};
use tidegate_fleet::{DeviceFilter, FleetState};
use tidegate_model::{Catalog, Product, ProductId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::known_devices::{condition_in, name, past_versions};
use crate::limits::{REPORT_GROUPINGS_MAX, REPORT_THREADS};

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
            (Breakdown { of: request.of, by: request.by.clone(), filter }, node.events.evidence(), node.replica.now());
        let past = past_versions(&fleet_state, &product.id, request.since_ms.map(Timestamp::from_millis), now);
        let failures = failures(&fleet_state, published.state.catalog(), &product.id, now);
        let mut shares = None;
        if breakdown.is_plain()
            && let CountedStatus::Known(status) = node.events.fleet_status(&product.id).await?
        {
            shares = Breakdown::by_counters(published.state.catalog(), &status.releases);
        }
        if shares.is_none() {
            shares = scan(node, Arc::new((breakdown, published.state.catalog().clone(), product, now))).await?;
        }
        let rule =
            format!("gives more than {BREAKDOWN_ROWS_MAX} rows; choose attributes with fewer values, or filter the devices");
        let shares = shares.ok_or_else(|| RequestError::field("by", request.by.join(","), rule))?;
        Ok(admin::GetFleetReportResponse {
            shares: shares.into_iter().map(share_out).collect(),
            past,
            failures,
            as_of_ms: now.as_millis(),
        })
    }
}

/// Reads one version of the fleet on several threads, each of which takes the next range of keys. `None` if there are too many rows.
async fn scan(node: &Backends, report: Arc<(Breakdown, Catalog, Product, Timestamp)>) -> Result<Option<Vec<Share>>> {
    let (fleet_state, product) = (node.events.evidence(), report.2.id.clone());
    let split = move || Arc::new((fleet_state.key_ranges(&product), AtomicUsize::new(0), fleet_state));
    let work = node.query("fleet report", split).await?;
    let parts = (0..REPORT_THREADS).map(|_| {
        let (report, work) = (Arc::clone(&report), Arc::clone(&work));
        node.query("fleet report", move || {
            let ((breakdown, catalog, product, now), (ranges, next, fleet_state)) = (&*report, &*work);
            let own = std::iter::from_fn(|| ranges.get(next.fetch_add(1, Ordering::Relaxed)).cloned());
            breakdown.count((catalog, fleet_state), product, own, *now)
        })
    });
    Ok(try_join_all(parts).await?.into_iter().collect::<Option<Vec<_>>>().and_then(Counted::sum))
}

/// For each release: its failed devices and downloads, its crashes, and the reports of each code.
fn failures(fleet_state: &FleetState, catalog: &Catalog, product: &ProductId, now: Timestamp) -> Vec<admin::FailureCount> {
    use admin::FailureMeasure::{Crashes, FailedDevices, FailedDownloads, Reports};
    let releases = catalog.releases().values().map(|stored| &stored.body).filter(|release| release.product == *product);
    let rows = releases.flat_map(|release| {
        let (failed, crashes) = (fleet_state.total_outcomes(&release.id).failed, fleet_state.crash_stats(release, now).crashes);
        let downloads = fleet_state.attempts_at(&release.id).map_or(0, |attempts| attempts.failed_downloads.values().sum());
        let totals = [(FailedDevices, failed), (FailedDownloads, downloads), (Crashes, crashes)];
        let codes = fleet_state.all_codes(&release.id).into_iter().map(|(code, count, _)| (Reports, code, count));
        let rows = totals.into_iter().map(|(measure, count)| (measure, String::new(), count)).chain(codes);
        rows.map(|(measure, code, count)| admin::FailureCount {
            release: release.id.to_string(),
            measure: measure.into(),
            code,
            count,
        })
    });
    rows.filter(|row| row.count > 0).collect()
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
