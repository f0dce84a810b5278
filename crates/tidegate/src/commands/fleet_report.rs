//! `device versions`: devices by their version or an attribute, adoption over time, and failures by code.

use tidegate_client::Client;
use tidegate_client::admin::v1::{FailureCount, FleetShare, GetFleetReportRequest, GetFleetReportResponse, VersionChange};
use tidegate_manifest::print::Value;
use tidegate_model::Timestamp;
use tidegate_planning::plural;
use tidegate_planning::report::{self, percent};

use super::device::pairs;
use crate::cli::Output;
use crate::cli::device::Versions;
use crate::drawing::{bar, sparkline};
use crate::exit::Outcome;
use crate::output::{columns, map, number, print, print_documents, print_line, print_text, text};
use crate::time::instant;
use crate::{names, time};

/// Width of charts, in characters.
const WIDTH: usize = 40;
const UNREPORTED: &str = "(not reported)";

pub async fn versions(client: &Client, output: Output, arguments: &Versions) -> Outcome {
    let Versions { product, of, by, attributes, condition, days, failures, csv } = arguments;
    let request = GetFleetReportRequest {
        product: names::product(client, product.as_deref()).await?.to_string(),
        of: of.clone(),
        by: by.iter().map(|name| name.trim().to_owned()).collect(),
        attributes: pairs(attributes)?,
        condition: condition.clone(),
        since_ms: days.map(|days| time::now().as_millis() - i64::from(days) * 86_400_000),
        ..GetFleetReportRequest::default()
    };
    let counted = client.fleet_report(&request).await?;
    if *csv {
        let part = if *failures { report::Part::Failures } else { days.map_or(report::Part::Shares, |_| report::Part::Adoption) };
        let records = report::records(&request, &counted, part);
        print_text(&tidegate_platform::csv::document(&records));
    } else if output != Output::Table {
        print(output, &as_data(&request, &counted), &[]);
    } else if *failures {
        print_documents(output, counted.failures.iter().map(failure).collect(), &columns("release, measure, code, count"));
    } else {
        chart(&request, &counted).iter().for_each(print_line);
    }
    Ok(())
}

fn failure(row: &FailureCount) -> Value {
    let measure = text(report::measure(row));
    map([("release", text(&row.release)), ("measure", measure), ("code", text(&row.code)), ("count", number(row.count))])
}

fn as_data(request: &GetFleetReportRequest, counted: &GetFleetReportResponse) -> Value {
    let share = |share: &FleetShare| {
        map([
            ("release", text(&share.release)),
            (if request.of.is_some() { "of" } else { "version" }, text(&share.value)),
            ("value", text(share.group.join(","))),
            ("group", map(request.by.iter().map(String::as_str).zip(share.group.iter().map(text)))),
            ("devices", number(share.devices)),
            ("group_devices", number(share.group_devices)),
            ("percent", Value::Number(percent(share))),
        ])
    };
    let change = |VersionChange { release, at_ms, devices }: &VersionChange| {
        map([("release", text(release)), ("at", instant(*at_ms)), ("devices", number(*devices))])
    };
    map([
        ("as_of", instant(counted.as_of_ms)),
        ("now", Value::List(counted.shares.iter().map(share).collect())),
        ("past", Value::List(counted.past.iter().map(change).collect())),
        ("failures", Value::List(counted.failures.iter().map(failure).collect())),
    ])
}

/// A bar for each share of its group, and a sparkline for each release of the past.
fn chart(request: &GetFleetReportRequest, counted: &GetFleetReportResponse) -> Vec<String> {
    let pair = |name: &str, value: &str| if value.is_empty() { format!("no {name}") } else { format!("{name}={value}") };
    let label = |share: &FleetShare| {
        let own = match (&request.of, share.release.as_str(), share.value.as_str()) {
            (Some(name), _, value) => pair(name, value),
            (None, "", "") => UNREPORTED.to_owned(),
            (None, "", version) => format!("{version} (not released)"),
            (None, release, _) => release.to_owned(),
        };
        request.by.iter().zip(&share.group).fold(own, |label, (name, value)| format!("{label}  {}", pair(name, value)))
    };
    let name = |release: &str| if release.is_empty() { "(no release)".to_owned() } else { release.to_owned() };
    let labels = Vec::from_iter(counted.shares.iter().map(label));
    let past_names = counted.past.iter().map(|change| name(&change.release));
    let width = labels.iter().cloned().chain(past_names).map(|label| label.chars().count()).max().unwrap_or_default();
    let mut out = Vec::new();
    for (label, share) in labels.iter().zip(&counted.shares) {
        let drawn = bar('█', share.devices, share.group_devices, WIDTH);
        out.push(format!("{label:<width$} {:>10} {:>5} %  {drawn}", share.devices, percent(share)).trim_end().to_owned());
    }
    out.push(plural(counted.shares.iter().map(|share| share.devices).sum::<u64>(), "device"));
    let Some(since_ms) = request.since_ms else { return out };
    out.extend([String::new(), format!("since {}", Timestamp::from_millis(since_ms))]);
    let max = counted.past.iter().map(|change| change.devices).max().unwrap_or_default();
    for changes in counted.past.chunk_by(|one, other| one.release == other.release) {
        let steps = Vec::from_iter(changes.iter().map(|change| (change.at_ms, change.devices)));
        let (chart, last) =
            (sparkline(&steps, (since_ms, counted.as_of_ms), max, WIDTH), changes.last().map_or(0, |it| it.devices));
        out.push(format!("{:<width$} {last:>10}          {chart}", name(&changes[0].release)));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_drawn_to_scale() {
        let share =
            |release: &str, devices| FleetShare { release: release.to_owned(), devices, group_devices: 40, ..Default::default() };
        let change =
            |release: &str, hour: i64, devices| VersionChange { release: release.to_owned(), at_ms: hour * 3_600_000, devices };
        let counted = GetFleetReportResponse {
            shares: vec![share("", 10), share("r2", 30)],
            past: vec![change("", 0, 40), change("", 20, 10), change("r2", 20, 30)],
            as_of_ms: 40 * 3_600_000,
            failures: Vec::new(),
        };
        let expected = [
            format!("(not reported)         10  25.0 %  {}", "█".repeat(10)),
            format!("r2                     30  75.0 %  {}", "█".repeat(30)),
            "40 devices".to_owned(),
            String::new(),
            format!("since {}", Timestamp::from_millis(0)),
            format!("(no release)           10          {}{}", "█".repeat(19), "▂".repeat(21)),
            format!("r2                     30          {}{}", " ".repeat(19), "▆".repeat(21)),
        ];
        assert_eq!(chart(&GetFleetReportRequest { since_ms: Some(0), ..Default::default() }, &counted), expected);
    }
}
