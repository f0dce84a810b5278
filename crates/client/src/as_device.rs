//! Calls of the device API. The client's endpoints must be device ports.

use tidegate_proto::device::v1 as device;
use tidegate_proto::device::v1::device_service_client::DeviceServiceClient;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;

impl Client {
    /// Checks for an update, as a device does.
    ///
    /// # Errors
    /// [`Error::Refused`] `INVALID_REQUEST` or `UNKNOWN_PRODUCT`; a negative decision is no error.
    pub async fn check_as_device(&self, check: &device::CheckRequest) -> Result<device::CheckResponse, Error> {
        self.call(Kind::Read, check, rpc!(DeviceServiceClient::check)).await
    }

    /// Reports install events, as a device does. Events are deduplicated by id, so retries are safe.
    ///
    /// # Errors
    /// [`Error::Refused`] `INVALID_REQUEST` names the first malformed event; none is ingested then.
    pub async fn report_as_device(&self, events: Vec<device::InstallEvent>) -> Result<device::RecordInstallEventResponse, Error> {
        let message = device::RecordInstallEventRequest { events };
        self.call(Kind::Read, &message, rpc!(DeviceServiceClient::record_install_event)).await
    }
}
