//! `events`: what devices reported.
#![allow(clippy::print_stdout, reason = "the data of a tail")]

use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;

use super::export_events;
use crate::cli::Output;
use crate::cli_events::{self, Events};
use crate::exit::{Failure, Outcome};
use crate::output::{map, number, print_documents, print_item, text};
use crate::stdio;
use crate::time::instant;

const COLUMNS: &[(&str, &str)] = &[
    ("position", "position"),
    ("taken in at", "taken_in_at"),
    ("product", "product"),
    ("device", "device"),
    ("release", "release"),
    ("kind", "kind"),
    ("code", "code"),
];

/// Prints events, oldest first.
pub async fn events(client: &Client, output: Output, arguments: &Events) -> Outcome {
    let (lines, after, follow, filter) = match arguments {
        Events::Tail { lines, after, follow, filter } => (lines, after, follow, filter),
        Events::Export(arguments) => return export_events::export(client, arguments).await,
    };
    let filter = read_filter(filter)?;
    let mut at = match after {
        Some(after) => *after,
        None => {
            let newest = client.newest_events(&filter, usize::try_from(*lines).unwrap_or(usize::MAX)).await?;
            show(output, *follow, newest.events);
            newest.next
        }
    };
    if after.is_some() && !follow {
        let mut events = Vec::new();
        loop {
            let page = client.events(Some(at), &filter, 0, Consistency::Linearizable).await?;
            events.extend(page.events);
            if page.next == at {
                break;
            }
            at = page.next;
        }
        show(output, false, events);
    }
    if !follow {
        return Ok(());
    }
    let mut tail = client.tail_events(at, filter);
    loop {
        let events = tokio::select! {
            events = tail.next() => events?,
            () = stdio::closed() => return Ok(()),
        };
        show(output, true, events);
    }
}

/// What the flags ask for.
pub fn read_filter(filter: &cli_events::EventFilter) -> Outcome<EventFilter> {
    let kind = filter.kind.as_deref().map(read_kind).transpose()?.unwrap_or_default();
    let cli_events::EventFilter { product, device, release, .. } = filter;
    Ok(EventFilter { product: product.clone(), device: device.clone(), release: release.clone(), kind: kind.into() })
}

const KIND_PREFIX: &str = "INSTALL_EVENT_KIND_";

fn read_kind(name: &str) -> Outcome<InstallEventKind> {
    let written = format!("{KIND_PREFIX}{}", name.to_ascii_uppercase().replace('-', "_"));
    let kind = InstallEventKind::from_str_name(&written).filter(|kind| *kind != InstallEventKind::Unspecified);
    let rule = "must be offered, downloading, installing, rebooting, succeeded, failed, rolled_back_locally, deferred, running, crashed or restarted";
    kind.ok_or_else(|| Failure::usage(format!("--kind: {name:?} {rule}")))
}

/// A kind as `POST /v1/events` has it.
pub fn kind_name(kind: InstallEventKind) -> String {
    kind.as_str_name().trim_start_matches(KIND_PREFIX).to_ascii_lowercase()
}

/// An event with the fields of `POST /v1/events`, and where it stands.
pub fn view(recorded: RecordedEvent) -> Value {
    let event = recorded.event.unwrap_or_default();
    let kind = kind_name(event.kind());
    let Value::Map(fields) = map([
        ("position", number(Some(recorded.position))),
        ("taken_in_at", instant(recorded.taken_in_at_ms)),
        ("event_id", text(event.event_id)),
        ("product", text(event.product)),
        ("device", text(event.device)),
        ("release", text(event.release.unwrap_or_default())),
        ("bundle", text(event.bundle.unwrap_or_default())),
        ("version", text(event.version.unwrap_or_default())),
        ("kind", text(kind)),
        ("code", text(event.code)),
        ("message", text(event.message)),
        ("run_minutes", number(Some(event.run_minutes.into()).filter(|minutes| *minutes > 0))),
        ("at", event.at_ms.map_or(Value::Null, instant)),
    ]) else {
        return Value::Null;
    };
    // What was not sent is left out.
    Value::Map(fields.into_iter().filter(|(_, value)| !matches!(value, Value::Null)).collect())
}

/// As a whole, or, while more will come, a line for each.
fn show(output: Output, more_will_come: bool, events: Vec<RecordedEvent>) {
    let values: Vec<Value> = events.into_iter().map(view).collect();
    if !more_will_come {
        return print_documents(output, values, COLUMNS);
    }
    for value in values {
        print_item(output, &value, COLUMNS);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_read_as_devices_write_them() {
        assert_eq!(read_kind("failed").unwrap(), InstallEventKind::Failed);
        assert_eq!(read_kind("rolled-back-locally").unwrap(), InstallEventKind::RolledBackLocally);
        for wrong in ["lost", "unspecified", ""] {
            assert!(read_kind(wrong).unwrap_err().to_string().starts_with(&format!("--kind: {wrong:?} must be offered, ")));
        }
    }
}
