//! Fleet inventory, usage, erasure and reboot coordination.

use std::collections::BTreeMap;

use tidegate_model::{DeviceKey, ProductId, ReleaseId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::fleet_service_client::FleetServiceClient;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;
use crate::limits;
use crate::read::{Consistency, wire};

/// Conditions on a device; all must match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceFilter {
    /// Required attribute values. `cohort` matches the device's cohort.
    pub attributes: BTreeMap<String, String>,
    /// Required tags.
    pub tags: Vec<String>,
    /// The installed release.
    pub runs: Option<ReleaseId>,
    /// Its condition, such as `unhealthy`.
    pub condition: Option<String>,
}

impl Client {
    /// Known devices of a product, registered or seen, in the order of their keys; at most `devices_max`.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such product.
    pub async fn known_devices(
        &self,
        product: &ProductId,
        filter: &DeviceFilter,
        devices_max: usize,
        consistency: Consistency,
    ) -> Result<Vec<admin::KnownDevice>, Error> {
        let mut message = admin::ListKnownDevicesRequest {
            product: product.to_string(),
            attributes: filter.attributes.clone(),
            tags: filter.tags.clone(),
            runs: filter.runs.as_ref().map(ToString::to_string),
            page_size: limits::PAGE_OBJECTS.min(u32::try_from(devices_max).unwrap_or(u32::MAX)),
            page_token: String::new(),
            condition: filter.condition.clone(),
            consistency: wire(consistency),
        };
        let mut devices = Vec::new();
        while devices.len() < devices_max {
            let page = self.call(Kind::Read, &message, rpc!(FleetServiceClient::list_known_devices)).await?;
            devices.extend(page.devices);
            if page.next_page_token.is_empty() {
                break;
            }
            message.page_token = page.next_page_token;
        }
        devices.truncate(devices_max);
        Ok(devices)
    }

    /// One known device.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such product, or nothing is known of the device.
    pub async fn known_device(
        &self,
        product: &ProductId,
        key: &DeviceKey,
        consistency: Consistency,
    ) -> Result<admin::KnownDevice, Error> {
        let message =
            admin::GetKnownDeviceRequest { product: product.to_string(), key: key.to_string(), consistency: wire(consistency) };
        let response = self.call(Kind::Read, &message, rpc!(FleetServiceClient::get_known_device)).await?;
        response.device.ok_or_else(|| Error::bad_response("missing field `device`"))
    }

    /// Describes the devices that have a key or a host name, in one product or in all, with their newest `events`.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is none.
    pub async fn describe_device(&self, name: &str, product: Option<&str>, events: u32) -> Result<Vec<admin::DeviceView>, Error> {
        let (name, product, consistency) = (name.to_owned(), product.map(str::to_owned), wire(Consistency::Linearizable));
        let message = admin::DescribeDeviceRequest { name, product, events, consistency };
        Ok(self.call(Kind::Read, &message, rpc!(FleetServiceClient::describe_device)).await?.devices)
    }

    /// What the devices of each cohort and environment run, and what needs attention.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such product.
    pub async fn fleet_status(
        &self,
        product: &ProductId,
        consistency: Consistency,
    ) -> Result<admin::GetFleetStatusResponse, Error> {
        let message = admin::GetFleetStatusRequest { product: product.to_string(), consistency: wire(consistency) };
        self.call(Kind::Read, &message, rpc!(FleetServiceClient::get_fleet_status)).await
    }

    /// Counts devices by their version or an attribute, in groups.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such product, or `INVALID_REQUEST` if the report has too many rows.
    pub async fn fleet_report(&self, request: &admin::GetFleetReportRequest) -> Result<admin::GetFleetReportResponse, Error> {
        self.call(Kind::Read, request, rpc!(FleetServiceClient::get_fleet_report)).await
    }

    /// Counts devices by installed release, optionally grouped by `attribute`, with the history from `since`.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such product.
    pub async fn versions(
        &self,
        product: &ProductId,
        attribute: Option<&str>,
        since: Option<Timestamp>,
        consistency: Consistency,
    ) -> Result<admin::CountVersionsResponse, Error> {
        let message = admin::CountVersionsRequest {
            product: product.to_string(),
            attribute: attribute.map(str::to_owned),
            since_ms: since.map(Timestamp::as_millis),
            consistency: wire(consistency),
        };
        self.call(Kind::Read, &message, rpc!(FleetServiceClient::count_versions)).await
    }

    /// Counts the install outcomes of a release, optionally grouped by `attribute`.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such release.
    pub async fn outcomes(
        &self,
        release: &ReleaseId,
        attribute: Option<&str>,
        consistency: Consistency,
    ) -> Result<admin::CountOutcomesResponse, Error> {
        let message = admin::CountOutcomesRequest {
            release: release.to_string(),
            attribute: attribute.map(str::to_owned),
            consistency: wire(consistency),
        };
        self.call(Kind::Read, &message, rpc!(FleetServiceClient::count_outcomes)).await
    }

    /// The fleet state of each product against its limits. [`Client::cluster_update_settings`] changes the limits.
    pub async fn fleet_usage(&self, consistency: Consistency) -> Result<admin::GetFleetUsageResponse, Error> {
        let message = admin::GetFleetUsageRequest { consistency: wire(consistency) };
        self.call(Kind::Read, &message, rpc!(FleetServiceClient::get_fleet_usage)).await
    }

    /// Erases up to 1,000 devices, and returns what was found of each. With `decommission`, each keeps an empty, decommissioned
    /// record. Idempotent: after an error, call it again.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND` if there is no such product.
    pub async fn forget_devices(
        &self,
        product: &ProductId,
        keys: &[DeviceKey],
        decommission: bool,
    ) -> Result<Vec<admin::ForgottenDevice>, Error> {
        let keys = keys.iter().map(ToString::to_string).collect();
        let message = admin::ForgetDevicesRequest { product: product.to_string(), keys, decommission };
        Ok(self.call(Kind::Read, &message, rpc!(FleetServiceClient::forget_devices)).await?.devices)
    }

    /// Lists reboot groups and the machines that hold a slot.
    ///
    /// # Errors
    /// [`Error::Refused`] if the caller may not read them, or no node answers.
    pub async fn reboots(&self) -> Result<Vec<admin::RebootGroup>, Error> {
        let message = admin::ListRebootsRequest {};
        let call = self.call(Kind::Read, &message, rpc!(FleetServiceClient::list_reboots));
        Ok(call.await?.groups)
    }

    /// Sets how many machines of a group may reboot at once. Idempotent.
    ///
    /// # Errors
    /// [`Error::Refused`] with the invalid field.
    pub async fn set_reboot_slots(&self, group: &str, slots: u32) -> Result<(), Error> {
        let message = admin::SetRebootSlotsRequest { group: group.to_owned(), slots };
        self.call(Kind::Read, &message, rpc!(FleetServiceClient::set_reboot_slots)).await?;
        Ok(())
    }

    /// Releases a machine's reboot slot.
    ///
    /// # Errors
    /// [`Error::Refused`] if it has none.
    pub async fn release_reboot(&self, group: &str, id: &str) -> Result<(), Error> {
        let message = admin::ReleaseRebootRequest { group: group.to_owned(), id: id.to_owned() };
        self.call(Kind::Once, &message, rpc!(FleetServiceClient::release_reboot)).await?;
        Ok(())
    }
}
