//! Reads the fleet for plans and their previews.

use prost::Message as _;
use tidegate_controller::scans::{Cursor, Inputs, Scan};
use tidegate_fleet::{DeviceFilter, FleetState, KnownDevice, known_device, known_devices};
use tidegate_model::{Catalog, CohortId, Digest, ProductId, Selector};
use tidegate_planning::deployment::{Count, Counter, Intent, Plan, Preview, wire};
use tidegate_replica::DryRun;

use crate::access::Backends;
use crate::limits::DEVICES_SCANNED_MAX;
use crate::scans::{Demand, Scanned};

/// Counts the known devices of a cohort that match a selector, within the limits of one page.
pub(super) fn count(
    catalog: &Catalog,
    fleet_state: &FleetState,
    product: &ProductId,
    cohort: &CohortId,
    selector: &Selector,
) -> Count {
    let Some(product) = catalog.products().get(product).map(|stored| &stored.body) else { return Count::default() };
    // The index takes one value per attribute.
    let single = selector.attributes.iter().filter(|(_, values)| values.len() == 1);
    let attributes = single.filter_map(|(name, values)| Some((name.clone(), values.first()?.clone()))).collect();
    let filter = DeviceFilter { attributes, ..DeviceFilter::default() };
    let found =
        selector.devices.is_empty().then(|| known_devices(catalog, fleet_state, product, None, (&filter, Default::default())));
    let listed = selector.devices.iter().map(|key| known_device(catalog, fleet_state, product, key));
    let mut rows = listed.chain(found.into_iter().flatten().map(|row| row.device)).fuse();
    let matches = |device: &KnownDevice| device.cohort.as_ref() == Some(cohort) && selector.matches(device);
    let devices = rows.by_ref().take(DEVICES_SCANNED_MAX).flatten().filter(matches).take(Count::ENOUGH).count();
    Count { devices: devices as u64, is_complete: rows.next().is_none() }
}

/// Counts all devices of the product in the background. Repeated dry runs share the scan. `None` if the fleet cannot be read.
pub(super) async fn preview(node: &Backends, intent: &Intent, plan: &Plan, run: &DryRun) -> Option<Scanned<Preview>> {
    let counter = Counter::new(intent, plan, &run.after, run.at)?;
    let rows = node.events.evidence().usage(counter.product()).devices;
    let key = format!("deploy {} {}", plan.release, Digest::of("intent", &wire::request(intent).encode_to_vec()));
    let scan = PreviewScan { cursor: Cursor::new([counter.product().clone()]), after: run.after.clone(), counter };
    node.scans.get(key, (Demand::User, rows), async move { Ok(scan) }).await.ok()
}

struct PreviewScan {
    cursor: Cursor,
    /// Assigns devices to cohorts, of which the plan may add one.
    after: Catalog,
    counter: Counter,
}

impl Scan for PreviewScan {
    type Output = Preview;

    fn step(&mut self, inputs: Inputs<'_>) -> Option<u64> {
        self.cursor.next_devices(Inputs { catalog: &self.after, ..inputs }, |_, known, cohort| {
            let device = tidegate_fleet::known_devices::to_known_device(known, cohort);
            self.counter.add(&device.key, &device, device.cohort.as_ref(), device.runs.as_ref());
        })
    }

    fn output(&self) -> Preview {
        self.counter.preview()
    }
}
