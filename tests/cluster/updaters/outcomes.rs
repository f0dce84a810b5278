//! Outcomes count for the release that a device has installed, whatever is offered by then.

#![allow(clippy::unwrap_used, reason = "tests")]

use hyper::Method;
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::{fleet, http, updaters, wait};
use tokio::sync::Mutex;

use super::{DEVICE, TIMEOUT, link, post_until_accepted, send_feedback, wait_for_link};

async fn run(cluster: &Cluster, command: &str) {
    cluster.run(&command.split(' ').collect::<Vec<_>>()).await;
    fleet::catch_up(cluster).await;
}

async fn report_version(cluster: &Cluster, version: &str) {
    post_until_accepted(cluster, &format!("{DEVICE}/configData"), &json!({"data": {"version": version}})).await;
}

/// `r2` is published, and `r3` is a draft.
async fn start() -> Cluster {
    let cluster = Cluster::start(1).await;
    let releases = [("r2", "2.0.0"), ("r3", "3.0.0")].map(|(id, version)| updaters::release("pump", id, version, ""));
    cluster.apply(&(updaters::unstaged_product("pump") + &releases.concat())).await;
    run(&cluster, "rollout publish r2 --yes").await;
    report_version(&cluster, "1.0.0").await;
    cluster
}

async fn failures(cluster: &Cluster) -> Vec<String> {
    let mut admin = http::Device::new(cluster.endpoints().trim_start_matches("http://"));
    let page = admin.get("/v1/events?consistency=linearizable", TIMEOUT).await.unwrap().body;
    let failed =
        page["events"].as_array().unwrap().iter().filter(|event| event["code"].as_str().is_some_and(|code| !code.is_empty()));
    failed.map(|event| ["device", "release", "kind"].map(|name| event[name].as_str().unwrap_or("-")).join(" ")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_omaha_failure_belongs_to_the_installed_release() {
    let cluster = start().await;
    let send = async |machine: &str, inner: &str| {
        let body = format!(r#"<request><app appid="pump" version="1.0.0" machineid="{machine}">{inner}</app></request>"#);
        cluster.device(0).send(Method::POST, "/v1/update", &[], body, TIMEOUT).await.unwrap();
    };
    let install = r#"<event eventtype="13"/><event eventtype="14"/><event eventtype="3"/>"#;
    let failure = r#"<updatecheck/><event eventtype="3" eventresult="0" errorcode="44"/>"#;
    for machine in ["m1", "m2", "m3"] {
        send(machine, install).await;
    }
    run(&cluster, "rollout pause r2").await;
    send("m1", failure).await;
    run(&cluster, "rollout resume r2").await;
    run(&cluster, "rollout publish r3 --yes").await;
    send("m2", failure).await;
    send("m3", &[install, failure].concat()).await;
    assert_eq!(failures(&cluster).await, ["m1 r2 failed", "m2 r2 failed", "m3 r3 failed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reflashed_hawkbit_device_gets_the_release_once_more() {
    let cluster = start().await;
    let device = Mutex::new(cluster.device(0));
    for _ in 0..2 {
        let action = wait_for_link(&device, "deploymentBase").await;
        assert_eq!(send_feedback(&mut *device.lock().await, &action, "closed", "success").await, 200);
        // The first report precedes the reboot.
        for version in ["1.0.0", "2.0.0"] {
            report_version(&cluster, version).await;
            assert_eq!(link(&mut *device.lock().await, "deploymentBase").await, None);
            wait_for_link(&device, "configData").await;
        }
        report_version(&cluster, "1.0.0").await;
    }
    assert_eq!(failures(&cluster).await, ["d1 r2 failed", "d1 r2 rolled_back_locally"]);
    let is_held = || async { link(&mut *device.lock().await, "deploymentBase").await.is_none().then_some(()) };
    wait::until("the second fallback ends the attempts", TIMEOUT, is_held).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_version_prevents_a_needless_installation() {
    let cluster = start().await;
    cluster.apply("{kind: device, id: d1, product: pump, attributes: {installed_version: 2.0.0}}").await;
    fleet::catch_up(&cluster).await;
    assert_eq!(link(&mut cluster.device(0), "deploymentBase").await, None);
    run(&cluster, "rollout publish r3 --yes").await;
    wait_for_link(&Mutex::new(cluster.device(0)), "deploymentBase").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_flag_is_off_and_browsers_may_ask() {
    let (cluster, path) = (start().await, "/ofrep/v1/evaluate/flags");
    run(&cluster, "rollout pause r2").await;
    let mut browser = cluster.device(0);
    assert_eq!(browser.send(Method::OPTIONS, path, &[], String::new(), TIMEOUT).await.unwrap().status, 204);
    let flags = browser.post(path, &[], &json!({"context": {"targetingKey": "u"}}), TIMEOUT).await.unwrap().body["flags"].take();
    assert!(flags[0]["key"] == "r2" && flags[0]["value"] == false && flags[1].is_null(), "{flags}");
    let refused = http::fetch(browser.address(), path, &[], TIMEOUT).await.unwrap();
    assert_eq!(refused.headers()["access-control-allow-origin"], "*");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_means_the_release_of_the_own_cohort_however_it_is_spelled() {
    let cluster = start().await;
    let beta = "{kind: cohort, id: beta, product: pump, default_policy: {stages: [{name: all}]}}\n\
        ---\n{kind: release, id: b2, product: pump, cohort: beta, bundle: r2}";
    cluster.apply(beta).await;
    run(&cluster, "rollout publish b2 --yes").await;
    for (cohort, version, release) in [("pump", "2.0.0.0", "r2"), ("beta", "v2.0.0", "b2")] {
        let request = json!({"product": "pump", "device": cohort, "version": version, "attributes": {"cohort": cohort}});
        cluster.device(0).check(&request, TIMEOUT).await.unwrap();
        let is_known = || async {
            let known = cluster.run(&["device", "list", "--known", "--product=pump", "-o=json"]).await;
            known.replace(' ', "").contains(&format!("\"runs\":\"{release}\"")).then_some(())
        };
        wait::until(&format!("a device runs {release}"), TIMEOUT, is_known).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_without_a_fitting_file_take_no_slot() {
    let cluster = Cluster::start(1).await;
    let release = updaters::release("pump", "r2", "2.0.0", "").replace("any;", "arm64;");
    let device = |number| {
        format!(
            "{{kind: device, id: d{number}, product: pump, attributes: {{arch: {}}}}}\n---\n",
            if number == 0 { "arm64" } else { "x64" }
        )
    };
    let policy = "{kind: policy, release: r2, stages: [{name: one, exposure: {count: 1}}]}";
    cluster.apply(&[updaters::product("pump"), release, (0..100).map(device).collect(), policy.to_owned()].concat()).await;
    run(&cluster, "rollout publish r2 --yes").await;
    let request = json!({"product": "pump", "device": "d0", "version": "1.0.0"});
    let is_offered = || async { (cluster.device(0).check(&request, TIMEOUT).await.ok()?.body["eligible"] == true).then_some(()) };
    wait::until("the one fitting device has the slot", TIMEOUT, is_offered).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_omaha_success_belongs_to_the_release_of_the_own_cohort() {
    let cluster = start().await;
    let beta = "{kind: cohort, id: beta, product: pump, default_policy: {stages: [{name: all}]}}\n\
        ---\n{kind: release, id: b2, product: pump, cohort: beta, bundle: r2}";
    cluster.apply(&format!("{beta}\n---\n{{kind: device, id: m1, product: pump, cohort: beta}}")).await;
    run(&cluster, "rollout publish b2 --yes").await;
    let success = r#"<event eventtype="3" eventresult="2" previousversion="1.0.0"/>"#;
    let start = r#"<request><app appid="pump" version="2.0.0" machineid="m1">"#;
    let download = json!([{"event_id": "e", "product": "pump", "device": "m1", "release": "b2", "kind": "downloading"}]);
    let report = || async { cluster.device(0).report(&download, TIMEOUT).await.ok()?.status.is_success().then_some(()) };
    wait::until("the event is accepted", TIMEOUT, report).await;
    cluster.device(0).send(Method::POST, "/v1/update", &[], format!("{start}{success}</app></request>"), TIMEOUT).await.unwrap();
    let known = cluster.run(&["device", "list", "--known", "--product=pump", "-o=json"]).await;
    assert!(known.replace(' ', "").contains("\"runs\":\"b2\""), "{known}");
}
