//! `events export --follow` retries during an outage, stops cleanly, and exits on permanent errors.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::{binary, wait};
use tokio::process::{Child, Command};

const TIMEOUT: Duration = Duration::from_secs(60);

const MANIFEST: &str = "{kind: product, id: app, default_cohort: stable, allow_unregistered: true}
---
{kind: cohort, id: stable, product: app}
";

/// An export with `--follow` to the directory `events`.
struct Follower {
    child: Child,
    log: PathBuf,
}

impl Follower {
    fn start(cluster: &Cluster, endpoint: &str, name: &str) -> Self {
        let log = cluster.folder.path().join(name);
        let child = Command::new(binary::path())
            .args(["--endpoint", endpoint, "--timeout", "1", "events", "export", "--follow", "--parquet"])
            .arg(cluster.folder.path().join("events"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&log).expect("the test's folder can be written"))
            .kill_on_drop(true)
            .spawn()
            .expect("the binary starts");
        Self { child, log }
    }

    async fn logs(&self, text: &str) {
        wait::until(&format!("the exporter logs {text:?}"), TIMEOUT, || async {
            fs::read_to_string(&self.log).ok()?.contains(text).then_some(())
        })
        .await;
    }

    async fn exit_code(&mut self) -> Option<i32> {
        tokio::time::timeout(TIMEOUT, self.child.wait()).await.expect("the exporter exits").expect("it is ours").code()
    }
}

async fn report(cluster: &Cluster, id: &str) {
    let events = json!([{"event_id": id, "product": "app", "device": "d1", "release": "r1", "kind": "failed"}]);
    wait::until("the event is accepted", TIMEOUT, || async {
        (cluster.device(0).report(&events, TIMEOUT).await.ok()?.status == 202).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_following_export_outlasts_an_outage_but_not_a_permanent_error() {
    let mut cluster = Cluster::start(1).await;
    cluster.apply(MANIFEST).await;
    report(&cluster, "e1").await;
    cluster.nodes[0].kill();
    let mut follower = Follower::start(&cluster, &cluster.endpoints(), "follower.log");
    follower.logs("; retrying in 1 s").await;
    cluster.launch().await;
    follower.logs("export resumed").await;
    follower.logs(".parquet: 1 event").await;

    let pid = follower.child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("the exporter runs");
    kill_process(pid, Signal::TERM).expect("the exporter is ours");
    assert_eq!(follower.exit_code().await, Some(0));
    follower.logs("1 events exported").await;

    report(&cluster, "e2").await;
    let directory = cluster.folder.path().join("events");
    let (code, _, log) = cluster.try_run(&["events", "export", "--parquet", &directory.to_string_lossy()]).await;
    assert!(code == Some(0) && log.ends_with("\n1 events exported\n"), "{log}");

    let device_port = format!("http://{}", cluster.nodes[0].addresses.device);
    let mut misdirected = Follower::start(&cluster, &device_port, "misdirected.log");
    assert!(matches!(misdirected.exit_code().await, Some(1 | 3)));
}
