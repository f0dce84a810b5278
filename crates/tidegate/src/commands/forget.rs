//! `device forget`: erases devices, and says what that covers.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_client::admin::v1::ForgottenDevice;
use tidegate_manifest::print::Value;
use tidegate_model::DeviceKey;
use tidegate_model::limits::FORGOTTEN_DEVICES_MAX;
use tidegate_planning::plural;

use crate::cli::Output;
use crate::cli::device::Forget;
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, print_documents, text};
use crate::{confirm, files, names, progress};

const COVERED: &str = "reported data is erased from the disks of running nodes within 24 hours, and from a stopped node within 24 hours of its return";
const NOT_COVERED: &str = "not erased: backups, exports, webhooks already sent, and what operators wrote (audit log, history of device records, rosters)";

/// Forgets the devices, in as many calls as it takes.
pub async fn forget(client: &Client, output: Output, arguments: &Forget) -> Outcome {
    let keys = keys(arguments)?;
    let product = names::product(client, arguments.product.as_deref()).await?;
    let count = plural(keys.len(), "device");
    if !arguments.yes {
        confirm::ask(&format!(
            "Erase {count} of product {product}, including records, holds and overrides? This cannot be undone."
        ))?;
    }
    let (mut devices, mut throttle) = (Vec::new(), progress::Throttle::new());
    for chunk in keys.chunks(FORGOTTEN_DEVICES_MAX) {
        let response = client.forget_devices(&product, chunk, arguments.decommission).await;
        if response.is_err() && !devices.is_empty() {
            note(format!("forgot {} of {count}; run the command again to finish", devices.len()));
        }
        devices.extend(response?);
        if throttle.is_due() {
            note(format!("forgetting: {} of {count}", devices.len()));
        }
    }
    let columns =
        [("device", "key"), ("seen", "seen"), ("registered", "registered"), ("holds", "holds"), ("overrides", "overrides")];
    print_documents(output, devices.iter().map(|device| row(device, output)).collect(), &columns);
    note(format!("forgot {count} of product {product}"));
    caveats(&devices, arguments).iter().for_each(note);
    Ok(())
}

/// The distinct keys of the arguments and the file. All are validated before anything is erased.
fn keys(arguments: &Forget) -> Outcome<Vec<DeviceKey>> {
    let given = arguments.devices.iter().map(|key| DeviceKey::new(key).map_err(Failure::flag("KEY")));
    let mut keys = given.collect::<Outcome<BTreeSet<_>>>()?;
    if let Some(path) = &arguments.file {
        let source = files::read(path)?;
        for (number, line) in (1_u64..).zip(source.text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
            keys.insert(DeviceKey::new(line).map_err(Failure::flag(&format!("{}:{number}", source.name)))?);
        }
        if keys.is_empty() {
            return Err(Failure::usage(format!("{}: must have a device key on each line", source.name)));
        }
    }
    Ok(keys.into_iter().collect())
}

fn row(device: &ForgottenDevice, output: Output) -> Value {
    let list = |ids: &[String]| match output {
        Output::Table => text(ids.join(",")),
        Output::Json | Output::Yaml => Value::List(ids.iter().map(text).collect()),
    };
    map([
        ("key", text(&device.key)),
        ("seen", Value::Bool(device.was_seen)),
        ("registered", Value::Bool(device.was_registered)),
        ("decommissioned", Value::Bool(device.was_decommissioned)),
        ("holds", list(&device.holds)),
        ("overrides", list(&device.overrides)),
    ])
}

fn caveats(devices: &[ForgottenDevice], arguments: &Forget) -> Vec<String> {
    let mut lines = vec![COVERED.to_owned(), NOT_COVERED.to_owned()];
    if !arguments.decommission {
        lines.push("a device that checks again becomes known again, unless it is decommissioned: use --decommission".to_owned());
        let readmitted = devices.iter().filter(|device| device.was_decommissioned).count();
        lines.extend(
            (readmitted > 0).then(|| format!("warning: deleted the record of {}", plural(readmitted, "decommissioned device"))),
        );
    }
    let unknown = devices.iter().filter(|device| !device.was_seen && !device.was_registered).count();
    lines.extend((unknown > 0).then(|| format!("warning: {} matched no known device", plural(unknown, "key"))));
    lines
}
