//! Actions on selected devices.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use tidegate_controller::scans::failed_releases;
use tidegate_fleet::known_device;
use tidegate_model::{
    BundleId, BundleState, CohortId, Command, Delete, Device, DeviceKey, HoldKind, HoldScope, HoldSpec, ObjectKind, ObjectRef,
    OverrideId, OverrideSpec, OverrideTarget, Product, ProductId, Spec, Transition, Verb,
};
use tidegate_planning::{holds, promotion};
use tidegate_replica::{RequestError, Result};

use super::plan::{Dialog, Plan, duration};
use crate::context::Context;
use crate::device_rules::derived_id;
use crate::limits::PAGE_ROWS;
use crate::pages::summary::device_link;
use crate::params::invalid;
use crate::text::{self, flag};
use crate::widgets::choices;

type Name = (ProductId, DeviceKey);

const DURATION_HINT: &str = "For example 24h or 7d. Leave it empty for no end.";

pub fn hold(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let devices = selection(dialog, "Hold")?;
    let kinds = [
        ("repair", "Repair: in maintenance"),
        ("quarantine", "Quarantine: suspected of being broken"),
        ("opt_out", "Opt-out: the owner wants no updates"),
    ];
    let kind = dialog.form.select("kind", "Kind", &kinds);
    let until = duration("for", &dialog.form.text("for", "Duration", "", DURATION_HINT))?.map(|span| cx.view.now.plus(span));
    let kind = HoldKind::parse(&kind).ok_or_else(|| RequestError::field("kind", kind, "must be a kind of hold"))?;
    let spec = |name @ (product, key): &Name| {
        let id = holds::free_id(&cx.view.catalog, product, cx.view.now, |suffix| {
            derived_id(&format!("{}{suffix}", kind.as_str()), name)
        });
        let id = id.expect("a kind, a number and a digest fit an id");
        Spec::Hold(HoldSpec { until, ..HoldSpec::new(id, product.clone(), HoldScope::Device(key.clone()), kind) })
    };
    let plan = Plan::apply(cx, "Hold", devices.iter().map(spec).collect());
    let end = until.map_or_else(|| "when you remove it".to_owned(), |at| cx.when(at));
    let effects =
        vec![format!("Automatic updates stop for {}. The hold ends {end}.", text::count(devices.len() as u64, "device"))];
    Ok(Some(Plan { effects, devices, ..plan }))
}

pub fn unhold(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let devices = selection(dialog, "Lift the holds of")?;
    let holds = cx.view.catalog.all_holds().filter(|hold| {
        hold.kind != HoldKind::Window
            && matches!(&hold.scope, HoldScope::Device(key) if devices.contains(&(hold.product.clone(), key.clone())))
    });
    let holds: Vec<_> = holds.map(|hold| ObjectRef::Hold(hold.id.clone())).collect();
    if holds.is_empty() {
        return Err(RequestError::field(
            "device",
            "",
            "no selected device has a hold of its own. A device's page shows the holds on its group.",
        ));
    }
    if devices.len() > 1 {
        dialog.title = format!("Lift {}", text::count(holds.len() as u64, "hold"));
    }
    Ok(Some(Plan { devices, ..deletion(cx, "Lift holds", holds) }))
}

/// Deletes the overrides that name only selected devices.
pub fn unpin(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let devices = selection(dialog, "Lift the overrides of")?;
    let selected = BTreeSet::from_iter(devices.iter().map(|(product, key)| (product, key)));
    let own = cx.view.catalog.overrides().values().map(|stored| &stored.body).filter(|rule| {
        matches!(&rule.target, OverrideTarget::Devices(keys) if keys.iter().all(|key| selected.contains(&(&rule.product, key))))
    });
    let own = Vec::from_iter(own.map(|rule| ObjectRef::Override(rule.id.clone())));
    if own.is_empty() {
        return Err(RequestError::field(
            "device",
            "",
            "no override names only selected devices. A device's page shows the others.",
        ));
    }
    Ok(Some(Plan { devices, ..deletion(cx, "Lift overrides", own) }))
}

/// Deletes a hold or override, which may apply to other devices too.
pub fn delete_rule(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    dialog.back = "/holds".to_owned();
    if cx.params.optional("device").is_some() {
        selection(dialog, "")?;
    }
    let [kind, id] = ["kind", "id"].map(|name| dialog.form.hidden(name).concat());
    let object =
        ObjectRef::parse(if kind == "hold" { ObjectKind::Hold } else { ObjectKind::Override }, &id).map_err(invalid("id"))?;
    dialog.title = format!("Lift {object}");
    Ok(Some(deletion(cx, "Lift", vec![object])))
}

pub fn move_to_cohort(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let (devices, catalog) = (selection(dialog, "Move")?, &cx.view.catalog);
    let cohort = dialog.form.select("cohort", "To cohort", &choices(Some("Choose a cohort"), cx.cohorts(&devices[0].0)));
    if cohort.is_empty() {
        return Ok(None);
    }
    let (cohort, mut specs) = (CohortId::new(&cohort).map_err(invalid("cohort"))?, Vec::new());
    for (product, key) in &devices {
        let device = record(cx, cx.product(product.as_str())?, key);
        let device = device.ok_or_else(|| RequestError::not_found(&ObjectRef::Device(product.clone(), key.clone())))?;
        specs.push(Spec::Device(Device { cohort: Some(cohort.clone()), ..device }));
    }
    let mut effects =
        vec![format!("Cohort {cohort} decides the updates of {} from now on.", text::count(devices.len() as u64, "device"))];
    if devices.iter().any(|(product, key)| catalog.records().get(product, key.as_str()).is_none()) {
        effects.push(
            "This registers devices. Once a cohort has registered devices, stages with a roster \
             admit only those; the built-in canaries are not affected."
                .to_owned(),
        );
    }
    Ok(Some(Plan { effects, devices, ..Plan::apply(cx, "Move", specs) }))
}

/// The record of a known device, which is empty if it has none yet.
pub(super) fn record(cx: &Context<'_>, product: &Product, key: &DeviceKey) -> Option<Device> {
    let stored = cx.view.catalog.records().get(&product.id, key.as_str()).map(|record| record.to_stored(&product.id).body);
    stored.or_else(|| {
        known_device(&cx.view.catalog, &cx.view.fleet_state, product, key).map(|_| Device::new(key.clone(), product.id.clone()))
    })
}

pub fn override_bundle(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let devices = selection(dialog, "Override the release of")?;
    let bundles = cx.view.catalog.bundles().values();
    let mut bundles: Vec<_> =
        bundles.filter(|stored| stored.body.product == devices[0].0 && stored.body.state == BundleState::Ready).collect();
    bundles.sort_by_key(|stored| Reverse(stored.created));
    let bundle = dialog.form.select(
        "bundle",
        "Bundle",
        &choices(Some("Choose a bundle"), bundles.iter().map(|stored| stored.body.id.as_str())),
    );
    let span = dialog.form.text("for", "Duration", "7d", DURATION_HINT);
    let allow_downgrade = dialog.form.checkbox("downgrade", "Allow a lower version");
    let force = dialog.form.checkbox("force", "Ignore earlier failures, maintenance windows, opt-outs and missing consent");
    if bundle.is_empty() {
        return Ok(None);
    }
    let (bundle, ends_at) =
        (BundleId::new(&bundle).map_err(invalid("bundle"))?, duration("for", &span)?.map(|span| cx.view.now.plus(span)));
    let spec = |name @ (product, key): &Name| {
        let (id, target) = (
            OverrideId::new(&derived_id("override", name)).expect("it is a valid id"),
            OverrideTarget::Devices([key.clone()].into()),
        );
        Spec::Override(OverrideSpec {
            id,
            product: product.clone(),
            target,
            bundle: bundle.clone(),
            starts_at: None,
            ends_at,
            force,
            allow_downgrade,
        })
    };
    let plan = Plan::apply(cx, "Override", devices.iter().map(spec).collect());
    let mut effects = vec![format!(
        "This pins {} to {bundle} until the override ends, regardless of stages and pauses.",
        text::count(devices.len() as u64, "device")
    )];
    let stopped = cx.releases().map(|stored| &stored.body).find(|it| it.bundle == bundle && promotion::is_suspect(it));
    effects.extend(
        stopped.map(|it| format!("Warning: release {} of this bundle was paused or withdrawn, so it may be faulty.", it.id)),
    );
    Ok(Some(Plan { effects, devices, ..plan }))
}

pub fn clear(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    let (mut plan, mut commands) =
        (Plan { verb: "Clear failures", devices: selection(dialog, "Clear the failures of")?, ..Plan::default() }, Vec::new());
    for (product, key) in &plan.devices {
        for release in failed_releases(&cx.view.catalog, &cx.view.fleet_state, product, key) {
            let effect = format!("{key} may try {release} again, and its failures no longer count for that rollout.");
            plan.effects.extend((commands.len() < PAGE_ROWS).then_some(effect));
            plan.command_line += &format!("tidegate rollout clear {release}{} --reason REASON\n", flag("device", key.as_str()));
            let expected_version = Some(cx.release(release.as_str())?.version);
            commands.push(Command::Transition(Transition {
                expected_version,
                ..Transition::new(release, Verb::Clear { device: key.clone() })
            }));
        }
    }
    if commands.is_empty() {
        return Err(RequestError::field("device", "", "there are no failures to clear."));
    }
    Ok(Some(Plan { command: Some(Command::Batch(commands)), ..plan }))
}

/// The devices in the parameter `device`, each as `PRODUCT/KEY`, or with `all` the matches of the search; at least one.
fn selection(dialog: &mut Dialog<'_>, title: &str) -> Result<Vec<Name>> {
    let parse = |name: &str| {
        let (product, key) = name.split_once('/').unwrap_or((name, ""));
        Ok((ProductId::new(product)?, DeviceKey::new(key)?))
    };
    let devices =
        dialog.form.hidden("device").into_iter().map(parse).collect::<Result<BTreeSet<Name>, _>>().map_err(invalid("device"))?;
    let devices =
        if dialog.form.hidden("all").is_empty() { Vec::from_iter(devices) } else { std::mem::take(&mut dialog.matches) };
    dialog.back.extend(dialog.form.hidden("filter").into_iter().find(|query| query.starts_with('?')));
    dialog.title = format!("{title} {} devices", devices.len());
    match devices.as_slice() {
        [] => return Err(RequestError::field("device", "", "select at least one device in the list.")),
        [(product, key)] => (dialog.title, dialog.back) = (format!("{title} {key}"), device_link(product, key)),
        _ => {
            dialog.state = Vec::from_iter(
                devices.iter().map(|(_, key)| key.as_str()).take(PAGE_ROWS).chain((devices.len() > PAGE_ROWS).then_some("…")),
            )
            .join(", ")
        }
    }
    Ok(devices)
}

fn deletion(cx: &Context<'_>, verb: &'static str, objects: Vec<ObjectRef>) -> Plan {
    let command_line = objects.iter().map(|object| format!("tidegate delete {object}")).collect::<Vec<_>>().join("\n");
    let effects = vec![format!("This deletes {}.", text::count(objects.len() as u64, objects[0].kind().as_str()))];
    let delete = |object| {
        Command::Delete(Delete { expected_version: cx.view.catalog.get(&object).map(|stored| stored.version()), object })
    };
    Plan {
        command: Some(Command::Batch(objects.into_iter().map(delete).collect())),
        verb,
        effects,
        command_line,
        ..Plan::default()
    }
}
