//! The property of defaults: however a version is published without a policy, only the canaries are offered it.
//!
//! Each history ends by publishing in one way, on a copy of its cluster. No device installs the version, so none proves it.

use std::collections::BTreeSet;

use tidegate_machine::settings::{CONTROLLER, SAFE_DEFAULTS};
use tidegate_manifest::{Source, appcast};
use tidegate_model::{CohortId, Command, DeviceKey, Transition, Verb, VersionText};
use tidegate_planning::deployment::NewRelease;
use tidegate_planning::machines;
use tidegate_planning::release::Target;

use crate::cluster::{Cluster, bundle_of, product, release_id};
use crate::device::{Device, Version};
use crate::fault::Fault;
use crate::oracle::{FIRST, Property, Violation};
use crate::setup;

/// Above every version of a history.
const VERSION: Version = Version { minor: 900, patch: 0, is_named: false };

/// A way to get a version into the stable cohort.
#[derive(Clone, Copy, Debug)]
pub enum Way {
    /// The release operation, as the command line and the console call it.
    Deploy,
    /// A manifest, and the API's verb.
    Manifest,
    Follower,
    /// The API's verbs, from a cohort that got the version at once.
    Promotion,
    /// `RequestDeployPayloadToTargets`, for all devices.
    Machines,
    /// A feed with a new item that is not phased.
    Import,
}

impl Way {
    pub const ALL: [Self; 6] = [Self::Deploy, Self::Manifest, Self::Follower, Self::Promotion, Self::Machines, Self::Import];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Deploy => "stage by deploy",
            Self::Manifest => "stage by manifest",
            Self::Follower => "stage by follower",
            Self::Promotion => "stage by promotion",
            Self::Machines => "stage by machines",
            Self::Import => "stage by import",
        }
    }

    /// Returns how many devices are offered the version. The state that a history has left may keep it from all.
    pub fn judge(self, mut cluster: Cluster, fleet: &[Device]) -> Result<usize, Violation> {
        if cluster.fault == Some(Fault::NoPolicyMeansEverybody) {
            cluster.state = cluster.state.clone().at_cluster_version(SAFE_DEFAULTS - 1);
        }
        if self.publish(&mut cluster, fleet).is_none() {
            return Ok(0);
        }
        let mut offered = BTreeSet::new();
        for _ in 0..2 {
            cluster.run_until(cluster.now)?;
            let gets_it = |device: &&Device| cluster.check(device).offer().is_some_and(|offer| offer.version == VERSION);
            offered.extend(fleet.iter().filter(|device| device.is_online()).filter(gets_it).map(|device| device.index));
        }
        let count = offered.len();
        Property::Staging.require(count <= FIRST, || format!("{self:?} offers a version to {count} devices at once"))?;
        Ok(count)
    }

    /// `None` if it is refused.
    fn publish(self, cluster: &mut Cluster, fleet: &[Device]) -> Option<()> {
        // The controller needs no review.
        let write = |cluster: &mut Cluster, command| cluster.write(CONTROLLER, command).ok();
        let stable = CohortId::new("stable").expect("a valid id");
        let apply = |objects: &[String]| Command::Apply(setup::documents(objects));
        let bundle = format!("kind: bundle, id: app-{VERSION}, product: app, version: {VERSION}");
        let release = |id: &str, cohort: &str| {
            format!("kind: release, id: {id}, product: app, cohort: {cohort}, bundle: app-{VERSION}, version: {VERSION}")
        };
        let step = |id, verb| Command::Transition(Transition::new(release_id(id), verb));
        let publish = |id| step(id, Verb::Publish { supersede: true, insert_unphased: false });
        let source = |policy: &str| {
            let cohort = format!("kind: cohort, id: source, product: app, default_policy: {policy}");
            [apply(&[bundle.clone(), cohort, release("tested", "source")]), publish("tested")]
        };
        let commands: Vec<Command> = match self {
            Self::Deploy => {
                let wanted = NewRelease::new(product(), &VERSION.to_string(), vec![setup::file(0, None)]);
                cluster.plan(&NewRelease { supersede: true, ..wanted }.into()).ok()?.command.into_iter().collect()
            }
            Self::Manifest => vec![apply(&[bundle.clone(), release("new", "stable")]), publish("new")],
            Self::Follower => {
                let follows = apply(&["kind: cohort, id: stable, product: app, follows: source".to_owned()]);
                source("{auto_complete: true, stages: [{name: all}]}").into_iter().chain([follows]).collect()
            }
            Self::Promotion => {
                let complete =
                    Transition { reason: Some("test".to_owned()), ..Transition::new(release_id("tested"), Verb::Complete) };
                let promote = step("tested", Verb::Promote { to: stable, new_id: Some(release_id("new")), keep_version: true });
                let tested = source("{stages: [{name: all, gate: {max_failures: 1, bake: 1h}}]}");
                tested.into_iter().chain([Command::Transition(complete), promote, publish("new")]).collect()
            }
            Self::Machines => {
                write(cluster, apply(std::slice::from_ref(&bundle)))?;
                let catalog = cluster.state.catalog();
                let target = Target::existing(&catalog.products()[&product()].body, None)?;
                let keys = fleet.iter().flat_map(|device| DeviceKey::new(&device.key)).collect();
                let version = VersionText::new(&VERSION.to_string()).expect("a valid version");
                machines::plan(catalog, &target, &bundle_of(VERSION), &version, &keys).ok()?.commands
            }
            Self::Import => {
                let item = format!(
                    "<sparkle:version>{VERSION}</sparkle:version><enclosure url='https://x.example/a' length='1' sparkle:os='linux'/>"
                );
                let namespace = "xmlns:sparkle='http://www.andymatuschak.org/xml-namespaces/sparkle'";
                let text = format!("<rss version='2.0' {namespace}><channel><item>{item}</item></channel></rss>");
                let target = appcast::Target {
                    product: product(),
                    cohort: stable,
                    channels: Vec::new(),
                    feed_url: None,
                    insert_unphased: false,
                };
                let objects = Vec::from_iter(cluster.state.catalog().objects());
                appcast::import(&Source { name: "feed".to_owned(), text }, &target, &objects, cluster.now).ok()?.commands
            }
        };
        commands.into_iter().try_for_each(|command| write(cluster, command))
    }
}
