//! Compares what `status`, the device view and `rollback` say with what is on the devices.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_controller::scans::{Inputs, Return, RollbackScan, Scan as _};
use tidegate_fleet::Software;
use tidegate_fleet::census::{Census, Condition, Signs};
use tidegate_fleet::status::FleetStatus;
use tidegate_model::{DeviceKey, ReleaseId};

use super::machine::{Build, Client, Machine};
use crate::cluster::{Cluster, PRODUCT, product, release_id};
use crate::device::Version;

/// A device has been in contact after this many turns. A hawkBit client needs one to report, one to be asked for its attributes, and
/// one to check with them.
pub const CONTACTS: u32 = 3;

/// The key of the device that is described wrongly, and how.
pub type Verdict = Result<(), (String, String)>;

pub struct Knowledge {
    /// Kept for the whole history, as a node keeps it.
    census: Census,
    /// The rollback of the newest release.
    pub rollback: Option<Rollback>,
    pub withdrawn: BTreeSet<Version>,
}

pub struct Rollback {
    pub release: ReleaseId,
    pub releases: Vec<ReleaseId>,
    pub to: Version,
}

/// What the device view says.
#[derive(Debug)]
struct View {
    /// `None` if it does not know.
    runs: Option<String>,
    may_have: Vec<Option<String>>,
    is_unhealthy: bool,
}

impl Rollback {
    fn concerns(&self, machine: &Machine) -> bool {
        let mut ids = machine.runs.iter().chain(&machine.damaged_by).map(|version| release_id(&format!("{PRODUCT}-{version}")));
        ids.any(|id| self.releases.contains(&id))
    }
}

impl Knowledge {
    pub fn new() -> Self {
        Self { census: Census::new(product()), rollback: None, withdrawn: BTreeSet::new() }
    }

    pub fn judge_download(&self, machine: &mut Machine) -> Verdict {
        let withdrawn = machine.downloads.take().filter(|version| self.withdrawn.contains(version));
        require(machine, withdrawn.is_none(), || format!("downloads {withdrawn:?} after its rollback"))
    }

    pub fn judge(&mut self, cluster: &Cluster, machines: &[Machine]) -> Verdict {
        let standings = self.standings(cluster);
        for machine in named(machines).filter(|machine| !machine.has_misled) {
            let (view, runs) = (view(cluster, machine), Some(machine.version()));
            let is_possible = view.runs.is_none() || view.runs == runs || view.may_have.contains(&runs);
            require(machine, is_possible, || format!("runs {runs:?}, but the view says {view:?}"))?;
            let is_exact = view.runs == runs && view.is_unhealthy == machine.damaged_by.is_some();
            require(machine, is_exact || !can_be_known(machine), || {
                format!("runs {runs:?} after contact, but the view says {view:?}")
            })?;
            let has_bad = self.rollback.as_ref().is_some_and(|it| it.concerns(machine));
            // Its last check before the restart was a contact without the release.
            let is_excused = machine.is_staged_outdated && machine.contacts == 0;
            require(machine, !has_bad || is_excused || standings.contains_key(&machine.key), || {
                "has the bad version, but the rollback does not wait for it".to_owned()
            })?;
        }
        self.judge_status(cluster, machines)
    }

    /// After a calm time, every device that can go back is back, and the rollback says so.
    pub fn judge_end(&self, cluster: &Cluster, machines: &[Machine], builds: &[Build]) -> Verdict {
        let Some(rollback) = self.rollback.as_ref().filter(|it| builds[it.to.minor as usize] == Build::Good) else {
            return Ok(());
        };
        let standings = self.standings(cluster);
        named(machines).try_for_each(|machine| {
            let has_bad = rollback.concerns(machine);
            let standing = standings.get(&machine.key);
            require(machine, !has_bad || !machine.client.can_go_back(), || format!("never goes back, and is {standing:?}"))?;
            // A reflash looks like a failure of the old version.
            require(machine, has_bad || machine.runs.is_none() || standing.is_none(), || {
                format!("is back, but the rollback says {standing:?}")
            })
        })
    }

    /// The counters equal the views, which are judged one by one.
    fn judge_status(&mut self, cluster: &Cluster, machines: &[Machine]) -> Verdict {
        let (catalog, fleet_state, snapshot, now) =
            (cluster.state.catalog(), &cluster.fleet_state, &cluster.snapshot, &cluster.now);
        self.census.advance(catalog, fleet_state, *now, u64::MAX);
        let status = FleetStatus::of(&self.census, snapshot, fleet_state, &catalog.products()[&product()].body, *now);
        let status = status.expect("the census is complete");
        let mut counted = BTreeMap::<_, u64>::new();
        for ((_, release), devices) in status.releases.iter().filter(|((_, release), _)| release.is_some()) {
            *counted.entry(release.as_ref().and_then(|id| version_of(cluster, id.as_str()))).or_default() += devices;
        }
        let (views, mut expected) = (Vec::from_iter(machines.iter().map(|machine| view(cluster, machine))), BTreeMap::new());
        for view in views.iter().filter(|view| view.runs.as_ref().is_some_and(|name| name.starts_with('1'))) {
            *expected.entry(view.runs.clone()).or_default() += 1;
        }
        let unhealthy = status.places.values().map(|place| place.unhealthy).sum::<u64>();
        let is_equal = counted == expected && unhealthy == views.iter().filter(|view| view.is_unhealthy).count() as u64;
        if is_equal { Ok(()) } else { Err((String::new(), format!("the status is {status:?}, but the views are {views:?}"))) }
    }

    /// The devices that the rollback does not count as back.
    fn standings(&self, cluster: &Cluster) -> BTreeMap<String, Return> {
        let Some(Rollback { release, releases, .. }) = &self.rollback else { return BTreeMap::new() };
        let mut scan = RollbackScan::new(cluster.snapshot.clone(), release, releases, true).expect("the release exists");
        while scan
            .step(Inputs { catalog: cluster.state.catalog(), fleet_state: &cluster.fleet_state, now: cluster.now })
            .is_some()
        {}
        let by_state = scan.output().into_iter();
        by_state.flat_map(|(state, devices)| devices.named.into_iter().map(move |(key, _)| (key.to_string(), state))).collect()
    }
}

fn named(machines: &[Machine]) -> impl Iterator<Item = &Machine> {
    machines.iter().filter(|machine| machine.client != Client::Sparkle)
}

fn can_be_known(machine: &Machine) -> bool {
    machine.contacts >= CONTACTS && machine.staged.is_none()
}

fn view(cluster: &Cluster, machine: &Machine) -> View {
    let key = DeviceKey::new(&machine.key).expect("a valid key");
    let seen = cluster.fleet_state.device(&product(), &key);
    let product = &cluster.state.catalog().products()[&product()].body;
    View {
        runs: seen.as_deref().and_then(|seen| match seen.software() {
            Software::Release(id) => version_of(cluster, id.as_str()),
            Software::Unknown(name) => Some(name.to_owned()),
            Software::Unreported | Software::Nothing => None,
        }),
        may_have: seen
            .iter()
            .flat_map(|seen| cluster.fleet_state.may_have(&key, seen))
            .map(|id| version_of(cluster, id))
            .collect(),
        is_unhealthy: Signs::of(product, seen.as_deref()).condition(product, cluster.now) == Condition::Unhealthy,
    }
}

fn version_of(cluster: &Cluster, release: &str) -> Option<String> {
    cluster.state.catalog().releases().get(release)?.body.version.as_ref().map(ToString::to_string)
}

fn require(machine: &Machine, holds: bool, message: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err((machine.key.clone(), message())) }
}
