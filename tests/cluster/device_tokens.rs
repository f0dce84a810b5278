//! Only reports and checks with the device's token are evidence, on every route.

use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_harness::cluster::{Cluster, check_request};
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::{binary, fleet, wait};
use tidegate_proto::device::v1::device_service_client::DeviceServiceClient;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind, RecordInstallEventRequest};
use tonic::transport::Endpoint;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The product's token is `shared`, and that of `d1` is `own`.
const MANIFEST: &str = "
- kind: product
  id: app
  default_cohort: stable
  allow_unregistered: true
  protocols: [omaha]
  retry: {limit: 100, backoff: 1h}
  gateway_token_sha256: a4d26868017c0ccffe2efe50944ef4211834660cca834c6e9f86dec6a88246fa
- {kind: cohort, id: stable, product: app}
- {kind: bundle, id: b0, product: app, version: 1.0.0}
- {kind: bundle, id: b1, product: app, version: 1.1.0}
- {kind: release, id: r0, product: app, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
- {kind: release, id: r1, product: app, cohort: stable, bundle: b1, version: 1.1.0, previous: [r0]}
- {kind: policy, release: r1, stages: [{name: all, gate: {bake: 1h}}]}
- {kind: device, id: d1, product: app, token_sha256: 5b3975651c3cab92d044c096dc30a1c2d9525497457472de48c51ecb363d1f4a}
- {kind: device, id: retired, product: app, state: decommissioned}
";

/// A node and an edge that roll out `r1`.
async fn start() -> (Cluster, Edge) {
    let cluster = Cluster::start(1).await;
    cluster.apply(MANIFEST).await;
    cluster.run(&["rollout", "publish", "r1", "--yes"]).await;
    let edge = Edge::start(cluster.folder.path(), "edge", &cluster.endpoints(), &[]);
    edge.wait_for_reason(&check_request("app", "no-token", "r0"), "OFFER_LATEST", TIMEOUT).await;
    (cluster, edge)
}

async fn post(address: &str, path: &str, authorization: &str, body: Value) -> Value {
    let header = Some(("authorization", authorization)).filter(|_| !authorization.is_empty());
    let answer = Device::new(address).post(path, header.as_slice(), &body, TIMEOUT).await.expect("it answers");
    assert!(answer.status.is_success(), "{path}: {}", answer.body);
    answer.body
}

fn failure(device: &str, id: &str) -> InstallEvent {
    let (event_id, product, device) = (id.to_owned(), "app".to_owned(), device.to_owned());
    InstallEvent {
        event_id,
        product,
        device,
        release: Some("r1".to_owned()),
        kind: InstallEventKind::Failed.into(),
        ..InstallEvent::default()
    }
}

async fn report_by_http(address: &str, authorization: &str, devices: &[&str], id: &str) -> Value {
    let event = |device| json!({"event_id": id, "product": "app", "device": device, "release": "r1", "kind": "failed"});
    post(address, "/v1/events", authorization, json!({"events": devices.iter().map(event).collect::<Value>()})).await
}

async fn report_by_grpc(address: &str, authorization: &str, event: InstallEvent) -> u32 {
    let channel = Endpoint::from_shared(format!("http://{address}")).expect("a URL").connect_lazy();
    let mut request = tonic::Request::new(RecordInstallEventRequest { events: vec![event] });
    request.metadata_mut().insert("authorization", authorization.parse().expect("ASCII"));
    DeviceServiceClient::new(channel).record_install_event(request).await.expect("it answers").into_inner().discarded
}

async fn report_by_omaha(address: &str, query: &str, authorization: &str, device: &str, id: &str) {
    let app = json!({"appid": "app", "version": "1.0.0", "machineid": device, "event": [{"eventtype": 3, "eventresult": 0}]});
    let body = json!({"request": {"sessionid": id, "requestid": id, "app": [app]}});
    post(address, &format!("/service/update2/json{query}"), authorization, body).await;
}

async fn json_of(cluster: &Cluster, command: &str) -> Value {
    let arguments: Vec<&str> = command.split(' ').chain(["-o", "json"]).collect();
    serde_json::from_str(&cluster.run(&arguments).await).expect("the output is JSON")
}

async fn recorded(cluster: &Cluster) -> Vec<Value> {
    json_of(cluster, "events tail --lines 100").await.as_array().expect("a list").clone()
}

async fn wait_for_discards(cluster: &Cluster, unauthenticated: u64, decommissioned: u64) {
    let expected = json!({"unauthenticated": unauthenticated, "decommissioned": decommissioned});
    let is_counted =
        || async { (json_of(cluster, "rollout status r1").await["progress"]["discarded"] == expected).then_some(()) };
    wait::until(&format!("the status shows {expected}"), TIMEOUT, is_counted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_admits_the_same_reports_and_counts_the_rest() {
    let (cluster, edge) = start().await;
    let cases = [
        ("d1", "Bearer own", true),
        ("d1", "targettoken own", true),
        ("d1", "GatewayToken shared", true),
        ("d2", "Bearer shared", true),
        ("d1", "", false),
        ("d1", "GatewayToken own", false),
        ("d2", "Bearer own", false),
    ];
    let mut expected = 0;
    for address in [&cluster.nodes[0].addresses.device, &edge.device] {
        for (device, authorization, is_admitted) in cases {
            let id = format!("{address} {device} {authorization}");
            assert_eq!(report_by_http(address, authorization, &[device], &id).await["discarded"].is_null(), is_admitted, "{id}");
            assert_eq!(
                report_by_grpc(address, authorization, failure(device, &format!("g{id}"))).await == 0,
                is_admitted,
                "{id}"
            );
            report_by_omaha(address, "", authorization, device, &id).await;
            expected += 3 * usize::from(is_admitted);
            assert_eq!(recorded(&cluster).await.len(), expected, "{id}");
        }
        report_by_omaha(address, "?device_token=own", "", "d1", address).await;
        let mixed = report_by_http(address, "Bearer shared", &["retired", "d1"], address).await;
        assert_eq!(mixed, json!({"accepted": 1, "duplicates": 0, "discarded": 1}));
        expected += 2;
    }
    let operator = fleet::client(&cluster, &[0], TIMEOUT);
    operator.record_install_events(vec![failure("d1", "a1"), failure("retired", "a2")]).await.expect("the node answers");
    assert_eq!(recorded(&cluster).await.len(), expected + 1);

    wait_for_discards(&cluster, 18, 3).await;
    for command in [&["rollout", "status", "r1"][..], &["doctor"]] {
        let (_, shown, _) = cluster.try_run(command).await;
        assert!(shown.contains("discarded reports: 18 without a valid device token, 3 from decommissioned devices"), "{shown}");
    }
    let metrics = cluster.monitor(0).get("/metrics", TIMEOUT).await.expect("the node answers").body;
    let series = r#"tidegate_reports_discarded_total{kind="event",reason="unauthenticated"} 18"#;
    assert!(metrics.as_str().is_some_and(|text| text.contains(series)), "{metrics}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_survive_the_queue_of_an_edge_and_counts_survive_a_restart() {
    let (mut cluster, mut edge) = start().await;
    report_by_http(&edge.device, "", &["d1"], "early").await;
    wait_for_discards(&cluster, 1, 0).await;
    cluster.nodes[0].kill();
    assert_eq!(report_by_http(&edge.device, "Bearer own", &["d1"], "valid").await, json!({"queued": 1}));
    for (authorization, device) in [("Bearer wrong", "d1"), ("Bearer shared", "retired")] {
        let body = json!({"events": [{"event_id": "e", "product": "app", "device": device, "release": "r1", "kind": "failed"}]});
        let answer = Device::new(&edge.device).post("/v1/events", &[("authorization", authorization)], &body, TIMEOUT).await;
        assert_eq!(answer.expect("it answers").status.as_u16(), 503, "{device} is not queued");
    }
    edge.kill();
    cluster.start_node(0);
    cluster.wait_ready().await;
    edge.run();
    let is_delivered = || async { Some(recorded(&cluster).await).filter(|events| !events.is_empty()) };
    let delivered = wait::until("the queued event is delivered", TIMEOUT, is_delivered).await;
    wait_for_discards(&cluster, 1, 0).await;
    assert_eq!(delivered.iter().map(|event| &event["event_id"]).collect::<Vec<_>>(), ["valid"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_without_a_token_are_answered_but_not_recorded() {
    let (cluster, edge) = start().await;
    for (address, device) in [(&cluster.nodes[0].addresses.device, "at-node"), (&edge.device, "at-edge")] {
        for (device, authorization) in [("no-token", ""), (device, ""), (device, "Bearer shared")] {
            assert_eq!(post(address, "/v1/check", authorization, check_request("app", device, "r0")).await["eligible"], true);
        }
        let listed = || async { Some(cluster.run(&["device", "list", "--known"]).await).filter(|list| list.contains(device)) };
        let list = wait::until("the last check is recorded", TIMEOUT, listed).await;
        assert!(!list.contains("no-token"), "{list}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_that_only_a_device_without_a_token_runs_is_deleted_only_by_name() {
    let cluster = Cluster::start(1).await;
    let release = |n: u32| {
        let (shared, previous) =
            (format!("product: app, version: 1.{n}.0"), if n > 0 { format!("r{}", n - 1) } else { String::new() });
        let graph = format!("previous: [{previous}], version_requirement: '<1.{n}.0', adopt: completed");
        format!(
            "- {{kind: bundle, id: b{n}, {shared}}}\n- {{kind: release, id: r{n}, cohort: stable, bundle: b{n}, {shared}, {graph}}}\n"
        )
    };
    let (product, _) = MANIFEST.split_once("- {kind: bundle").expect("it has bundles");
    cluster.apply(&format!("{product}{}", (0..4).map(release).collect::<String>())).await;
    let kept = async |names: &str| {
        let plan = json_of(&cluster, &format!("release prune -p app --dry-run {names}")).await;
        plan.as_array().expect("a list").iter().find(|row| row["release"] == "r0").expect("r0 is listed")["kept"].clone()
    };
    assert_eq!(kept("--keep 1").await, Value::Null);
    post(&cluster.nodes[0].addresses.device, "/v1/check", "", check_request("app", "no-token", "r0")).await;
    wait::until("r0 is in use", TIMEOUT, || async { (kept("--keep 1").await == "IN_USE").then_some(()) }).await;
    assert_eq!(kept("r0").await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_agent_sends_its_token_with_checks_and_reports() {
    let (cluster, edge) = start().await;
    std::fs::write(cluster.folder.path().join("token"), "own\n").expect("the folder is writable");
    let _agent = tokio::process::Command::new(binary::path())
        .current_dir(cluster.folder.path())
        .args("agent --dir agent --product app --device d1 --from-release r0 --with model=kelp --install true".split(' '))
        .args(["--device-token-file", "token", "--upstream", &format!("http://{}", edge.device)])
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("the agent starts");
    wait::until("a report counts", TIMEOUT, || async { recorded(&cluster).await.pop() }).await;
    let is_seen = || async { json_of(&cluster, "device list --known").await.to_string().contains("kelp").then_some(()) };
    wait::until("a check counts", TIMEOUT, is_seen).await;
}
