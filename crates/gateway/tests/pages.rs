//! Readiness, metrics, the snapshot's description, the dashboard and the API document.

use std::collections::BTreeSet;
use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use tidegate_gateway::gateway::GatewayOptions;
use tidegate_model::Rollout;
use tidegate_model::RolloutState::{Active, Completed, Draft, Paused};

use crate::support::{Fake, NOW, gateway, plain, post, send, send_with, snapshot, snapshot_of, snapshot_with, unshared};

#[tokio::test]
async fn ready_only_while_the_snapshot_is_within_its_bound() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    let ready = async || send(&gateway, Method::GET, "/readyz", "").await.status.as_u16();
    assert_eq!(ready().await, 200);
    fake.set(|script| script.staleness = Some(crate::support::BOUND + Duration::from_millis(1)));
    assert_eq!(ready().await, 503);
    fake.set(|script| script.staleness = None);
    assert_eq!(ready().await, 503);
    fake.set(|script| script.staleness = Some(Duration::ZERO));
    assert_eq!(ready().await, 200);
    fake.set(|script| script.is_ready = false);
    assert_eq!(ready().await, 503);
    fake.set(|script| (script.is_ready, script.snapshot) = (true, None));
    let response = send(&gateway, Method::GET, "/readyz", "").await;
    assert_eq!((response.status.as_u16(), response.code().as_str()), (503, "NOT_READY"));
    // The liveness probe succeeds throughout.
    let live = send(&gateway, Method::GET, "/livez", "").await;
    assert_eq!((live.status.as_u16(), &live.body[..]), (200, &b"ok\n"[..]));
}

#[tokio::test]
async fn an_unready_node_reports_the_reason() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    let why = "no proof of freshness for 7 s: no leader";
    fake.set(|script| (script.staleness, script.unready) = (Some(Duration::from_secs(7)), Some(why.to_owned())));
    let response = send(&gateway, Method::GET, "/readyz", "").await;
    assert_eq!((response.status.as_u16(), &response.json()["why"]), (503, &json!(why)));
    fake.set(|script| script.snapshot = None);
    let page = send(&gateway, Method::GET, "/readyz", "").await;
    for response in [page, post(&gateway, r#"{"product":"os","device":"dev-1"}"#).await] {
        assert_eq!((response.status.as_u16(), response.code().as_str()), (503, "NOT_READY"));
        assert_eq!(response.json()["detail"], format!("this node is not ready: {why}"));
    }
}

#[tokio::test]
async fn the_snapshot_is_described_ready_or_not() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    fake.set(|script| script.staleness = Some(Duration::from_secs(6)));
    let expected = json!({
        "config_version": 9, "epoch": 1, "applied_index": 12, "digest": snapshot(9).digest().to_string(),
        "staleness_ms": 6_000, "max_staleness_ms": 5_000, "ready": false, "node": "2",
    });
    assert_eq!(send(&gateway, Method::GET, "/v1/snapshot", "").await.json(), expected);
    fake.set(|script| script.staleness = None);
    assert_eq!(send(&gateway, Method::GET, "/v1/snapshot", "").await.json()["staleness_ms"], Value::Null);
}

#[tokio::test]
async fn head_returns_the_headers_of_get() {
    let fake = Fake::new();
    let gateway = gateway(&fake).for_status();
    for path in ["/", "/livez", "/readyz", "/v1/snapshot", "/openapi.json"] {
        let get = send(&gateway, Method::GET, path, "").await;
        let head = send(&gateway, Method::HEAD, path, "").await;
        assert_eq!((head.status, head.body.len()), (get.status, 0), "{path}");
        assert_eq!(head.header("content-length"), get.body.len().to_string(), "{path}");
    }
}

#[tokio::test]
async fn metrics_count_checks_by_reason_and_carry_nothing_that_clients_choose() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    for _ in 0..3 {
        post(&gateway, r#"{"product":"os","device":"dev-secret","release":"os-r1"}"#).await;
    }
    post(&gateway, r#"{"product":"unheard-of"}"#).await;
    let response = send(&gateway.for_status(), Method::GET, "/metrics", "").await;
    assert!(response.header("content-type").starts_with("application/openmetrics-text"));
    let text = String::from_utf8(response.body.to_vec()).unwrap();
    for line in [
        r#"tidegate_gateway_checks_total{transport="Http",reason="UP_TO_DATE"} 3"#,
        r#"tidegate_gateway_checks_total{transport="Http",reason="UNKNOWN_PRODUCT"} 1"#,
        "tidegate_gateway_check_seconds_count 4",
        "# EOF",
    ] {
        assert!(text.contains(line), "{line} not in\n{text}");
    }
    assert!(!text.contains("secret") && !text.contains("unheard"), "{text}");
}

#[tokio::test]
async fn the_status_shows_cluster_and_rollouts() {
    let fake = Fake::new();
    let status = send(&gateway(&fake).for_status(), Method::GET, "/v1/status", "").await.json();
    assert_eq!((&status["node"], &status["ready"], &status["config_version"]), (&json!("2"), &json!(true), &json!(9)));
    assert_eq!((&status["leader"], &status["term"]), (&json!("1"), &json!(3)));
    assert_eq!(status["members"][0]["device_addr"], "127.0.0.1:7401");
    assert_eq!(status["products"], json!(["held", "os", "quiet", "tight"]));
    let rollouts = status["rollouts"].as_array().unwrap();
    assert_eq!((rollouts.len(), &status["rollouts_left_out"]), (8, &json!(0)));
    let held = rollouts.iter().find(|line| line["release"] == "held-r1").unwrap();
    let expected = json!({
        "product": "held", "cohort": "stable", "release": "held-r1", "version": "2.0.0", "state": "PAUSED", "stage": "all",
        "stage_number": 1, "stages": 1, "share_ppm": 1_000_000, "latest": true, "required": false, "disabled": false,
        "dead_end": false, "outcomes": [{"stage": "all", "healthy": 2, "failed": 1, "under_way": 1}],
    });
    assert_eq!(*held, expected);
}

#[tokio::test]
async fn the_status_keeps_held_and_failed_rollouts_beyond_its_limit() {
    let fake = Fake::new();
    let specs: Vec<_> = (0..250).map(|number| plain(format!("p{number:03}").leak(), [Completed, Active])).collect();
    let snapshot = snapshot_with(&specs, 9, |release| match release.id.as_str() {
        "p000-r1" => release.rollout.held = Some(tidegate_model::Held::new(tidegate_model::HeldCause::NoOffers, "0 of 3")),
        "p001-r1" => {
            release.rollout = Rollout { state: Paused, gate_failed: true, paused_at: Some(NOW), ..release.rollout.clone() };
        }
        _ => {}
    });
    fake.set(|script| script.snapshot = Some(snapshot));
    let status = send(&gateway(&fake).for_status(), Method::GET, "/v1/status", "").await.json();
    let counts = ["rollouts_left_out", "rollouts_gate_failed", "rollouts_held"].map(|name| status[name].as_u64());
    assert_eq!(counts, [Some(300), Some(1), Some(1)]);
    let rollouts = status["rollouts"].as_array().unwrap();
    assert_eq!((&rollouts[198]["gate_failed"], &rollouts[199]["held"]), (&json!(true), &json!("NO_OFFERS")));
}

#[tokio::test]
async fn the_status_omits_drafts() {
    let fake = Fake::new();
    let specs = [plain("os", [Completed, Draft]), plain("secret", [Draft, Draft])];
    fake.set(|script| script.snapshot = Some(snapshot_of(&specs, 9)));
    let response = send(&gateway(&fake).for_status(), Method::GET, "/v1/status", "").await;
    let status = response.json();
    assert_eq!((&status["products"], &status["rollouts_left_out"]), (&json!(["os"]), &json!(0)));
    let releases: Vec<&Value> = status["rollouts"].as_array().unwrap().iter().map(|line| &line["release"]).collect();
    assert_eq!(releases, ["os-r0"]);
    let text = String::from_utf8(response.body.to_vec()).unwrap();
    assert!(!text.contains("os-r1") && !text.contains("secret") && !text.contains("2.0.0"), "{text}");
}

#[tokio::test]
async fn status_and_metrics_stay_off_the_device_port() {
    let fake = Fake::new();
    let devices = unshared(&fake, GatewayOptions::default());
    let status = devices.for_status();
    for (path, for_devices, for_status) in [
        ("/", 404, 200),
        ("/v1/status", 404, 200),
        ("/metrics", 404, 200),
        ("/livez", 200, 200),
        ("/readyz", 200, 200),
        ("/v1/snapshot", 200, 200),
        ("/openapi.json", 404, 200),
        ("/v1/check?product=os", 200, 404),
    ] {
        let statuses = [&devices, &status].map(async |gateway| send(gateway, Method::GET, path, "").await.status.as_u16());
        let [by_devices, by_status] = statuses;
        assert_eq!((by_devices.await, by_status.await), (for_devices, for_status), "{path}");
    }
    let call = ("content-type", "application/grpc");
    let response = send_with(&status, Method::POST, "/tidegate.device.v1.DeviceService/Check", &[call], "").await;
    assert_eq!(response.header("grpc-status"), "12");
    // The status listener exposes the counters of the device listener.
    let metrics = send(&status, Method::GET, "/metrics", "").await;
    assert!(String::from_utf8_lossy(&metrics.body).contains("tidegate_gateway_checks_total{"));
}

#[tokio::test]
async fn metrics_use_the_requested_format() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    post(&gateway, r#"{"product":"os"}"#).await;
    let accept = async |value| send_with(&gateway.for_status(), Method::GET, "/metrics", &[("accept", value)], "").await;
    let plain = accept("text/plain").await;
    assert_eq!(plain.header("content-type"), "text/plain; version=0.0.4; charset=utf-8");
    let text = String::from_utf8(plain.body.to_vec()).unwrap();
    assert!(text.contains("\n# TYPE tidegate_gateway_checks_total counter\ntidegate_gateway_checks_total{"), "{text}");
    assert!(!text.contains("# EOF"), "{text}");
    let open = accept("application/openmetrics-text; version=1.0.0").await;
    assert!(open.header("content-type").starts_with("application/openmetrics-text"));
    assert!(open.body.ends_with(b"# EOF\n"));
}

#[tokio::test]
async fn the_status_is_cached_for_a_second() {
    let fake = Fake::new();
    let gateway = gateway(&fake).for_status();
    let first = send(&gateway, Method::GET, "/v1/status", "").await.body;
    fake.set(|script| script.snapshot = None);
    assert_eq!(send(&gateway, Method::GET, "/v1/status", "").await.body, first);
}

#[tokio::test]
async fn the_dashboard_loads_no_external_resources() {
    let fake = Fake::new();
    let page = send(&gateway(&fake).for_status(), Method::GET, "/", "").await;
    assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
    assert!(page.header("content-security-policy").starts_with("default-src 'none'"));
    let text = String::from_utf8(page.body.to_vec()).unwrap();
    assert!(!text.contains("://") && !text.contains("innerHTML"), "no address, and data goes in as text only");
}

/// Names of the fields that a schema of the API document has.
fn fields(document: &Value, schema: &str) -> BTreeSet<String> {
    document["components"]["schemas"][schema]["properties"].as_object().unwrap().keys().cloned().collect()
}

fn keys(value: &Value) -> BTreeSet<String> {
    value.as_object().unwrap().keys().cloned().collect()
}

#[tokio::test]
async fn the_api_document_names_every_field_of_every_answer() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    let document = send(&gateway.for_status(), Method::GET, "/openapi.json", "").await.json();
    let response = post(&gateway, r#"{"product":"os","release":"os-r0","explain":true}"#).await.json();
    let optional = ["notes", "deadline", "no_rollback", "download"].map(str::to_owned);
    assert_eq!(&keys(&response) | &optional.into(), fields(&document, "CheckAnswer"));
    assert_eq!(keys(&response["trace"][0]), fields(&document, "TraceLine"));
    let own: BTreeSet<String> = keys(&response["artifacts"][0]);
    assert!(own.is_subset(&fields(&document, "Artifact")));
    let info = |unready: Option<String>| {
        fake.set(|script| (script.is_ready, script.unready) = (unready.is_none(), unready));
        send(&gateway, Method::GET, "/v1/snapshot", "")
    };
    assert_eq!(keys(&info(Some("no quorum".to_owned())).await.json()), fields(&document, "SnapshotInfo"));
    assert!(info(None).await.json().get("why").is_none(), "a node that is ready has no reason not to be");
    let problem = post(&gateway, r#"{"product":"os","group":9}"#).await.json();
    assert_eq!(keys(&problem), fields(&document, "Problem"));
}

#[tokio::test]
async fn the_api_document_names_every_field_of_a_request() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    let document = send(&gateway.for_status(), Method::GET, "/openapi.json", "").await.json();
    let request = fields(&document, "CheckRequest");
    let parameters = document["paths"]["/v1/check"]["get"]["parameters"].as_array().unwrap();
    let query: BTreeSet<String> =
        parameters.iter().filter(|p| p["in"] == "query").map(|p| p["name"].as_str().unwrap().to_owned()).collect();
    assert_eq!(query, request);
    // The parser knows each field: it rejects a value of the wrong type with the field's name.
    for field in &request {
        let body = json!({"product": "os", field: [[0]]}).to_string();
        let refused = post(&gateway, body).await;
        assert_eq!(refused.status.as_u16(), 400, "{field}");
        assert_eq!(refused.json()["errors"][0]["field"], field.as_str());
    }
}

#[tokio::test]
async fn the_api_document_names_every_code() {
    let fake = Fake::new();
    let gateway = gateway(&fake);
    let document = send(&gateway.for_status(), Method::GET, "/openapi.json", "").await.json();
    let named = |schema: &str, field: &str| -> BTreeSet<String> {
        let codes = document["components"]["schemas"][schema]["properties"][field]["enum"].as_array().unwrap();
        codes.iter().map(|code| code.as_str().unwrap().to_owned()).collect()
    };
    let errors = ["INVALID_REQUEST", "UNKNOWN_PRODUCT", "NOT_READY"];
    let all: BTreeSet<String> = tidegate_eligibility::Reason::ALL
        .iter()
        .map(|reason| reason.as_str().to_owned())
        .filter(|code| !errors.contains(&code.as_str()))
        .collect();
    assert_eq!(named("CheckAnswer", "reason"), all);
    assert!(errors.iter().all(|code| named("Problem", "code").contains(*code)));
}
