//! `device forget`: erases devices, and says what that covers.

use std::collections::BTreeSet;
use std::pin::pin;

use futures_util::{StreamExt as _, stream};
use tidegate_client::admin::v1::ForgottenDevice;
use tidegate_client::{Client, Consistency};
use tidegate_manifest::print::Value;
use tidegate_model::limits::{ERASURES_MAX, FORGOTTEN_DEVICES_MAX};
use tidegate_model::{DeviceKey, ObjectRef, ProductId};
use tidegate_planning::plural;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::Output;
use crate::cli::device::Forget;
use crate::exit::{Failure, Outcome};
use crate::fleet::keys;
use crate::output::{columns, map, note, number, print, print_documents, text};
use crate::{confirm, lookup, names, progress};

/// Rows of table output. The rest are only counted.
const ROWS_MAX: usize = 10;
/// Keys that the warning about unmatched keys names.
const UNMATCHED_NAMES_MAX: usize = 5;
/// Concurrent lookups of a dry run.
const LOOKUPS_IN_FLIGHT_MAX: usize = 32;

const REPEAT: &str = "run the command again to finish";
const COVERED: &str = "reported data is erased from the disks of running nodes within 24 hours, and from a stopped node within 24 hours of its return";
const NOT_COVERED: &str = "not erased: backups, exports, webhooks already sent, and what operators wrote (audit log, history of device records, rosters)";
const KNOWN_AGAIN: &str =
    "a device that keeps checking becomes known again, which can take an hour; to keep it out, use --decommission";

/// Forgets the devices, and reports what was found of them.
pub async fn forget(client: &Client, output: Output, arguments: &Forget) -> Outcome {
    let product = names::product(client, arguments.product.as_deref()).await?;
    let keys = distinct_keys(arguments, &product)?;
    if keys.len() > ERASURES_MAX {
        let count = plural(keys.len(), "key");
        return Err(Failure::Local(anyhow::anyhow!(
            "got {count}, but a cluster forgets at most {ERASURES_MAX} devices in 90 days"
        )));
    }
    if arguments.dry_run {
        return count_known(client, output, &product, &keys).await;
    }
    let count = plural(keys.len(), "device");
    let question = format!("Erase {count} of product {product}, including records, holds and overrides? This cannot be undone.");
    confirm::unless(arguments.yes, &question)?;
    let devices = erase(client, &product, &keys, arguments.decommission).await?;
    let shown = if output == Output::Table { devices.len().min(ROWS_MAX) } else { devices.len() };
    let columns = columns("device=key, seen, registered, holds, overrides");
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
        distinct.extend(keys::read(path, product)?);
    }
    Ok(distinct.into_iter().collect())
}

/// Prints how many of the keys are those of seen or registered devices.
async fn count_known(client: &Client, output: Output, product: &ProductId, keys: &[DeviceKey]) -> Outcome {
    // A missing product would look like unknown devices.
    client.get(&ObjectRef::Product(product.clone()), Consistency::Linearizable).await?;
    let lookups = stream::iter(keys).map(|key| client.known_device(product, key, Consistency::Linearizable));
    let mut lookups = pin!(lookups.buffer_unordered(LOOKUPS_IN_FLIGHT_MAX));
    let (mut known, mut unknown, mut throttle) = (0_u64, 0_u64, progress::Throttle::new());
    while let Some(found) = lookups.next().await {
        match lookup::optional(found)? {
            Some(_) => known += 1,
            None => unknown += 1,
        }
        throttle.note(|| format!("looking up: {} of {}", known + unknown, plural(keys.len(), "key")));
    }
    print(output, &map([("known", number(known)), ("unknown", number(unknown))]), &columns("known, unknown"));
    note("dry run: nothing was erased");
    Ok(())
}

/// Erases in as many calls as it takes. After an error or SIGINT, says how far it came.
async fn erase(client: &Client, product: &ProductId, keys: &[DeviceKey], decommission: bool) -> Outcome<Vec<ForgottenDevice>> {
    let count = plural(keys.len(), "key");
    if keys.len() > FORGOTTEN_DEVICES_MAX {
        note(format!("forgetting: 0 of {count}"));
    }
    let interrupted = |done: &[ForgottenDevice], in_flight| {
        Failure::Local(anyhow::anyhow!("interrupted: {}; {REPEAT}", unfinished(done, in_flight, keys.len(), decommission)))
    };
    let mut interrupt = signal(SignalKind::interrupt()).map_err(anyhow::Error::new)?;
    let (mut devices, mut throttle, mut is_interrupted) = (Vec::new(), progress::Throttle::new(), false);
    for chunk in keys.chunks(FORGOTTEN_DEVICES_MAX) {
        if is_interrupted {
            return Err(interrupted(&devices, 0));
        }
        let mut call = pin!(client.forget_devices(product, chunk, decommission));
        let response = loop {
            tokio::select! {
                response = &mut call => break response,
                _ = interrupt.recv() => {}
            }
            if std::mem::replace(&mut is_interrupted, true) {
                return Err(interrupted(&devices, chunk.len()));
            }
            note("waiting for the call in flight; interrupt again to exit at once");
        };
        if let Some(error) = response.as_ref().err().filter(|_| !devices.is_empty()) {
            let advice = if error.code() == "INVALID_REQUEST" { String::new() } else { format!("; {REPEAT}") };
            note(unfinished(&devices, chunk.len(), keys.len(), decommission) + &advice);
        }
        devices.extend(response?);
        throttle.note(|| format!("forgetting: {} of {count}", devices.len()));
    }
    Ok(devices)
}

/// How far a run came. The call for `in_flight` keys may have taken effect too.
fn unfinished(done: &[ForgottenDevice], in_flight: usize, key_count: usize, decommission: bool) -> String {
    let erased = plural(done.iter().filter(|device| was_found(device)).count(), "device");
    let decommissioned = if decommission { format!(" and decommissioned {}", done.len()) } else { String::new() };
    let perhaps = if in_flight > 0 { format!(", and perhaps {in_flight} more") } else { String::new() };
    let keys = plural(key_count, "key");
    format!("erased {erased}{decommissioned} ({} of {keys} done{perhaps})", done.len())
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
    fn an_unfinished_run_names_decommissioned_keys_and_those_in_flight() {
        let done = [ForgottenDevice::default(), ForgottenDevice { was_seen: true, ..ForgottenDevice::default() }];
        let message = unfinished(&done, 3, 9, true);
        assert!(message.starts_with("erased 1 device and decommissioned 2 (2 of 9 keys done, and perhaps 3 more)"), "{message}");
    }

    #[test]
    fn the_summary_counts_only_devices_of_which_something_was_found() {
        let device = |key: &str| ForgottenDevice { key: key.to_owned(), ..ForgottenDevice::default() };
        let seen = ForgottenDevice { was_seen: true, ..device("seen") };
        let held = ForgottenDevice { holds: vec!["repair".to_owned()], ..device("held") };
        let lines = summary(&[seen, held, device("typo")], &ProductId::new("app").unwrap(), false);
        assert_eq!(lines[..2], ["forgot 2 devices of product app", "warning: 1 key matched nothing: \"typo\""]);
    }
}
