//! `deploy` and status after an operator has skipped a gate or rolled back.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde_json::json;
use tidegate_harness::wait;

use super::{ACTIVE, DEPLOY, Site, TIMEOUT, assert_has};

async fn await_status(site: &Site, release: &str, text: &str) -> String {
    wait::until("the status has the text", TIMEOUT, || async {
        Some(site.run(&format!("rollout status {release}"), 0).await.0).filter(|status| status.contains(text))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_deploy_waits_for_the_next_checks_after_a_skipped_gate() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("rollout complete app-2.0.0 --reason urgent", 0).await;
    let status = await_status(&site, "app-2.0.0", "0 tried").await;
    assert!(!status.contains("; gate:"), "{status}");
    assert_has(&site.run(&format!("{DEPLOY} --for 2s"), 5).await.1, &["waiting for the online targets"]);
    assert_eq!(site.run_with_devices(DEPLOY, 0, "succeeded").await.2, ACTIVE.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hotfix_does_not_suggest_a_rollback_that_has_stopped() {
    let site = Site::start("").await;
    let ahead = || (0..60).map(|number| format!("ahead-{number}"));
    let report = async |release: &str, kind: &str| {
        let event = |device| json!({"event_id": format!("{device}-{kind}"), "product": "app", "device": device, "release": release, "kind": kind});
        let events = ahead().map(event).collect();
        wait::until("the events are accepted", TIMEOUT, || async {
            site.cluster.device(0).report(&events, TIMEOUT).await.ok()?.status.is_success().then_some(())
        })
        .await;
    };
    site.introduce(&ACTIVE).await;
    site.run("deploy FILE --product app --version 3.0.0 --no-wait", 0).await;
    wait::until("most devices are known to run 3.0.0", TIMEOUT, || async {
        for device in ahead() {
            site.check(&device, "app-3.0.0").await;
        }
        (site.run("device list --known --product app", 0).await.0.matches("ahead-").count() == 60).then_some(())
    })
    .await;
    report("app-3.0.0", "succeeded").await;
    site.run("rollback app --no-wait", 0).await;
    report("app-1.0.0", "failed").await;
    await_status(&site, "app-3.0.0", "--acknowledge").await;

    let hotfix = format!("{DEPLOY} --bake 1s");
    let (_, err, _) = site.run_with_devices(&hotfix, 1, "succeeded").await;
    assert_has(&err, &["whose rollback has stopped", "Next: tidegate device list"]);
    site.run("rollout complete app-2.0.0 --reason urgent", 0).await;
    await_status(&site, "app-2.0.0", "stranded on a higher version: 60").await;
    assert_has(&site.run(&hotfix, 1).await.1, &["has no stage left", "deploy a version above it"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn skipping_a_gate_names_the_failures_so_far() {
    for command in ["rollout advance app-2.0.0 --reason urgent", "rollout complete app-2.0.0 --reason urgent"] {
        let site = Site::start("").await;
        site.introduce(&ACTIVE).await;
        site.run(&format!("{DEPLOY} --no-wait"), 0).await;
        let canary = wait::until("a device is offered the release", TIMEOUT, || async {
            for device in ACTIVE {
                if site.is_offered(device).await {
                    return Some(device);
                }
            }
            None
        })
        .await;
        site.report(canary, "failed").await;
        await_status(&site, "app-2.0.0", "1 tried").await;
        assert_has(&site.run(command, 0).await.1, &["FAILURES_SKIPPED", "1 of 1 devices"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_of_the_own_policy_stops_like_the_gate() {
    let site = Site::start("").await;
    let names: Vec<String> = (100..200).map(|number| format!("d{number}")).collect();
    site.introduce(&Vec::from_iter(names.iter().map(String::as_str))).await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    wait::until("the gate fails", TIMEOUT, || async {
        for device in &names {
            if site.is_offered(device).await {
                site.report(device, "failed").await;
            }
        }
        site.run("rollout status app-2.0.0", 0).await.0.contains("GATE_FAILED").then_some(())
    })
    .await;
    assert_has(&site.run("rollout replay app-2.0.0", 0).await.0, &["in stage canary (GATE_FAILED)"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_slice_needs_attention_after_the_release_has_completed() {
    let site = Site::start("").await;
    let devices = Vec::from_iter((0..60).map(|number| (format!("d{number}"), if number < 48 { "common" } else { "rare" })));
    let updated = RefCell::new(BTreeSet::new());
    let is_offered = async |device: &str, model: &str| {
        let release = if updated.borrow().contains(device) { "app-2.0.0" } else { "app-1.0.0" };
        let request = json!({"product": "app", "device": device, "release": release, "attributes": {"model": model}});
        site.cluster.device(0).check(&request, TIMEOUT).await.expect("it responds").body["eligible"] == true
    };
    wait::until("the devices are known", TIMEOUT, || async {
        for (device, model) in &devices {
            is_offered(device, model).await;
        }
        (site.run("device list --known --product app", 0).await.0.matches("app-1.0.0").count() >= devices.len()).then_some(())
    })
    .await;
    site.run(&format!("{DEPLOY} --stages all=100 --no-wait"), 0).await;
    wait::until("the slice is stopped", TIMEOUT, || async {
        for (device, model) in &devices {
            // Failures that come before any success pause the whole rollout.
            if is_offered(device, model).await && (*model != "rare" || updated.borrow().len() >= 40) {
                site.report(device, if *model == "rare" { "rolled_back_locally" } else { "succeeded" }).await;
                updated.borrow_mut().extend((*model != "rare").then(|| device.clone()));
            }
        }
        site.run("rollout status app-2.0.0", 0).await.0.contains("stopped for model rare").then_some(())
    })
    .await;
    site.run("rollout complete app-2.0.0 --reason urgent", 0).await;
    assert_has(&site.run("-o json doctor", 0).await.0, &["app-2.0.0", "model rare"]);
}
