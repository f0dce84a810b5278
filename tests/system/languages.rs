//! The example in each language checks for an update, reports the result, and writes with compare-and-set. `deploy.py` starts a
//! rollout.

use std::path::Path;

use tidegate_harness::cluster::Cluster;
use tidegate_harness::{fleet, permit};
use tokio::process::Command;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");

async fn run_example(program: &str, arguments: &[&str], file: &str) {
    // Compilers saturate the CPU.
    let _permit = permit::exclusive().await;
    let cluster = Cluster::start(3).await;
    let artifact = cluster.folder.path().join("app.bin");
    std::fs::write(&artifact, "app").expect("the test directory is writable");
    let create = "deploy --product app --version 1.3.0 --url https://downloads.example/a --stages all=100 --no-wait";
    cluster.run(&create.split(' ').chain(artifact.to_str()).collect::<Vec<_>>()).await;
    // The example's write is a freeze, which its second run sees.
    for expected in ["check: OFFER_LATEST", "check: HOLD_FREEZE"] {
        fleet::catch_up(&cluster).await;
        let output = Command::new(program)
            .args(arguments)
            .arg(Path::new(EXAMPLES).join(file))
            .args(["app", "device-1", "1.2.0"])
            .env("TIDEGATE_DEVICE", format!("http://{}", cluster.nodes[0].addresses.device))
            .env("TIDEGATE_ADMIN", format!("http://{}", cluster.nodes[1].addresses.admin))
            .current_dir(cluster.folder.path())
            .output()
            .await
            .unwrap_or_else(|error| panic!("cannot start {program}: {error}"));
        let [out, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        assert!(output.status.success() && out.contains(expected) && out.contains("write: 200"), "{file}:\n{out}{errors}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shell() {
    run_example("sh", &[], "device.sh").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn python() {
    run_example("python3", &[], "device.py").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn java() {
    run_example("java", &[], "Device.java").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn go() {
    run_example("go", &["run"], "device.go").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn csharp() {
    run_example("dotnet", &["run"], "device.cs").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn python_starts_the_same_rollout_as_the_cli() {
    let cluster = Cluster::start(3).await;
    let file = cluster.folder.path().join("app.bin").display().to_string();
    std::fs::write(&file, "app").expect("the test directory is writable");
    for (flag, expected) in [(Some("--dry-run"), "release py-1.0.0"), (None, "release py-1.0.0"), (None, "UNCHANGED")] {
        let output = Command::new("python3")
            .arg(Path::new(EXAMPLES).join("deploy.py"))
            .args(["py", "1.0.0", &file, "https://downloads.example/a"].into_iter().chain(flag))
            .env("TIDEGATE_ADMIN", format!("http://{}", cluster.nodes[1].addresses.admin))
            .output()
            .await
            .expect("python3 starts");
        let [out, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        assert!(output.status.success() && out.contains(expected), "{out}{errors}");
        assert_eq!(cluster.run(&["rollout", "list"]).await.contains("py-1.0.0"), flag.is_none());
    }
    cluster.run(&["deploy", &file, "--product", "cli", "--version", "1.0.0", "--no-wait"]).await;
    let stages = async |release: &str| {
        let policy = cluster.run(&["-o", "json", "get", "policy", release]).await;
        serde_json::from_str::<serde_json::Value>(&policy).expect("the policy is JSON")["stages"].take()
    };
    assert_eq!(stages("py-1.0.0").await, stages("cli-1.0.0").await);
    assert_eq!(stages("py-1.0.0").await[0]["gate"]["tolerate_percent"], 1);
}
