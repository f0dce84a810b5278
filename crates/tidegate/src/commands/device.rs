//! `device`: records, known devices, what they run and what became of them.

use std::collections::BTreeMap;

use tidegate_client::admin::v1::{CountVersionsResponse, EventFilter, KnownDevice, VersionCount};
use tidegate_client::{Client, Consistency, DeviceFilter};
use tidegate_manifest::print::Value;
use tidegate_model::{DeviceKey, ReleaseId, Timestamp};
use tidegate_platform::Platform;

use super::{events, objects, simulated_devices};
use crate::cli::{self, Get, Global, Output};
use crate::cli_device::{Condition, Device};
use crate::drawing::{bar, curve};
use crate::exit::{Failure, Outcome};
use crate::names;
use crate::output::{map, note, number, print, print_documents, print_line, text};
use crate::time::instant;

/// Most devices that are printed at once.
const DEVICES_MAX: usize = 1_000_000;
/// Widest bar and curve, in characters.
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
        Device::Simulate(arguments) => simulated_devices::simulate(global, client, output, arguments).await,
        Device::History { device, product, lines } => history(client, output, device, product.as_deref(), *lines).await,
    }
}

async fn records(client: &Client, output: Output, id: Option<String>, product: Option<String>) -> Outcome {
    let get = Get { kind: "device".to_owned(), id, product, consistency: cli::Consistency::Linearizable };
    objects::get(client, output, &get).await
}

/// What the flags ask for; nothing if there are none.
fn filter(condition: &Condition) -> Outcome<Option<DeviceFilter>> {
    let Condition { attributes, tags, runs, known } = condition;
    if attributes.is_empty() && tags.is_empty() && runs.is_none() && !known {
        return Ok(None);
    }
    let runs = runs.as_deref().map(ReleaseId::new).transpose().map_err(|error| Failure::usage(error.at("--runs")))?;
    Ok(Some(DeviceFilter { attributes: pairs(attributes)?, tags: tags.clone(), runs }))
}

/// Reads `env=prod,mf=web`. A comma that no further name follows belongs to the value.
fn pairs(written: &[String]) -> Outcome<BTreeMap<String, String>> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    for one in written {
        for (number, part) in one.split(',').enumerate() {
            match (part.split_once('='), pairs.last_mut()) {
                (Some((name, value)), _) if !name.is_empty() => pairs.push((name.to_owned(), value.to_owned())),
                (None, Some((_, value))) if number > 0 => {
                    value.push(',');
                    value.push_str(part);
                }
                _ => return Err(Failure::usage(format!("--where: {one:?} must be like env=prod,mf=web"))),
            }
        }
    }
    let mut found = BTreeMap::new();
    for (name, value) in pairs {
        if let Some(other) = found.insert(name.clone(), value.clone()).filter(|other| *other != value) {
            return Err(Failure::usage(format!("--where: {name} cannot be both {other:?} and {value:?}")));
        }
    }
    Ok(found)
}

async fn known(client: &Client, output: Output, product: Option<&str>, filter: &DeviceFilter) -> Outcome {
    let product = names::product(client, product).await?;
    let devices = client.known_devices(&product, filter, DEVICES_MAX, Consistency::Linearizable).await?;
    let columns = [
        ("key", "key"),
        ("cohort", "cohort"),
        ("runs", "runs"),
        ("seen", "seen_at"),
        ("registered", "registered"),
        ("attributes", "attributes"),
        ("tags", "tags"),
    ];
    let count = devices.len();
    print_documents(output, devices.into_iter().map(|device| shown(device, output)).collect(), &columns);
    if output == Output::Table {
        note(format!("{count} devices"));
    }
    Ok(())
}

fn shown(device: KnownDevice, output: Output) -> Value {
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

async fn versions(client: &Client, output: Output, product: Option<&str>, by: Option<&str>, days: Option<u16>) -> Outcome {
    let product = names::product(client, product).await?;
    let now = Timestamp::from_millis(Platform::system().clock.wall_ms());
    let since = days.map(|days| Timestamp::from_millis(now.as_millis() - i64::from(days) * 86_400_000));
    let counted = client.versions(&product, by, since, Consistency::Linearizable).await?;
    if output != Output::Table {
        print(output, &as_data(&counted), &[]);
        return Ok(());
    }
    drawn(&counted, by, since).iter().for_each(print_line);
    Ok(())
}

fn as_data(counted: &CountVersionsResponse) -> Value {
    let count = |count: &VersionCount| {
        map([("release", text(&count.release)), ("value", text(&count.value)), ("devices", number(Some(count.devices)))])
    };
    let change = |release: &str, at_ms: i64, devices: u64| {
        map([("release", text(release)), ("at", instant(at_ms)), ("devices", number(Some(devices)))])
    };
    map([
        ("as_of", instant(counted.as_of_ms)),
        ("now", Value::List(counted.now.iter().map(count).collect())),
        ("past", Value::List(counted.past.iter().map(|past| change(&past.release, past.at_ms, past.devices)).collect())),
    ])
}

/// A bar for each count; a curve for each release of the past.
fn drawn(counted: &CountVersionsResponse, by: Option<&str>, since: Option<Timestamp>) -> Vec<String> {
    let total: u64 = counted.now.iter().map(|count| count.devices).sum();
    let name = |release: &str| if release.is_empty() { "(not told)".to_owned() } else { release.to_owned() };
    let label = |count: &VersionCount| match by {
        Some(by) if count.value.is_empty() => format!("{}  no {by}", name(&count.release)),
        Some(by) => format!("{}  {by}={}", name(&count.release), count.value),
        None => name(&count.release),
    };
    let labels: Vec<String> = counted.now.iter().map(label).collect();
    let past_names = counted.past.iter().map(|change| name(&change.release));
    let width = labels.iter().cloned().chain(past_names).map(|label| label.chars().count()).max().unwrap_or_default();
    let mut out = Vec::new();
    for (label, count) in labels.iter().zip(&counted.now) {
        let percent = 100.0 * count.devices as f64 / total.max(1) as f64;
        let line = format!("{label:<width$} {:>10} {percent:>5.1} %  {}", count.devices, bar('█', count.devices, total, WIDTH));
        out.push(line.trim_end().to_owned());
    }
    out.push(format!("{total} devices"));
    let Some(since) = since else { return out };
    out.extend([String::new(), format!("since {since}")]);
    let most = counted.past.iter().map(|change| change.devices).max().unwrap_or_default();
    for changes in counted.past.chunk_by(|a, b| a.release == b.release) {
        let steps: Vec<(i64, u64)> = changes.iter().map(|change| (change.at_ms, change.devices)).collect();
        let drawn = curve(&steps, (since.as_millis(), counted.as_of_ms), most, WIDTH);
        let last = changes.last().map_or(0, |change| change.devices);
        out.push(format!("{:<width$} {last:>10}          {drawn}", name(&changes[0].release)));
    }
    out
}

async fn history(client: &Client, output: Output, key: &str, product: Option<&str>, lines: u32) -> Outcome {
    let product = names::product(client, product).await?;
    let key = DeviceKey::new(key).map_err(|error| Failure::usage(error.at("KEY")))?;
    let filter = EventFilter { product: Some(product.to_string()), device: Some(key.to_string()), ..EventFilter::default() };
    let told = client.newest_events(&filter, usize::try_from(lines).unwrap_or(usize::MAX)).await?;
    let device = client.known_device(&product, &key, Consistency::Linearizable).await?;
    let runs = Some(device.runs).filter(|runs| !runs.is_empty());
    let values: Vec<Value> = told.events.into_iter().map(events::view).collect();
    if output != Output::Table {
        let value =
            map([("device", text(key.as_str())), ("runs", text(runs.unwrap_or_default())), ("events", Value::List(values))]);
        print(output, &value, &[]);
        return Ok(());
    }
    let columns = [("at", "at"), ("kind", "kind"), ("release", "release"), ("code", "code"), ("message", "message")];
    print_documents(output, values, &columns);
    note(match runs {
        Some(release) => format!("{key} runs {release}"),
        None => format!("{key} has not said what it runs"),
    });
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_client::admin::v1::VersionChange;

    use super::*;

    fn read(written: &[&str]) -> Result<Vec<(String, String)>, String> {
        let written: Vec<String> = written.iter().map(|one| (*one).to_owned()).collect();
        pairs(&written).map(|pairs| pairs.into_iter().collect()).map_err(|failure| failure.to_string())
    }

    #[test]
    fn conditions_are_read_as_people_write_them() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(read(&["env=prod,mf=web"]).unwrap(), [pair("env", "prod"), pair("mf", "web")]);
        assert_eq!(read(&["site=Ulm, Nord", "env=prod"]).unwrap(), [pair("env", "prod"), pair("site", "Ulm, Nord")]);
        assert_eq!(read(&["env="]).unwrap(), [pair("env", "")]);
        assert_eq!(read(&["env"]).unwrap_err(), "--where: \"env\" must be like env=prod,mf=web");
        assert_eq!(read(&["env=a,env=b"]).unwrap_err(), "--where: env cannot be both \"a\" and \"b\"");
    }

    #[test]
    fn versions_are_drawn_to_scale() {
        let count = |release: &str, devices| VersionCount { release: release.to_owned(), value: String::new(), devices };
        let change =
            |release: &str, hour: i64, devices| VersionChange { release: release.to_owned(), at_ms: hour * 3_600_000, devices };
        let counted = CountVersionsResponse {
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
        assert_eq!(drawn(&counted, None, Some(since)), expected.lines().collect::<Vec<_>>());
    }
}
