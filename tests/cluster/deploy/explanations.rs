//! What the CLI says about withdrawn releases, and about devices that run no release.

use serde_json::json;
use tidegate_harness::{fleet, wait};

use super::{ACTIVE, DEPLOY, Site, TIMEOUT, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn withdrawn_releases_show_their_cause_and_a_rollback_names_all_that_it_counts() {
    let site = Site::start("").await;
    site.introduce(&["a"]).await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("deploy FILE --product app --version 3.0.0 --no-wait --supersede", 0).await;
    assert_has(&site.run("rollback app --to 1.0.0 --dry-run", 0).await.1, &["any devices on the withdrawn app-2.0.0"]);
    site.run("rollback app --no-wait", 0).await;
    let (list, _) = site.run("rollout list --all", 0).await;
    for (release, cause) in [("app-2.0.0", "SUPERSEDED"), ("app-3.0.0", "WITHDRAWN")] {
        assert!(list.lines().any(|line| line.contains(release) && line.contains(cause)), "{list}");
    }
    assert_has(&site.run("rollout status app-3.0.0", 0).await.0, &["0 succeeded, 0 failed, 0 without an outcome"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn check_repeats_the_offer_to_a_device_whose_version_is_no_release() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("rollout complete app-2.0.0 --reason test", 0).await;
    fleet::catch_up(&site.cluster).await;
    wait::until("the device is known", TIMEOUT, || async {
        let request = json!({"product": "app", "device": "old", "version": "0.9.0"});
        assert_eq!(site.cluster.device(0).check(&request, TIMEOUT).await.expect("it responds").body["eligible"], true);
        site.run("device list --known --product app", 0).await.0.contains("old").then_some(())
    })
    .await;
    let (out, err) = site.run("check --product app --device old", 0).await;
    assert_has(&(out + &err), &["OFFER_LATEST", "last report of old: 0.9.0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_outcomes_say_why_devices_crash_and_how_far_the_rollback_is() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    let event = |(device, kind, code)| {
        let id = format!("{device}-{kind}");
        json!({"event_id": id, "product": "app", "device": device, "release": "app-2.0.0", "kind": kind, "code": code})
    };
    let events =
        [("d1", "succeeded", ""), ("d1", "crashed", "SEGV"), ("d2", "crashed", "SEGV"), ("d3", "crashed", "OOM")].map(event);
    site.cluster.device(0).report(&json!(events), TIMEOUT).await.expect("it responds");
    site.run("rollback app --no-wait", 0).await;
    fleet::agree(&site.cluster).await;
    let causes = "2 recent crashes, such as on d1: SEGV\n1 recent crash, such as on d3: OOM\nrollback: ";
    // The reports cannot be read while the event log elects a leader.
    let read = async |command| {
        let (stdout, stderr) = site.run(command, 0).await;
        (!stderr.contains("cannot read the devices' reports")).then_some(stdout)
    };
    assert_has(&wait::until("status has the reports", TIMEOUT, || read("rollout status app-2.0.0")).await, &[causes]);
    let outcomes = wait::until("outcomes has the reports", TIMEOUT, || read("rollout outcomes app-2.0.0")).await;
    assert_has(&outcomes, &["SUCCEEDED", causes]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_rollback_fails_if_an_overtaken_release_has_failed_since() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    for version in ["2.0.0", "3.0.0"] {
        site.run(&format!("{} --no-wait", DEPLOY.replace("2.0.0", version)), 0).await;
    }
    site.run("rollback app --no-wait", 0).await;
    site.run("rollback app --no-wait", 0).await;
    for device in ACTIVE {
        site.report(device, "rolled_back_locally").await;
    }
    wait::until("the gate fails", TIMEOUT, || async {
        site.run("rollout status app-2.0.0", 0).await.0.contains("PAUSED").then_some(())
    })
    .await;
    assert_has(&site.run("rollback app --no-wait", 1).await.1, &["to send them back: tidegate rollback app --version app-2.0.0"]);
    site.run("rollback app --version app-2.0.0 --no-wait", 0).await;
    site.run("rollback app --no-wait", 0).await;
}
