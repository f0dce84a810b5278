//! Registers devices by their keys.

use std::collections::BTreeSet;

use tidegate_model::{Device, DeviceKey, Spec, pairs};
use tidegate_replica::{RequestError, Result};

use super::devices::record;
use super::plan::{Dialog, Plan, cohort, product};
use crate::context::Context;
use crate::params::{invalid, link};
use crate::text;

pub fn devices(cx: &Context<'_>, dialog: &mut Dialog<'_>) -> Result<Option<Plan>> {
    "Enrol devices".clone_into(&mut dialog.title);
    dialog.state =
        "This registers devices before their first check. Secrets outlive a sign-in, so only the command line issues them: \
                    `tidegate credential enrol`, or for agents `tidegate join-token create agent`."
            .to_owned();
    let form = &mut dialog.form;
    let product = product(cx, form);
    let cohort = cohort(cx, form, product.as_ref().ok().copied(), "Decided by the product's rules");
    let keys = form.area("keys", "Device keys", "", "One on each line, such as serial numbers.");
    let attributes = form.text("attributes", "Attributes", "", "For all of them, such as site=berlin,model=rev-b.");
    if !dialog.is_submitted {
        return Ok(None);
    }
    let (product, cohort) = (product?, cohort?);
    let lines = keys.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.is_empty());
    if let Some(list) = lines.clone().find(|line| line.contains([',', ';', '\t'])) {
        return Err(RequestError::field("keys", list, "must be one key; put each on a line of its own"));
    }
    let keys = lines.map(DeviceKey::new).collect::<Result<BTreeSet<_>, _>>().map_err(invalid("keys"))?;
    if keys.is_empty() {
        return Err(RequestError::field("keys", "", "enter at least one key."));
    }
    let pairs = Some(attributes).filter(|text| !text.is_empty()).map(|text| pairs::parse(&text));
    let pairs = pairs.transpose().map_err(invalid("attributes"))?.unwrap_or_default();
    let id = &product.id;
    let spec = |key: &DeviceKey| {
        let mut device = record(cx, product, key).unwrap_or_else(|| Device::new(key.clone(), id.clone()));
        let kept = device.attributes.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        device.attributes = kept.chain(pairs.iter().map(|pair| (pair.name.clone(), pair.value.clone()))).collect();
        Spec::Device(Device { cohort: cohort.clone().or(device.cohort.take()), ..device })
    };
    let effects = vec![format!("This registers {} for {id}.", text::count(keys.len() as u64, "device"))];
    let plan = Plan::apply(cx, "Enrol", keys.iter().map(spec).collect());
    let devices = keys.into_iter().map(|key| (id.clone(), key)).collect();
    Ok(Some(Plan { effects, devices, next: Some(link("/devices", &[("product", id.as_str())])), ..plan }))
}
