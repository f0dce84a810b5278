//! Quotas and retention of fleet state, and the erasure of devices and products.

use std::cell::Cell;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_client::{Consistency, Filter, WatchPosition};
use tidegate_harness::cluster::{Cluster, check_request};
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::{fleet, wait};
use tidegate_model::{CatalogChange, ObjectKind, ProductId};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Keeps `r1` active, and adds a second product that can be deleted.
const MORE: &str = "
- {kind: policy, release: r1, stages: [{name: all, gate: {bake: 1h}}]}
- {kind: product, id: other, allow_unregistered: true}
";
/// Gives the second product a completed release, and other objects.
const RELEASED: &str = "
- {kind: cohort, id: stable, product: other}
- {kind: bundle, id: other-b0, product: other}
- {kind: release, id: other-r0, product: other, cohort: stable, bundle: other-b0, adopt: completed}
- {kind: device, id: d0, product: other}
- {kind: hold, id: other-h0, product: other, scope: {device: d0}, hold: repair, reason: retired}
";

/// One node that rolls out `r1` of the product `app`.
struct Site {
    cluster: Cluster,
    event_ids: Cell<u64>,
}

impl Site {
    async fn start() -> Self {
        let cluster = Cluster::start(1).await;
        cluster.apply(fleet::MANIFEST).await;
        cluster.apply(MORE).await;
        cluster.run(&["rollout", "publish", "r1", "--yes"]).await;
        let site = Self { cluster, event_ids: Cell::new(0) };
        site.wait_for_status("other", "installing", 202).await;
        site
    }

    async fn try_run(&self, command: &str) -> (Option<i32>, String, String) {
        self.cluster.try_run(&command.split(' ').collect::<Vec<_>>()).await
    }

    async fn json(&self, command: &str) -> Value {
        let arguments: Vec<&str> = command.split(' ').chain(["-o", "json"]).collect();
        serde_json::from_str(&self.cluster.run(&arguments).await).expect("the output is JSON")
    }

    async fn wait_for(&self, command: &str, pointer: &str, expected: impl Into<Value>) {
        let expected = expected.into();
        let matches = || async { (self.json(command).await.pointer(pointer) == Some(&expected)).then_some(()) };
        wait::until(&format!("`{command}` has {expected} at {pointer}"), TIMEOUT, matches).await;
    }

    async fn bytes(&self, product: &str) -> u64 {
        self.json(&format!("fleet usage --product {product}")).await[0]["bytes"].as_u64().expect("a number")
    }

    /// Reports `count` new events, and returns the status. Their release is unknown, so that they decide no gate.
    async fn report(&self, product: &str, kind: &str, count: usize) -> u16 {
        let event = |number| {
            let id = self.event_ids.replace(self.event_ids.get() + 1).to_string();
            json!({"event_id": id, "product": product, "device": format!("d{number}"), "release": "r9", "kind": kind})
        };
        let events: Value = (0..count).map(event).collect();
        self.cluster.device(0).report(&events, TIMEOUT).await.expect("the node answers").status.as_u16()
    }

    async fn wait_for_status(&self, product: &str, kind: &str, status: u16) {
        let matches = || async { (self.report(product, kind, 1).await == status).then_some(()) };
        wait::until(&format!("{kind} of {product} gets {status}"), TIMEOUT, matches).await;
    }

    /// Sets the quota of `app` so that it uses `percent` of it, and waits for the level.
    async fn use_percent(&self, percent: u64, shedding: &str) {
        self.json(&format!("fleet limits --product app --quota {}", self.bytes("app").await * 100 / percent)).await;
        self.wait_for("fleet usage --product app", "/0/shedding", shedding).await;
    }

    async fn check(&self, product: &str, device: &str) -> Value {
        let answer =
            self.cluster.device(0).check(&check_request(product, device, "r0"), TIMEOUT).await.expect("the node answers");
        assert!(answer.status.is_success(), "{}", answer.body);
        answer.body["reason"].clone()
    }

    async fn wait_for_reason(&self, reason: &str) {
        let matches = || async { (self.check("app", "d0").await == reason).then_some(()) };
        wait::until(&format!("a check gets {reason}"), TIMEOUT, matches).await;
    }

    async fn wait_for_metrics(&self, what: &str, matches: impl Fn(&str) -> bool) {
        wait::until(what, TIMEOUT, || async {
            let page = self.cluster.monitor(0).get("/metrics", TIMEOUT).await.ok()?.body;
            matches(page.as_str()?).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_product_sheds_failures_last_freezes_its_rollout_and_affects_no_other() {
    let site = Site::start().await;
    wait::until("the usage is well above the smallest quota", TIMEOUT, || async {
        assert_eq!(site.report("app", "installing", 500).await, 202);
        (site.bytes("app").await > 128 << 10).then_some(())
    })
    .await;

    site.use_percent(82, "heartbeats").await;
    site.wait_for_status("app", "running", 429).await;
    assert_eq!(site.report("app", "installing", 1).await, 202);
    site.wait_for_reason("OFFER_LATEST").await;
    let outcome = |device: &str, kind: &str| json!({"event_id": format!("{device} {kind}"), "product": "app", "device": device, "release": "r1", "kind": kind});
    let send = async |events: Value| site.cluster.device(0).report(&events, TIMEOUT).await.expect("the node answers").status;
    assert_eq!(send(json!([outcome("early", "installing"), outcome("late", "installing")])).await, 202);
    // These would take more than a third of the quota.
    assert_eq!(send((0..500).map(|number| outcome(&format!("new-{number}"), "installing")).collect()).await, 429);
    let percent = site.json("fleet usage --product app").await[0]["used_percent"].as_u64().expect("a number");
    assert!((90..=92).contains(&percent), "a large request is stored up to its level, not to {percent}%");

    site.use_percent(93, "reports").await;
    assert_eq!(send(json!([outcome("early", "succeeded")])).await, 202);
    site.wait_for_status("app", "installing", 429).await;
    assert_eq!(site.report("app", "failed", 1).await, 202);
    site.wait_for_reason("HOLD_FREEZE").await;
    let event = json!([{"event_id": "refused", "product": "app", "device": "new", "release": "r1", "kind": "installing"}]);
    let edge = Edge::start(site.cluster.folder.path(), "edge-1", &site.cluster.endpoints(), &[]);
    edge.wait_for_reason(&check_request("app", "d0", "r0"), "HOLD_FREEZE", TIMEOUT).await;
    for mut device in [site.cluster.device(0), Device::new(&edge.device)] {
        let refusal = device.report(&event, TIMEOUT).await.expect("it answers").body.to_string();
        assert!(refusal.contains("product app is near or over its fleet quota"), "{refusal}");
    }
    assert!(site.try_run("get holds").await.1.contains(" r1 "), "the hold shows its release");
    let (code, findings, _) = site.try_run("doctor").await;
    assert!(code == Some(1) && findings.contains("tidegate fleet limits --product app --quota "), "{findings}");

    site.wait_for("rollout status r1", "/held/cause", "REPORTS_REFUSED").await;
    for command in ["rollout status r1", "rollout list"] {
        let (_, stdout, stderr) = site.try_run(command).await;
        assert!(stdout.contains("HELD: REPORTS_REFUSED") && !stdout.contains("RUNNING"), "{command}: {stdout}");
        let why = "held: REPORTS_REFUSED: device reports are refused, because product app is near or over its fleet quota";
        assert!(stdout.contains(why) || stderr.contains(why), "{command}: {stdout}{stderr}");
    }

    site.use_percent(96, "reports").await;
    assert_eq!(send(json!([outcome("late", "succeeded")])).await, 429);
    site.cluster.device(0).check(&check_request("app", "late", "r1"), TIMEOUT).await.expect("the node answers");
    site.wait_for_metrics("an inferred success is refused too", |page| page.contains(r#"kind="inferred""#)).await;
    assert_eq!(site.report("app", "failed", 1).await, 202);

    site.use_percent(100, "failures").await;
    site.wait_for_status("app", "failed", 429).await;
    site.wait_for_reason("HOLD_FREEZE").await;
    for kind in ["running", "installing", "failed"] {
        assert_eq!(site.report("other", kind, 1).await, 202, "{kind}");
    }
    let levels = [r#"tidegate_fleet_shedding_level{product="app"} 3"#, r#"tidegate_fleet_shedding_level{product="other"} 0"#];
    site.wait_for_metrics("the levels are exported", |page| levels.iter().all(|level| page.contains(level))).await;

    assert_eq!(site.json("fleet limits --product app --quota default").await[0]["quota_bytes"], 8_u64 << 30);
    site.wait_for_reason("OFFER_LATEST").await;
    site.wait_for("rollout status r1", "/held", Value::Null).await;
    site.wait_for_status("app", "running", 202).await;
    assert!(site.json("cluster verify").await[0]["fleet_digest"].is_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn inactive_devices_and_finished_attempts_expire_only_with_a_retention_and_totals_remain() {
    let site = Site::start().await;
    for product in ["kept", "pruned"] {
        let objects = format!(
            "
- {{kind: product, id: {product}, default_cohort: stable, allow_unregistered: true, active_window: 1s}}
- {{kind: cohort, id: stable, product: {product}}}
- {{kind: device, id: registered, product: {product}}}
- {{kind: bundle, id: {product}-b1, product: {product}}}
- {{kind: release, id: {product}-r1, product: {product}, cohort: stable, bundle: {product}-b1}}
- {{kind: policy, release: {product}-r1, stages: [{{name: all, gate: {{bake: 1h}}}}]}}
"
        );
        site.cluster.apply(&objects).await;
        site.json(&format!("rollout publish {product}-r1 --yes")).await;
        let release = format!("{product}-r1");
        let event = |key| json!({"event_id": key, "product": product, "device": key, "release": release, "kind": "succeeded"});
        let answer = site.cluster.device(0).report(&json!(["registered", "d1", "d2"].map(event)), TIMEOUT).await;
        assert_eq!(answer.expect("the node answers").status, 202);
        site.json(&format!("rollout complete {release} --yes --reason done")).await;
    }
    let assert_usage = async |product: &str, devices: u64, attempts: u64| {
        let usage = &site.json(&format!("fleet usage --product {product}")).await[0];
        assert_eq!([&usage["devices"], &usage["attempts"]], [devices, attempts], "{usage}");
        let status = site.json(&format!("rollout status {product}-r1")).await;
        assert_eq!(status["progress"]["stages"][0]["counts"]["succeeded"], 3, "{status}");
        let counts = &status["progress"]["counts"];
        assert_eq!([&counts["attempted"], &counts["succeeded"], &counts["silent"]], [3, 3, 0], "{status}");
    };
    assert_usage("pruned", 3, 3).await;

    site.json("fleet limits --product pruned --attempt-retention 1s").await;
    site.wait_for("fleet usage --product pruned", "/0/attempts", 0).await;
    assert_usage("pruned", 3, 0).await;
    site.json("fleet limits --product pruned --device-retention 1s").await;
    site.wait_for("fleet usage --product pruned", "/0/devices", 1).await;
    assert_usage("pruned", 1, 0).await;
    // Its state is older than what has expired.
    assert_usage("kept", 3, 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_device_leaves_every_query() {
    let site = Site::start().await;
    let objects = "
- {kind: device, id: erase-me, product: app, attributes: {owner: ann}}
- {kind: hold, id: repair, product: app, scope: {device: erase-me}, hold: repair}
- {kind: override, id: lab, product: app, bundle: b1, devices: [erase-me, lab-1]}
- {kind: failure, product: app, bundle: b1, device: erase-me, cause: rolled_back}
";
    site.cluster.apply(objects).await;
    site.check("app", "erase-me").await;
    site.check("app", "stays").await;
    site.wait_for("fleet usage --product app", "/0/devices", 2).await;
    let event = json!([{"event_id": "e", "product": "app", "device": "erase-me", "release": "r1", "kind": "succeeded"}]);
    assert_eq!(site.cluster.device(0).report(&event, TIMEOUT).await.expect("the node answers").status, 202);

    assert_eq!(site.json("device forget erase-me typo --product app --dry-run").await, json!({"known": 1, "unknown": 1}));
    let erased = json!([
        {"key": "erase-me", "seen": true, "registered": true, "decommissioned": false, "holds": ["repair"], "overrides": ["lab"]}
    ]);
    assert_eq!(site.json("device forget erase-me --product app").await, erased);
    for (command, kept) in [
        ("device list --known --product app", "stays"),
        ("events tail", "other"),
        ("get overrides", "lab-1"),
        ("get holds", "[]"),
        ("get failures", "[]"),
    ] {
        let shown = site.json(command).await.to_string();
        assert!(shown.contains(kept) && !shown.contains("erase-me"), "{command}: {shown}");
    }
    let (code, _, error) = site.try_run("device get erase-me --product app").await;
    assert!(code == Some(1) && error.contains("NOT_FOUND"), "{error}");
    assert!(site.json("audit tail").await.to_string().contains("forget devices of product app: erase-me"));

    // A second run succeeds, here with the keys in a file.
    let file = site.cluster.folder.path().join("keys.txt");
    std::fs::write(&file, "erase-me\r\n\r\n").expect("the test's folder can be written");
    let again = site.json(&format!("device forget -f {} --product app --decommission", file.display())).await;
    assert_eq!([&again[0]["seen"], &again[0]["registered"]], [false, false]);
    assert_eq!(site.check("app", "erase-me").await, "DEVICE_DECOMMISSIONED");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_product_frees_its_fleet_state_and_reaches_watchers_and_edges() {
    let site = Site::start().await;
    site.json("fleet limits --product other --quota 1MiB").await;
    site.check("other", "d0").await;
    site.wait_for("fleet usage --product other", "/0/devices", 1).await;
    site.wait_for_metrics("the event id is counted", |page| !page.contains("\ntidegate_event_log_ids 0\n")).await;

    site.cluster.apply(RELEASED).await;
    let (_, _, stderr) = site.try_run("fleet limits --product other --device-retention 1d").await;
    assert_eq!(stderr.matches("the active_window of product other").count(), 1, "{stderr}");
    for (command, error) in [
        ("delete product other", "IN_USE"),
        ("delete product other", "product other --cascade"),
        ("delete product app --cascade", "while release r1 is ACTIVE"),
    ] {
        let (code, _, stderr) = site.try_run(command).await;
        assert!(code != Some(0) && stderr.contains(error), "{stderr}");
    }
    let edge = Edge::start(site.cluster.folder.path(), "edge-1", &site.cluster.endpoints(), &[]);
    let request = check_request("other", "d0", "other-r0");
    edge.wait_for_reason(&request, "HOLD_REPAIR", TIMEOUT).await;
    let client = fleet::client(&site.cluster, &[0], TIMEOUT);
    let products = client.list(ObjectKind::Product, None, Consistency::Linearizable).await.expect("the node answers");
    let filter = Filter { product: Some(ProductId::new("other").expect("a product id")), ..Filter::default() };
    let mut watch = client.watch(WatchPosition { epoch: 0, config_version: products.config_version }, filter);

    let (code, _, stderr) = site.try_run("delete product other --cascade").await;
    assert!(code == Some(0) && stderr.contains("bundle 1, cohort 1, device 1, hold 1, product 1, release 1"), "{stderr}");
    wait::until("the edge no longer knows the product", TIMEOUT, || async {
        (Device::new(&edge.device).check(&request, TIMEOUT).await.ok()?.body["code"] == "UNKNOWN_PRODUCT").then_some(())
    })
    .await;
    let changes = loop {
        let next = tokio::time::timeout(TIMEOUT, watch.next()).await.expect("a change comes in time").expect("the watch lasts");
        if !next.changes.is_empty() {
            break next.changes;
        }
    };
    assert!(changes.len() == 6 && changes.iter().all(|change| matches!(change, CatalogChange::Remove(_))), "{changes:?}");
    // A sighting that it still has would count for the new product.
    drop(edge);
    let is_freed =
        |page: &str| page.contains("\ntidegate_event_log_ids 0\n") && !page.contains(r#"tidegate_fleet_bytes{product="other"}"#);
    site.wait_for_metrics("the product's state is freed", is_freed).await;
    site.cluster.apply("{kind: product, id: other, allow_unregistered: true}").await;
    let usage = &site.json("fleet usage --product other").await[0];
    assert_eq!([&usage["devices"], &usage["bytes"], &usage["quota_bytes"]], [0, 0, 8_u64 << 30]);
}
