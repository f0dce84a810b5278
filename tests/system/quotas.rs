//! Each quota of fleet state at its limit, on nodes with default settings under a memory cap. Failure reports are refused last,
//! whatever was acknowledged is counted, no node dies, and the product `other` is not affected.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::join_all;
use hyper::Method;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::http::Device;
use tidegate_harness::memory_cap::MemoryCap;
use tidegate_harness::process::Build;
use tidegate_harness::{fleet, permit, report, wait};
use tokio::sync::Mutex;

const TIMEOUT: Duration = Duration::from_secs(120);
const MEMORY_BYTES_MAX: u64 = 400_000_000;
const STEPS_MAX: usize = 50;
/// No product has this release, so its events take an id and nothing else.
const UNKNOWN: &str = "r9";

/// A product that rolls out the release `PRODUCT-2`, in one stage.
const PRODUCT: &str = "
- {kind: product, id: PRODUCT, default_cohort: stable, allow_unregistered: true, protocols: [ddi, cincinnati]}
- {kind: cohort, id: stable, product: PRODUCT}
- kind: bundle
  id: PRODUCT-b
  product: PRODUCT
  version: 2.0.0
  artifacts:
    - name: a.swu
      size: 3
      sha256: ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
      url: 'https://dl.example/a.swu'
      md5: 900150983cd24fb0d6963f7d28e17f72
      sha1: a9993e364706816aba3e25717850c26c9cd0d89d
- {kind: release, id: PRODUCT-2, product: PRODUCT, cohort: stable, bundle: PRODUCT-b, version: 2.0.0, version_requirement: <2.0.0}
- {kind: policy, release: PRODUCT-2, stages: [STAGE]}
";
const GATED: &str = "{name: all, gate: {bake: 1h}}";
/// A full product's rollout is frozen only if it has a gate.
const UNGATED: &str = "{name: all}";

/// Capped nodes with two products: `full`, which a test fills, and `other`.
struct Site {
    cluster: Cluster,
    /// After the cluster, so that the nodes end first.
    _caps: Vec<MemoryCap>,
    serial: Cell<u64>,
    /// Events of `full` that got 202.
    acknowledged: Cell<u64>,
}

#[tokio::test(flavor = "multi_thread")]
async fn large_attributes_fill_a_quota_that_exceeds_the_memory() {
    const QUOTA: u64 = 480_000_000;
    /// Checks whose sightings fit into a node's queue together.
    const STEP: u64 = 1_000;
    const VALUE_BYTES: usize = 248;
    let _permit = permit::exclusive().await;
    let mut site = Site::start(1, GATED).await;
    // It does not compress, and every value is different.
    let noise: String = (0..32_768_u32).map(|number| hex::encode(Sha256::digest(number.to_le_bytes()))).collect();
    let check = |number: u64| {
        let attribute = |place: usize| {
            let from =
                (usize::try_from(number).expect("a small number") * 64 + place) * VALUE_BYTES % (noise.len() - VALUE_BYTES);
            format!(r#""a{place}":"{number:08}{}""#, &noise[from..from + VALUE_BYTES])
        };
        let attributes = (0..64).map(attribute).collect::<Vec<_>>().join(",");
        format!(r#"{{"product":"full","device":"k{number}","version":"1.0.0","attributes":{{{attributes}}}}}"#)
    };
    let sent = Cell::new(0);
    let step = async || {
        let mut device = site.cluster.device(0);
        for number in sent.replace(sent.get() + STEP)..sent.get() {
            let answer = device.send(Method::POST, "/v1/check", &[], check(number), TIMEOUT).await.expect("the node is alive");
            assert_eq!(answer.status, 200, "{}", answer.body);
        }
        site.wait_for_devices(sent.get()).await;
    };
    site.fill(QUOTA, step).await;
    let devices = site.usage("devices").await;
    assert!(site.usage("bytes").await > MEMORY_BYTES_MAX);

    // Checks of a full product are answered, and not stored.
    step().await;
    site.assert_full_across_restart().await;
    assert_eq!(site.usage("devices").await, devices);
}

#[tokio::test(flavor = "multi_thread")]
async fn event_ids_fill_a_quota() {
    let _permit = permit::exclusive().await;
    let mut site = Site::start(3, GATED).await;
    let step = async || {
        // A larger request could be stored in part, and then be refused.
        for _ in 0..25 {
            site.report("full", "installing", 20).await;
        }
    };
    site.fill(256 << 10, step).await;
    site.assert_full_across_restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn attempts_fill_a_quota() {
    let _permit = permit::exclusive().await;
    let mut site = Site::start(3, GATED).await;
    let attempts = Cell::new(0);
    let step = async || {
        for _ in 0..5 {
            let events = (0..10).map(|_| site.event("full", &site.name(), "full-2", "installing")).collect();
            if site.send(events).await == 202 {
                attempts.set(attempts.get() + 10);
            }
        }
    };
    site.fill(256 << 10, step).await;
    site.assert_full_across_restart().await;
    assert_eq!(site.usage("attempts").await, attempts.get());
}

#[tokio::test(flavor = "multi_thread")]
async fn hawkbit_state_fills_a_quota() {
    let _permit = permit::exclusive().await;
    let mut site = Site::start(3, UNGATED).await;
    let (polled, offered) = (Cell::new(0), RefCell::new(Vec::new()));
    let poll = async |key: String| {
        if site.gets_action("full", &key).await {
            offered.borrow_mut().push(key);
        }
    };
    let step = async || {
        join_all((0..16).map(|_| poll(site.name()))).await;
        polled.set(polled.get() + 16);
        site.wait_for_devices(polled.get()).await;
    };
    site.fill(64 << 10, step).await;
    site.assert_full_across_restart().await;

    assert!(!site.gets_action("full", "new").await, "there is no room for another action");
    let (mut device, attributes) = (site.cluster.device(0), json!({"data": {"board": "a"}}).to_string());
    let refusal = device.send(Method::PUT, "/full/controller/v1/new/configData", &[], attributes, TIMEOUT).await;
    assert_eq!(refusal.expect("the node is alive").body["title"], "quota exceeded");
    let offered = offered.into_inner();
    assert!(offered.len() > 100, "only {} devices got an action", offered.len());
    for key in offered {
        let root = format!("/full/controller/v1/{key}");
        let poll = site.cluster.device(0).get(&root, TIMEOUT).await.expect("the node is alive").body;
        let link = poll["_links"]["deploymentBase"]["href"].as_str().expect("the action is still open");
        let path = &link[link.find(&root).expect("a link lies below the device")..];
        assert_eq!(site.cluster.device(0).get(path, TIMEOUT).await.expect("the node is alive").status, 200, "{path}");
    }
}

/// Reboot groups belong to no product, and share 64 MiB. `default` and the groups of operators always have room.
#[tokio::test(flavor = "multi_thread")]
async fn reboot_groups_fill_the_shared_limit() {
    /// A group takes between 512 and 640 bytes, with a name and a holder of 256 bytes each.
    const GROUPS_MIN: u64 = (64 << 20) / 640;
    const GROUPS_MAX: u64 = (64 << 20) / 512;
    let _permit = permit::exclusive().await;
    let mut site = Site::start(1, GATED).await;
    let (next, holder) = (Cell::new(0), "m".repeat(256));
    let group = |number: u64| format!("{number:0256}");
    let fill = async |device: Mutex<Device>| loop {
        let number = next.replace(next.get() + 1);
        assert!(number < GROUPS_MAX, "the groups have no limit");
        // A busy node responds as one that is full does.
        let status = wait::until("a group below the limit is created", TIMEOUT, || async {
            let status = fleet_lock(&mut *device.lock().await, "pre-reboot", &group(number), &holder).await;
            (status == 200 || number >= GROUPS_MIN).then_some(status)
        })
        .await;
        if status != 200 {
            break status;
        }
    };
    assert_eq!(join_all((0..48).map(|_| fill(Mutex::new(site.cluster.device(0))))).await, [503; 48]);
    site.assert_other_works().await;

    site.restart().await;
    site.assert_other_works().await;
    let mut device = site.cluster.device(0);
    let request = json!({"client_params": {"group": "db", "id": holder}});
    let refusal = device.post("/v1/pre-reboot", &[("fleet-lock-protocol", "true")], &request, TIMEOUT).await;
    let refusal = refusal.expect("the node is alive");
    assert!(refusal.status == 503 && refusal.body["kind"] == "too_many_groups", "{}", refusal.body);
    site.cluster.run(&["reboot", "slots", "db", "1"]).await;
    assert_eq!(fleet_lock(&mut device, "pre-reboot", "db", &holder).await, 200);
    for number in (0..GROUPS_MIN).step_by(100) {
        assert_eq!(fleet_lock(&mut device, "pre-reboot", &group(number), "second").await, 409, "group {number} is still locked");
    }
    site.assert_alive();
}

async fn fleet_lock(device: &mut Device, action: &str, group: &str, id: &str) -> u16 {
    let (path, body) = (format!("/v1/{action}"), json!({"client_params": {"group": group, "id": id}}));
    device.post(&path, &[("fleet-lock-protocol", "true")], &body, TIMEOUT).await.expect("the node is alive").status.as_u16()
}

impl Site {
    async fn start(nodes: u64, stage: &str) -> Self {
        let cap = |_| MemoryCap::new(MEMORY_BYTES_MAX).expect("this test needs root and memory cgroups");
        let caps: Vec<MemoryCap> = (0..nodes).map(cap).collect();
        let mut cluster = Cluster::prepare(nodes, "", Build::Product).await;
        cluster.nodes.iter_mut().zip(&caps).for_each(|(node, cap)| node.set_launcher(cap.launcher()));
        cluster.launch().await;
        for (product, stage) in [("full", stage), ("other", GATED)] {
            cluster.apply(&PRODUCT.replace("PRODUCT", product).replace("STAGE", stage)).await;
            cluster.run(&["rollout", "publish", &format!("{product}-2"), "--yes"]).await;
        }
        let site = Self { cluster, _caps: caps, serial: Cell::new(0), acknowledged: Cell::new(0) };
        assert_eq!(site.report("other", "running", 1).await, 202);
        // A group with default slots exists only while one is taken, so it would be new each time.
        site.cluster.run(&["reboot", "slots", "web", "2"]).await;
        fleet::catch_up(&site.cluster).await;
        site
    }

    /// Repeats `step`, which takes 2% to 6% of the quota, until `full` refuses reports. Failure reports then take the rest.
    async fn fill(&self, quota: u64, step: impl AsyncFn()) {
        self.set_quota(quota).await;
        let mut levels = vec![self.statuses("full").await];
        for _ in 0..STEPS_MAX {
            step().await;
            levels.push(self.statuses("full").await);
            levels.dedup();
            if levels.last().is_some_and(|[_, installing, _]| *installing == 429) {
                break;
            }
        }
        assert_eq!(levels, [[202, 202, 202], [202, 202, 429], [202, 429, 429]], "failed, installing, running");
        self.assert_other_works().await;

        // The last tenth of a large quota would take millions of events.
        let quota = quota.min(self.usage("bytes").await + 100_000);
        self.set_quota(quota).await;
        wait::until("failure reports are refused", TIMEOUT, || async {
            (self.report("full", "failed", 500).await == 429).then_some(())
        })
        .await;
        let bytes = self.usage("bytes").await;
        assert!((quota..quota + 100_000).contains(&bytes), "failure reports are refused at {bytes} of {quota} bytes");
        report::line(format!("full at {bytes} bytes, with {} devices", self.usage("devices").await));
    }

    async fn assert_full_across_restart(&mut self) {
        self.assert_full().await;
        self.restart().await;
        self.assert_full().await;
        fleet::agree(&self.cluster).await;
        self.assert_alive();
    }

    async fn assert_full(&self) {
        assert_eq!(self.statuses("full").await, [429; 3]);
        assert_eq!(self.usage("event_ids").await, self.acknowledged.get(), "every 202 is counted");
        self.assert_other_works().await;
    }

    /// A new device of `other` checks, reports, gets a hawkBit action and reboots.
    async fn assert_other_works(&self) {
        let key = self.name();
        let request = json!({"product": "other", "device": key, "version": "1.0.0"});
        wait::until("a check of the other product gets an offer", TIMEOUT, || async {
            let answer = self.cluster.device(0).check(&request, TIMEOUT).await.expect("the node is alive");
            (answer.body["reason"] == "OFFER_LATEST").then_some(())
        })
        .await;
        wait::until("the device of the other product is known", TIMEOUT, || async {
            let known = self.cluster.try_run(&["device", "list", "--known", "--product", "other", "-o", "json"]).await.1;
            known.contains(&format!("{key:?}")).then_some(())
        })
        .await;
        assert_eq!(self.statuses("other").await, [202; 3]);
        wait::until("a hawkBit device of the other product gets an action", TIMEOUT, || async {
            self.gets_action("other", &self.name()).await.then_some(())
        })
        .await;
        for action in ["pre-reboot", "steady-state"] {
            for group in ["web", "default"] {
                assert_eq!(fleet_lock(&mut self.cluster.device(0), action, group, &key).await, 200, "{action} in {group}");
            }
        }
    }

    /// Kills all nodes, starts them under the same cap, and waits until they have loaded their fleet state.
    async fn restart(&mut self) {
        self.assert_alive();
        for index in 0..self.cluster.nodes.len() {
            self.cluster.nodes[index].kill();
        }
        self.cluster.launch().await;
        assert_eq!(self.report("other", "running", 1).await, 202);
    }

    fn assert_alive(&mut self) {
        for node in &mut self.cluster.nodes {
            assert_eq!(node.has_ended(), None, "node {} has died", node.id);
        }
    }

    async fn set_quota(&self, bytes: u64) {
        self.cluster.run(&["fleet", "limits", "--product", "full", "--quota", &bytes.to_string()]).await;
        fleet::catch_up(&self.cluster).await;
    }

    /// One field of the usage of `full`.
    async fn usage(&self, field: &str) -> u64 {
        let usage: Value = wait::until("the usage is available", TIMEOUT, || async {
            serde_json::from_str(&self.cluster.try_run(&["fleet", "usage", "--product", "full", "-o", "json"]).await.1).ok()
        })
        .await;
        usage[0][field].as_u64().expect("a number")
    }

    /// Waits until `full` knows this many devices besides that of [`Self::report`], or refuses new ones.
    async fn wait_for_devices(&self, count: u64) {
        wait::until(&format!("{count} devices are known"), TIMEOUT, || async {
            self.cluster.device(0).get("/livez", TIMEOUT).await.expect("the node is alive");
            (self.usage("devices").await > count || self.usage("used_percent").await >= 90).then_some(())
        })
        .await;
    }

    /// Whether a new hawkBit device gets an action. Its first poll only requests its attributes.
    async fn gets_action(&self, product: &str, key: &str) -> bool {
        let (mut device, path) = (self.cluster.device(0), format!("/{product}/controller/v1/{key}"));
        device.get(&path, TIMEOUT).await.expect("the node is alive");
        let poll = device.get(&path, TIMEOUT).await.expect("the node is alive");
        assert_eq!(poll.status, 200, "{}", poll.body);
        poll.body["_links"]["deploymentBase"].is_object()
    }

    /// The statuses of a failure, a progress report and a heartbeat. In this order, growth between them cannot invert the levels.
    async fn statuses(&self, product: &str) -> [u16; 3] {
        [
            self.report(product, "failed", 1).await,
            self.report(product, "installing", 1).await,
            self.report(product, "running", 1).await,
        ]
    }

    /// Sends new events of one device.
    async fn report(&self, product: &str, kind: &str, count: usize) -> u16 {
        self.send((0..count).map(|_| self.event(product, "d0", UNKNOWN, kind)).collect()).await
    }

    /// Sends the events of one product until they are acknowledged, or refused because of its quota.
    async fn send(&self, events: Vec<Value>) -> u16 {
        let (count, events) = (events.len() as u64, Value::from(events));
        let status = wait::until("events are acknowledged or shed", TIMEOUT, || async {
            let answer = self.cluster.device(0).report(&events, TIMEOUT).await.expect("the node is alive");
            (answer.status == 202 || answer.body["title"] == "quota exceeded").then_some(answer.status.as_u16())
        })
        .await;
        if status == 202 && events[0]["product"] == "full" {
            self.acknowledged.set(self.acknowledged.get() + count);
        }
        status
    }

    fn event(&self, product: &str, device: &str, release: &str, kind: &str) -> Value {
        json!({"event_id": self.name(), "product": product, "device": device, "release": release, "kind": kind})
    }

    /// A new event id or device key.
    fn name(&self) -> String {
        format!("n{}", self.serial.replace(self.serial.get() + 1))
    }
}
