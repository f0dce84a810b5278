//! Normalizes, validates and prioritizes install events, for every transport.

use tidegate_eligibility::spelling::{plain, trimmed};
use tidegate_model::limits::{INSTANT_MS_MAX, INSTANT_MS_MIN, SHED_HEARTBEATS_PERCENT, SHED_REPORTS_PERCENT};
use tidegate_model::{BundleId, Catalog, DeviceKey, Invalid, ProductId, ReleaseId};
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};

use crate::admission;
use crate::limits::{EVENT_TEXT_BYTES_MAX, EVENTS_MAX};

/// The agent has refused an offer because of signatures or its clock. It installed nothing, so this says nothing about the release.
const TRUST_CODES: [&str; 3] = ["METADATA_EXPIRED", "METADATA_INVALID", "UNSIGNED"];
/// Marks the place at which a text was truncated.
const ELLIPSIS: &str = "...";

/// The order in which requests are refused when space runs out, first to last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventPriority {
    /// Only `running` events.
    Heartbeat,
    /// Other events, but no failure report.
    Progress,
    /// At least one failure, rollback, crash or restart.
    Failure,
}

impl EventPriority {
    /// The highest priority among the events. Released agents send their whole queue at once, so their failure reports must carry
    /// the rest.
    #[must_use]
    pub fn of<'a>(events: impl IntoIterator<Item = &'a InstallEvent>) -> Self {
        events.into_iter().map(|event| Self::of_kind(event.kind())).max().unwrap_or(Self::Heartbeat)
    }

    /// How much of a capacity may be in use for a request of this priority to be accepted.
    #[must_use]
    pub fn share_of(self, capacity: u64) -> u64 {
        let percent = match self {
            Self::Heartbeat => SHED_HEARTBEATS_PERCENT,
            Self::Progress => SHED_REPORTS_PERCENT,
            Self::Failure => 100,
        };
        capacity / 100 * percent + capacity % 100 * percent / 100
    }

    fn of_kind(kind: InstallEventKind) -> Self {
        use InstallEventKind as Kind;
        match kind {
            Kind::Running | Kind::Unspecified => Self::Heartbeat,
            Kind::Offered | Kind::Downloading | Kind::Installing | Kind::Rebooting | Kind::Succeeded | Kind::Deferred => {
                Self::Progress
            }
            Kind::Failed | Kind::RolledBackLocally | Kind::Crashed | Kind::Restarted => Self::Failure,
        }
    }
}

/// Normalizes names as an update check does, and truncates long texts. Call it before [`check`]. As in a check, a valid
/// device key stays as it was sent: its bytes determine the device's position, record and token.
///
/// Mostly failures have a code and a log excerpt, so rejecting those would leave the gates with only successes.
pub fn normalize(event: &mut InstallEvent) {
    event.product = plain(&event.product);
    if !DeviceKey::is_valid(&event.device) {
        event.device = plain(&event.device);
    }
    for name in [&mut event.release, &mut event.bundle] {
        *name = name.as_deref().map(plain).filter(|name| !name.is_empty());
    }
    event.code = trimmed(&event.code).to_owned();
    if event.kind() == InstallEventKind::Failed && TRUST_CODES.contains(&event.code.as_str()) {
        event.set_kind(InstallEventKind::Deferred);
    }
    for text in event.version.iter_mut().chain([&mut event.code]).filter(|text| text.len() > EVENT_TEXT_BYTES_MAX) {
        text.replace_range(text.floor_char_boundary(EVENT_TEXT_BYTES_MAX - ELLIPSIS.len()).., ELLIPSIS);
    }
    // The cause of a failure is usually at the end of a log.
    let message = &mut event.message;
    if message.len() > EVENT_TEXT_BYTES_MAX {
        message.replace_range(..message.ceil_char_boundary(message.len() - (EVENT_TEXT_BYTES_MAX - ELLIPSIS.len())), ELLIPSIS);
    }
}

/// Validates the events of one request.
///
/// # Errors
/// The first invalid field, with the index of its event.
pub fn check(events: &[InstallEvent]) -> Result<(), Invalid> {
    if events.is_empty() || events.len() > EVENTS_MAX {
        return Err(Invalid::new("events", events.len().to_string(), format!("must be 1 to {EVENTS_MAX}")));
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
    let named = |field: &'static str| move |invalid: Invalid| invalid.at(field);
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
        Some(known) if !admission::is_known(&known.body, catalog.records().get(&known.body.id, device.as_str())) => {
            Err(invalid("device", &event.device, "must be registered: the product serves no others"))
        }
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure() -> InstallEvent {
        InstallEvent {
            event_id: "e1".to_owned(),
            product: "os".to_owned(),
            device: "d1".to_owned(),
            release: Some("r1".to_owned()),
            kind: InstallEventKind::Failed.into(),
            code: "7".to_owned(),
            ..InstallEvent::default()
        }
    }

    #[test]
    fn names_are_read_as_in_a_check() {
        let mut event = InstallEvent {
            product: " os".to_owned(),
            device: " gera\u{308}t ".to_owned(),
            release: Some("r1\r\n".to_owned()),
            bundle: Some(" ".to_owned()),
            code: "7\n".to_owned(),
            ..failure()
        };
        normalize(&mut event);
        assert_eq!(event, InstallEvent { device: " gera\u{308}t ".to_owned(), ..failure() });
        event.device = "d1\r\n".to_owned();
        normalize(&mut event);
        assert_eq!(event, failure(), "no device has a key with a line break");
    }

    #[test]
    fn long_texts_are_truncated_between_characters() {
        for padding in 500..520 {
            let text = format!("start{}{}end", "x".repeat(padding % 3), "\u{20ac}".repeat(padding / 3));
            let mut event = InstallEvent { code: text.clone(), version: Some(text.clone()), message: text.clone(), ..failure() };
            normalize(&mut event);
            assert!(event.code.starts_with("start") && event.message.ends_with("end"));
            assert_eq!(event.message == text, text.len() <= EVENT_TEXT_BYTES_MAX);
            assert_eq!(check(&[event]), Ok(()), "{} bytes", text.len());
        }
    }
}
