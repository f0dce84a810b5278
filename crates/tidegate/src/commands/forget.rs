//! `device forget`: erases devices, and says what that covers.

use std::collections::BTreeSet;

use tidegate_client::Client;
use tidegate_client::admin::v1::ForgottenDevice;
use tidegate_manifest::print::Value;
use tidegate_model::limits::FORGOTTEN_DEVICES_MAX;
use tidegate_model::{DeviceKey, ProductId};
use tidegate_planning::plural;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::Output;
use crate::cli::device::Forget;
use crate::exit::{Failure, Outcome};
use crate::fleet::keys;
use crate::output::{map, note, print_documents, text};
use crate::{confirm, files, names, progress};

/// Rows of table output. The rest are only counted.
const ROWS_MAX: usize = 10;
/// Keys that the warning about unmatched keys names.
const UNMATCHED_NAMES_MAX: usize = 5;

const COVERED: &str = "reported data is erased from the disks of running nodes within 24 hours, and from a stopped node within 24 hours of its return";
const NOT_COVERED: &str = "not erased: backups, exports, webhooks already sent, and what operators wrote (audit log, history of device records, rosters)";
const KNOWN_AGAIN: &str =
    "a device that keeps checking becomes known again, which can take an hour; to keep it out, use --decommission";

/// Forgets the devices, and reports what was found of them.
pub async fn forget(client: &Client, output: Output, arguments: &Forget) -> Outcome {
    let product = names::product(client, arguments.product.as_deref()).await?;
    let keys = distinct_keys(arguments, &product)?;
    if !arguments.yes {
        let count = plural(keys.len(), "device");
        confirm::ask(&format!(
            "Erase {count} of product {product}, including records, holds and overrides? This cannot be undone."
        ))?;
    }
    let devices = erase(client, &product, &keys, arguments.decommission).await?;
    let shown = if output == Output::Table { devices.len().min(ROWS_MAX) } else { devices.len() };
    let columns =
        [("device", "key"), ("seen", "seen"), ("registered", "registered"), ("holds", "holds"), ("overrides", "overrides")];
    print_documents(output, devices[..shown].iter().map(|device| row(device, output)).collect(), &columns);
    if shown < devices.len() {
        note(format!("{} not shown; -o json prints all", plural(devices.len() - shown, "more row")));
    }
    summary(&devices, &product, arguments.decommission).iter().for_each(note);
    Ok(())
}

/// The keys of the arguments and the file. All are validated before anything is erased.
fn distinct_keys(arguments: &Forget, product: &ProductId) -> Outcome<Vec<DeviceKey>> {
    let given = arguments.devices.iter().map(|key| keys::typed(key).map_err(Failure::flag("KEY")));
    let mut distinct = given.collect::<Outcome<BTreeSet<_>>>()?;
    if let Some(path) = &arguments.file {
        let source = files::read(path)?;
        let list = keys::parse(&source.name, &source.text, product)?;
        for line in list.title_lines {
            note(format!("warning: {}:{line}: skipped a row above the header", source.name));
        }
        distinct.extend(list.keys);
    }
    Ok(distinct.into_iter().collect())
}

/// Erases in as many calls as it takes. After an error or SIGINT, says how far it came.
async fn erase(client: &Client, product: &ProductId, keys: &[DeviceKey], decommission: bool) -> Outcome<Vec<ForgottenDevice>> {
    let count = plural(keys.len(), "key");
    if keys.len() > FORGOTTEN_DEVICES_MAX {
        note(format!("forgetting: 0 of {count}"));
    }
    // The call in flight may have taken effect too.
    let unfinished = |done: &[ForgottenDevice]| {
        let erased = plural(done.iter().filter(|device| was_found(device)).count(), "device");
        format!("erased at least {erased} ({} of {count} done); run the command again to finish", done.len())
    };
    let mut interrupt = signal(SignalKind::interrupt()).map_err(anyhow::Error::new)?;
    let (mut devices, mut throttle) = (Vec::new(), progress::Throttle::new());
    for chunk in keys.chunks(FORGOTTEN_DEVICES_MAX) {
        let response = tokio::select! {
            response = client.forget_devices(product, chunk, decommission) => response,
            _ = interrupt.recv() => return Err(Failure::Local(anyhow::anyhow!("interrupted: {}", unfinished(&devices)))),
        };
        if response.is_err() && !devices.is_empty() {
            note(unfinished(&devices));
        }
        devices.extend(response?);
        if throttle.is_due() {
            note(format!("forgetting: {} of {count}", devices.len()));
        }
    }
    Ok(devices)
}

fn was_found(device: &ForgottenDevice) -> bool {
    device.was_seen || device.was_registered || !device.holds.is_empty() || !device.overrides.is_empty()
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

fn summary(devices: &[ForgottenDevice], product: &ProductId, decommission: bool) -> Vec<String> {
    let unmatched: Vec<_> = devices.iter().filter(|device| !was_found(device)).collect();
    let mut lines = vec![format!("forgot {} of product {product}", plural(devices.len() - unmatched.len(), "device"))];
    if !unmatched.is_empty() {
        let named: Vec<_> = unmatched.iter().take(UNMATCHED_NAMES_MAX).map(|device| format!("{:?}", device.key)).collect();
        let more = if unmatched.len() > named.len() { ", ..." } else { "" };
        let kept = if decommission { "; each now has a decommissioned record" } else { "" };
        lines.push(format!("warning: {} matched nothing: {}{more}{kept}", plural(unmatched.len(), "key"), named.join(", ")));
    }
    lines.extend([COVERED, NOT_COVERED].map(str::to_owned));
    if !decommission {
        lines.push(KNOWN_AGAIN.to_owned());
        let readmitted = devices.iter().filter(|device| device.was_decommissioned).count();
        lines.extend(
            (readmitted > 0).then(|| format!("warning: deleted the record of {}", plural(readmitted, "decommissioned device"))),
        );
    }
    lines
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_summary_counts_only_devices_of_which_something_was_found() {
        let device = |key: &str| ForgottenDevice { key: key.to_owned(), ..ForgottenDevice::default() };
        let seen = ForgottenDevice { was_seen: true, ..device("seen") };
        let held = ForgottenDevice { holds: vec!["repair".to_owned()], ..device("held") };
        let lines = summary(&[seen, held, device("typo")], &ProductId::new("app").unwrap(), false);
        assert_eq!(lines[..2], ["forgot 2 devices of product app", "warning: 1 key matched nothing: \"typo\""]);
    }
}
