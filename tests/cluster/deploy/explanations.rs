//! What the CLI says about withdrawn releases, and about devices that run no release.

use serde_json::json;
use tidegate_harness::{fleet, wait};

use super::{DEPLOY, Site, TIMEOUT, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn withdrawn_releases_show_their_cause_and_a_rollback_names_all_that_it_counts() {
    let site = Site::start("").await;
    site.introduce(&["a"]).await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("deploy FILE --product app --version 3.0.0 --no-wait --supersede", 0).await;
    assert_has(&site.run("rollback app --to 1.0.0 --dry-run", 0).await.1, &["any devices that go back from app-2.0.0"]);
    site.run("rollback app --no-wait", 0).await;
    let (list, _) = site.run("rollout list --all", 0).await;
    for (release, cause) in [("app-2.0.0", "SUPERSEDED"), ("app-3.0.0", "WITHDRAWN")] {
        assert!(list.lines().any(|line| line.contains(release) && line.contains(cause)), "{list}");
    }
    assert_has(&site.run("rollout status app-3.0.0", 0).await.0, &["0 succeeded, 0 failed, 0 in progress or missing"]);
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
    assert_has(&(out + &err), &["OFFER_LATEST", "assuming version 0"]);
}
