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
