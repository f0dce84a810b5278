//! Everything about one machine, for support.

use tidegate_eligibility::Membership;
use tidegate_fleet::census::Signs;
use tidegate_fleet::known::{Known, Loaded};
use tidegate_fleet::known_devices::to_known_device;
use tidegate_fleet::{FleetState, LastCheck, Seen, Software, find_devices};
use tidegate_model::{Catalog, DeviceKey, Product, ProductId, Timestamp, version_of};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::CheckRequest;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::id;
use crate::known_devices::{check_out, device_out};
use crate::limits::DEVICE_EVENTS_MAX;

impl Admin {
    /// Describes the devices that have a key or a host name, in one product or in all that the caller sees.
    pub async fn describe_device(
        &self,
        caller: &Caller,
        request: admin::DescribeDeviceRequest,
    ) -> Result<admin::DescribeDeviceResponse> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let published = match &request.product {
            Some(product) => {
                caller.require(Some(product))?;
                node.product(product, request.consistency).await?.0
            }
            None => node.read(request.consistency).await?,
        };
        let name = id("name", &request.name, DeviceKey::new)?;
        let (catalog, fleet_state) = (published.state.catalog(), node.events.evidence());
        let is_wanted =
            |id: &&ProductId| caller.sees(Some(id)) && request.product.as_ref().is_none_or(|wanted| wanted == id.as_str());
        let products = Vec::from_iter(catalog.products().keys().filter(is_wanted));
        let (now, mut devices) = (node.replica.decision_time(), Vec::new());
        for (product, key) in find_devices(catalog, &fleet_state, &products, &name) {
            let found = (&catalog.products()[&product].body, &key);
            devices.push(self.device_view(caller, (catalog, &fleet_state, now), found, request.events as usize).await?);
        }
        node.events.require_loaded()?;
        if devices.is_empty() {
            return Err(RequestError::NotFound(format!("a device with the key or host name {name}"), None));
        }
        Ok(admin::DescribeDeviceResponse { devices })
    }

    /// One device of one product, with its newest `events`. Its decision is made even on a stale state.
    pub async fn device_view(
        &self,
        caller: &Caller,
        (catalog, fleet_state, now): (&Catalog, &FleetState, Timestamp),
        (product, key): (&Product, &DeviceKey),
        events: usize,
    ) -> Result<admin::DeviceView> {
        self.authorize_for(caller, Action::ReadFleet, Some(product.id.as_str()))?;
        let mut view = stored(catalog, fleet_state, product, &Loaded::find(catalog, fleet_state, &product.id, key).known(), now);
        let check = view.last_check.clone().map(|check| CheckRequest { explain: true, ..check });
        let replay = admin::CheckForUpdateRequest { check, at_ms: Some(now.as_millis()), protocol: view.protocol.clone() };
        view.decision = self.check_for_update(caller, replay).await?.decision;
        if events > 0 {
            view.events = self.device_events(caller, &product.id, key, events.min(DEVICE_EVENTS_MAX)).await?;
        }
        Ok(view)
    }
}

/// What the catalog and the fleet state say.
fn stored(
    catalog: &Catalog,
    fleet_state: &FleetState,
    product: &Product,
    known: &Known<'_>,
    now: Timestamp,
) -> admin::DeviceView {
    use admin::SoftwareKind as Kind;
    let mut device = device_out(to_known_device(known, Membership::of(catalog, product).cohort_of(known.record, known)));
    let software = match known.seen.map_or(Software::Unreported, Seen::software) {
        Software::Unreported => Kind::Unreported,
        Software::Nothing => Kind::Nothing,
        Software::Unknown(_) => Kind::Unknown,
        Software::Release(id) => {
            let version = catalog.releases().get(id).and_then(|stored| version_of(catalog, &stored.body));
            device.version = version.map(ToString::to_string).unwrap_or_default();
            Kind::Release
        }
    };
    let last_check = LastCheck::of(catalog, known);
    let source = |(name, value): (&String, &String)| {
        let reported = last_check.attributes.iter().find(|(own, _)| own == name).map(|(_, value)| value.clone());
        let source = match known.record.and_then(|record| record.attribute(name)) {
            Some(recorded) if recorded == value => admin::AttributeSource::Record,
            _ if reported.is_some() => admin::AttributeSource::Report,
            _ => admin::AttributeSource::Server,
        };
        admin::DeviceAttribute {
            name: name.clone(),
            value: value.clone(),
            source: source.into(),
            overridden: reported.filter(|it| it != value),
        }
    };
    admin::DeviceView {
        product: product.id.to_string(),
        software: software.into(),
        may_have: known.seen.iter().flat_map(|seen| fleet_state.may_have(known.key, seen)).map(str::to_owned).collect(),
        condition: Signs::of(product, known.seen).condition(product, now).as_str().to_owned(),
        attributes: device.attributes.iter().map(source).collect(),
        protocol: last_check.report.updater.map(|updater| updater.as_str().to_owned()).unwrap_or_default(),
        last_check: Some(check_out(&product.id, known.key, last_check)),
        device: Some(device),
        last_error: known.seen.and_then(|seen| seen.history.last_error.as_deref()).map(|last| admin::RecordedEvent {
            position: 0,
            taken_in_at_ms: last.ingested_at.as_millis(),
            event: Some(tidegate_events::write_event(last.event.clone())),
        }),
        ..admin::DeviceView::default()
    }
}
