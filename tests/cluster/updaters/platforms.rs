//! Releases with several files, from the command line to the download.

#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::{fleet, http};

use super::TIMEOUT;

/// Writes files below the cluster's folder, and returns their directory.
fn write(cluster: &Cluster, directory: &str, files: &[(&str, &str)]) -> String {
    let directory = cluster.folder.path().join(directory);
    std::fs::create_dir_all(&directory).unwrap();
    files.iter().for_each(|(name, content)| std::fs::write(directory.join(name), content).unwrap());
    directory.to_str().unwrap().to_owned()
}

async fn get(cluster: &Cluster, path: &str, headers: &[(&str, &str)]) -> String {
    let response = http::fetch(cluster.device(0).address(), path, headers, TIMEOUT).await.unwrap();
    format!("{} {}", response.status().as_u16(), String::from_utf8_lossy(response.body()))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_electron_build_is_served_with_its_names_and_block_maps() {
    let cluster = Cluster::start_with(1, "protocols.public_url = \"https://u.example/ota/\"").await;
    for version in ["1.0.0", "2.0.0", "2.0.0"] {
        let (name, channel) =
            (format!("N Setup {version}.exe"), format!("version: {version}\nfiles:\n- url: N Setup {version}.exe"));
        let files = [("latest.yml", &*channel), (&name, &name), (&format!("{name}.blockmap"), version)];
        let dist = write(&cluster, "dist", &files);
        cluster.run(&["deploy", &dist, "--product=n", "--version", version, "--stages=all=100", "--no-wait", "--deltas=0"]).await;
    }
    fleet::catch_up(&cluster).await;
    let feed = get(&cluster, "/ota/v1/electron/n/stable/latest.yml", &[("x-forwarded-host", "other.example")]).await;
    let path = feed.split("https://u.example").nth(1).expect(&feed).split('"').next().unwrap();
    assert!(path.starts_with("/ota/v1/payloads/") && path.ends_with("/N%20Setup%202.0.0.exe"), "{feed}");
    for (path, expected) in [
        (path.to_owned(), "200 N Setup 2.0.0.exe"),
        (path.rsplit_once('/').unwrap().0.to_owned(), "200 N Setup 2.0.0.exe"),
        (format!("{path}.blockmap"), "200 2.0.0"),
        (format!("{path}.blockmap").replace("2.0.0", "1.0.0"), "200 1.0.0"),
        (path.replace("2.0.0", "1.0.0"), "404"),
        ("/v1/electron/n/stable/latest-mac.yml".to_owned(), "200 version: \"0.0.0\""),
    ] {
        let response = get(&cluster, &path, &[]).await;
        assert!(response.starts_with(expected), "{path}: {response}");
    }
    let parts = get(&cluster, path, &[("range", "bytes=2-6, 14-16")]).await;
    assert!(
        parts.starts_with("206") && parts.contains("2-6/17\r\n\r\nSetup\r\n--") && parts.contains("14-16/17\r\n\r\nexe\r\n--"),
        "{parts}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_one_name_reach_their_own_architecture() {
    let cluster = Cluster::start(1).await;
    let [intel, arm] =
        ["amd64", "arm64"].map(|arch| format!("{}/os.bin,platform={arch}", write(&cluster, arch, &[("os.bin", arch)])));
    let flags = ["--product=default", "--protocol=ddi", "--stages=all=100", "--no-wait"];
    cluster.run(&[&["deploy", "--version=2.0.0", &intel, &arm], &flags[..]].concat()).await;
    fleet::catch_up(&cluster).await;

    let mut device = cluster.device(0);
    let request = json!({"product": "default", "version": "1.0.0", "attributes": {"agent.platform": "linux-aarch64"}});
    let files = device.check(&request, TIMEOUT).await.unwrap().body["artifacts"].take();
    assert!(files[0]["platform"] == "arm64" && files[1].is_null(), "{files}");
    assert!(files[0]["url"].as_str().unwrap().ends_with(files[0]["sha256"].as_str().unwrap()), "released agents rely on it");
    let explained = cluster.run(&["check", "--product=default", "--version=1.0.0", "--attr=arch=riscv64", "--explain"]).await;
    assert!(explained.contains("no file for any-riscv64, only for any-aarch64, any-x86_64"), "{explained}");

    let root = "/default/controller/v1/d1";
    super::post_until_accepted(&cluster, &format!("{root}/configData"), &json!({"data": {"arch": "aarch64"}})).await;
    let poll = device.get(root, TIMEOUT).await.unwrap().body;
    let path = format!("{root}{}", poll["_links"]["deploymentBase"]["href"].as_str().unwrap().split_once(root).unwrap().1);
    let proxy = [("x-forwarded-proto", "https"), ("x-forwarded-host", "u.example, inner"), ("x-forwarded-prefix", "/ota/")];
    let action: serde_json::Value = get(&cluster, &path, &proxy).await[4..].parse().unwrap();
    let files = &action["deployment"]["chunks"][0]["artifacts"];
    assert!(files[0]["filename"] == "os.bin" && files[1].is_null(), "{action}");
    for (link, start) in [("download", "/v1/payloads/"), ("download-http", "/DEFAULT/controller/v1")] {
        let path = files[0]["_links"][link]["href"].as_str().unwrap().strip_prefix("https://u.example/ota").unwrap();
        assert_eq!((path.starts_with(start), &*get(&cluster, path, &[]).await), (true, "200 arm64"), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sparkle_that_ignores_hardware_sees_only_the_intel_build() {
    let cluster = Cluster::start(1).await;
    let [intel, arm] =
        ["e-mac-x64.zip", "e-mac-arm64.zip"].map(|name| format!("{}/{name}", write(&cluster, "out", &[(name, name)])));
    cluster
        .run(&["deploy", &intel, &arm, "--product=e", "--version=2.0.0", "--protocol=sparkle", "--stages=all=100", "--no-wait"])
        .await;
    fleet::catch_up(&cluster).await;
    for (client, has_arm) in [("E/1 Sparkle/2.8.1", false), ("E/1 Sparkle/2.10.0", true), ("E/1 Sparkle/1.27", false)] {
        let feed = get(&cluster, "/v1/appcast/e/stable.xml", &[("user-agent", client)]).await;
        assert_eq!((feed.contains("/e-mac-x64.zip"), feed.contains("/e-mac-arm64.zip")), (true, has_arm), "{client}: {feed}");
    }
}
