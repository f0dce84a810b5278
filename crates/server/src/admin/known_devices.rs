//! What devices are there, and what they run, by the evidence of this node.

use std::sync::Arc;

use tidegate_controller::{
    DeviceFilter, KnownDevice, OutcomeCounts, Scanned, count_outcomes, count_versions, known_device, known_devices,
};
use tidegate_model::{CohortId, DeviceKey, ObjectRef, Product, ProductId, ReleaseId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tonic::{Request, Response, Status};

use super::apply::page_size;
use super::{AdminApi, id};
use crate::auth::caller;
use crate::codec;
use crate::limits::{DEVICES_SCANNED_MAX, PAGE_BYTES_MAX};
use crate::published::Published;
use crate::refusal::{AdminCallError, Refusal};

/// Known devices.
#[derive(Clone)]
pub struct Fleets(pub AdminApi);

#[tonic::async_trait]
impl admin::fleet_service_server::FleetService for Fleets {
    async fn list_known_devices(
        &self,
        request: Request<admin::ListKnownDevicesRequest>,
    ) -> Result<Response<admin::ListKnownDevicesResponse>, Status> {
        let request = request.into_inner();
        let (published, product) = self.product(&request.product, request.consistency).await?;
        let last = Some(&request.page_token).filter(|token| !token.is_empty());
        let last = last.map(|key| id("page_token", key, DeviceKey::new)).transpose()?;
        let filter = DeviceFilter {
            attributes: request.attributes.into_iter().collect(),
            tags: request.tags.into_iter().collect(),
            runs: request.runs.as_deref().map(|release| id("runs", release, ReleaseId::new)).transpose()?,
        };
        let (health, size) = (self.0.0.evidence(), page_size(request.page_size));
        let page = move || {
            let scanned = known_devices(published.state.catalog(), &health, &product, last.as_ref(), &filter);
            page(scanned, size)
        };
        Ok(Response::new(self.0.0.blocking("known devices", page).await?))
    }

    async fn get_known_device(
        &self,
        request: Request<admin::GetKnownDeviceRequest>,
    ) -> Result<Response<admin::GetKnownDeviceResponse>, Status> {
        let request = request.into_inner();
        let (published, product) = self.product(&request.product, request.consistency).await?;
        let key = id("key", &request.key, DeviceKey::new)?;
        let device = known_device(published.state.catalog(), &self.0.0.evidence(), &product, &key);
        let device = device.ok_or_else(|| not_found(&ObjectRef::Device(product.id, key)))?;
        Ok(Response::new(admin::GetKnownDeviceResponse { device: Some(device_out(device)) }))
    }

    async fn count_versions(
        &self,
        request: Request<admin::CountVersionsRequest>,
    ) -> Result<Response<admin::CountVersionsResponse>, Status> {
        let request = request.into_inner();
        let (published, product) = self.product(&request.product, request.consistency).await?;
        let health = self.0.0.evidence();
        let as_of_ms = self.0.0.platform.clock.wall_ms();
        let count = move || {
            let now = count_versions(published.state.catalog(), &health, &product, request.attribute.as_deref());
            let since = request.since_ms.map(Timestamp::from_millis);
            let past = since.map(|since| (health.past_versions(&product.id, since), since));
            let past = past.into_iter().flat_map(|(changes, since)| changes.into_iter().map(move |change| (change, since)));
            admin::CountVersionsResponse {
                now: now.into_iter().map(|((runs, value), devices)| count_out(runs.as_ref(), value, devices)).collect(),
                past: past
                    .map(|(change, since)| admin::VersionChange {
                        release: name(change.runs.as_ref()),
                        // The hour that goes on has not ended.
                        at_ms: change.at().max(since).as_millis().min(as_of_ms),
                        devices: change.devices,
                    })
                    .collect(),
                as_of_ms,
            }
        };
        Ok(Response::new(self.0.0.blocking("versions", count).await?))
    }

    async fn count_outcomes(
        &self,
        request: Request<admin::CountOutcomesRequest>,
    ) -> Result<Response<admin::CountOutcomesResponse>, Status> {
        let request = request.into_inner();
        let release = id("release", &request.release, ReleaseId::new)?;
        let published = self.read(request.consistency).await?;
        let (health, now) = (self.0.0.evidence(), Timestamp::from_millis(self.0.0.platform.clock.wall_ms()));
        let of = release.clone();
        let count = move || count_outcomes(published.state.catalog(), &health, &of, request.attribute.as_deref(), now);
        let counted = self.0.0.blocking("outcomes", count).await?;
        let counted = counted.ok_or_else(|| not_found(&ObjectRef::Release(release)))?;
        Ok(Response::new(admin::CountOutcomesResponse {
            outcomes: counted.counts.into_iter().map(outcomes_out).collect(),
            codes: counted.codes.into_iter().map(|(code, count, is_new)| admin::CodeCount { code, count, is_new }).collect(),
        }))
    }

    async fn list_reboots(
        &self,
        _request: Request<admin::ListRebootsRequest>,
    ) -> Result<Response<admin::ListRebootsResponse>, Status> {
        Ok(Response::new(admin::ListRebootsResponse { groups: self.0.0.reboots().await? }))
    }

    async fn set_reboot_slots(
        &self,
        request: Request<admin::SetRebootSlotsRequest>,
    ) -> Result<Response<admin::SetRebootSlotsResponse>, Status> {
        let caller = caller(&request)?;
        let admin::SetRebootSlotsRequest { group, slots } = request.into_inner();
        let action = format!("set reboot slots of group {group} to {slots}");
        self.0.0.audited(&caller, &action, self.0.0.set_reboot_slots(&group, slots)).await?;
        Ok(Response::new(admin::SetRebootSlotsResponse {}))
    }

    async fn release_reboot(
        &self,
        request: Request<admin::ReleaseRebootRequest>,
    ) -> Result<Response<admin::ReleaseRebootResponse>, Status> {
        let caller = caller(&request)?;
        let admin::ReleaseRebootRequest { group, id } = request.into_inner();
        let action = format!("release reboot slot of {id} in group {group}");
        self.0.0.audited(&caller, &action, self.0.0.release_reboot(&group, &id)).await?;
        Ok(Response::new(admin::ReleaseRebootResponse {}))
    }
}

impl Fleets {
    /// A state that is as fresh as the caller asked for, and evidence that is.
    async fn read(&self, consistency: i32) -> Result<Arc<Published>, Refusal> {
        let published = self.0.0.read(consistency).await?;
        if self.0.0.event_log_in_use().is_some() {
            self.0.0.events_read_barrier(consistency).await?;
        }
        Ok(published)
    }

    /// The product that a question is about, in a state that is as fresh as the caller asked for.
    async fn product(&self, product: &str, consistency: i32) -> Result<(Arc<Published>, Product), Refusal> {
        let product = id("product", product, ProductId::new)?;
        let published = self.read(consistency).await?;
        let Some(stored) = published.state.catalog().products().get(&product) else {
            return Err(not_found(&ObjectRef::Product(product)).into());
        };
        let product = stored.body.clone();
        Ok((published, product))
    }
}

fn not_found(object: &ObjectRef) -> AdminCallError {
    AdminCallError::NotFound(object.to_string(), Some(Box::new(codec::reference_out(object))))
}

fn page<'a>(devices: impl Iterator<Item = Scanned<'a>>, size: usize) -> admin::ListKnownDevicesResponse {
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

fn device_out(device: KnownDevice) -> admin::KnownDevice {
    admin::KnownDevice {
        key: device.key.to_string(),
        registered: device.is_registered,
        cohort: device.cohort.as_ref().map(CohortId::to_string).unwrap_or_default(),
        runs: name(device.runs.as_ref()),
        seen_at_ms: device.seen_at.map(Timestamp::as_millis),
        attributes: device.attributes.into_iter().collect(),
        tags: device.tags.into_iter().collect(),
    }
}

fn outcomes_out(counts: OutcomeCounts) -> admin::OutcomeCounts {
    let OutcomeCounts { stage, value, before, offered, downloading, installing, succeeded, failed, rolled_back, silent } = counts;
    let (stage, before) = (stage.unwrap_or_default(), name(before.as_ref()));
    admin::OutcomeCounts { stage, value, before, offered, downloading, installing, succeeded, failed, rolled_back, silent }
}

fn name(release: Option<&ReleaseId>) -> String {
    release.map(ReleaseId::to_string).unwrap_or_default()
}

fn count_out(runs: Option<&ReleaseId>, value: String, devices: u64) -> admin::VersionCount {
    admin::VersionCount { release: name(runs), value, devices }
}
