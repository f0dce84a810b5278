//! A background task that fails is reported until it succeeds again.

use std::time::Duration;

use tidegate_harness::cluster::Cluster;
use tidegate_harness::wait;

const TIMEOUT: Duration = Duration::from_secs(30);
const ALARM: &str = "cannot delete unused files";

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_task_shows_in_the_dashboard_the_status_and_doctor() {
    let cluster = Cluster::start_with(1, "payloads.gc_grace = \"10s\"").await;
    let alarms = async || Some(cluster.monitor(0).get("/v1/status", TIMEOUT).await.ok()?.body["alarms"].to_string());
    let lists = cluster.nodes[0].data().join("payloads/lists");
    std::fs::remove_dir(&lists).expect("the folder is writable");
    std::fs::write(&lists, "").expect("the folder is writable");

    let public =
        wait::until("the dashboard has the alarm", TIMEOUT, || async { alarms().await.filter(|it| it.contains(ALARM)) }).await;
    assert!(!public.contains("payloads/lists"), "{public}");
    for command in [&["cluster", "status"][..], &["doctor"]] {
        let (_, output, _) = cluster.try_run(&[&["-o", "json"], command].concat()).await;
        assert!(output.contains("delete unused files") && output.contains("payloads/lists"), "{command:?}: {output}");
    }

    std::fs::remove_file(&lists).expect("the folder is writable");
    std::fs::create_dir_all(&lists).expect("the folder is writable");
    wait::until("the alarm ends", TIMEOUT, || async { alarms().await.filter(|it| !it.contains(ALARM)) }).await;
}
