//! Compares the nodes' decisions with those of the reference implementation in `rules`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidegate_client::{Client, Consistency, admin, device};
use tidegate_harness::cluster::Cluster;
use tidegate_model::{Object, ObjectKind, ProductId, RolloutState, Salt, Timestamp};

use super::rules::{Document, Graph, Target, age, choose};
use tidegate_harness::fleet;

/// Versions per fleet check.
const VERSIONS_PER_CALL: usize = 20;
/// Maximum number of differences to report.
const DIFFERENCES_MAX: usize = 20;

/// The comparison and its results so far.
pub struct Oracle {
    clients: Vec<Client>,
    product: String,
    keys: Vec<String>,
    known: Vec<String>,
    /// Edits compared.
    pub edits: usize,
    instants: usize,
    decisions: usize,
    offers: usize,
    /// Unexplained differences. Must be empty.
    pub differences: Vec<String>,
    /// Edits with explained differences.
    pub explained_edits: BTreeSet<usize>,
    explained: usize,
    /// Dead ends seen in documents.
    pub dead_ends: usize,
    /// Throttled barriers seen in documents.
    pub rolling_barriers: usize,
}

/// The stream's releases as stored in the cluster.
struct Releases {
    version_of: BTreeMap<String, String>,
    salt_of: BTreeMap<String, Salt>,
}

impl Oracle {
    /// An oracle that queries the nodes of `cluster` for `devices` devices.
    pub fn new(cluster: &Cluster, product: &str, devices: usize) -> Self {
        let clients = (0..cluster.nodes.len()).map(|node| fleet::client(cluster, &[node], Duration::from_secs(60))).collect();
        Self {
            clients,
            product: product.to_owned(),
            keys: (0..devices).map(|number| format!("dev-{number:04}")).collect(),
            known: Vec::new(),
            edits: 0,
            instants: 0,
            decisions: 0,
            offers: 0,
            differences: Vec::new(),
            explained_edits: BTreeSet::new(),
            explained: 0,
            dead_ends: 0,
            rolling_barriers: 0,
        }
    }

    /// Adds a document's versions to the known ones.
    pub fn learn(&mut self, document: &Document) {
        for entry in &document.releases {
            if !self.known.contains(&entry.version) {
                self.known.push(entry.version.clone());
            }
            self.dead_ends += usize::from(entry.metadata.deadend.is_some());
            let is_throttled = entry.metadata.rollout.as_ref().is_some_and(|rollout| !rollout.is_full());
            self.rolling_barriers += usize::from(is_throttled && entry.metadata.barrier.is_some());
        }
        self.known.sort_by_key(|version| age(version));
    }

    /// Checks all devices on all versions at all instants. The nodes have equal digests, so each gets a share of the devices. The
    /// shares rotate with every edit.
    pub async fn compare(&mut self, edit: usize, document: &Document, at_ms: &[i64]) {
        assert!(at_ms.len() >= 20, "edit {edit} has only {} instants", at_ms.len());
        self.edits += 1;
        self.instants += at_ms.len();
        let releases = self.releases().await;
        let at: Vec<Timestamp> = at_ms.iter().map(|ms| Timestamp::from_millis(*ms)).collect();
        let known = self.known.clone();
        let graph = Graph::new(document, &known);
        let throttled: Vec<&str> = document
            .releases
            .iter()
            .filter(|entry| entry.metadata.rollout.as_ref().is_some_and(|rollout| !rollout.is_full()))
            .map(|entry| entry.version.as_str())
            .collect();
        let (keys, nodes) = (self.keys.clone(), self.clients.len());
        let ramps = document.releases.iter().filter(|entry| entry.metadata.rollout.is_some());
        let ramps: Vec<&str> = ramps.map(|entry| entry.version.as_str()).collect();
        let wariness_of = |key: &String| ramps.iter().map(|version| (*version, wariness(&releases, version, key))).collect();
        let wariness: Vec<BTreeMap<&str, f64>> = keys.iter().map(wariness_of).collect();
        for first in (0..graph.len()).step_by(VERSIONS_PER_CALL) {
            let versions = first..graph.len().min(first + VERSIONS_PER_CALL);
            // One node's share, as (version, device number) pairs.
            let part = |node: usize| {
                let mine = (0..keys.len()).filter(move |number| (number + edit) % nodes == node);
                versions.clone().flat_map(move |version| mine.clone().map(move |number| (version, number))).collect()
            };
            let parts: Vec<Vec<(usize, usize)>> = (0..nodes).map(part).collect();
            let asked = self.clients.iter().zip(&parts).map(|(client, part)| {
                let requests: Vec<device::v1::CheckRequest> =
                    part.iter().map(|(version, number)| self.request(graph.version(*version), *number)).collect();
                let (client, at, product) = (client.clone(), at.clone(), self.product.clone());
                tokio::spawn(async move { client.check_fleet(&product, &requests, &at, Consistency::Linearizable).await })
            });
            let mut answers = Vec::new();
            for node in asked.collect::<Vec<_>>() {
                answers.push(node.await.expect("the call ends").expect("every node answers a fleet check"));
            }
            assert!(answers.iter().all(|answer| answer.digest == answers[0].digest), "edit {edit}: nodes differ");
            let targets: Vec<_> = versions.clone().map(|version| graph.targets(version)).collect();
            for (node, (answer, part)) in answers.iter().zip(&parts).enumerate() {
                let version_of =
                    |actual: &admin::v1::FleetAnswer| actual.target_release.as_ref().map(|id| releases.version_of[id].as_str());
                let actual = answer.instants.iter().map(|column| column.answers.iter().map(version_of).collect());
                let actual: Vec<Vec<Option<&str>>> = actual.collect();
                for (place, (version, number)) in part.iter().enumerate() {
                    let (key, targets) = (&keys[*number], &targets[version - first]);
                    for (instant, now_ms) in at_ms.iter().enumerate() {
                        let expected = choose(targets, *now_ms, |target| wariness[*number][target]);
                        let column = &answer.instants[instant];
                        let which = column.answer_of_device[place] as usize;
                        let target = actual[instant][which];
                        self.decisions += 1;
                        self.offers += usize::from(target.is_some());
                        if target != expected {
                            let question = Question { edit, node, version: graph.version(*version), key, now_ms: *now_ms };
                            self.note(&question, &throttled, targets, target, expected, &column.answers[which].reason);
                        }
                    }
                }
            }
        }
    }

    /// Records a difference. The only explained one: with two throttled releases, the rules offer the older, and the cluster
    /// offers an even older release or nothing.
    fn note(
        &mut self,
        question: &Question<'_>,
        throttled: &[&str],
        targets: &[Target<'_>],
        target: Option<&str>,
        expected: Option<&str>,
        reason: &str,
    ) {
        let older = throttled.len() == 2 && expected == throttled.iter().min_by_key(|version| age(version)).copied();
        let is_safe = target.is_none_or(|target| {
            expected.is_some_and(|expected| age(target) < age(expected)) && targets.iter().any(|one| one.version == target)
        });
        if older && is_safe {
            self.explained += 1;
            self.explained_edits.insert(question.edit);
        } else if self.differences.len() < DIFFERENCES_MAX {
            self.differences.push(format!("{question:?}: cluster {target:?} ({reason}), rules {expected:?}"));
        }
    }

    /// The request of a device on `version`; devices differ in what they report.
    fn request(&self, version: &str, number: usize) -> device::v1::CheckRequest {
        let report = |is_reported: bool| is_reported.then(|| version.to_owned());
        device::v1::CheckRequest {
            device: Some(self.keys[number].clone()),
            release: report(matches!(number % 4, 0 | 3)),
            bundle: report(number % 4 == 1),
            version: report(number % 4 >= 2),
            ..device::v1::CheckRequest::default()
        }
    }

    async fn releases(&self) -> Releases {
        let product = ProductId::new(&self.product).expect("a plain id");
        let listed = self.clients[0].list(ObjectKind::Release, Some(&product), Consistency::Linearizable).await;
        let mut releases = Releases { version_of: BTreeMap::new(), salt_of: BTreeMap::new() };
        for object in listed.expect("releases can be listed").value {
            let Object::Release(stored) = object else { continue };
            let release = &stored.body;
            let version = release.version.as_ref().expect("imported releases have versions").to_string();
            // If a version has several rollouts, the active one determines its throttle.
            if let Some(salt) = release.rollout.salt
                && (release.rollout.state == RolloutState::Active || !releases.salt_of.contains_key(&version))
            {
                releases.salt_of.insert(version.clone(), salt);
            }
            releases.version_of.insert(release.id.to_string(), version);
        }
        releases
    }

    /// A one-line summary of the comparison.
    pub fn summary(&self) -> String {
        format!(
            "replay of {}: {} edits, {} instants, {} devices on each of {} versions, {} decisions ({} offers) on {} nodes, \
             {} differences, {} explained (edits {:?})",
            self.product,
            self.edits,
            self.instants,
            self.keys.len(),
            self.known.len(),
            self.decisions,
            self.offers,
            self.clients.len(),
            self.differences.len(),
            self.explained,
            self.explained_edits
        )
    }
}

/// Where a difference was seen.
#[derive(Debug)]
#[allow(dead_code, reason = "printed with Debug")]
struct Question<'q> {
    edit: usize,
    node: usize,
    version: &'q str,
    key: &'q str,
    now_ms: i64,
}

/// A device's wariness of a version: its position in that version's rollout, the same that the cluster uses.
fn wariness(releases: &Releases, version: &str, key: &str) -> f64 {
    let salt = releases.salt_of.get(version).copied().unwrap_or(Salt([0; 16]));
    salt.position(key).0 as f64 / 2f64.powi(64)
}
