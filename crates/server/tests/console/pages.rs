//! What the pages show.

use std::collections::BTreeSet;

use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::types::v1 as types;

use super::browser::Page;
use super::{apply, check_in, outcome, start, start_rollout};
use crate::nodes::gated_policy;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_rollout_explains_itself_and_the_devices_that_miss_it() {
    let (cluster, mut browser) = start(1, &[]).await;
    browser.get("/").await.expect(200, &["Nothing needs attention"]);
    for (key, model) in [("d1", "a"), ("d2", "b"), ("d3", "b")] {
        check_in(&cluster, key, model).await;
    }
    browser.wait_for("/devices", "3 devices").await;
    let (client, gate) = (&cluster.clients[0], types::Gate { max_failures: Some(1), min_sample: 2, ..Default::default() });
    client.apply(vec![gated_policy("r1", gate)], "").await.unwrap();
    client.publish("r1").await;
    client.report(vec![outcome("d1", ""), outcome("d2", "E_BOOT")]).await.unwrap();
    browser.wait_for("/", "because 1 of 2 devices had failed").await;
    browser
        .get("/search?q=r1")
        .await
        .expect(200, &["Stopped automatically", "E_BOOT", "100% of 1 device", "2 exposed", "stops at 1 failure"]);
    browser.get("/rollouts/r1").await.expect(200, &["Tests of the gate", "max_failures", "fewer than 1"]);
    browser
        .get("/search?q=+d3")
        .await
        .expect(200, &["It is not offered r1", "when the rollout is resumed", "1 of 2 devices had failed"]);
    for (query, count) in [
        ("q=D", 3),
        ("where=model%3Db", 2),
        ("tag=tag-a", 1),
        ("version=1.0.0", 2),
        ("state=failed", 1),
        ("error=boot", 1),
        ("failed_on=r1&error=boot", 1),
        ("failed_on=r0", 0),
        ("error=disk", 0),
    ] {
        browser.wait_for(&format!("/devices?{query}"), &format!("<h2>{count} device")).await;
    }
    browser.get("/devices?where=model!%3Db").await.expect(400, &["aria-invalid", "model!=b"]);
    client.report(vec![outcome("d2", "")]).await.unwrap();
    browser.wait_for("/devices?state=failed", "<h2>0 devices").await;
    client.report(vec![outcome("d4", "DOWNLOAD_FAILED")]).await.unwrap();
    browser.wait_for("/devices?error=download", "<h2>1 device").await;
    for query in ["state=failed", "failed_on=r1"] {
        browser.get(&format!("/devices?{query}")).await.expect(200, &["<h2>0 devices"]);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_link_works_stays_on_this_host_and_keeps_text_as_text() {
    const TEXT: &str = "=1\"'><x-mark>&/..?#";
    let (cluster, mut browser) = start_rollout().await;
    check_in(&cluster, TEXT, "<x-mark>").await;
    browser.wait_for("/devices", "4 devices").await;
    cluster.clients[0].report(vec![outcome(TEXT, TEXT)]).await.unwrap();
    apply(
        &mut browser,
        "{kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 1.1.0, notes: </textarea><x-mark>}",
    )
    .await;
    let preview = browser.get("/actions/disable?release=r0").await;
    browser.submit(&preview, "/actions/disable", &[("reason", TEXT)]).await;
    browser.wait_for("/", "Failing").await;

    let (mut queue, mut seen, mut escaped) = (vec!["/".to_owned()], BTreeSet::new(), 0);
    while let Some(path) = queue.pop() {
        assert!(path.starts_with('/') && !path.starts_with("//"), "{path}");
        let page = browser.get(&path).await;
        assert!(page.status == 200 || page.status == 409 && path.starts_with("/actions/"), "{path}: {}", page.body);
        if page.header("content-type").starts_with("text/html") {
            assert!(!page.body.contains("<x-mark"), "{path}");
            assert!(page.status == 409 || page.body.contains("On the command line"), "{path}");
            escaped += usize::from(page.body.contains("&#60;x-mark"));
            queue.extend(
                page.links().into_iter().filter(|link| link != "#main" && !link.contains("sort=") && seen.insert(link.clone())),
            );
        }
    }
    assert!(escaped >= 8, "{escaped} pages show the text");
    for path in ["/devices.csv?state=failed", "/audit.csv"] {
        browser.get(path).await.expect(200, &[",\"'=1\"\"'><x-mark>", "!,\"="]);
    }
    for path in ["/rollouts/r9", "/releases/os?cohort=x", "/device?product=os&key=%3Cx-mark%3E", "/audit/x", "/actions/x"] {
        browser.get(path).await.expect(404, &["does not exist", "!<x-mark"]);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fleet_of_several_scan_steps_is_counted_sorted_and_exported_once() {
    let (cluster, mut browser) = start(1, &[]).await;
    cluster.clients[0].publish("r1").await;
    let events: Vec<_> =
        (0..9_000).map(|number| outcome(&format!("d{number:04}"), if number % 100 == 0 { "E" } else { "" })).collect();
    for batch in events.chunks(500) {
        cluster.clients[0].report(batch.to_vec()).await.unwrap();
    }
    browser
        .wait_for("/devices?sort=-key&page=2", "9,000 devices")
        .await
        .expect(200, &["90 failed", ">d8949<", ">d8900<", "!>d8950<", "narrow the search"]);
    browser.wait_for("/devices?error=E", "<h2>90 devices").await;
    browser.wait_for("/rollouts/r1", "9,000 exposed").await;
    browser.wait_for("/actions/withdraw?release=r1", "8,910 of 9,000 known devices.").await;
    assert_eq!(browser.get("/devices.csv").await.body.lines().count(), 9_001);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_graph_of_200_releases_folds_to_those_that_matter() {
    let (cluster, mut browser) = start(1, &[]).await;
    let release = |number: u32| {
        let (shared, previous) = (format!("id: v{number}, product: os, version: 2.{number}.0"), number.checked_sub(1));
        let (previous, required) = (previous.map_or("r0".to_owned(), |number| format!("v{number}")), number == 100);
        format!(
            "{{kind: bundle, {shared}}}\n---\n{{kind: release, {shared}, cohort: stable, bundle: v{number}, previous: [{previous}], required: {required}, adopt: completed}}"
        )
    };
    apply(&mut browser, &(0..200).map(release).collect::<Vec<_>>().join("\n---\n")).await;
    let page = browser
        .get("/releases/os")
        .await
        .expect(200, &[">v199<", "94 releases without devices", ">v100<", "100 releases without devices", ">r0<"]);
    assert_eq!(page.body.matches("<circle").count(), 7);
    browser.get("/releases/os?all=on&page=4").await.expect(200, &["Rows 151 to 200 of 201"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_pages_show_the_last_state_and_its_age() {
    let (mut cluster, mut browser) = start(3, &[("limits.read_timeout", "1s")]).await;
    check_in(&cluster, "d1", "a").await;
    browser.wait_for("/devices", "1 device").await;
    let preview = browser.wait_for("/actions/publish?release=r1", "What will happen").await;
    cluster.clients.truncate(1);
    for node in cluster.nodes.split_off(1) {
        node.shutdown().await;
    }
    let pages = [
        ("/", "1.0.0"),
        ("/rollouts/r1", "Draft; "),
        ("/devices", "d1"),
        ("/search?q=d1", "Up to date"),
        ("/audit", "product os"),
        ("/cluster", "Unreachable"),
    ];
    for (path, text) in pages {
        browser.wait_for(path, "last known state, from ").await.expect(200, &[text, " s ago ("]);
    }
    browser.submit(&preview, "/actions/publish", &[("reason", "typed text")]).await.expect(503, &["typed text", "Retry"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_from_before_the_first_release_counts_and_a_freeze_needs_attention() {
    let (cluster, mut browser) = start(1, &[]).await;
    let release = "{kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 1.1.0, version_requirement: <1.1.0}";
    apply(&mut browser, &format!("{release}\n---\n{{kind: device, id: old, product: os}}")).await;
    browser.act("/actions/publish?release=r1", &["for 1 of 1 known device"]).await;
    browser.get("/search?q=old").await.expect(200, &["It is not offered an update", "may never have checked in"]);

    apply(&mut browser, "{kind: hold, id: winter, product: os, scope: {product: os}, hold: freeze}").await;
    browser.get("/").await.expect(200, &["Product os is frozen indefinitely"]);
    browser.get("/rollouts/r1").await.expect(200, &["Not offered, because of freeze winter"]);
    browser.act("/actions/delete?kind=hold&id=winter", &["for 1 of 1 known device"]).await.expect(200, &["!frozen"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_counts_in_the_cohort_that_it_is_in() {
    let (cluster, mut browser) = start_rollout().await;
    let row = |page: &Page, key: &str| {
        let rest = page.body.split_once(&format!("data-key=\"{key}\"")).unwrap().1;
        rest.split_once("</tr>").unwrap().0.to_owned()
    };
    apply(&mut browser, "{kind: cohort, id: beta, product: os}").await;
    browser.act("/actions/move?device=os/d3&cohort=beta", &[]).await;
    let page = browser.wait_for("/releases/os", "Not published here").await;
    assert!(row(&page, "r0").contains("2 (66.7% of all)") && row(&page, "beta/1.0.0").contains("1 (33.3% of all)"));

    apply(&mut browser, "{kind: release, id: beta0, product: os, cohort: beta, bundle: b0, version: 1.0.0, adopt: completed}")
        .await;
    let page = browser.get("/releases/os").await.expect(200, &["!Not published here"]);
    assert!(row(&page, "r0").contains("2 (66.7% of all)") && row(&page, "beta0").contains("1 (33.3% of all)"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_adoption_chart_has_a_version_that_devices_left_within_the_hour() {
    let (cluster, mut browser) = start_rollout().await;
    cluster.clients[0].report(vec![outcome("d1", "")]).await.unwrap();
    browser.wait_for("/releases/os", "1.1.0: 1").await;
    let back = InstallEvent { event_id: "back".into(), release: Some("r0".into()), ..outcome("d1", "") };
    cluster.clients[0].report(vec![back]).await.unwrap();
    browser.wait_for("/releases/os", "1.0.0: 3").await.expect(200, &["1.1.0: 0"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollout_mentions_only_the_overrides_of_its_cohort() {
    let (cluster, mut browser) = start_rollout().await;
    apply(&mut browser, "{kind: override, id: bench, product: os, devices: [d3], bundle: b0}").await;
    browser.get("/rollouts/r1").await.expect(200, &["under override bench"]);
    apply(&mut browser, "{kind: cohort, id: lab, product: os}").await;
    browser.act("/actions/move?device=os/d3&cohort=lab", &[]).await;
    browser.get("/rollouts/r1").await.expect(200, &["!under override"]);
    cluster.stop().await;
}
