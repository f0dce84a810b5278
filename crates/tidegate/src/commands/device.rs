//! `device`: lists registered and known devices.

use std::collections::BTreeMap;

use tidegate_client::admin::v1::KnownDevice;
use tidegate_client::{Client, Consistency, DeviceFilter};
use tidegate_manifest::print::Value;
use tidegate_model::ReleaseId;
use tidegate_model::pairs::{self, Pair};

use super::{device_view, fleet_report, forget, objects, simulated_devices};
use crate::cli::device::{Condition, Device};
use crate::cli::{self, Get, Global, Output};
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, print_documents, text};
use crate::time::instant;
use crate::{flags, names};

const DEVICES_MAX: usize = 1_000_000;

/// Runs a device command.
pub async fn device(global: &Global, client: &Client, command: &Device) -> Outcome {
    let output = global.output;
    match command {
        Device::List { product, condition } => match filter(condition)? {
            Some(filter) => known(client, output, product.as_deref(), &filter).await,
            None => records(client, output, product.clone()).await,
        },
        Device::Get { id, product, lines } => device_view::get(client, output, id, product.as_deref(), *lines).await,
        Device::Versions(arguments) => fleet_report::versions(client, output, arguments).await,
        Device::Forget(arguments) => forget::forget(client, output, arguments).await,
        Device::Simulate(arguments) => simulated_devices::simulate(global, client, output, arguments).await,
    }
}

async fn records(client: &Client, output: Output, product: Option<String>) -> Outcome {
    let get = Get { kind: "device".to_owned(), id: None, product, consistency: cli::Consistency::Linearizable };
    objects::get(client, output, &get).await
}

/// `None` if no filter flag is set.
fn filter(condition: &Condition) -> Outcome<Option<DeviceFilter>> {
    let Condition { attributes, tags, runs, condition, known } = condition;
    if attributes.is_empty() && tags.is_empty() && runs.is_none() && condition.is_none() && !known {
        return Ok(None);
    }
    let runs = flags::optional("--runs", runs.as_deref(), ReleaseId::new)?;
    Ok(Some(DeviceFilter { attributes: pairs(attributes)?, tags: tags.clone(), runs, condition: condition.clone() }))
}

/// Parses `env=prod,mf=web`.
pub fn pairs(input: &[String]) -> Outcome<BTreeMap<String, String>> {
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
        ("runs", text(if output == Output::Table && device.runs.is_empty() { &device.version } else { &device.runs })),
        ("unreleased_version", text(&device.version)),
        ("seen_at", device.seen_at_ms.map_or(Value::Null, instant)),
        ("registered", Value::Bool(device.registered)),
        ("attributes", attributes),
        ("tags", Value::List(device.tags.into_iter().map(text).collect())),
    ])
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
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
}
