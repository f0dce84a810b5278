//! Previews, preconditions and effects of actions.

use super::browser::Browser;
use super::{apply, check_in, outcome, start, start_rollout};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_action_needs_a_reason_and_the_state_and_options_of_its_preview() {
    let (cluster, mut browser) = start_rollout().await;
    cluster.clients[0].report(vec![outcome("d1", "")]).await.unwrap();
    let (action, reason) = ("/actions/withdraw", ("reason", "it crashes"));
    let preview = browser
        .wait_for("/actions/withdraw?release=r1", "for 3 of 3 known devices")
        .await
        .expect(200, &["Offered r0", "--revert-to r0"]);
    browser.submit(&preview, action, &[]).await.expect(400, &["Must have 1 to"]);
    browser
        .submit(&preview, action, &[reason, ("revert_to", "")])
        .await
        .expect(200, &["for 2 of 3 known devices", "it crashes", "!Done: "]);

    browser.submit(&preview, "/pause", &[("release", "r1")]).await.expect(200, &["Paused r1"]);
    browser.wait_for("/rollouts/r1", "Paused by anonymous.").await;
    browser.submit(&preview, "/pause", &[("release", "r1")]).await.expect(200, &["already stopped"]);
    let again = browser.submit(&preview, action, &[reason]).await.expect(409, &["changed after your preview", "it crashes"]);
    browser.submit(&again, action, &[]).await.expect(200, &["Withdrawn with the reason “it crashes”"]);
    assert_eq!(cluster.clients[0].check("r1").await.reason, "OFFER_REVERT");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_shows_its_plan_and_then_its_devices() {
    let (cluster, mut browser) = start_rollout().await;
    cluster.clients[0].report(vec![outcome("d1", "")]).await.unwrap();
    browser
        .wait_for("/actions/rollback?release=r1", "back to r0. It is installed on 1 device")
        .await
        .expect(200, &["!status.flag"]);
    browser.get("/rollouts/r1").await.expect(200, &[">Roll back<", "!<h2>Rollback</h2>"]);
    browser.act("/actions/rollback?release=r1", &["tidegate rollback os --version r1"]).await;
    browser.wait_for("/rollouts/r1", "PENDING").await.expect(200, &["<h2>Rollback</h2>", "!>Roll back<"]);
    assert_eq!(cluster.clients[0].check("r1").await.reason, "OFFER_REVERT");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cohort_is_created_once_and_never_replaced() {
    let (cluster, mut browser) = start(1, &[]).await;
    let url = "/actions/cohort?product=os&name=lab&with=site%3Dlab";
    browser.act(url, &["Devices with site=lab get only the releases of cohort lab"]).await;
    browser.get("/devices?cohort=lab").await.expect(200, &["No device matches"]);
    browser.get(url).await.expect(400, &["already a cohort of os"]);
    browser.get("/actions/cohort?product=os&name=x&with=lab").await.expect(400, &[]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overrides_warn_of_a_stopped_bundle_and_are_lifted_together() {
    let (cluster, mut browser) = start_rollout().await;
    let page = browser.get("/rollouts/r1").await;
    browser.submit(&page, "/pause", &[("release", "r1")]).await;
    browser.wait_for("/rollouts/r1", "Paused by").await;
    let devices = "device=os/d1&device=os/d2";
    browser.act(&format!("/actions/override?{devices}&bundle=b1"), &["release r1 of this bundle was paused"]).await;
    browser.act(&format!("/actions/unpin?{devices}"), &["This deletes 2 overrides"]).await;
    browser.get(&format!("/actions/unpin?{devices}")).await.expect(400, &[]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_goes_through_its_whole_lifecycle() {
    let (cluster, mut browser) = start(1, &[]).await;
    let preview = browser.get("/actions/publish?release=r1").await.expect(200, &["all devices in cohort stable at once"]);
    let stages = "[{name: a, gate: {approvals: 2, bake: 1h, allow_empty: true}}, {name: b}]";
    apply(
        &mut browser,
        &format!("{{kind: policy, release: r1, stages: {stages}}}\n---\n{{kind: cohort, id: beta, product: os}}"),
    )
    .await;
    browser.submit(&preview, "/actions/publish", &[("reason", "go")]).await.expect(409, &["policy r1 has changed"]);
    let page = browser.act("/actions/publish?release=r1", &[]).await;
    browser.submit(&page, "/pause", &[("release", "r1")]).await;
    for (action, result) in
        [("resume", "stage 1 of 2"), ("approve", "1 of 2 approvals"), ("advance", "stage 2 of 2"), ("complete", "Completed; ")]
    {
        browser.act(&format!("/actions/{action}?release=r1"), &[&format!("tidegate rollout {action} r1")]).await;
        browser.wait_for("/rollouts/r1", result).await;
    }
    browser.submit(&page, "/pause", &[("release", "r1")]).await.expect(200, &["Paused r1"]);
    assert_eq!(cluster.clients[0].check("r0").await.reason, "PAUSED");
    for (action, reason) in [
        ("resume", "OFFER_LATEST"),
        ("promote", "OFFER_LATEST"),
        ("disable", "DISABLED"),
        ("enable", "OFFER_LATEST"),
        ("recall", "RECALLED"),
    ] {
        let id = if action == "promote" { "&as=os-beta" } else { "" };
        browser.act(&format!("/actions/{action}?release=r1{id}"), &[]).await;
        assert_eq!(cluster.clients[0].check("r0").await.reason, reason);
    }
    browser.get("/releases/os?cohort=beta").await.expect(200, &["Recalled", "os-beta"]);
    browser.get("/audit?q=recall").await.expect(200, &["recall bundle b1", ">ticket 17<"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn devices_are_held_overridden_cleared_and_moved() {
    let (cluster, mut browser) = start_rollout().await;
    let (client, page) = (&cluster.clients[0], "/device?product=os&key=d1");
    browser.get("/actions/hold").await.expect(400, &["Select at least one"]);
    browser
        .act("/actions/hold?device=os/d1&device=os/d2&filter=%3Fq%3Dd1", &["for 2 of 2 known devices"])
        .await
        .expect(200, &["1 held"]);
    browser.get(page).await.expect(200, &["It is not offered", "Held by anonymous: ticket 17"]);
    assert_eq!(client.check("r0").await.reason, "HOLD_REPAIR");
    browser.act("/actions/hold?device=os/d1&for=1h", &[]).await;
    let holds = cluster.nodes[0].services().replica.read_linearizable().await.unwrap().state.catalog().holds().clone();
    assert_eq!(Vec::from_iter(holds.values().map(|hold| hold.body.until.is_some())), [false, false, true], "it replaces no hold");
    browser.act("/actions/unhold?device=os/d1", &["Offered r1"]).await.expect(200, &["It is offered r1"]);

    let overridden = browser
        .act("/actions/override?device=os/d1&bundle=b0", &["for 1 of 1 known device"])
        .await
        .expect(200, &["runs the bundle of its override"]);
    assert_eq!(client.check("r0").await.reason, "UP_TO_DATE_OVERRIDE");
    browser.act(overridden.links().iter().find(|link| link.starts_with("/actions/delete")).unwrap(), &["for 1 of 3"]).await;

    client.report(vec![outcome("d1", "E_BOOT")]).await.unwrap();
    browser.wait_for(page, "Clear failures").await;
    browser.act("/actions/clear?device=os/d1", &["may try r1 again"]).await.expect(200, &["!>Clear failures<"]);

    apply(&mut browser, "{kind: cohort, id: beta, product: os}").await;
    browser.act("/actions/move?device=os/d3&cohort=beta", &["registers devices"]).await.expect(200, &["in cohort beta", "tag-b"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_release_keeps_its_upload() {
    let (cluster, mut browser) = start(1, &[]).await;
    let (action, form) = ("/actions/create", browser.get("/actions/create").await);
    browser.upload(&form, &[("version", "2.0.0")], "empty.bin", "").await.expect(400, &["empty.bin: must not be empty", "2.0.0"]);
    let form = browser
        .upload(&form, &[("version", "two"), ("stages", "all=100")], "dir/os.bin", "abc")
        .await
        .expect(400, &["Platform of os.bin"]);
    browser.submit(&form, action, &[("version", "0.9.0")]).await.expect(400, &["is below r0"]);
    let preview = browser
        .submit(&form, action, &[("version", "2.0.0")])
        .await
        .expect(200, &["deploy os.bin --version 2.0.0 --product os --stages all=100"]);
    browser.submit(&preview, action, &[("reason", "go")]).await.expect(200, &["stage 1 of 1 (all)"]);
    let file = cluster.clients[0].check("r0").await.artifacts.remove(0);
    assert_eq!(Browser::new(cluster.nodes[0].device_addr()).get(file.url()).await.body, "abc");
    browser.submit(&form, action, &[("version", "2.0.0")]).await.expect(400, &["already exists"]);
    browser.act("/actions/discard?release=r1", &[]).await.expect(200, &["!/rollouts/r1"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_uploaded_image_states_its_version_and_board() {
    let (cluster, mut browser) = start(1, &[]).await;
    let description = r#"software = { version = "2.0-r10"; gw100 = { images: (); }; }"#;
    let image = format!(
        "070702{:048}{:08X}{:032}{:08X}{:08}sw-description\0\0\0\0{description}TRAILER!!!",
        0,
        description.len(),
        0,
        15,
        0
    );
    let form = browser.get("/actions/create?product=gateway&ask=on&notes=Faster").await;
    browser.upload(&form, &[], "a.swu", &image[..image.len() - 10]).await.expect(400, &["a.swu: it is truncated"]);
    let preview = browser.upload(&form, &[], "a.swu", &image).await.expect(200, &["a.swu is for gw100.", "--notes Faster --ask"]);
    browser.submit(&preview, "/actions/create", &[("reason", "go")]).await.expect(200, &["gateway-2.0.0-r10", "Faster"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_shows_its_errors_and_diff_and_overwrites_no_later_change() {
    let (cluster, mut browser) = start_rollout().await;
    let loaded = browser.get("/edit?kind=product&id=os").await;
    browser.submit(&loaded, "/edit", &[]).await.expect(200, &["equal the stored objects"]);
    browser
        .submit(&loaded, "/edit", &[("manifest", "kind: product\r\nid: os\r\ncolour: red")])
        .await
        .expect(400, &["Line 3", "colour: red</textarea>"]);
    let closed = [("manifest", "\n{kind: product, id: os, version_scheme: semver, allow_unregistered: false}")];
    let preview = browser.submit(&loaded, "/edit", &closed).await.expect(200, &["<del>- allow_unregistered: true", "for 3 of 3"]);
    let audit = browser.submit(&preview, "/edit", &[("reason", "close it")]).await;
    browser
        .get(audit.links().iter().find(|link| link.starts_with("/audit/")).unwrap())
        .await
        .expect(200, &["close it", "<del>- allow_unregistered"]);
    browser.submit(&loaded, "/edit", &[]).await.expect(409, &["allow_unregistered: true"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pasted_manifest_resets_only_what_a_pasted_one_has_set() {
    let (cluster, mut browser) = start_rollout().await;
    apply(&mut browser, "{kind: product, id: os, max_staleness: 9s}").await;
    let loaded = browser.get("/edit?kind=product&id=os").await;
    let edit = [("manifest", "{kind: product, id: os, version_scheme: semver, max_staleness: 9s, poll_interval: 7m}")];
    let preview = browser.submit(&loaded, "/edit", &edit).await;
    browser.submit(&preview, "/edit", &[("reason", "less often")]).await.expect(200, &["Done: "]);
    apply(&mut browser, "{kind: product, id: os}").await;
    browser.get("/edit?kind=product&id=os").await.expect(200, &["version_scheme: semver", "poll_interval: 7m", "!max_staleness"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_node_fails_its_probe_but_serves_and_the_last_one_is_refused() {
    let (cluster, mut browser) = start(3, &[]).await;
    browser.act("/actions/transfer?node=2", &[]).await;
    browser.wait_for("/cluster", "Node 2 (leader)").await;
    browser.act("/actions/drain?node=2", &[]).await.expect(200, &["Drained", "!Node 2 (leader)"]);
    let mut probe = Browser::new(cluster.nodes[1].device_addr());
    probe.get("/readyz").await.expect(503, &["drained"]);
    assert_eq!(cluster.clients[1].check("r0").await.reason, "UP_TO_DATE");
    let last = browser.get("/actions/drain?node=1").await;
    browser.act("/actions/drain?node=3", &[]).await;
    browser.get("/actions/drain?node=1").await.expect(409, &["no other voter"]);
    browser.submit(&last, "/actions/drain", &[("reason", "all")]).await.expect(409, &["no other voter"]);
    browser.act("/actions/undrain?node=2", &[]).await;
    probe.get("/readyz").await.expect(200, &[]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_preview_counts_the_stage_or_domain_that_opens_because_of_it() {
    let (cluster, mut browser) = start(1, &[]).await;
    for (key, model) in [("d1", "a"), ("d2", "b"), ("d3", "b"), ("d4", "c")] {
        check_in(&cluster, key, model).await;
    }
    browser.wait_for("/devices", "4 devices").await;
    let stages = "[{name: one, exposure: {tags: [tag-a, tag-b]}, domains: {key: model, values: [a, b, x]}}, {name: two, exposure: {tags: [tag-a]}, gate: {approvals: 1, bake: 1h}}, {name: all}]";
    apply(&mut browser, &format!("{{kind: policy, release: r1, stages: {stages}}}")).await;
    cluster.clients[0].publish("r1").await;
    for (domain, shown) in [("a", "for 2 of 4 known devices"), ("b", "1 more may follow"), ("x", "In stage two")] {
        browser.wait_for("/rollouts/r1", &format!("when you advance domain {domain}")).await;
        browser.act(&format!("/actions/advance?release=r1&domain={domain}"), &[shown]).await;
    }
    browser.get("/actions/withdraw?release=r1").await.expect(200, &["for 3 of 4 known devices"]);
    browser
        .act("/actions/approve?release=r1", &["last approval: stage all opens", "for 1 of 4 known devices"])
        .await
        .expect(200, &["stage 2 of 3"]);
    browser.get("/actions/approve?release=r1").await.expect(400, &["already approved"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_releases_are_deleted_unless_a_device_has_come_to_need_one() {
    let (cluster, mut browser) = start(1, &[]).await;
    cluster.clients[0].apply(super::product(4), "").await.unwrap();
    for release in ["r1", "r2", "r3"] {
        cluster.clients[0].publish(release).await;
        browser.wait_for(&format!("/rollouts/{release}"), "until you complete it").await;
        browser.act(&format!("/actions/complete?release={release}"), &[]).await;
    }
    // Devices with a deleted version need a way in.
    apply(&mut browser, "{kind: cohort, id: stable, product: os, entry_release: r3}").await;
    let (action, url) = ("/actions/prune", "/actions/prune?product=os&keep=1");
    browser.get("/actions/prune?product=os").await.expect(200, &["No release can be deleted now"]);
    let preview = browser.get(url).await.expect(200, &["This deletes 2 releases and their files: r0, r1.", "cannot be undone"]);
    check_in(&cluster, "d1", "a").await;
    browser.wait_for(url, "Kept as in use: r0").await;
    browser.submit(&preview, action, &[("reason", "tidy")]).await.expect(409, &["r0 is needed now (IN_USE)"]);
    browser.act(url, &["This deletes 1 release", "tidegate release prune --product os --keep 1"]).await;
    browser.get("/rollouts/r1").await.expect(404, &[]);
    browser.act(&format!("{url}&when=always"), &["tidegate release retention"]).await;
    browser.act("/actions/prune?product=os&when=never", &["A rule keeps its 1 newest"]).await;
    browser.get(&format!("{url}&older_than=soon")).await.expect(400, &["must be a duration"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_stages_must_exceed_the_open_one() {
    let (cluster, mut browser) = start(1, &[]).await;
    apply(&mut browser, "{kind: policy, release: r1, stages: [{name: canary, exposure: {percent: 10}}, {name: all}]}").await;
    let (action, form) = ("/actions/stages", browser.get("/actions/stages?release=r1").await);
    browser.submit(&form, action, &[("stages", "pilot=5,all=100")]).await.expect(200, &["pilot (5%)"]);
    cluster.clients[0].publish("r1").await;
    for stages in ["pilot=5,all=100", "pilot=10"] {
        browser.submit(&form, action, &[("stages", stages)]).await.expect(400, &["must exceed the 10% of stage canary"]);
    }
    browser.submit(&form, action, &[("stages", "pilot=11,all=100")]).await.expect(200, &["canary (10%), pilot (11%), all"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_form_that_is_submitted_again_is_refused_in_words() {
    let (cluster, mut browser) = start_rollout().await;
    let (action, preview) = ("/actions/complete", browser.get("/actions/complete?release=r1").await);
    let other = browser.get("/actions/complete?release=r1").await;
    browser.submit(&preview, action, &[("reason", "first")]).await.expect(200, &["Done: "]);
    for (form, sentence) in [(&preview, "This form was already submitted"), (&other, "changed after your preview")] {
        let page = browser.submit(form, action, &[("reason", "second")]).await;
        page.expect(409, &[sentence, "or is already done", "!REQUEST_ID_REUSED", "!ILLEGAL_TRANSITION", "!CONFLICT"]);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_names_the_moved_device_that_it_does_not_reach() {
    let (cluster, mut browser) = start_rollout().await;
    cluster.clients[0].report(vec![outcome("d1", "")]).await.unwrap();
    apply(&mut browser, "- {kind: cohort, id: lab, product: os}\n- {kind: device, id: d1, product: os, cohort: lab}").await;
    let (url, why) = ("/actions/rollback?release=r1", "Device d1 is in a cohort that does not offer the old version");
    browser.wait_for(url, why).await.expect(200, &["1 device will not go back"]);
    browser.act(url, &[]).await;
    browser.wait_for("/rollouts/r1", why).await;
    cluster.stop().await;
}
