//! Repeated imports from other updaters keep what operators have added since.

use tidegate_harness::cluster::Cluster;

const SHA256_OF_ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

async fn import(cluster: &Cluster, page: &str) -> String {
    let path = cluster.folder.path().join("page.json");
    std::fs::write(&path, page).expect("the test's folder can be written");
    let file = path.to_str().expect("it is text");
    let (code, _, notes) =
        cluster.try_run(&["import", "hawkbit", file, "--product", "pump", "--url", "https://dl.example/"]).await;
    assert_eq!(code, Some(0), "{notes}");
    notes
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_changes_only_the_fields_that_it_carries() {
    let cluster = Cluster::start(1).await;
    import(&cluster, r#"[{"controllerId":"d1"},{"controllerId":"d1"}]"#).await;
    let edited = |token_sha256: &str| {
        format!(
            "{{kind: device, id: d1, product: pump, cohort: stable, state: decommissioned, tags: [museum], \
               attributes: {{region: north}}, security_epoch: 3, token_sha256: {token_sha256}}}\n---\n\
             {{kind: bundle, id: pump-1.0.0, product: pump, version: 1.0.0, signatures: [{{key: qa, signature: QQ==}}], \
               artifacts: [{{name: fw, size: 3, sha256: {SHA256_OF_ABC}, url: 'https://dl.example/fw'}}]}}"
        )
    };
    let assert_stored = async |manifest: String| {
        let applied = cluster.apply(&manifest).await;
        assert_eq!(applied.matches("unchanged").count(), 2, "{applied}");
    };
    cluster.apply(&edited(&"ab".repeat(32))).await;

    let set = r#"{"version":"1.0.0","modules":[{"id":1}]}"#;
    let links = r#"{"self":{"href":"/softwaremodules/1/artifacts/1"}}"#;
    let file = format!(r#"{{"providedFilename":"fw","size":3,"hashes":{{"sha256":"{SHA256_OF_ABC}"}},"_links":{links}}}"#);
    import(&cluster, &format!(r#"[{{"controllerId":"d1"}},{set},{file}]"#)).await;
    cluster.run(&["get", "release", "pump-1.0.0"]).await;
    assert_stored(edited(&"ab".repeat(32))).await;

    let notes = import(&cluster, r#"[{"controllerId":"d1","securityToken":"abc"}]"#).await;
    assert!(notes.contains("device tokens that the import replaces: 1 (first: d1)"), "{notes}");
    assert_stored(edited(SHA256_OF_ABC)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_product_serves_the_clients_of_its_source() {
    let cluster = Cluster::start(1).await;
    let path = cluster.folder.path().join("latest.json");
    let file = path.to_str().expect("it is text");
    let import = async |version: &str| {
        let platforms = r#"{"linux-x86_64":{"signature":"c2ln","url":"https://dl.example/a.AppImage"}}"#;
        std::fs::write(&path, format!(r#"{{"version":"{version}","platforms":{platforms}}}"#))
            .expect("the folder can be written");
        cluster.try_run(&["import", "tauri", file, "--product", "notes"]).await
    };
    let (code, _, notes) = import("latest").await;
    assert!(code == Some(2) && notes.contains("skipped latest") && notes.contains("nothing was imported"), "{notes}");
    for _ in 0..2 {
        let (code, _, notes) = import("1.0.0.17").await;
        assert!(code == Some(0) && !notes.contains("protocols"), "{notes}");
    }
    let (_, product, _) = cluster.try_run(&["-o", "json", "get", "product", "notes"]).await;
    assert!(product.contains("\"tauri\"") && product.contains("\"dotted\""), "{product}");
}

/// Saves `text` and imports it. Returns the exit code, and the messages with single spaces.
async fn import_text(cluster: &Cluster, format: &str, text: &str, flags: &[&str]) -> (Option<i32>, String) {
    let path = cluster.folder.path().join("input.json");
    std::fs::write(&path, text).expect("the folder can be written");
    let command = ["import", format, path.to_str().expect("it is text"), "--product", "app"];
    let (code, _, notes) = cluster.try_run(&[&command, flags].concat()).await;
    (code, notes.split_whitespace().collect::<Vec<_>>().join(" "))
}

async fn assert_has(cluster: &Cluster, object: &[&str], parts: &[&str]) {
    let (_, json, notes) = cluster.try_run(&[&["-o", "json", "get"], object].concat()).await;
    assert!(parts.iter().all(|part| json.contains(part)), "{json}{notes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn parts_merge_into_a_draft_and_a_published_version_needs_a_new_release() {
    let cluster = Cluster::start(1).await;
    let import = async |key: &str, flags: &[&str]| {
        let text =
            format!(r#"{{"version":"2.0.0","platforms":{{"{key}":{{"signature":"c2ln","url":"https://x.example/{key}.gz"}}}}}}"#);
        import_text(&cluster, "tauri", &text, flags).await
    };
    import("linux-x86_64", &[]).await;
    cluster.apply("{kind: policy, release: app-2.0.0, stages: [{name: mine}]}").await;
    let (_, notes) = import("darwin-aarch64", &[]).await;
    assert!(notes.ends_with("stable macos-aarch64 2.0.0 darwin-aarch64.gz 2.0.0 darwin-aarch64.gz (once published)"), "{notes}");
    assert_has(&cluster, &["release", "app-2.0.0"], &["app-2.0.0~2"]).await;
    assert_has(&cluster, &["policy", "app-2.0.0"], &["mine"]).await;

    cluster.run(&["rollout", "publish", "app-2.0.0", "--yes"]).await;
    assert_eq!(import("linux-x86_64", &[]).await.0, Some(0));
    let (code, notes) = import("windows-x86_64", &[]).await;
    assert!(code == Some(2) && notes.contains("input.json --product app --new-release"), "{notes}");
    import("windows-x86_64", &["--new-release"]).await;
    assert!(import("windows-x86_64", &["--new-release"]).await.1.contains("nothing new"));
    cluster.run(&["rollout", "publish", "app-2.0.0~2", "--supersede", "--yes"]).await;
    assert_has(&cluster, &["bundle", "app-2.0.0~3"], &["linux-x86_64.gz", "darwin-aarch64.gz", "windows-x86_64.gz"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nebraska_channels_become_cohorts_of_an_existing_product() {
    let cluster = Cluster::start(1).await;
    cluster
        .apply(
            "{kind: product, id: app, default_cohort: stable, protocols: [ddi]}\n---\n{kind: cohort, id: stable, product: app}",
        )
        .await;
    let channel = |name: &str, arch: u8| {
        let file = r#""size":"3","hash":"qZk+NkcGgWq6PiVxeFDCbJzQ2J0=""#;
        format!(
            r#"{{"name":"{name}","arch":{arch},"package":{{"version":"2.0.0","url":"https://x.example/{arch}","filename":"u.gz",
                {file},"extra_files":[{{"name":"oem.gz","hash256":"{SHA256_OF_ABC}",{file}}}]}}}}"#
        )
    };
    let text = format!(
        r#"{{"channels":[{}]}}"#,
        [channel("stable", 1), channel("stable", 2), channel("beta", 1), channel("lts", 1)].join(",")
    );
    let (code, notes) = import_text(&cluster, "nebraska", &text, &["--channel", "stable", "--channel", "beta=early"]).await;
    assert!(code == Some(0) && notes.contains("not imported: lts"), "{notes}");
    assert!(notes.contains("early linux-x86_64 2.0.0 u.gz, oem.gz 2.0.0 u.gz, oem.gz"), "{notes}");
    assert_has(&cluster, &["bundle", "app-2.0.0"], &["linux-aarch64/oem.gz", "linux-aarch64;extra", SHA256_OF_ABC]).await;
    assert_has(&cluster, &["release", "app-early-2.0.0"], &["app-2.0.0~2"]).await;
    assert_has(&cluster, &["product", "app"], &["omaha", "ddi"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hawkbit_targets_keep_their_installed_version() {
    let cluster = Cluster::start(1).await;
    let (target, unknown) = (r#"{"controllerId":"d1","updateStatus":"in_sync"}"#, "without a valid installed version: 1");
    let (_, notes) = import_text(&cluster, "hawkbit", target, &[]).await;
    assert!(notes.contains(unknown), "{notes}");
    import_text(&cluster, "hawkbit", target, &["--installed-version", "1.0.0.17"]).await;
    assert!(!import_text(&cluster, "hawkbit", target, &[]).await.1.contains(unknown));
    assert_has(&cluster, &["device", "d1", "--product", "app"], &["installed_version", "1.0.0.17"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_takes_its_payloads_from_the_release_index() {
    let cluster = Cluster::start(1).await;
    let release = |version| format!(r#"{{"version":"{version}","metadata":{{"rollout":{{"start_percentage":1.0}}}}}}"#);
    let stream = format!(r#"{{"releases":[{},{}]}}"#, release("41.1"), release("41.2"));
    let (path, image) = (cluster.folder.path().join("releases.json"), format!("r.example/os@sha256:{}", "cd".repeat(32)));
    let index = format!(
        r#"{{"releases":[{{"version":"41.1","oci-images":[{{"architecture":"aarch64","digest-ref":"{image}"}}],
            "commits":[{{"architecture":"x86_64","checksum":"{SHA256_OF_ABC}"}},{{"architecture":"s390x","checksum":""}}]}}]}}"#
    );
    std::fs::write(&path, index).expect("the folder can be written");
    let (_, notes) = import_text(&cluster, "fcos", &stream, &["--cohort", "next", "--dry-run"]).await;
    assert!(notes.contains("--releases"), "{notes}");
    let flags = ["--cohort", "next", "--releases", path.to_str().expect("it is text")];
    let (_, notes) = import_text(&cluster, "fcos", &stream, &flags).await;
    assert!(notes.contains("41.2 is left out") && notes.contains("a payload of 41.1 is left out"), "{notes}");
    assert!(notes.ends_with("next linux-x86_64 41.1 commit-ba7816bf8f01 41.1 commit-ba7816bf8f01"), "{notes}");
    assert_has(&cluster, &["bundle", "41.1"], &[SHA256_OF_ABC, &image, "linux-aarch64"]).await;
    assert_has(&cluster, &["product", "app"], &["cincinnati"]).await;
}
