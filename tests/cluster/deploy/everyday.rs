//! `status`, `promote` and `freeze`, which need no release ID.

use serde_json::Value;
use tidegate_harness::fleet;

use super::{ACTIVE, DEPLOY, Site, assert_has};

/// `COHORT VERSION STATE DEVICES` of each row, and the number of things that need attention.
async fn status(site: &Site) -> (Vec<String>, usize) {
    let status: Value = serde_json::from_str(&site.run("status -o json", 0).await.0).expect("it is JSON");
    let row =
        |row: &Value| ["cohort", "version", "state", "devices"].map(|name| row[name].to_string().replace('"', "")).join(" ");
    (status["versions"].as_array().into_iter().flatten().map(row).collect(), status["attention"].as_array().map_or(0, Vec::len))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_is_promoted_once_unless_it_is_stopped() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
    site.introduce(&ACTIVE).await;
    site.run(&format!("{DEPLOY} --cohort beta --no-wait"), 0).await;
    site.run("pause app --cohort beta", 0).await;
    assert_eq!(status(&site).await, (vec!["beta 2.0.0 PAUSED 0".to_owned(), "stable 1.0.0 COMPLETED 5".to_owned()], 1));
    assert_has(&site.run("promote app --to stable", 1).await.1, &["is stopped"]);
    site.run("resume app --cohort beta", 0).await;
    site.run("promote app --to stable", 0).await;
    assert_has(&site.run("promote app --to stable", 0).await.1, &["nothing was changed"]);
    assert_eq!(status(&site).await.0[1..], ["stable 2.0.0 RUNNING 0", "stable 1.0.0 COMPLETED 5"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_boards_that_are_not_stopped_are_promoted() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
    let file = site.cluster.folder.path().join("app.bin");
    for board in ["pi", "gw", "nuc"] {
        let file = format!("{},board={board}", file.display());
        site.run(&format!("deploy {file} --product app --version 2.0.0 --cohort beta --no-wait"), 0).await;
    }
    site.run("pause app --cohort beta --board nuc", 0).await;
    assert_has(&site.run("promote app --to stable", 0).await.1, &["is stopped, and is not promoted"]);
    assert!(status(&site).await.0.contains(&"stable (2 boards) 2.0.0 RUNNING 0".to_owned()), "{:?}", status(&site).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_stops_offers_until_it_is_lifted() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --stages all=100 --no-wait"), 0).await;
    assert_has(&site.run("freeze app --until 2020-01-01", 2).await.1, &["must be in the future"]);
    for (command, is_offered) in
        [("freeze app --until 3d", false), ("freeze app", false), ("unfreeze app", true), ("unfreeze app", true)]
    {
        site.run(command, 0).await;
        fleet::catch_up(&site.cluster).await;
        assert_eq!((site.is_offered("d1").await, status(&site).await.1), (is_offered, usize::from(!is_offered)), "{command}");
    }
}
