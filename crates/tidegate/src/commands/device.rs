//! `device`: registered and known devices, their versions and their history.

use std::collections::BTreeMap;

use tidegate_client::admin::v1::{CountVersionsResponse, EventFilter, KnownDevice, VersionCount};
use tidegate_client::{Client, Consistency, DeviceFilter};
use tidegate_manifest::print::Value;
use tidegate_model::pairs::{self, Pair};
use tidegate_model::{DeviceKey, ObjectKind, Product, ReleaseId, Timestamp};

use super::{forget, objects, simulated_devices};
use crate::cli::device::{Condition, Device};
use crate::cli::{self, Get, Global, Output};
use crate::drawing::{bar, sparkline};
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, print_documents, print_line, text};
use crate::time::instant;
use crate::{flags, lookup, names, time};

const DEVICES_MAX: usize = 1_000_000;
/// Width of charts, in characters.
const WIDTH: usize = 40;

/// Runs a device command.
pub async fn device(global: &Global, client: &Client, command: &Device) -> Outcome {
    let output = global.output;
    match command {
        Device::List { product, condition } => match filter(condition)? {
            Some(filter) => known(client, output, product.as_deref(), &filter).await,
            None => records(client, output, None, product.clone()).await,
        },
        Device::Get { id, product } => records(client, output, Some(id.clone()), product.clone()).await,
        Device::Versions { product, by, days } => versions(client, output, product.as_deref(), by.as_deref(), *days).await,
        Device::Runs { device } => runs(client, output, device).await,
        Device::Forget(arguments) => forget::forget(client, output, arguments).await,
        Device::Simulate(arguments) => simulated_devices::simulate(global, client, output, arguments).await,
        Device::History { device, product, lines } => history(client, output, device, product.as_deref(), *lines).await,
    }
}

async fn records(client: &Client, output: Output, id: Option<String>, product: Option<String>) -> Outcome {
    let get = Get { kind: "device".to_owned(), id, product, consistency: cli::Consistency::Linearizable };
    objects::get(client, output, &get).await
}

/// `None` if no filter flag is set.
fn filter(condition: &Condition) -> Outcome<Option<DeviceFilter>> {
    let Condition { attributes, tags, runs, known } = condition;
    if attributes.is_empty() && tags.is_empty() && runs.is_none() && !known {
        return Ok(None);
    }
    let runs = flags::optional("--runs", runs.as_deref(), ReleaseId::new)?;
    Ok(Some(DeviceFilter { attributes: pairs(attributes)?, tags: tags.clone(), runs }))
}

/// Parses `env=prod,mf=web`.
fn pairs(input: &[String]) -> Outcome<BTreeMap<String, String>> {
    let pairs = input.iter().map(|text| pairs::parse(text)).collect::<Result<Vec<_>, _>>().map_err(Failure::flag("--where"))?;
    let mut found = BTreeMap::new();
    for Pair { name, value, .. } in pairs.into_iter().flatten() {
        if let Some(other) = found.insert(name.clone(), value.clone()).filter(|other| *other != value) {
            return Err(Failure::usage(format!("--where: {name} cannot be both {other:?} and {value:?}")));
        }
    }
    Ok(found)
}

async fn known(client: &Client, output: Output, product: Option<&str>, filter: &DeviceFilter) -> Outcome {
    let product = names::product(client, product).await?;
    let devices = client.known_devices(&product, filter, DEVICES_MAX, Consistency::Linearizable).await?;
    let columns = columns("key, cohort, runs, seen=seen_at, registered, attributes, tags");
    let count = devices.len();
    print_documents(output, devices.into_iter().map(|device| row(device, output)).collect(), &columns);
    if output == Output::Table {
        note(tidegate_planning::plural(count, "device"));
    }
    Ok(())
}

fn row(device: KnownDevice, output: Output) -> Value {
    let attributes = match output {
        Output::Table => Value::List(device.attributes.iter().map(|(name, value)| text(format!("{name}={value}"))).collect()),
        Output::Json | Output::Yaml => {
            Value::Map(device.attributes.into_iter().map(|(name, value)| (name, Value::text(&value))).collect())
        }
    };
    map([
        ("key", text(device.key)),
        ("cohort", text(device.cohort)),
        ("runs", text(device.runs)),
        ("seen_at", device.seen_at_ms.map_or(Value::Null, instant)),
        ("registered", Value::Bool(device.registered)),
        ("attributes", attributes),
        ("tags", Value::List(device.tags.into_iter().map(text).collect())),
    ])
}

/// One row for each product that knows the key.
async fn runs(client: &Client, output: Output, key: &str) -> Outcome {
    let key = DeviceKey::new(key).map_err(Failure::flag("KEY"))?;
    let mut rows = Vec::new();
    for product in lookup::list::<Product>(client, ObjectKind::Product, None).await? {
        let found = lookup::optional(client.known_device(&product.id, &key, Consistency::Linearizable).await)?;
        rows.extend(found.map(|device| {
            map([
                ("product", text(product.id.as_str())),
                ("cohort", text(device.cohort)),
                ("runs", text(device.runs)),
                ("seen_at", device.seen_at_ms.map_or(Value::Null, instant)),
            ])
        }));
    }
    if rows.is_empty() {
        return Err(Failure::Refused(format!("NOT_FOUND: no product knows device {key}; see `tidegate device list --known`")));
    }
    print_documents(output, rows, &columns("product, cohort, runs, seen=seen_at"));
    Ok(())
}

async fn versions(client: &Client, output: Output, product: Option<&str>, by: Option<&str>, days: Option<u16>) -> Outcome {
    let product = names::product(client, product).await?;
    let now = time::now();
    let since = days.map(|days| Timestamp::from_millis(now.as_millis() - i64::from(days) * 86_400_000));
    let counts = client.versions(&product, by, since, Consistency::Linearizable).await?;
    if output != Output::Table {
        print(output, &as_data(&counts), &[]);
        return Ok(());
    }
    chart(&counts, by, since).iter().for_each(print_line);
    Ok(())
}

fn as_data(counts: &CountVersionsResponse) -> Value {
    let count = |count: &VersionCount| {
        map([("release", text(&count.release)), ("value", text(&count.value)), ("devices", number(count.devices))])
    };
    let change = |release: &str, at_ms: i64, devices: u64| {
        map([("release", text(release)), ("at", instant(at_ms)), ("devices", number(devices))])
    };
    map([
        ("as_of", instant(counts.as_of_ms)),
        ("now", Value::List(counts.now.iter().map(count).collect())),
        ("past", Value::List(counts.past.iter().map(|past| change(&past.release, past.at_ms, past.devices)).collect())),
    ])
}

/// A bar per current count and, with `since`, a sparkline per release.
fn chart(counts: &CountVersionsResponse, by: Option<&str>, since: Option<Timestamp>) -> Vec<String> {
    let total: u64 = counts.now.iter().map(|count| count.devices).sum();
    let name = |release: &str| if release.is_empty() { "(not told)".to_owned() } else { release.to_owned() };
    let label = |count: &VersionCount| match by {
        Some(by) if count.value.is_empty() => format!("{}  no {by}", name(&count.release)),
        Some(by) => format!("{}  {by}={}", name(&count.release), count.value),
        None => name(&count.release),
    };
    let labels: Vec<String> = counts.now.iter().map(label).collect();
    let past_names = counts.past.iter().map(|change| name(&change.release));
    let width = labels.iter().cloned().chain(past_names).map(|label| label.chars().count()).max().unwrap_or_default();
    let mut out = Vec::new();
    for (label, count) in labels.iter().zip(&counts.now) {
        let percent = 100.0 * count.devices as f64 / total.max(1) as f64;
        let line = format!("{label:<width$} {:>10} {percent:>5.1} %  {}", count.devices, bar('█', count.devices, total, WIDTH));
        out.push(line.trim_end().to_owned());
    }
    out.push(tidegate_planning::plural(total, "device"));
    let Some(since) = since else { return out };
    out.extend([String::new(), format!("since {since}")]);
    let max = counts.past.iter().map(|change| change.devices).max().unwrap_or_default();
    for changes in counts.past.chunk_by(|a, b| a.release == b.release) {
        let steps: Vec<(i64, u64)> = changes.iter().map(|change| (change.at_ms, change.devices)).collect();
        let chart = sparkline(&steps, (since.as_millis(), counts.as_of_ms), max, WIDTH);
        let last = changes.last().map_or(0, |change| change.devices);
        out.push(format!("{:<width$} {last:>10}          {chart}", name(&changes[0].release)));
    }
    out
}

async fn history(client: &Client, output: Output, key: &str, product: Option<&str>, lines: u32) -> Outcome {
    let product = names::product(client, product).await?;
    let key = DeviceKey::new(key).map_err(Failure::flag("KEY"))?;
    let filter = EventFilter { product: Some(product.to_string()), device: Some(key.to_string()), ..EventFilter::default() };
    let mut page = client.newest_events(&filter, usize::try_from(lines).unwrap_or(usize::MAX)).await?;
    if output == Output::Table {
        // Most updater protocols send no time.
        for recorded in &mut page.events {
            recorded.event.get_or_insert_default().at_ms.get_or_insert(recorded.taken_in_at_ms);
        }
    }
    let device = client.known_device(&product, &key, Consistency::Linearizable).await?;
    let runs = Some(device.runs).filter(|runs| !runs.is_empty());
    let values: Vec<Value> = page.events.into_iter().map(crate::event_format::view).collect();
    if output != Output::Table {
        let value =
            map([("device", text(key.as_str())), ("runs", text(runs.unwrap_or_default())), ("events", Value::List(values))]);
        print(output, &value, &[]);
        return Ok(());
    }
    print_documents(output, values, &columns("at, kind, release, phase, code, message"));
    note(match runs {
        Some(release) => format!("{key} runs {release}"),
        None => format!("{key} has not reported its release"),
    });
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_client::admin::v1::VersionChange;

    use super::*;

    fn read(input: &[&str]) -> Result<Vec<(String, String)>, String> {
        let input: Vec<String> = input.iter().map(|one| (*one).to_owned()).collect();
        pairs(&input).map(|pairs| pairs.into_iter().collect()).map_err(|failure| failure.to_string())
    }

    #[test]
    fn filters_allow_commas_in_values() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(read(&["env=prod,mf=web"]).unwrap(), [pair("env", "prod"), pair("mf", "web")]);
        assert_eq!(read(&["site=Ulm, Nord", "env=prod"]).unwrap(), [pair("env", "prod"), pair("site", "Ulm, Nord")]);
        assert_eq!(read(&["env="]).unwrap(), [pair("env", "")]);
        assert_eq!(read(&["env"]).unwrap_err(), "--where: \"env\" must be NAME=VALUE pairs, e.g. env=prod,region=eu");
        assert_eq!(read(&["env=a,env=b"]).unwrap_err(), "--where: env cannot be both \"a\" and \"b\"");
    }

    #[test]
    fn versions_are_drawn_to_scale() {
        let count = |release: &str, devices| VersionCount { release: release.to_owned(), value: String::new(), devices };
        let change =
            |release: &str, hour: i64, devices| VersionChange { release: release.to_owned(), at_ms: hour * 3_600_000, devices };
        let counts = CountVersionsResponse {
            now: vec![count("", 10), count("r2", 30)],
            past: vec![change("", 0, 40), change("", 20, 10), change("r2", 20, 30)],
            as_of_ms: 40 * 3_600_000,
        };
        let since = Timestamp::from_millis(0);
        let expected = format!(
            "(not told)         10  25.0 %  {}\nr2                 30  75.0 %  {}\n40 devices\n\nsince {since}\n(not told)         10          {}{}\nr2                 30          {}{}\n",
            "█".repeat(10),
            "█".repeat(30),
            "█".repeat(19),
            "▂".repeat(21),
            " ".repeat(19),
            "▆".repeat(21)
        );
        assert_eq!(chart(&counts, None, Some(since)), expected.lines().collect::<Vec<_>>());
    }
}
