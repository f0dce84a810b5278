//! Validates install events, for every transport.

use tidegate_model::limits::{INSTANT_MS_MAX, INSTANT_MS_MIN};
use tidegate_model::{BundleId, Catalog, DeviceKey, Invalid, ProductId, ReleaseId};
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};

use crate::limits::{EVENT_TEXT_BYTES_MAX, EVENTS_MAX};

/// Validates the events of one request.
///
/// # Errors
/// The first invalid field, with the index of its event.
pub fn check(events: &[InstallEvent]) -> Result<(), Invalid> {
    if events.is_empty() || events.len() > EVENTS_MAX {
        return Err(Invalid {
            field: "events".to_owned(),
            value: events.len().to_string(),
            rule: format!("must be 1 to {EVENTS_MAX}"),
        });
    }
    events.iter().enumerate().try_for_each(|(number, event)| at_index(number, check_one(event)))
}

/// Checks that each event names a product, and a device that it serves. [`admit`](crate::admission::admit) checks the tokens.
///
/// # Errors
/// The first event with an unknown product or device.
pub fn check_senders(catalog: &Catalog, events: &[InstallEvent]) -> Result<(), Invalid> {
    events.iter().enumerate().try_for_each(|(number, event)| at_index(number, check_sender(catalog, event)))
}

fn at_index(number: usize, result: Result<(), Invalid>) -> Result<(), Invalid> {
    result.map_err(|invalid| Invalid { field: format!("events[{number}].{}", invalid.field), ..invalid })
}

fn invalid(field: &str, value: impl Into<String>, rule: impl Into<String>) -> Invalid {
    Invalid { field: field.to_owned(), value: value.into(), rule: rule.into() }
}

fn check_one(event: &InstallEvent) -> Result<(), Invalid> {
    let texts = [("event_id", &event.event_id), ("code", &event.code), ("message", &event.message)];
    let version = event.version.iter().map(|version| ("version", version));
    for (field, text) in texts.into_iter().chain(version) {
        if text.len() > EVENT_TEXT_BYTES_MAX {
            let rule = format!("must be at most {EVENT_TEXT_BYTES_MAX} bytes");
            return Err(invalid(field, format!("{} bytes", text.len()), rule));
        }
    }
    if event.event_id.is_empty() {
        return Err(invalid("event_id", "", "must be set"));
    }
    if event.release.is_none() && event.bundle.is_none() {
        return Err(invalid("release", "", "release or bundle must be set"));
    }
    if let Some(at) = event.at_ms.filter(|at| !(INSTANT_MS_MIN..=INSTANT_MS_MAX).contains(at)) {
        return Err(invalid("at_ms", at.to_string(), "must be in the years 1 to 9999"));
    }
    let named = |field: &'static str| move |invalid: Invalid| Invalid { field: field.to_owned(), ..invalid };
    ProductId::new(&event.product).map_err(named("product"))?;
    DeviceKey::new(&event.device).map_err(named("device"))?;
    event.release.as_deref().map(ReleaseId::new).transpose().map_err(named("release"))?;
    event.bundle.as_deref().map(BundleId::new).transpose().map_err(named("bundle"))?;
    match InstallEventKind::try_from(event.kind) {
        Ok(InstallEventKind::Unspecified) | Err(_) => Err(invalid("kind", event.kind.to_string(), "must be a kind of event")),
        Ok(_) => Ok(()),
    }
}

fn check_sender(catalog: &Catalog, event: &InstallEvent) -> Result<(), Invalid> {
    let (product, device) = (ProductId::new(&event.product)?, DeviceKey::new(&event.device)?);
    match catalog.products().get(&product) {
        None => Err(invalid("product", &event.product, "must be the id of a product")),
        Some(known) if !known.body.allow_unregistered && !catalog.devices().contains_key(&(product, device)) => {
            Err(invalid("device", &event.device, "must be registered: the product serves no others"))
        }
        Some(_) => Ok(()),
    }
}
