//! The example in each language checks for an update, reports the result, and writes with compare-and-set.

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
    let create = "release create 1.3.0 --new-product --product app --url https://downloads.example/a --publish --file";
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
