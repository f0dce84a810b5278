//! What the devices of each cohort and environment should run, how many do, and what needs attention.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_eligibility::targets::can_revert_to;
use tidegate_eligibility::{Reason, Snapshot};
use tidegate_model::{
    Catalog, CohortId, DeviceKey, Product, Release, ReleaseId, RolloutState, Timestamp, board, environment, policy_of,
    reinstatement, version_of,
};

use crate::census::{Census, Condition, Signs};
use crate::known::Loaded;
pub use crate::place_samples::Place;
use crate::{FleetState, LastCheck};

/// The devices of one product.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetStatus {
    /// The time at which they were counted.
    pub as_of: Timestamp,
    /// Its places that have devices or a release.
    pub places: BTreeMap<Place, Devices>,
    /// The devices that have not departed, by their cohort and their release.
    pub releases: ByRelease,
    /// What needs attention.
    pub findings: Vec<Finding>,
}

/// Devices by their cohort and their release. Either may be unknown.
pub type ByRelease = BTreeMap<(Option<CohortId>, Option<ReleaseId>), u64>;

/// The devices of a place. Each is in one of the counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Devices {
    /// The versions that they should run. Boards can have different ones.
    pub desired: BTreeSet<String>,
    /// Healthy, on the desired version.
    pub running: u64,
    /// Healthy, on anything else.
    pub behind: u64,
    /// See [`Condition::Updating`].
    pub updating: u64,
    /// See [`Condition::Unhealthy`].
    pub unhealthy: u64,
    /// See [`Condition::Silent`].
    pub silent: u64,
    /// See [`Condition::Departed`].
    pub departed: u64,
}

tidegate_model::named_enum! {
    /// Why the devices of a place need attention.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Cause {
        /// Some are unhealthy.
        Unhealthy = "DEVICES_UNHEALTHY",
        /// None meets the requirements of the desired version.
        FitsNoDevice = "FITS_NO_DEVICE",
        /// A rollback has led to a version that never passed its gates, so devices on older ones are not offered it.
        Unproven = "VERSION_UNPROVEN",
    }
}

/// Something that needs attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What it is.
    pub cause: Cause,
    /// Where it is.
    pub place: Place,
    /// The devices that it concerns.
    pub devices: u64,
    /// The same in words, with the next step.
    pub message: String,
}

impl FleetStatus {
    /// `None` until the census is complete. It reads devices only for a place in which none runs the desired version.
    pub fn of(census: &Census, snapshot: &Snapshot, fleet_state: &FleetState, product: &Product, now: Timestamp) -> Option<Self> {
        let ((groups, as_of), catalog) = (census.groups()?, snapshot.catalog());
        let (mut places, mut releases) = (BTreeMap::<Place, Devices>::new(), ByRelease::new());
        let (graphs, mut counted) = (newest_first(catalog, product), BTreeMap::<_, u64>::new());
        for (group, devices) in groups {
            let key = (&group.cohort, &group.environment, &group.runs, group.signs.condition(product, now));
            *counted.entry(key).or_default() += devices;
        }
        let mut unproven = BTreeMap::<_, u64>::new();
        for ((cohort, environment, runs, condition), devices) in counted {
            let desired = cohort.as_ref().and_then(|id| desired(catalog, graphs.get(id)?, environment.as_deref()));
            let parent = cohort.as_ref().map(|id| board::without_board(catalog, &product.id, id).clone());
            let place = Place { cohort: parent, environment: environment.clone() };
            let row = places.entry(place.clone()).or_default();
            let installed = runs.as_ref().and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body);
            let runs_desired = installed.zip(desired).is_some_and(|(own, desired)| name(catalog, own) == name(catalog, desired));
            *row.count(condition, runs_desired) += devices;
            let stays =
                condition == Condition::Healthy && !runs_desired && installed.is_none_or(|it| it.rollout.revert_to.is_none());
            if let Some(desired) = desired.filter(|it| stays && is_unproven(catalog, it, &place)) {
                *unproven.entry((place, name(catalog, desired))).or_default() += devices;
            }
            if condition != Condition::Departed {
                row.desired.extend(desired.map(|it| name(catalog, it).to_owned()));
                *releases.entry((cohort.clone(), runs.clone())).or_default() += devices;
            }
        }
        let inhabited = BTreeSet::from_iter(places.keys().filter_map(|place| place.cohort.clone()));
        for (cohort, graph) in &graphs {
            let parent = board::without_board(catalog, &product.id, cohort);
            if !inhabited.contains(parent) {
                let row = places.entry(Place { cohort: Some(parent.clone()), environment: None }).or_default();
                row.desired.extend(desired(catalog, graph, None).map(|it| name(catalog, it).to_owned()));
            }
        }
        let mut findings = findings(&places, census, (snapshot, fleet_state), product, now);
        findings.extend(unproven.into_iter().map(|((place, version), devices)| {
            let message = format!(
                "{} {version} in {place} never passed its gates, so devices on older versions do not update to it. Next: deploy a new version",
                product.id
            );
            Finding { cause: Cause::Unproven, place, devices, message }
        }));
        Some(Self { as_of, places, releases, findings })
    }
}

impl Devices {
    fn count(&mut self, condition: Condition, runs_desired: bool) -> &mut u64 {
        match condition {
            Condition::Departed => &mut self.departed,
            Condition::Unhealthy => &mut self.unhealthy,
            Condition::Silent => &mut self.silent,
            Condition::Updating => &mut self.updating,
            Condition::Healthy if runs_desired => &mut self.running,
            Condition::Healthy => &mut self.behind,
        }
    }
}

/// The published releases of each cohort, by their distance from the latest.
fn newest_first<'c>(catalog: &'c Catalog, product: &Product) -> BTreeMap<&'c CohortId, Vec<&'c Release>> {
    let (mut graphs, mut predecessors) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
    for release in catalog.releases().values().map(|stored| &stored.body).filter(|it| it.linked && it.product == product.id) {
        match &release.next {
            Some(next) => predecessors.entry(next).or_default().push(release),
            None => graphs.entry(&release.cohort).or_default().push(release),
        }
    }
    for graph in graphs.values_mut() {
        let mut visited = 0;
        while let Some(release) = graph.get(visited).copied() {
            graph.extend(predecessors.remove(&release.id).unwrap_or_default());
            visited += 1;
        }
    }
    graphs
}

/// The newest version that was deployed to an environment and not withdrawn, or the one that a rollback leads to.
fn desired<'c>(catalog: &'c Catalog, graph: &[&'c Release], environment: Option<&str>) -> Option<&'c Release> {
    let is_for_it = |release: &Release| {
        let mut stages = catalog.policies().get(&release.id).into_iter().flat_map(|policy| &policy.body.stages).peekable();
        let admits = |names: &BTreeSet<String>| environment.is_some_and(|name| names.contains(name));
        release.rollout.was_completed
            || stages.peek().is_none()
            || stages.any(|stage| stage.selector.attributes.get(environment::ATTRIBUTE).is_none_or(admits))
    };
    let is_live = |release: &Release| release.rollout.state != RolloutState::RolledBack && !release.disabled && !release.dead_end;
    let mut way_back = None;
    for release in graph {
        let is_way_back = way_back == Some(&release.id);
        if !is_way_back && !is_for_it(release) {
            continue;
        }
        // Devices that go back update again to a release in between, unless that is paused.
        let is_skipped = way_back.is_some() && !is_way_back && release.rollout.state == RolloutState::Paused;
        if is_live(release) && !is_skipped || is_way_back && can_revert_to(catalog, release) {
            return Some(release);
        }
        way_back = way_back.filter(|_| !is_way_back).or(release.rollout.revert_to.as_ref());
    }
    None
}

/// Whether the target of a rollback was superseded before it had passed its gates for a whole place.
fn is_unproven(catalog: &Catalog, target: &Release, place: &Place) -> bool {
    target.rollout.state == RolloutState::RolledBack
        && !reinstatement::had_passed_for(target, &policy_of(catalog, &target.id), place)
}

fn name<'c>(catalog: &'c Catalog, release: &'c Release) -> &'c str {
    version_of(catalog, release).map_or(release.id.as_str(), |version| version.as_str())
}

fn findings(
    places: &BTreeMap<Place, Devices>,
    census: &Census,
    inputs: (&Snapshot, &FleetState),
    product: &Product,
    now: Timestamp,
) -> Vec<Finding> {
    let (mut findings, id) = (Vec::new(), &product.id);
    for (place, row) in places {
        let mut add = |cause, devices, message| findings.push(Finding { cause, place: place.clone(), devices, message });
        if let Some(devices) = Some(row.unhealthy).filter(|devices| *devices > 0) {
            let are = if devices == 1 { "device is" } else { "devices are" };
            let next = format!("tidegate device list --product {id} --condition unhealthy");
            add(Cause::Unhealthy, devices, format!("{id} in {place}: {devices} {are} unhealthy. Next: {next}"));
        }
        if row.behind == 0 || row.running + row.updating > 0 || row.desired.is_empty() {
            continue;
        }
        if let Some((reason, key)) = misfit(census.sample(place), inputs, product, now) {
            let versions = Vec::from_iter(row.desired.iter().map(String::as_str)).join(", ");
            let message =
                format!("{id} {versions} in {place} fits no device: {}. Next: tidegate device get {key}", reason.meaning());
            add(Cause::FitsNoDevice, row.behind, message);
        }
    }
    findings
}

/// Repeats the checks of the healthy ones among `devices`. If all fail a requirement, returns the first and its reason.
fn misfit<'a>(
    devices: impl Iterator<Item = &'a DeviceKey>,
    (snapshot, fleet_state): (&Snapshot, &FleetState),
    product: &Product,
    now: Timestamp,
) -> Option<(Reason, &'a DeviceKey)> {
    use Reason::{IncompatibleFramework, IncompatibleFromVersion, IncompatibleHardware, IncompatibleOs};
    let (catalog, mut first) = (snapshot.catalog(), None);
    for key in devices {
        let device = Loaded::find(catalog, fleet_state, &product.id, key);
        let known = device.known();
        if Signs::of(product, known.seen).condition(product, now) != Condition::Healthy {
            continue;
        }
        match LastCheck::reason(snapshot, &product.id, &known, now) {
            reason @ (IncompatibleHardware | IncompatibleOs | IncompatibleFramework | IncompatibleFromVersion) => {
                first.get_or_insert((reason, key));
            }
            _ => return None, // The version fits, or something else keeps it away.
        }
    }
    first
}
