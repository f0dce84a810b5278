//! `--devices` of `diff` and `apply --dry-run`: how many devices would be offered what, before and after.

use std::collections::BTreeSet;

use tidegate_check::CheckRequest;
use tidegate_client::eligibility::Snapshot;
use tidegate_client::{Client, Consistency, Run};
use tidegate_manifest::print::Value;
use tidegate_model::{Command, Field, Manager, Object, ProductId, ReleaseId, Timestamp, Transition, Verb};
use tidegate_planning::comparison::{self, Decision, FleetComparison};

use crate::cli::{Fleet, Output};
use crate::exit::{Failure, Outcome};
use crate::fleet::catalog::Names;
use crate::fleet::devices::{self, Defaults};
use crate::fleet::installed::{Installed, LOOKUPS_MAX};
use crate::fleet::{DEVICES_MAX, PROGRESS_DEVICES};
use crate::manifests::{Manifests, Merged};
use crate::output::{columns, map, note, number, print, text};
use crate::time::parse_instant;
use crate::{lookup, names, time};

/// Whether `--devices` is set. Without it, only table output compares, and only the registered devices of the changed products.
pub fn is_requested(fleet: &Fleet) -> bool {
    fleet.devices.is_some()
}

/// Compares the fleet before and after applying the documents and `--publish`.
pub async fn compare(client: &Client, output: Output, manifests: &Manifests, merged: &Merged, fleet: &Fleet) -> Outcome {
    if !is_requested(fleet) && output != Output::Table {
        return Ok(());
    }
    let commands = commands(manifests, fleet)?;
    // The caller has dry-run only the documents. Let the cluster validate the publications too.
    if !fleet.publish.is_empty() {
        client.batch(&commands, &client.request_id(), Run::Dry).await.map_err(|error| manifests.locate_error(error))?;
    }
    let exported = client.export(None, Consistency::Linearizable).await?;
    let wall = time::now();
    let now = fleet.at.as_deref().map_or(Ok(wall), |text| parse_instant("at", text))?;
    if !is_requested(fleet) && !exported.value.iter().any(|object| matches!(object, Object::Device(_))) {
        return Ok(());
    }
    let (before, after) =
        comparison::snapshots(&exported.value, exported.config_version, as_merged(commands, merged, &exported.value), wall)
            .map_err(|error| Failure::Refused(error.to_string()))?;

    let names = Names::of(before.catalog().objects().chain(after.catalog().objects()));
    let only_product = names.products.keys().next().filter(|_| names.products.len() == 1);
    let product = fleet.product.as_ref().or(only_product).cloned();
    let defaults = Defaults { product, release: fleet.on.clone(), names };
    let mut comparer = Comparer {
        client,
        before: &before,
        after: &after,
        now,
        batch: Vec::new(),
        installed: Installed::default(),
        counts: FleetComparison::default(),
    };
    let mut each = |device| comparer.add(device);
    let mut known = 0;
    match fleet.devices.as_ref().and_then(Option::as_ref) {
        Some(path) => devices::read(path, fleet.encoding.as_deref(), &defaults, &mut each)?,
        None if let Some(unknown) = fleet.product.as_ref().filter(|id| !defaults.names.products.contains_key(*id)) => {
            return Err(Failure::usage(format!("--product: there is no product {unknown}")));
        }
        None => {
            let is_changed = |id: &ProductId| before.catalog().product_root(Some(id)) != after.catalog().product_root(Some(id));
            let is_included = |id: &ProductId| match &fleet.product {
                Some(named) => id.as_str() == named,
                None => is_requested(fleet) || is_changed(id),
            };
            registered(&before, &defaults, is_included, &mut each)?;
            for product in before.catalog().products().keys().filter(|id| is_included(id)) {
                known +=
                    lookup::installed_versions(client, product).await.into_iter().flatten().map(|it| it.devices).sum::<u64>();
            }
        }
    }
    comparer.flush().await;
    let comparison = comparer.counts;
    if is_requested(fleet) || comparison.devices > 0 {
        show(output, &comparison, now, exported.config_version);
    }
    if known > comparison.devices {
        note(format!("warning: only registered devices are counted, but {known} are known; list the others in --devices=FILE"));
    }
    Ok(())
}

/// The apply, followed by the requested publications.
fn commands(manifests: &Manifests, fleet: &Fleet) -> Outcome<Vec<Command>> {
    let mut commands = manifests.commands();
    for release in &fleet.publish {
        commands.push(Command::Transition(Transition::new(
            ReleaseId::new(release).map_err(Failure::flag("--publish"))?,
            Verb::Publish { supersede: false, insert_unphased: false },
        )));
    }
    Ok(commands)
}

/// The commands for a copy of the catalog, which does not know what `apply` has set: the manifest of each stored object that changes
/// is replaced by the cluster's merge.
fn as_merged(mut commands: Vec<Command>, merged: &Merged, objects: &[Object]) -> Command {
    let stored: BTreeSet<_> = objects.iter().map(Object::reference).filter(|name| merged.contains_key(name)).collect();
    for command in &mut commands {
        let Command::Merge(manifests) = command else { continue };
        for manifest in manifests {
            let Some(name) = stored.get(&names::of_document(&manifest.document)) else { continue };
            (manifest.document, manifest.manager) = (merged[name].clone(), Manager::Editor);
            manifest.fields.extend(Field::ALL);
        }
    }
    Command::Batch(commands)
}

/// Calls `each` with a check request for every registered device of the included products.
fn registered(
    before: &Snapshot,
    defaults: &Defaults,
    is_included: impl Fn(&ProductId) -> bool,
    each: &mut impl FnMut(CheckRequest),
) -> Outcome {
    let records = before.catalog().records();
    if records.is_empty() {
        return Err(Failure::usage("--devices: no devices are registered; specify a list with --devices=FILE"));
    }
    if u64::try_from(records.len()).unwrap_or(u64::MAX) > DEVICES_MAX {
        return Err(Failure::usage(format!("--devices: {} registered devices exceed the limit of {DEVICES_MAX}", records.len())));
    }
    for (product, record) in records.iter().filter(|(product, _)| is_included(product)) {
        let (product, device) = (product.to_string(), Some(record.key().to_owned()));
        each(defaults.complete(CheckRequest { product, device, ..CheckRequest::default() }));
    }
    Ok(())
}

/// Compares devices in batches, so that those that name no installed software can be looked up together.
struct Comparer<'a> {
    client: &'a Client,
    before: &'a Snapshot,
    after: &'a Snapshot,
    now: Timestamp,
    batch: Vec<CheckRequest>,
    installed: Installed,
    counts: FleetComparison,
}

impl Comparer<'_> {
    fn add(&mut self, device: CheckRequest) {
        self.batch.push(device);
        if self.batch.len() > LOOKUPS_MAX {
            // Device lists are read by blocking code.
            tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(self.flush()));
        }
    }

    async fn flush(&mut self) {
        self.installed.complete(self.client, self.before.catalog(), &mut self.batch).await;
        for device in self.batch.drain(..) {
            self.counts.add(
                self.before,
                self.after,
                &tidegate_check::BorrowedRequest::from(&device).as_request(),
                None,
                self.now,
            );
            if self.counts.devices.is_multiple_of(PROGRESS_DEVICES) {
                note(format!("{} devices", self.counts.devices));
            }
        }
    }
}

fn show(output: Output, comparison: &FleetComparison, now: Timestamp, config_version: u64) {
    let named = |decision: &Decision| (decision.0.as_deref().map_or(Value::Null, text), text(decision.1));
    let row = |(decision, before, after): (&Decision, u64, u64)| {
        let (target, reason) = named(decision);
        map([("target", target), ("reason", reason), ("before", number(before)), ("after", number(after))])
    };
    let rows = Value::List(comparison.rows().into_iter().map(row).collect());
    if output == Output::Table {
        print(output, &rows, &columns("target, reason, before, after"));
    } else {
        let moved = |((before, after), count): (&(Decision, Decision), &u64)| {
            let ((from, from_reason), (to, to_reason)) = (named(before), named(after));
            map([
                ("target_before", from),
                ("reason_before", from_reason),
                ("target_after", to),
                ("reason_after", to_reason),
                ("devices", number(*count)),
            ])
        };
        let result = map([
            ("at", text(now.to_string())),
            ("config_version", number(config_version)),
            ("devices", number(comparison.devices)),
            ("changed", number(comparison.changed())),
            ("answers", rows),
            ("moves", Value::List(comparison.moves.iter().map(moved).collect())),
        ]);
        print(output, &result, &[]);
    }
    note(format!("{} of {} devices are offered something else, at {now}", comparison.changed(), comparison.devices,));
}
