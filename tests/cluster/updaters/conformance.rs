//! Every rule that stops or limits an offer, in every protocol, on a node and an edge, for a cohort's first and a later release.
//!
//! Each case also shows the offer without the rule, so a protocol cannot pass by offering nothing. With `--nocapture` the test prints
//! its table.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::updaters::{self, Subject, Updater};
use tidegate_harness::wait;
use tidegate_model::HoldKind;

const TIMEOUT: Duration = Duration::from_secs(30);
const OLD: &str = "1.0.0";
const NEW: &str = "2.0.0";
const PLACES: [&str; 2] = ["node", "edge"];

/// A product of its own, whose release [`NEW`] is subject to one rule.
struct Case {
    rule: String,
    product: String,
    release: String,
}

struct Suite {
    cluster: Cluster,
    edge: Edge,
    /// Whether the cohorts have a completed release [`OLD`] before the one under test.
    has_predecessor: bool,
    /// Whether a majority of the nodes is down, so that a client may be told to retry for ever.
    has_lost_quorum: bool,
    /// Assertions that held, by rule and client.
    passed: BTreeMap<String, BTreeMap<String, u32>>,
    failures: Vec<String>,
}

#[tokio::test(flavor = "multi_thread")]
async fn every_protocol_obeys_every_rule() {
    let cluster = Cluster::start(3).await;
    let edge = Edge::start(cluster.folder.path(), "edge-1", &cluster.endpoints(), &[]);
    let mut suite =
        Suite { cluster, edge, has_predecessor: false, has_lost_quorum: false, passed: BTreeMap::new(), failures: Vec::new() };
    let mut offered = Vec::new();
    for has_predecessor in [false, true] {
        suite.has_predecessor = has_predecessor;
        suite.draft().await;
        suite.percentage().await;
        suite.commands().await;
        suite.holds().await;
        suite.hardware().await;
        suite.platform().await;
        suite.no_downgrade().await;
        offered.push(suite.offered("stale").await);
    }
    suite.stale(&offered).await;
    for (rule, clients) in &suite.passed {
        eprintln!("{rule:26} {clients:?}");
    }
    assert!(suite.failures.is_empty(), "{} failures:\n{}", suite.failures.len(), suite.failures.join("\n"));
}

/// The rules.
impl Suite {
    async fn draft(&mut self) {
        let case = self.create("draft", "").await;
        self.expect(&case, &Updater::all(), "known", OLD, None).await;
        self.publish(&case).await;
        self.expect(&case, &Updater::all(), "known", OLD, Some(NEW)).await;
    }

    /// Each protocol admits exactly the devices that `/v1/check` admits. A feed has no device, so it lists nothing below 100%.
    async fn percentage(&mut self) {
        let case = self.create("percentage", "").await;
        let stages = "[{name: canary, exposure: {percent: 50}}, {name: all}]";
        self.cluster.apply(&format!("{{kind: policy, release: {}, stages: {stages}}}", case.release)).await;
        self.publish(&case).await;
        for (place, updater) in clients(&Updater::all()) {
            let (mut sampled, mut admitted) = (0, 0);
            // The salt differs between runs, so ten devices can all fall on one side.
            while sampled < 10 || !(1..sampled).contains(&admitted) {
                assert!(sampled < 64, "{updater:?}: {admitted} of {sampled} devices are admitted at 50%");
                let key = key(&format!("d{sampled}"), place, updater);
                // The protocol goes first. `/v1/check` reports the device's version, which the cluster learns asynchronously; between
                // a DDI poll and its fetch, that would cancel the offer of the predecessor.
                let found = self.check(&case, place, updater, &key, OLD).await;
                let native = self.check(&case, place, Updater::Native, &key, OLD).await.expect("/v1/check responds");
                admitted += u32::from(native.is_some());
                sampled += 1;
                self.record(&case, updater, &key, found, native.as_deref().filter(|_| updater != Updater::Sparkle));
            }
        }
        self.run(&["rollout", "advance", &case.release, "--yes"]).await;
        self.expect(&case, &Updater::all(), "d0", OLD, Some(NEW)).await;
    }

    async fn commands(&mut self) {
        for (noun, verb) in [("rollout", "pause"), ("rollout", "withdraw"), ("rollout", "disable"), ("bundle", "recall")] {
            let case = self.offered(verb).await;
            self.run(&[noun, verb, &case.release]).await;
            self.expect_stopped(&case).await;
        }
    }

    /// Each kind of hold, freeze included: on the whole product, and limited to the release.
    async fn holds(&mut self) {
        for (kind, is_limited) in HoldKind::ALL.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
            let name = format!("{kind:?}").replace("OptOut", "opt_out").to_lowercase();
            let case = self.offered(&format!("hold-{name}{}", if is_limited { "-on-release" } else { "" })).await;
            let id = &case.product;
            let mut hold = json!({"kind": "hold", "id": id, "product": id, "scope": {"product": id}, "hold": name});
            hold["from"] = json!("2020-01-01T00:00:00Z");
            if is_limited {
                hold["release"] = json!(case.release);
            }
            if kind == HoldKind::Window {
                hold["window"] = json!({"cron": "0 0 29 2 *", "duration": "1s"});
            }
            self.cluster.apply(&hold.to_string()).await;
            self.synchronize().await;
            self.expect_stopped(&case).await;
        }
    }

    /// The model comes from device records, since not every protocol can report one. An appcast cannot express it.
    async fn hardware(&mut self) {
        let case = self.create("hardware", "requirement: {attributes: {model: [fitting]}}").await;
        let mut records = String::new();
        for (place, updater) in clients(&Updater::all()) {
            for model in ["fitting", "other"] {
                let (key, product) = (key(model, place, updater), &case.product);
                records += &format!("{{kind: device, id: {key}, product: {product}, attributes: {{model: {model}}}}}\n---\n");
            }
        }
        self.cluster.apply(&records).await;
        self.publish(&case).await;
        self.expect(&case, &all_but(|updater| updater == Updater::Sparkle), "fitting", OLD, Some(NEW)).await;
        self.expect(&case, &Updater::all(), "other", OLD, None).await;
        self.expect(&case, &Updater::all(), "unregistered", OLD, None).await;
    }

    /// Clients that name no platform get it from their records. Sparkle chooses among the items itself.
    async fn platform(&mut self) {
        for (platform, expected) in [("linux-amd64", Some(NEW)), ("linux-arm64", None), ("windows-x64", None)] {
            let for_platform = |manifest: String| manifest.replace("any;", &format!("{platform};"));
            let case = self.create_with(&format!("file-for-{platform}"), "", for_platform).await;
            let record = |(place, updater)| {
                let (key, product) = (key("pc", place, updater), &case.product);
                format!("{{kind: device, id: {key}, product: {product}, attributes: {{platform: linux, arch: x86_64}}}}\n---\n")
            };
            self.cluster.apply(&clients(&Updater::all()).map(record).collect::<String>()).await;
            self.publish(&case).await;
            self.expect(&case, &all_but(|updater| updater == Updater::Sparkle), "pc", OLD, expected).await;
            self.expect(&case, &[Updater::Native, Updater::Grpc, Updater::Ddi, Updater::OmahaXml], "unnamed", OLD, Some(NEW))
                .await;
        }
    }

    /// A device that is ahead of the catalog is protected only if its version is known. A flag installs nothing.
    async fn no_downgrade(&mut self) {
        let case = self.offered("no-downgrade").await;
        let versioned = all_but(|updater| updater.hides_version() || updater == Updater::Openfeature);
        self.expect(&case, &versioned, "ahead", "3.0.0", None).await;
        self.expect(&case, &versioned, "level", NEW, None).await;
        self.run(&["rollout", "pause", &case.release]).await;
        self.expect(&case, &Updater::all(), "updated", NEW, None).await;
    }

    async fn stale(&mut self, cases: &[Case]) {
        self.cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
        self.has_lost_quorum = true;
        let request = json!({"product": cases[0].product, "version": OLD});
        for place in PLACES {
            let is_stale = || async {
                (self.connect(place).check(&request, TIMEOUT).await.ok()?.body["reason"] == "SNAPSHOT_STALE").then_some(())
            };
            wait::until(&format!("the {place} is stale"), TIMEOUT, is_stale).await;
        }
        for case in cases {
            self.expect(case, &Updater::all(), "known", OLD, None).await;
        }
    }
}

/// Setup and assertions.
impl Suite {
    async fn create(&self, rule: &str, fields: &str) -> Case {
        self.create_with(rule, fields, |manifest| manifest).await
    }

    async fn create_with(&self, rule: &str, fields: &str, edit: impl Fn(String) -> String) -> Case {
        let product = format!("{rule}-{}", if self.has_predecessor { "later" } else { "first" });
        let release = format!("{product}-2");
        let mut manifest = updaters::unstaged_product(&product);
        if self.has_predecessor {
            manifest += &updaters::release(&product, &format!("{product}-1"), OLD, "adopt: completed");
        }
        self.cluster.apply(&(manifest + &edit(updaters::release(&product, &release, NEW, fields)))).await;
        self.synchronize().await;
        Case { rule: rule.to_owned(), product, release }
    }

    /// A case whose release every client has been offered.
    async fn offered(&mut self, rule: &str) -> Case {
        let case = self.create(rule, "").await;
        self.publish(&case).await;
        self.expect(&case, &Updater::all(), "known", OLD, Some(NEW)).await;
        case
    }

    async fn publish(&self, case: &Case) {
        self.run(&["rollout", "publish", &case.release, "--yes"]).await;
    }

    async fn run(&self, arguments: &[&str]) {
        self.cluster.run(arguments).await;
        self.synchronize().await;
    }

    /// Waits until all nodes and the edge serve the last write, and the event log has a leader.
    async fn synchronize(&self) {
        let is_level = || async {
            let mut versions = Vec::new();
            for mut connection in (0..3).map(|node| self.cluster.device(node)).chain([self.connect("edge")]) {
                connection.get("/readyz", TIMEOUT).await.ok().filter(|response| response.status == 200)?;
                versions.push(connection.get("/v1/snapshot", TIMEOUT).await.ok()?.body["config_version"].as_u64()?);
            }
            let unlock = json!({"client_params": {"group": "probe", "id": "probe"}});
            let unlocked =
                self.connect("node").post("/v1/steady-state", &[("fleet-lock-protocol", "true")], &unlock, TIMEOUT).await;
            (unlocked.ok()?.status == 200 && versions.iter().all(|version| *version == versions[0])).then_some(())
        };
        wait::until("all nodes and the edge have the change", TIMEOUT, is_level).await;
    }

    /// Nothing is offered: not to a device that had the offer, nor to a new one, nor to one that has already updated.
    async fn expect_stopped(&mut self, case: &Case) {
        for (device, version) in [("known", OLD), ("new", OLD), ("updated", NEW)] {
            self.expect(case, &Updater::all(), device, version, None).await;
        }
    }

    async fn expect(&mut self, case: &Case, updaters: &[Updater], device: &str, version: &str, expected: Option<&str>) {
        let check = async |(place, updater)| {
            let key = key(device, place, updater);
            (self.check(case, place, updater, &key, version).await, updater, key)
        };
        for (found, updater, key) in join_all(clients(updaters).map(check)).await {
            self.record(case, updater, &key, found, expected);
        }
    }

    async fn check(
        &self,
        case: &Case,
        place: &str,
        updater: Updater,
        key: &str,
        version: &str,
    ) -> anyhow::Result<Option<String>> {
        let subject = Subject { product: &case.product, key, version, flag: (&case.release, NEW) };
        if !self.has_lost_quorum {
            return updater.check(&mut self.connect(place), subject, TIMEOUT).await;
        }
        updaters::unless_busy(updater.check_once(&mut self.connect(place), subject, TIMEOUT).await).unwrap_or(Ok(None))
    }

    fn record(
        &mut self,
        case: &Case,
        updater: Updater,
        key: &str,
        found: anyhow::Result<Option<String>>,
        expected: Option<&str>,
    ) {
        let found = found.map_err(|error| format!("{error:#}"));
        if found.as_ref().is_ok_and(|found| found.as_deref() == expected) {
            *self.passed.entry(case.rule.clone()).or_default().entry(format!("{updater:?}")).or_default() += 1;
        } else {
            self.failures.push(format!("{}, device {key}: expected {expected:?}, found {found:?}", case.product));
        }
    }

    fn connect(&self, place: &str) -> Device {
        if place == "edge" { Device::new(&self.edge.device) } else { self.cluster.device(0) }
    }
}

fn clients(updaters: &[Updater]) -> impl Iterator<Item = (&'static str, Updater)> {
    updaters.iter().flat_map(|updater| PLACES.map(|place| (place, *updater)))
}

fn all_but(is_exempt: impl Fn(Updater) -> bool) -> Vec<Updater> {
    Updater::all().into_iter().filter(|updater| !is_exempt(*updater)).collect()
}

/// No two clients share a device, because nodes remember what a device reports.
fn key(device: &str, place: &str, updater: Updater) -> String {
    format!("{device}-{place}-{updater:?}")
}
