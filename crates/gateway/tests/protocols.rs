//! Other updaters' protocols return the same decisions as `/v1/check`.

use http::Method;
use serde_json::{Value, json};
use tidegate_gateway::gateway::GatewayOptions;
use tidegate_gateway::{CupKey, CupKeys, IngestCounts};

use crate::support::{Fake, TestResponse, gateway, send, send_with, unshared, with_all_protocols};

fn text(response: &TestResponse) -> String {
    String::from_utf8(response.body.to_vec()).unwrap()
}

fn update_engine(product: &str, event: &str) -> String {
    format!(
        r#"<request protocol="3.0"><os platform="CoreOS"/><app appid="{{{product}}}" version="1.0.0" track="stable" machineid="m1" bootid="b1"
           board="amd64-usr"><ping active="1"/><updatecheck/>{event}</app></request>"#
    )
}

#[tokio::test]
async fn a_machine_with_update_engine_is_offered_what_any_device_is() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let response = send(&gateway, Method::POST, "/v1/update/", update_engine("OS", "")).await;
    let body = text(&response);
    assert_eq!((response.status.as_u16(), response.header("content-type")), (200, "text/xml; charset=utf-8"));
    assert!(body.contains(r#"<app appid="{OS}" status="ok">"#) && body.contains(r#"<manifest version="2.0.0">"#), "{body}");
    let held = text(&send(&gateway, Method::POST, "/v1/update", update_engine("held", "")).await);
    assert!(held.contains(r#"<updatecheck status="noupdate" PollInterval="#), "a pause is no error: {held}");
    let unknown = text(&send(&gateway, Method::POST, "/v1/update", update_engine("nobody", "")).await);
    assert!(unknown.contains("error-unknownApplication"), "{unknown}");
    fake.set(|script| script.staleness = None);
    let stale = text(&send(&gateway, Method::POST, "/v1/update", update_engine("os", "")).await);
    assert!(stale.contains(r#"status="noupdate""#), "nor is a node that is too far behind: {stale}");
}

#[tokio::test]
async fn omaha_events_are_ingested_before_the_decision() {
    let fake = Fake::new();
    fake.set(|script| script.events = Ok(IngestCounts { accepted: 2, duplicates: 0, queued: 0, discarded: 0 }));
    let failed =
        r#"<event eventtype="13" eventresult="1"/><event eventtype="3" eventresult="0" errorcode="37"/><event eventtype="99"/>"#;
    let response = text(&send(&with_all_protocols(&fake), Method::POST, "/v1/update", update_engine("os", failed)).await);
    assert_eq!(response.matches(r#"<event status="ok"/>"#).count(), 3, "unknown ones are acknowledged too: {response}");
    let recorded = fake.script.lock().unwrap().recorded.clone();
    let reported: Vec<_> = recorded.iter().map(|event| (event.kind(), event.release.as_deref(), event.code.as_str())).collect();
    use tidegate_proto::device::v1::InstallEventKind::{Downloading, Failed};
    assert_eq!(reported, [(Downloading, Some("os-r1"), ""), (Failed, Some("os-r1"), "omaha-37")]);

    fake.set(|script| script.events = Err(tidegate_gateway::EventLogError::Unavailable));
    let refused = send(&with_all_protocols(&fake), Method::POST, "/v1/update", update_engine("os", failed)).await;
    assert_eq!(refused.status, 503, "a failure that is not stored is not acknowledged");
}

#[tokio::test]
async fn an_unknown_cup_key_is_refused() {
    let fake = Fake::new();
    let body = json!({"request": {"app": [{"appid": "os", "version": "1.0.0", "updatecheck": {}}]}}).to_string();
    let plain = send(&with_all_protocols(&fake), Method::POST, "/service/update2/json", body.clone()).await;
    assert_eq!(plain.json()["response"]["app"][0]["updatecheck"]["manifest"]["version"], "2.0.0");
    let signed = send(&with_all_protocols(&fake), Method::POST, "/service/update2/json?cup2key=7:00", body).await;
    assert_eq!((signed.status.as_u16(), signed.code().as_str()), (400, "INVALID_REQUEST"));
}

/// A fake key whose signature reveals the message.
struct Plain;

impl CupKey for Plain {
    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut out = [0; 32];
        parts.concat().iter().enumerate().for_each(|(at, byte)| out[at % 32] ^= byte);
        out
    }

    fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        Some(message.to_vec())
    }
}

#[tokio::test]
async fn every_answer_is_signed_errors_too() {
    let fake = Fake::new();
    let keys = CupKeys(std::collections::BTreeMap::from([(7, Box::new(Plain) as Box<dyn CupKey + Send + Sync>)]));
    let gateway = unshared(&fake, GatewayOptions { serves_all_protocols: true, ..GatewayOptions::default() }).with_cup_keys(keys);
    let body = json!({"request": {"app": [{"appid": "os", "version": "1.0.0", "updatecheck": {}}]}}).to_string();
    let round_trip = async |body: &str| send(&gateway, Method::POST, "/service/update2/json?cup2key=7:00", body.to_owned()).await;
    let is_signed =
        |response: &TestResponse| response.header("etag").contains(':') && !response.header("x-retry-after").is_empty();
    let answers = (round_trip(&body).await, round_trip("{").await);
    fake.set(|script| script.snapshot = None);
    let unready = round_trip(&body).await;
    for (response, status) in [(answers.0, 200), (answers.1, 400), (unready, 503)] {
        assert!(response.status.as_u16() == status && is_signed(&response), "{response:?}");
    }
}

#[tokio::test]
async fn desktop_apps_get_an_update_or_none() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let get = async |path: &str| send(&gateway, Method::GET, path, "").await;
    let update = get("/v1/tauri/os/linux/x86_64/1.0.0").await;
    assert_eq!((update.status.as_u16(), &update.json()["version"]), (200, &json!("2.0.0")));
    assert_eq!(get("/v1/tauri/os/linux/x86_64/2.0.0").await.status, 204);
    assert_eq!(get("/v1/tauri/held/linux/x86_64/1.0.0").await.status, 204);
    assert_eq!(get("/v1/tauri/nobody/linux/x86_64/1.0.0").await.status, 404);
    assert!(text(&get("/v1/electron/os/stable/latest-linux.yml").await).starts_with("version: \"2.0.0\"\n"));
    let held = get("/v1/electron/held/stable/latest.yml").await;
    assert_eq!(text(&held), "version: \"0.0.0\"\nfiles: []\nstagingPercentage: 0\n", "1.0.0 could be a downgrade");
    assert_eq!(get("/v1/electron/os/stabel/latest.yml").await.status, 404);
    let again = [("if-none-match", held.header("etag"))];
    assert_eq!(send_with(&gateway, Method::GET, "/v1/electron/held/stable/latest.yml", &again, "").await.status, 304);
    let feed = get("/v1/appcast/os/stable.xml").await;
    assert!(feed.header("content-type").starts_with("application/rss+xml") && text(&feed).contains("2.0.0"), "{feed:?}");
}

#[tokio::test]
async fn a_graph_has_the_current_node_and_its_target() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let get = async |query: &str| send(&gateway, Method::GET, &format!("/v1/graph?{query}"), "").await;
    let graph = get("stream=stable&basearch=x86_64&os_version=1.0.0&os_checksum=aa&node_uuid=n1").await.json();
    // `held` is the first product of the alphabet that has this stream.
    assert_eq!((graph["nodes"].as_array().unwrap().len(), &graph["edges"]), (1, &json!([])));
    assert_eq!(get("stream=stable").await.json(), json!({"kind": "missing_params", "value": "basearch must be given"}));
    assert_eq!(get("stream=none&basearch=x86_64").await.status, 404);
}

#[tokio::test]
async fn a_release_is_a_flag() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let context = json!({"context": {"targetingKey": "d1"}}).to_string();
    let round_trip =
        async |flag: &str| send(&gateway, Method::POST, &format!("/ofrep/v1/evaluate/flags{flag}"), context.clone()).await;
    let value = async |flag: &str| round_trip(flag).await.json()["value"].clone();
    assert_eq!((value("/os-r1").await, value("/held-r1").await), (Value::Bool(true), Value::Bool(false)));
    let unknown = round_trip("/nothing").await;
    assert_eq!((unknown.status.as_u16(), &unknown.json()["errorCode"]), (404, &json!("FLAG_NOT_FOUND")));
    let all = round_trip("").await;
    assert!(all.json()["flags"].as_array().unwrap().len() > 3 && !all.header("etag").is_empty());
}

#[tokio::test]
async fn an_unlisted_protocol_is_not_served() {
    let gateway = gateway(&Fake::new());
    for path in ["/v1/tauri/os/linux/x86_64/1.0.0", "/v1/electron/os/stable/latest.yml", "/v1/appcast/os/stable.xml"] {
        assert_eq!(send(&gateway, Method::GET, path, "").await.status, 404, "{path}");
    }
    let omaha = text(&send(&gateway, Method::POST, "/v1/update", update_engine("os", "")).await);
    assert!(omaha.contains("error-unknownApplication"), "{omaha}");
    assert_eq!(send(&gateway, Method::GET, "/v1/update", "").await.status, 405);
}
