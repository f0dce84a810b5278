//! An offer says when and how to install.

#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_model::{Span, Timestamp};
use tidegate_platform::Platform;

use super::TIMEOUT;

async fn deploy(cluster: &Cluster, version: &str, flags: &[&str]) {
    let file = cluster.folder.path().join("os.img");
    std::fs::write(&file, version).unwrap();
    let fixed = [
        "deploy",
        file.to_str().unwrap(),
        "--product=os",
        "--version",
        version,
        "--stages=all=100",
        "--supersede",
        "--no-wait",
        "--yes",
    ];
    cluster.run(&[&fixed, flags].concat()).await;
}

async fn check(cluster: &Cluster) -> Value {
    fleet::catch_up(cluster).await;
    cluster.device(0).check(&json!({"product": "os", "device": "d1", "version": "1.0.0"}), TIMEOUT).await.unwrap().body
}

#[tokio::test(flavor = "multi_thread")]
async fn the_user_is_asked_until_the_deadline() {
    let cluster = Cluster::start(1).await;
    deploy(&cluster, "2.0.0", &["--notes=Fixes <b>\"Wi-Fi\"</b>", "--ask", "--deadline=2099-01-01T00:00:00Z"]).await;
    let asked = check(&cluster).await;
    assert_eq!(
        [&asked["eligible"], &asked["install_mode"], &asked["notes"]],
        [&json!(false), &json!("ask"), &json!("Fixes <b>\"Wi-Fi\"</b>")]
    );
    assert!(asked["deadline"].as_str().unwrap().starts_with("2099-01-01"), "{asked}");
    deploy(&cluster, "2.0.0", &["--ask", "--deadline=2020-01-01T00:00:00Z"]).await;
    let due = check(&cluster).await;
    assert_eq!([&due["eligible"], &due["install_mode"]], [&json!(true), &json!("auto")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_downloads_before_its_window_unless_the_release_is_paused() {
    let cluster = Cluster::start(1).await;
    deploy(&cluster, "2.0.0", &[]).await;
    cluster.run(&["promote", "os", "--full", "--reason=test"]).await;
    let opens = Timestamp::from_millis(Platform::system().clock.wall_ms()).plus(Span::from_secs(2 * 3_600)).as_millis() / 60_000;
    let window = format!("{{cron: '{} {} * * *', duration: 2m}}", opens % 60, opens / 60 % 24);
    cluster
        .apply(&format!("{{kind: hold, id: night, product: os, scope: {{product: os}}, hold: window, window: {window}}}"))
        .await;
    let early = check(&cluster).await;
    assert_eq!(
        [&early["eligible"], &early["artifacts"], &early["download"]["version"]],
        [&json!(false), &json!([]), &json!("2.0.0")]
    );
    assert_eq!(early["download"]["install_after"], early["next_eligible_at"]);
    cluster.run(&["pause", "os"]).await;
    assert_eq!(check(&cluster).await["download"], Value::Null);

    cluster.run(&["resume", "os", "--yes"]).await;
    deploy(&cluster, "3.0.0", &[]).await;
    cluster.run(&["rollback", "os", "--no-wait"]).await;
    deploy(&cluster, "4.0.0", &["--ask"]).await;
    fleet::catch_up(&cluster).await;
    let request = json!({"product": "os", "device": "d2", "version": "3.0.0"});
    let early = cluster.device(0).check(&request, TIMEOUT).await.unwrap().body;
    assert_eq!(early["download"]["version"], "2.0.0", "the rollback does not wait for the approval of the fix");
}
