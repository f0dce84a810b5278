//! The replicated state of one device, for hawkBit and Mender clients.

use prost::Message as _;
use tidegate_check::Offer;
use tidegate_dialects::ddi::action::{self, CurrentOffer};
use tidegate_dialects::ddi::{DdiAction, DdiDevice};
use tidegate_model::{BundleId, DeviceKey, Product, ProductId};
use tidegate_proto::device::v1::{FailurePhase, InstallEvent, InstallEventKind};

use super::{ProtocolHandler, event_id};
use crate::device_state::{DeviceStateView, ReadConsistency, RegisterWrite};
use crate::problem::Refusal;
use crate::source::EventLogError;

/// Compare-and-set attempts per request; then 429.
pub(super) const ATTEMPTS_MAX: usize = 8;
/// Both kinds of client retry after a 429.
pub(super) const BUSY: Refusal = Refusal::TooManyEvents { retry_after_s: 1 };

/// An event about an action. `protocol` begins its ID. That includes the bundle, because the actions of a forgotten device begin at 1 again.
pub(super) fn event(
    protocol: &str,
    (product, key): (&str, &str),
    action: &DdiAction,
    kind: InstallEventKind,
    message: &str,
) -> InstallEvent {
    let text = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    InstallEvent {
        event_id: event_id(protocol, &[product, key, &action.id.to_string(), &action.bundle, kind.as_str_name()]),
        product: product.to_owned(),
        device: key.to_owned(),
        release: text(&action.release),
        bundle: text(&action.bundle).filter(|_| action.release.is_empty()),
        kind: kind.into(),
        code: if kind == InstallEventKind::Failed { protocol.to_owned() } else { String::new() },
        phase: if kind == InstallEventKind::Failed { action::failure_phase(action).into() } else { 0 },
        message: message.to_owned(),
        ..InstallEvent::default()
    }
}

/// An offer, with whether the device's earlier failure keeps it from becoming an action.
pub(super) fn current_offer<'o>(
    state: &dyn DeviceStateView,
    (product, key, device): (&Product, &DeviceKey, &DdiDevice),
    offer: &'o Offer<'o>,
) -> CurrentOffer<'o> {
    let is_recorded = || BundleId::new(offer.bundle()).is_ok_and(|bundle| state.blocks_retry(&product.id, key, &bundle));
    // Attempts are not tracked for overrides, so their failures are never cleared, and their downloads have no backoff.
    let blocks =
        |failed: &DdiAction| if offer.release().is_some() { is_recorded() } else { failed.phase() != FailurePhase::Download };
    let has_failed = action::failed(device).is_some_and(blocks);
    CurrentOffer { offer, needs_consent: false, has_failed, is_retried: product.retry.is_some() }
}

/// The stored state of a device.
pub(super) struct Encoded {
    pub(super) revision: u64,
    value: bytes::Bytes,
}

impl Encoded {
    /// Fields of newer builds are ignored.
    pub(super) fn decode(&self) -> Result<DdiDevice, Refusal> {
        DdiDevice::decode(&self.value[..]).map_err(|_| BUSY)
    }

    /// Whether it equals `device`. Most requests change nothing, and encoding is cheaper than keeping a decoded copy.
    pub(super) fn is(&self, device: &DdiDevice) -> bool {
        device.encode_to_vec() == self.value || self.decode().is_ok_and(|stored| stored == *device)
    }
}

pub(super) struct Register<'r, 's> {
    handler: &'r ProtocolHandler<'s>,
    key: String,
    /// The product does not serve the device.
    is_unknown: bool,
}

impl<'r, 's> Register<'r, 's> {
    pub(super) fn new(handler: &'r ProtocolHandler<'s>, product: &ProductId, device: &DeviceKey, is_unknown: bool) -> Self {
        Self { handler, key: ["ddi/", product.as_str(), "/", device.as_str()].concat(), is_unknown }
    }

    pub(super) async fn load(&self, consistency: ReadConsistency) -> Result<(u64, DdiDevice, Box<dyn DeviceStateView>), Refusal> {
        let (stored, state) = self.load_encoded(consistency).await?;
        Ok((stored.revision, stored.decode()?, state))
    }

    pub(super) async fn load_encoded(
        &self,
        consistency: ReadConsistency,
    ) -> Result<(Encoded, Box<dyn DeviceStateView>), Refusal> {
        let state = self.handler.checks.source().device_state(consistency).await.ok_or(BUSY)?;
        let (revision, value) = state.register(&self.key).ok_or(BUSY)?;
        Ok((Encoded { revision, value }, state))
    }

    pub(super) async fn write(&self, expected_revision: u64, device: &DdiDevice) -> Result<bool, Refusal> {
        // An unknown device gets no register. Its first poll after a registration asks for `configData` again.
        if self.is_unknown && expected_revision == 0 {
            return Ok(true);
        }
        let write = RegisterWrite { key: self.key.clone(), expected_revision, value: device.encode_to_vec().into() };
        self.handler.checks.source().write_register(write).await.map_err(|error| match error {
            EventLogError::QuotaFull { product } => self.handler.events.quota_full(product),
            EventLogError::Invalid { .. } | EventLogError::Busy | EventLogError::Unavailable | EventLogError::Unsupported => BUSY,
        })
    }

    /// Updates the device's state with compare-and-set, and returns the last result of `work`.
    pub(super) async fn change<T>(&self, work: impl Fn(&mut DdiDevice) -> T) -> Result<T, Refusal> {
        let mut consistency = ReadConsistency::Recent;
        for _ in 0..ATTEMPTS_MAX {
            let (stored, _) = self.load_encoded(consistency).await?;
            let mut device = stored.decode()?;
            let done = work(&mut device);
            if stored.is(&device) || self.write(stored.revision, &device).await? {
                return Ok(done);
            }
            consistency = ReadConsistency::Linearizable;
        }
        Err(BUSY)
    }
}
