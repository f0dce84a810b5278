//! hawkBit's DDI and FleetLock, whose devices are remembered between their requests.

use http::Method;
use serde_json::{Value, json};

use tidegate_gateway::Gateway;
use tidegate_model::RolloutState;
use tidegate_proto::device::v1::InstallEventKind::{Deferred, Failed, Installing, Succeeded};
use tidegate_proto::edge::v1::RelayRequest;

use crate::support::{
    Fake, TestResponse, plain, send, send_with, snapshot, snapshot_of, snapshot_with, with_all_protocols, with_edited_os,
};

const DEVICE: &str = "/os/controller/v1/d1";

async fn get(gateway: &Gateway, path: &str) -> TestResponse {
    send_with(gateway, Method::GET, path, &[("host", "updates.example:7401")], "").await
}

/// The name of the link to what is to be done, and its path.
async fn link(gateway: &Gateway) -> Option<(String, String)> {
    let poll = get(gateway, DEVICE).await;
    assert_eq!(poll.status, 200, "{poll:?}");
    let links = poll.json()["_links"].clone();
    let found = ["deploymentBase", "cancelAction", "confirmationBase"].into_iter().find(|name| !links[*name].is_null())?;
    let href = links[found]["href"].as_str().unwrap();
    Some((found.to_owned(), href.strip_prefix("http://updates.example:7401").unwrap().to_owned()))
}

/// The path of the action of a new device that sends no `configData`.
async fn first_action(gateway: &Gateway) -> String {
    assert_eq!(link(gateway).await, None, "the first poll only asks for configData");
    link(gateway).await.expect("the second poll is decided").1
}

async fn report_version(gateway: &Gateway, version: &str) {
    let body = json!({"data": {"version": version}}).to_string();
    assert_eq!(send(gateway, Method::PUT, &format!("{DEVICE}/configData"), body).await.status, 200);
}

async fn send_feedback(gateway: &Gateway, path: &str, execution: &str, finished: &str) -> u16 {
    let body =
        json!({"id": "0", "status": {"execution": execution, "result": {"finished": finished}, "details": ["x"], "code": 9}});
    let path = format!("{}/feedback", path.split('?').next().unwrap());
    send(gateway, Method::POST, &path, body.to_string()).await.status.as_u16()
}

/// `os` with a paused latest release.
fn pause(fake: &Fake) {
    let paused = snapshot_of(&[plain("os", [RolloutState::Completed, RolloutState::Paused])], 10);
    fake.set(|script| script.snapshot = Some(paused));
}

#[tokio::test]
async fn an_update_goes_from_the_poll_to_its_end() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let first = get(&gateway, DEVICE).await.json();
    assert_eq!(first["config"]["polling"]["sleep"], "00:00:30", "an update is waiting");
    assert_eq!(first["_links"]["configData"]["href"], "http://updates.example:7401/os/controller/v1/d1/configData");
    let path = format!("{DEVICE}/configData");
    let reported = send(&gateway, Method::PUT, &path, r#"{"mode":"merge","data":{"hw":"2","version":"1.0.0"}}"#).await;
    assert_eq!(reported.status, 200);
    let (kind, path) = link(&gateway).await.unwrap();
    assert_eq!(kind, "deploymentBase");
    let deployment = get(&gateway, &path).await.json();
    let chunk = &deployment["deployment"]["chunks"][0];
    assert_eq!((&deployment["id"], &chunk["version"]), (&json!("1"), &json!("2.0.0")));
    assert_eq!(chunk["artifacts"][0]["_links"]["download"]["href"], "https://updates.example/image?a=\"1\"");
    for (execution, finished, status) in
        [("proceeding", "none", 200), ("proceeding", "none", 200), ("closed", "success", 200), ("closed", "success", 410)]
    {
        assert_eq!(send_feedback(&gateway, &path, execution, finished).await, status, "{execution}");
    }
    assert_eq!(link(&gateway).await, None);
    let installed = get(&gateway, DEVICE).await.json()["_links"]["installedBase"]["href"].as_str().unwrap().to_owned();
    let installed = get(&gateway, installed.strip_prefix("http://updates.example:7401").unwrap()).await;
    assert_eq!(installed.json()["deployment"]["chunks"][0]["version"], "2.0.0");
    let script = fake.script.lock().unwrap();
    let reported: Vec<_> =
        script.recorded.iter().map(|event| (event.kind(), event.release.as_deref(), event.message.as_str())).collect();
    assert_eq!(reported, [(Installing, Some("os-r1"), "x"), (Succeeded, Some("os-r1"), "x")]);
    let ids: std::collections::BTreeSet<&str> = script.recorded.iter().map(|event| event.event_id.as_str()).collect();
    assert_eq!(ids.len(), 2);
}

#[tokio::test]
async fn an_unknown_device_takes_no_register() {
    let fake = Fake::new();
    fake.set(|script| script.snapshot = Some(with_edited_os(&snapshot(9), |product| product.allow_unregistered = false)));
    let gateway = with_all_protocols(&fake);
    assert_eq!(link(&gateway).await, None);
    report_version(&gateway, "1.0.0").await;
    assert!(fake.script.lock().unwrap().registers.as_ref().unwrap().is_empty());
}

#[tokio::test]
async fn a_pause_takes_an_update_away_that_was_not_installed_yet() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let path = first_action(&gateway).await;
    get(&gateway, &path).await;
    send_feedback(&gateway, &path, "download", "none").await;
    pause(&fake);
    let (kind, cancel) = link(&gateway).await.unwrap();
    assert_eq!((kind.as_str(), get(&gateway, &path).await.status.as_u16()), ("cancelAction", 404));
    assert_eq!(get(&gateway, &cancel).await.json(), json!({"id": "1", "cancelAction": {"stopId": "1"}}));
    assert_eq!(send_feedback(&gateway, &cancel, "closed", "success").await, 200);
    assert_eq!(link(&gateway).await, None);
    assert_eq!(fake.script.lock().unwrap().recorded.last().map(|event| event.kind()), Some(Deferred));
}

#[tokio::test]
async fn every_resource_of_an_action_is_decided_again_when_it_is_fetched() {
    for resource in ["deploymentBase/1", "softwaremodules/1/artifacts"] {
        for is_paused in [true, false] {
            let fake = Fake::new();
            let (gateway, path) = (with_all_protocols(&fake), format!("{DEVICE}/{resource}"));
            first_action(&gateway).await;
            assert_eq!(get(&gateway, &path).await.status, 200);
            if is_paused {
                pause(&fake)
            } else {
                report_version(&gateway, "3.0.0").await
            }
            for _ in 0..2 {
                assert_eq!(get(&gateway, &path).await.status, 404, "{resource}, paused: {is_paused}");
            }
        }
    }
}

#[tokio::test]
async fn a_stale_node_neither_serves_nor_cancels_an_action() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let path = first_action(&gateway).await;
    let fresh = fake.script.lock().unwrap().staleness.take();
    assert_eq!([get(&gateway, DEVICE).await.status, get(&gateway, &path).await.status], [429, 429]);
    fake.set(|script| script.staleness = fresh);
    assert_eq!(get(&gateway, &path).await.status, 200);
}

#[tokio::test]
async fn a_device_that_installed_before_a_pause_can_report_its_outcome() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let path = first_action(&gateway).await;
    send_feedback(&gateway, &path, "proceeding", "none").await;
    pause(&fake);
    assert_eq!(link(&gateway).await, Some(("deploymentBase".to_owned(), path.clone())));
    assert_eq!(get(&gateway, &path).await.json()["id"], "1");
    assert_eq!(send_feedback(&gateway, &path, "closed", "failure").await, 200);
    assert_eq!(fake.script.lock().unwrap().recorded.last().map(|event| event.kind()), Some(Failed));
    assert_eq!(get(&gateway, &path).await.status, 404, "a failed action cannot be fetched again");
}

#[tokio::test]
async fn an_installation_that_starts_over_is_decided_again() {
    let body = json!({"status": {"execution": "proceeding", "result": {"finished": "none", "progress": {"cnt": 0, "of": 1}}}});
    for is_paused in [true, false] {
        let fake = Fake::new();
        let gateway = with_all_protocols(&fake);
        let start = async || send(&gateway, Method::POST, &format!("{DEVICE}/deploymentBase/1/feedback"), body.to_string()).await;
        first_action(&gateway).await;
        assert_eq!([start().await.status, start().await.status], [200, 200]);
        if is_paused {
            pause(&fake)
        } else {
            report_version(&gateway, "9.0.0").await
        }
        assert_eq!(link(&gateway).await.unwrap().0, "deploymentBase", "it may have installed");
        assert_eq!(start().await.status, 410);
        assert_eq!(fake.script.lock().unwrap().recorded.last().map(|event| event.kind()), Some(Deferred));
        assert_eq!(link(&gateway).await.unwrap().0, "cancelAction");
    }
}

#[tokio::test]
async fn a_started_action_lists_no_files_of_a_withdrawn_release() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let path = first_action(&gateway).await;
    send_feedback(&gateway, &path, "proceeding", "none").await;
    let withdrawn = snapshot_of(&[plain("os", [RolloutState::Completed, RolloutState::RolledBack])], 10);
    fake.set(|script| script.snapshot = Some(withdrawn));
    assert_eq!(get(&gateway, &path).await.json()["deployment"]["chunks"][0]["artifacts"], json!([]));
}

#[tokio::test]
async fn a_device_that_has_gone_back_gets_no_second_action_unless_it_reports_the_bad_version_again() {
    let (fake, states) = (Fake::new(), [RolloutState::Completed, RolloutState::RolledBack]);
    let reverted = snapshot_with(&[plain("os", states)], 10, |release| {
        release.rollout.revert_to = tidegate_model::ReleaseId::new("os-r0").ok().filter(|to| *to != release.id);
        release.rollout.revert_share = tidegate_model::Ppm::EVERYBODY;
    });
    let bad = reverted.catalog().releases()["os-r1"].body.version.clone().unwrap();
    fake.set(|script| script.snapshot = Some(reverted));
    let gateway = with_all_protocols(&fake);
    report_version(&gateway, bad.as_str()).await;
    send_feedback(&gateway, &link(&gateway).await.unwrap().1, "closed", "success").await;
    assert_eq!(link(&gateway).await, None);
    report_version(&gateway, bad.as_str()).await;
    assert!(link(&gateway).await.is_some());
}

#[tokio::test]
async fn a_reported_version_above_the_installed_release_prevents_a_downgrade() {
    for (reported, is_offered) in [("0.1.0", true), ("v3.0", false)] {
        let gateway = with_all_protocols(&Fake::new());
        let installed = json!({"name": "os-r0", "version": "1.0.0"}).to_string();
        assert_eq!(send(&gateway, Method::PUT, &format!("{DEVICE}/installedBase"), installed).await.status, 200);
        report_version(&gateway, reported).await;
        assert_eq!(link(&gateway).await.is_some(), is_offered, "{reported}");
    }
}

#[tokio::test]
async fn each_new_action_requests_the_attributes_again() {
    let gateway = with_all_protocols(&Fake::new());
    report_version(&gateway, "1.0.0").await;
    let poll = get(&gateway, DEVICE).await.json();
    assert!(poll["_links"]["configData"].is_object() && poll["_links"]["deploymentBase"].is_object(), "{poll}");
    assert_eq!(poll["config"]["polling"]["sleep"], "00:00:30", "SWUpdate installs only at its next poll");
    // The device was reflashed since its last report.
    report_version(&gateway, "9.0.0").await;
    assert_eq!(get(&gateway, &format!("{DEVICE}/deploymentBase/1")).await.status, 404);
}

#[tokio::test]
async fn a_first_action_shortens_one_poll_even_if_the_device_never_sent_attributes() {
    let gateway = with_all_protocols(&Fake::new());
    let installed = json!({"name": "os-r0", "version": "1.0.0"}).to_string();
    assert_eq!(send(&gateway, Method::PUT, &format!("{DEVICE}/installedBase"), installed).await.status, 200);
    for is_short in [true, false] {
        let poll = get(&gateway, DEVICE).await.json();
        assert!(poll["_links"]["deploymentBase"].is_object(), "{poll}");
        assert_eq!(poll["config"]["polling"]["sleep"] == "00:00:30", is_short, "{poll}");
    }
}

#[tokio::test]
async fn a_device_that_its_attributes_exclude_is_asked_for_them_at_every_poll() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let is_asked = async || get(&gateway, DEVICE).await.json()["_links"]["configData"].is_object();
    let registers = || fake.script.lock().unwrap().registers.clone();
    report_version(&gateway, "9.0.0").await;
    assert!(is_asked().await);
    let stored = registers();
    report_version(&gateway, "9.0.0").await;
    assert!(is_asked().await);
    assert_eq!(registers(), stored, "unchanged attributes cost no write");
    // The device is reflashed.
    report_version(&gateway, "1.0.0").await;
    assert!(link(&gateway).await.is_some());
    report_version(&gateway, "1.0.0").await;
    assert!(!is_asked().await);
}

#[tokio::test]
async fn an_idle_device_is_asked_for_its_attributes_only_if_it_reports_a_version() {
    // A gate watches 2.0.0 while it is paused.
    for (version, is_paused, expected) in [("2.0.0", false, 10..=110), ("1.0.0", true, 10..=110), ("2.0.0", true, 400..=400)] {
        let fake = Fake::new();
        let gateway = with_all_protocols(&fake);
        if is_paused {
            pause(&fake);
        }
        let installed = json!({"version": version}).to_string();
        assert_eq!(send(&gateway, Method::PUT, &format!("{DEVICE}/installedBase"), installed).await.status, 200);
        send(&gateway, Method::PUT, &format!("{DEVICE}/configData"), r#"{"data": {"serial": "7"}}"#).await;
        assert_eq!(get(&gateway, DEVICE).await.json()["_links"].get("configData"), None, "{version}");
        report_version(&gateway, version).await;
        let mut asked = 0;
        for _ in 0..400 {
            asked += usize::from(get(&gateway, DEVICE).await.json()["_links"].get("configData").is_some());
        }
        assert!(expected.contains(&asked), "{version} may have been reflashed, and was asked {asked} times");
    }
}

#[tokio::test]
async fn a_failure_keeps_its_code_and_is_not_repeated() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let path = first_action(&gateway).await;
    assert_eq!(send_feedback(&gateway, &path, "closed", "failure").await, 200);
    assert_eq!(link(&gateway).await, None);
    let last = fake.script.lock().unwrap().recorded.last().map(|event| (event.kind(), event.code.clone()));
    assert_eq!(last, Some((Failed, "ddi-9".to_owned())));
}

#[tokio::test]
async fn a_node_that_does_not_know_offers_nothing_and_forgets_nothing() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let path = first_action(&gateway).await;
    let kept = fake.script.lock().unwrap().registers.take();
    assert_eq!(get(&gateway, DEVICE).await.status, 429, "after an empty poll, SWUpdate would discard its outcome");
    assert_eq!(send_feedback(&gateway, &path, "closed", "success").await, 429, "clients say it again");
    fake.set(|script| script.registers = kept);
    assert_eq!(send_feedback(&gateway, &path, "closed", "success").await, 200);
}

#[tokio::test]
async fn errors_use_the_ddi_format() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    let post = async |path: &str, body: &str| send(&gateway, Method::POST, &format!("{DEVICE}/{path}"), body.to_owned()).await;
    let foreign = post("deploymentBase/7/feedback", r#"{"status":{"execution":"closed"}}"#).await;
    assert_eq!(foreign.status, 200, "the outcome of another server's action is accepted");
    let unknown = post("deploymentBase/7/feedback", r#"{"status":{"execution":"proceeding"}}"#).await;
    assert_eq!(
        (unknown.status.as_u16(), &unknown.json()["errorCode"]),
        (404, &json!("hawkbit.server.error.repo.entityNotFound"))
    );
    let broken = post("deploymentBase/7/feedback", "{").await;
    assert!(
        broken.status == 400 && broken.json()["message"].as_str().unwrap().starts_with("the body is not valid JSON"),
        "{broken:?}"
    );
    let long = format!(r#"{{"data":{{"serial":"{}"}}}}"#, "x".repeat(300));
    let refused = send(&gateway, Method::PUT, &format!("{DEVICE}/configData"), long).await;
    assert!(refused.json()["message"].as_str().unwrap().starts_with("data.serial: name and value must"), "{refused:?}");
    assert_eq!(get(&gateway, "/nobody/controller/v1/d1").await.status, 404);
    assert_eq!(get(&gateway, "/os/controller/v1/d1/nothing").await.status, 404);
    assert_eq!(send(&gateway, Method::DELETE, DEVICE, "").await.status, 405);
    let quiet = crate::support::gateway(&fake);
    assert_eq!(get(&quiet, DEVICE).await.status, 404, "the product does not speak it");
}

async fn reboot(gateway: &Gateway, path: &str, id: &str) -> TestResponse {
    let body = json!({"client_params": {"group": "default", "id": id}}).to_string();
    send_with(gateway, Method::POST, path, &[("fleet-lock-protocol", "true")], body).await
}

#[tokio::test]
async fn machines_reboot_one_after_the_other() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    assert_eq!(reboot(&gateway, "/v1/pre-reboot", "a").await.status, 200);
    assert_eq!(reboot(&gateway, "/v1/pre-reboot", "a").await.status, 200, "asked again, it is granted again");
    let full = reboot(&gateway, "/v1/pre-reboot", "b").await;
    assert_eq!((full.status.as_u16(), &full.json()["kind"]), (409, &json!("failed_lock_semaphore_full")));
    assert_eq!(reboot(&gateway, "/v1/steady-state", "a").await.status, 200);
    assert_eq!(reboot(&gateway, "/v1/pre-reboot", "b").await.status, 200);
    fake.set(|script| script.registers = None);
    assert_eq!(reboot(&gateway, "/v1/pre-reboot", "b").await.status, 503, "who does not know grants nothing");
    let bare = send(&gateway, Method::POST, "/v1/pre-reboot", "{}").await;
    assert_eq!((bare.status.as_u16(), &bare.json()["kind"]), (400, &json!("missing_header")));
}

#[tokio::test]
async fn a_failed_read_is_not_taken_for_empty_state() {
    let fake = Fake::new();
    let gateway = with_all_protocols(&fake);
    assert_eq!(reboot(&gateway, "/v1/pre-reboot", "a").await.status, 200);
    fake.set(|script| script.do_reads_fail = true);
    assert_eq!(reboot(&gateway, "/v1/steady-state", "a").await.status, 503, "the slot is still held, so the machine must retry");
    assert_eq!(send_feedback(&gateway, &format!("{DEVICE}/deploymentBase/1"), "closed", "failure").await, 429);
}

#[tokio::test]
async fn only_stateful_routes_are_relayed() {
    let gateway = with_all_protocols(&Fake::new()).for_relays();
    let round_trip = async |path: &str| {
        let headers =
            [("host", "edge.example"), ("x-forwarded-proto", "https")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let request =
            RelayRequest { method: "GET".to_owned(), path: path.to_owned(), headers: headers.into(), ..RelayRequest::default() };
        gateway.handle_relayed(request).await
    };
    let poll = round_trip(DEVICE).await;
    let body: Value = serde_json::from_slice(&poll.body).unwrap();
    assert_eq!(body["_links"]["configData"]["href"], "https://edge.example/os/controller/v1/d1/configData");
    assert_eq!((poll.status, round_trip("/v1/check?product=os").await.status), (200, 404));
}
