//! `events`: reads install events.

use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;
use tidegate_model::{ObjectRef, Product, ProductId};

use super::export_events;
use crate::cli::Output;
use crate::cli::{self, events::Events};
use crate::event_format::view;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, note, print_documents, print_item};
use crate::{lookup, stdio};

const COLUMNS: &str = "position, taken_in_at, product, device, release, kind, code";

/// Prints events, oldest first.
pub async fn events(client: &Client, output: Output, arguments: &Events) -> Outcome {
    let (lines, after, follow, filter) = match arguments {
        Events::Tail { lines, after, follow, filter } => (lines, after, follow, filter),
        Events::Export(arguments) => return export_events::export(client, arguments, parse_filter(&arguments.filter)?).await,
    };
    let filter = parse_filter(filter)?;
    let at = match after {
        Some(after) if *follow => *after,
        Some(after) => return read_all(client, Some(*after), &filter).await.map(|events| show(output, false, events)),
        None => {
            let newest = client.newest_events(&filter, usize::try_from(*lines).unwrap_or(usize::MAX)).await?;
            if let Some(Ok(product)) = filter.product.as_deref().map(ProductId::new).filter(|_| newest.events.is_empty())
                && let Ok(None) = lookup::find::<Product>(client, &ObjectRef::Product(product.clone())).await
            {
                note(format!("warning: product {product} does not exist"));
            }
            show(output, *follow, newest.events);
            newest.next
        }
    };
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

/// All events after a position, or from the oldest retained one.
async fn read_all(client: &Client, mut after: Option<u64>, filter: &EventFilter) -> Outcome<Vec<RecordedEvent>> {
    let mut events = Vec::new();
    loop {
        let page = client.events(after, filter, 0, Consistency::Linearizable).await?;
        events.extend(page.events);
        if after.replace(page.next) == Some(page.next) {
            return Ok(events);
        }
    }
}

fn parse_filter(filter: &cli::events::EventFilter) -> Outcome<EventFilter> {
    let kind = filter.kind.as_deref().map(parse_kind).transpose()?.unwrap_or_default();
    let cli::events::EventFilter { product, device, release, .. } = filter;
    Ok(EventFilter { product: product.clone(), device: device.clone(), release: release.clone(), kind: kind.into() })
}

fn parse_kind(name: &str) -> Outcome<InstallEventKind> {
    InstallEventKind::from_name(name).ok_or_else(|| Failure::usage(format!("--kind: {name:?} {}", InstallEventKind::RULE)))
}

/// Prints one table or list, or one item per event when following.
fn show(output: Output, is_following: bool, events: Vec<RecordedEvent>) {
    let values: Vec<Value> = events.into_iter().map(view).collect();
    if !is_following {
        return print_documents(output, values, &columns(COLUMNS));
    }
    for value in values {
        print_item(output, &value, &columns(COLUMNS));
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_read_as_devices_write_them() {
        assert_eq!(parse_kind("failed").unwrap(), InstallEventKind::Failed);
        assert_eq!(parse_kind("rolled-back-locally").unwrap(), InstallEventKind::RolledBackLocally);
        for wrong in ["lost", "unspecified", ""] {
            assert!(parse_kind(wrong).unwrap_err().to_string().starts_with(&format!("--kind: {wrong:?} must be offered, ")));
        }
    }
}
