//! `device get`: one machine in all its products.

use tidegate_client::Client;
use tidegate_client::admin::v1::{AttributeSource, DeviceAttribute, DeviceView, KnownDevice, RecordedEvent, SoftwareKind};
use tidegate_manifest::print::Value;
use tidegate_model::Timestamp;

use super::check::explanation;
use crate::cli::Output;
use crate::event_format;
use crate::exit::Outcome;
use crate::output::{columns, map, print_documents, print_line, text};
use crate::time::instant;

/// Without `--product`, `PRODUCT/KEY` names one too, unless a device has that whole key.
pub async fn get(client: &Client, output: Output, name: &str, product: Option<&str>, events: u32) -> Outcome {
    let views = match (client.describe_device(name, product, events).await, name.split_once('/')) {
        (Err(error), Some((product_part, key)))
            if product.is_none() && ["NOT_FOUND", "INVALID_REQUEST"].contains(&error.code()) =>
        {
            client.describe_device(key, Some(product_part), events).await.map_err(|_| error)?
        }
        (views, _) => views?,
    };
    if output != Output::Table {
        print_documents(output, views.into_iter().map(as_data).collect(), &[]);
        return Ok(());
    }
    for (index, view) in views.into_iter().enumerate() {
        if index > 0 {
            print_line("");
        }
        show(view);
    }
    Ok(())
}

fn show(view: DeviceView) {
    let device = view.device.clone().unwrap_or_default();
    let line = |label: &str, value: String| print_line(format!("  {label:<11} {value}"));
    print_line(format!("{} in {}: {}", device.key, view.product, view.condition));
    line("runs", runs(view.software(), &device));
    if !view.may_have.is_empty() {
        line("may have", view.may_have.join(", "));
    }
    line("cohort", if device.cohort.is_empty() { "none".to_owned() } else { device.cohort });
    let protocol = if view.protocol.is_empty() { String::new() } else { format!(", by {}", view.protocol) };
    line(
        "last seen",
        device.seen_at_ms.map_or_else(|| "never".to_owned(), |at| format!("{}{protocol}", Timestamp::from_millis(at))),
    );
    if !device.tags.is_empty() {
        line("tags", device.tags.join(", "));
    }
    if let Some(RecordedEvent { taken_in_at_ms, event: Some(event), .. }) = &view.last_error {
        let parts = [&event.kind().name(), event.release.as_deref().unwrap_or_default(), &event.code, &event.message];
        let what = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(": ");
        line("last error", format!("{} {what}", Timestamp::from_millis(*taken_in_at_ms)));
    }
    if let Some(decision) = &view.decision {
        let target = decision.target_release.as_ref().or(decision.target_bundle.as_ref()).filter(|_| decision.eligible);
        line("next check", format!("{} ({})", target.map_or("no update", String::as_str), decision.reason));
        explanation(decision).into_iter().for_each(|sentence| line("", sentence));
    }
    if !view.attributes.is_empty() {
        print_line("");
        let shown = columns("attribute=name, value, source, overridden report=overridden");
        print_documents(Output::Table, view.attributes.iter().map(attribute).collect(), &shown);
    }
    if !view.events.is_empty() {
        print_line("");
        let dated = view.events.into_iter().map(|mut recorded| {
            // Most updater protocols send no time.
            recorded.event.get_or_insert_default().at_ms.get_or_insert(recorded.taken_in_at_ms);
            event_format::view(recorded)
        });
        print_documents(Output::Table, dated.collect(), &columns("at, kind, release, phase, code, message"));
    }
}

fn runs(software: SoftwareKind, KnownDevice { runs, version, .. }: &KnownDevice) -> String {
    match software {
        SoftwareKind::Release if version.is_empty() => runs.clone(),
        SoftwareKind::Release => format!("{version} ({runs})"),
        SoftwareKind::Unknown => format!("{version}, which was not released here"),
        SoftwareKind::Nothing => "nothing".to_owned(),
        SoftwareKind::Unreported | SoftwareKind::Unspecified => "not reported".to_owned(),
    }
}

fn attribute(attribute: &DeviceAttribute) -> Value {
    let source = match attribute.source() {
        AttributeSource::Record => "record",
        AttributeSource::Report => "report",
        AttributeSource::Server | AttributeSource::Unspecified => "server",
    };
    map([
        ("name", text(&attribute.name)),
        ("value", Value::text(&attribute.value)),
        ("source", text(source)),
        ("overridden", text(attribute.overridden.as_deref().unwrap_or_default())),
    ])
}

fn as_data(view: DeviceView) -> Value {
    let software = view.software().as_str_name().trim_start_matches("SOFTWARE_KIND_").to_lowercase();
    let (device, decision) = (view.device.unwrap_or_default(), view.decision.unwrap_or_default());
    let next_check = [
        ("eligible", Value::Bool(decision.eligible)),
        ("reason", text(&decision.reason)),
        ("target_release", text(decision.target_release.unwrap_or_default())),
        ("next_eligible_at", decision.next_eligible_at_ms.map_or(Value::Null, instant)),
    ];
    map([
        ("product", text(view.product)),
        ("device", text(device.key)),
        ("condition", text(view.condition)),
        ("software", text(software)),
        ("runs", text(device.runs)),
        ("version", text(device.version)),
        ("may_have", Value::List(view.may_have.into_iter().map(text).collect())),
        ("cohort", text(device.cohort)),
        ("registered", Value::Bool(device.registered)),
        ("seen_at", device.seen_at_ms.map_or(Value::Null, instant)),
        ("protocol", text(view.protocol)),
        ("attributes", Value::List(view.attributes.iter().map(attribute).collect())),
        ("tags", Value::List(device.tags.into_iter().map(text).collect())),
        ("next_check", map(next_check)),
        ("last_error", view.last_error.map_or(Value::Null, event_format::view)),
        ("events", Value::List(view.events.into_iter().map(event_format::view).collect())),
    ])
}
