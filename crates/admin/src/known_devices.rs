//! Fleet queries: which devices exist and what they run, from this node's evidence.

use std::sync::Arc;

use tidegate_controller::{OutcomeCounts, count_outcomes};
use tidegate_fleet::census::Condition;
use tidegate_fleet::{DeviceFilter, KnownDevice, Scanned, count_versions, known_device, known_devices};
use tidegate_fleet::{FleetState, LastCheck, VersionChange};
use tidegate_model::{CohortId, DeviceKey, ObjectRef, Product, ProductId, ReleaseId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::CheckRequest;
use tidegate_replica::limits::PAGE_BYTES_MAX;
use tidegate_replica::{Published, RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::fields::{id, page_size};
use crate::limits::DEVICES_SCANNED_MAX;

impl Admin {
    /// Lists one page of registered and seen devices.
    pub async fn list_known_devices(
        &self,
        caller: &Caller,
        request: admin::ListKnownDevicesRequest,
    ) -> Result<admin::ListKnownDevicesResponse> {
        let node = self.authorize_for(caller, Action::ReadFleet, Some(&request.product))?;
        let (published, product) = node.product(&request.product, request.consistency).await?;
        let last = Some(&request.page_token).filter(|token| !token.is_empty());
        let last = last.map(|key| id("page_token", key, DeviceKey::new)).transpose()?;
        let filter = DeviceFilter {
            attributes: request.attributes.into_iter().collect(),
            tags: request.tags.into_iter().collect(),
            runs: request.runs.as_deref().map(|release| id("runs", release, ReleaseId::new)).transpose()?,
            condition: condition_in(request.condition.as_deref())?,
        };
        let (fleet_state, size) = (node.events.evidence(), page_size(request.page_size));
        let now = node.replica.now();
        let page = move || {
            let scanned = known_devices(published.state.catalog(), &fleet_state, &product, last.as_ref(), (&filter, now));
            page(scanned, size)
        };
        node.query("known devices", page).await
    }

    /// Reads one registered or seen device.
    pub async fn get_known_device(
        &self,
        caller: &Caller,
        request: admin::GetKnownDeviceRequest,
    ) -> Result<admin::GetKnownDeviceResponse> {
        let node = self.authorize_for(caller, Action::ReadFleet, Some(&request.product))?;
        let (published, product) = node.product(&request.product, request.consistency).await?;
        let key = id("key", &request.key, DeviceKey::new)?;
        let device = known_device(published.state.catalog(), &node.events.evidence(), &product, &key);
        node.events.require_loaded()?;
        let device = device.ok_or_else(|| RequestError::not_found(&ObjectRef::Device(product.id, key)))?;
        Ok(admin::GetKnownDeviceResponse { device: Some(device_out(device)) })
    }

    /// Counts devices by the release that they run.
    pub async fn count_versions(
        &self,
        caller: &Caller,
        request: admin::CountVersionsRequest,
    ) -> Result<admin::CountVersionsResponse> {
        let node = self.authorize_for(caller, Action::ReadFleet, Some(&request.product))?;
        let (published, product) = node.product(&request.product, request.consistency).await?;
        let fleet_state = node.events.evidence();
        let as_of_ms = node.replica.platform.clock.wall_ms();
        let count = move || {
            let now = count_versions(published.state.catalog(), &fleet_state, &product, request.attribute.as_deref());
            admin::CountVersionsResponse {
                now: now
                    .into_iter()
                    .map(|((runs, value), devices)| admin::VersionCount { release: name(runs.as_ref()), value, devices })
                    .collect(),
                past: past_versions(
                    &fleet_state,
                    &product.id,
                    request.since_ms.map(Timestamp::from_millis),
                    Timestamp::from_millis(as_of_ms),
                ),
                as_of_ms,
            }
        };
        node.query("versions", count).await
    }

    /// Counts a release's install outcomes.
    pub async fn count_outcomes(
        &self,
        caller: &Caller,
        request: admin::CountOutcomesRequest,
    ) -> Result<admin::CountOutcomesResponse> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let release = id("release", &request.release, ReleaseId::new)?;
        let published = node.read(request.consistency).await?;
        caller.require_object(published.state.catalog(), &ObjectRef::Release(release.clone()))?;
        let (fleet_state, now) = (node.events.evidence(), node.replica.now());
        let of = release.clone();
        let count = move || count_outcomes(published.state.catalog(), &fleet_state, &of, request.attribute.as_deref(), now);
        let counted = node.query("outcomes", count).await?;
        let counted = counted.ok_or_else(|| RequestError::not_found(&ObjectRef::Release(release)))?;
        Ok(admin::CountOutcomesResponse {
            outcomes: counted.counts.into_iter().map(outcomes_out).collect(),
            codes: counted.codes.into_iter().map(|(code, count, is_new)| admin::CodeCount { code, count, is_new }).collect(),
        })
    }
}

impl Backends {
    /// Reads the evidence on the blocking pool. If the fleet store fails meanwhile, the partial result is discarded.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        name: &'static str,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let result = self.replica.blocking(name, read).await?;
        self.events.require_loaded().map(|()| result)
    }

    /// Waits until both the catalog and the evidence have the requested consistency.
    pub(crate) async fn read(&self, consistency: i32) -> Result<Arc<Published>> {
        let published = self.replica.read(consistency).await?;
        self.events.read_barrier(consistency).await?;
        Ok(published)
    }

    /// Reads a product with the requested consistency.
    pub(crate) async fn product(&self, product: &str, consistency: i32) -> Result<(Arc<Published>, Product)> {
        let product = id("product", product, ProductId::new)?;
        let published = self.read(consistency).await?;
        let Some(stored) = published.state.catalog().products().get(&product) else {
            return Err(RequestError::not_found(&ObjectRef::Product(product)));
        };
        let product = stored.body.clone();
        Ok((published, product))
    }
}

fn page(devices: impl Iterator<Item = Scanned>, size: usize) -> admin::ListKnownDevicesResponse {
    let (mut page, mut bytes) = (admin::ListKnownDevicesResponse::default(), 0);
    for (number, scanned) in devices.enumerate() {
        page.next_page_token = scanned.key.to_string();
        if let Some(device) = scanned.device {
            let device = device_out(device);
            bytes += prost::Message::encoded_len(&device);
            page.devices.push(device);
        }
        if page.devices.len() == size || bytes >= PAGE_BYTES_MAX || number + 1 == DEVICES_SCANNED_MAX {
            return page;
        }
    }
    page.next_page_token.clear();
    page
}

pub(crate) fn device_out(device: KnownDevice) -> admin::KnownDevice {
    admin::KnownDevice {
        key: device.key.to_string(),
        registered: device.is_registered,
        cohort: device.cohort.as_ref().map(CohortId::to_string).unwrap_or_default(),
        runs: name(device.runs.as_ref()),
        seen_at_ms: device.seen_at.map(Timestamp::as_millis),
        attributes: device.attributes.into_iter().collect(),
        tags: device.tags.into_iter().collect(),
        version: device.version.unwrap_or_default(),
    }
}

pub(crate) fn check_out(product: &ProductId, key: &DeviceKey, LastCheck { report, attributes, tags }: LastCheck) -> CheckRequest {
    let [release, bundle, version] =
        [report.release, report.bundle, report.version].map(|text| Some(text).filter(|it| !it.is_empty()));
    CheckRequest {
        product: product.to_string(),
        device: Some(key.to_string()),
        release,
        bundle,
        version,
        attributes: attributes.into_iter().collect(),
        tags,
        security_epoch: report.security_epoch,
        group: report.group.map(u32::from),
        ..CheckRequest::default()
    }
}

pub(crate) fn condition_in(name: Option<&str>) -> Result<Option<Condition>> {
    let rule = || format!("must be one of {}", Condition::ALL.map(Condition::as_str).join(", "));
    name.map(|name| Condition::parse(name).ok_or_else(|| RequestError::field("condition", name, rule()))).transpose()
}

/// The devices of each release at `since`, and each later change.
pub(crate) fn past_versions(
    fleet_state: &FleetState,
    product: &ProductId,
    since: Option<Timestamp>,
    now: Timestamp,
) -> Vec<admin::VersionChange> {
    let Some(since) = since else { return Vec::new() };
    let change = |change: VersionChange| admin::VersionChange {
        release: name(change.runs.as_ref()),
        // The current hour ends in the future.
        at_ms: change.at().max(since).min(now).as_millis(),
        devices: change.devices,
    };
    fleet_state.past_versions(product, since).into_iter().map(change).collect()
}

fn outcomes_out(counts: OutcomeCounts) -> admin::OutcomeCounts {
    let OutcomeCounts { stage, value, before, offered, downloading, installing, succeeded, failed, rolled_back, silent } = counts;
    let (stage, before) = (stage.unwrap_or_default(), name(before.as_ref()));
    admin::OutcomeCounts { stage, value, before, offered, downloading, installing, succeeded, failed, rolled_back, silent }
}

/// Empty for `None`.
pub(crate) fn name(id: Option<&impl ToString>) -> String {
    id.map(ToString::to_string).unwrap_or_default()
}
