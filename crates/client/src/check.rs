//! Update checks and install events on behalf of devices, through the admin API.

use tidegate_model::Timestamp;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::device_service_client::DeviceServiceClient;
use tidegate_proto::admin::v1::rollout_service_client::RolloutServiceClient;
use tidegate_proto::device::v1 as device;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;
use crate::read::{Consistency, wire};

/// The result of a simulated update check.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    /// The response that the device would receive.
    pub decision: device::CheckResponse,
    /// True if it was decided as of another instant than now.
    pub is_hypothetical: bool,
    /// The instant of the decision.
    pub decided_at: Timestamp,
}

impl Client {
    /// Simulates an update check on the current catalog, as of `at` if given. Writes nothing.
    ///
    /// # Errors
    /// [`Error::Refused`] `INVALID_REQUEST` or `UNKNOWN_PRODUCT`; a negative decision is no error.
    pub async fn check(&self, check: &device::CheckRequest, at: Option<Timestamp>) -> Result<Checked, Error> {
        self.check_as("", check, at).await
    }

    /// The same for a client of another protocol, such as `mender`.
    ///
    /// # Errors
    /// As for [`check`](Self::check).
    pub async fn check_as(&self, protocol: &str, check: &device::CheckRequest, at: Option<Timestamp>) -> Result<Checked, Error> {
        let message = admin::CheckForUpdateRequest {
            check: Some(check.clone()),
            at_ms: at.map(Timestamp::as_millis),
            protocol: protocol.to_owned(),
        };
        let response = self.call(Kind::Read, &message, rpc!(DeviceServiceClient::check_for_update)).await?;
        Ok(Checked {
            decision: response.decision.ok_or_else(|| Error::bad_response("missing field `decision`"))?,
            is_hypothetical: response.hypothetical,
            decided_at: Timestamp::from_millis(response.decided_at_ms),
        })
    }

    /// Submits install events. They are deduplicated by id, so retries are safe. Success means that a
    /// majority has stored them.
    ///
    /// # Errors
    /// [`Error::Refused`] `INVALID_REQUEST` names the first malformed event; none is ingested then.
    pub async fn record_install_events(
        &self,
        events: Vec<device::InstallEvent>,
    ) -> Result<admin::RecordInstallEventResponse, Error> {
        let message = admin::RecordInstallEventRequest { events };
        self.call(Kind::Read, &message, rpc!(DeviceServiceClient::record_install_event)).await
    }

    /// Simulates checks of many devices at many instants (empty: now) on one snapshot. For each instant, the response lists the
    /// distinct decisions, and each device's index into them.
    ///
    /// # Errors
    /// As for [`check`](Self::check), and [`Error::Answer`] if the response does not match the request.
    pub async fn check_fleet(
        &self,
        product: &str,
        devices: &[device::CheckRequest],
        at: &[Timestamp],
        consistency: Consistency,
    ) -> Result<admin::CheckFleetResponse, Error> {
        let message = admin::CheckFleetRequest {
            product: product.to_owned(),
            devices: devices.to_vec(),
            at_ms: at.iter().map(|at| at.as_millis()).collect(),
            consistency: wire(consistency),
        };
        let response = self.call(Kind::Read, &message, rpc!(RolloutServiceClient::check_fleet)).await?;
        let is_complete = |instant: &admin::FleetInstant| {
            instant.answer_of_device.len() == devices.len()
                && instant.answer_of_device.iter().all(|index| (*index as usize) < instant.answers.len())
        };
        if response.instants.len() != at.len().max(1) || !response.instants.iter().all(is_complete) {
            return Err(Error::bad_response("the fleet results do not match the request"));
        }
        Ok(response)
    }
}
