//! `status`, `promote` and `freeze`, which need no release ID.

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::{fleet, wait};

use super::{ACTIVE, DEPLOY, Site, TIMEOUT, assert_has};

/// `COHORT VERSION STATE DEVICES` of each row, and the number of things that need attention.
async fn status(site: &Site) -> (Vec<String>, usize) {
    let status: Value = serde_json::from_str(&site.run("status -o json", 0).await.0).expect("it is JSON");
    let row =
        |row: &Value| ["cohort", "version", "state", "devices"].map(|name| row[name].to_string().replace('"', "")).join(" ");
    (status["versions"].as_array().into_iter().flatten().map(row).collect(), status["attention"].as_array().map_or(0, Vec::len))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_is_promoted_once_unless_it_is_stopped_or_unfinished() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
    site.introduce(&ACTIVE).await;
    site.run(&format!("{DEPLOY} --cohort beta --no-wait"), 0).await;
    site.run("pause app --cohort beta", 0).await;
    assert_eq!(status(&site).await, (vec!["beta 2.0.0 PAUSED 0".to_owned(), "stable 1.0.0 COMPLETED 5".to_owned()], 1));
    assert_has(&site.run("promote app --to stable", 1).await.1, &["is stopped"]);
    site.run("resume app --cohort beta", 0).await;
    assert_has(&site.run("promote app --to stable", 1).await.1, &["has not passed its last stage"]);
    site.run("promote app --cohort beta --full --reason tested", 0).await;
    site.run("promote app --to stable", 0).await;
    assert_has(&site.run("promote app --to stable", 0).await.1, &["nothing was changed"]);
    assert_eq!(status(&site).await.0[1..], ["stable 2.0.0 RUNNING 0", "stable 1.0.0 COMPLETED 5"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_counts_in_the_cohort_that_it_has_moved_to() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    site.cluster.apply("- {kind: cohort, id: beta, product: app}\n- {kind: device, id: d1, product: app, cohort: beta}").await;
    assert_eq!(status(&site).await.0, ["stable 1.0.0 COMPLETED 4", "beta 1.0.0 null 1"]);
}

/// `d1` has installed 2.0.0 in `stable`, and moved to `beta`, whose release of 1.0.0 is `first`.
async fn site_with_moved_device() -> Site {
    let site = Site::start("").await;
    let cohorts = "- {kind: cohort, id: stable, product: app, entry_release: app-1.0.0}
- {kind: cohort, id: beta, product: app}
- {kind: release, id: first, product: app, cohort: beta, bundle: app-1.0.0, version: 1.0.0, adopt: completed}";
    site.cluster.apply(cohorts).await;
    site.run(&format!("{DEPLOY} --cohort stable --no-wait"), 0).await;
    site.run("rollout complete app-2.0.0 --reason test", 0).await;
    site.report("d1", "succeeded").await;
    offer(&site, "d1", "2.0.0").await;
    site.cluster.apply("{kind: device, id: d1, product: app, cohort: beta}").await;
    await_preview(&site, "0 of 1 device back, 1 pending").await;
    site
}

async fn offer(site: &Site, device: &str, version: &str) -> Value {
    fleet::catch_up(&site.cluster).await;
    let request = json!({"product": "app", "device": device, "version": version});
    site.cluster.device(0).check(&request, TIMEOUT).await.expect("it responds").body["target_release"].clone()
}

async fn await_preview(site: &Site, text: &str) {
    let has_text = || async { site.run("rollback app --cohort stable --dry-run", 0).await.1.contains(text).then_some(()) };
    wait::until(text, TIMEOUT, has_text).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_reaches_a_moved_device_and_counts_no_new_one() {
    let site = site_with_moved_device().await;
    site.run("rollback app --cohort stable --no-wait", 0).await;
    assert_eq!(offer(&site, "new", "").await, "app-1.0.0");
    offer(&site, "new", "1.0.0").await;
    assert_eq!(offer(&site, "d1", "2.0.0").await, "first");
    assert_eq!(offer(&site, "d1", "1.0.0").await, Value::Null);
    await_preview(&site, "1 of 1 device back").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_device_is_not_back_while_its_cohort_offers_the_bad_version() {
    let site = site_with_moved_device().await;
    site.run("promote app --cohort stable --version 2.0.0 --to beta", 0).await;
    site.run("rollback app --cohort stable --no-wait", 0).await;
    wait::until("it runs the release of beta", TIMEOUT, || async {
        assert_eq!(offer(&site, "d1", "2.0.0").await, Value::Null);
        site.run("device list --known --product app", 0).await.0.contains("app-beta-2.0.0").then_some(())
    })
    .await;
    let (_, err) = site.run("rollback app --cohort stable", 1).await;
    assert_has(&err, &["0 of 1 device back, 1 blocked", "d1 is in a cohort that still offers this version"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_a_moved_device_that_is_ahead_of_its_cohort() {
    let site = site_with_moved_device().await;
    assert_has(
        &site.run("status", 0).await.0,
        &["app 2.0.0 runs on 1 device in beta, which has neither that nor a higher version"],
    );
    site.run("deploy FILE --product app --version 3.0.0 --cohort beta --no-wait", 0).await;
    assert!(!site.run("status", 0).await.0.contains("neither"));
}

#[tokio::test(flavor = "multi_thread")]
async fn status_counts_the_devices_of_a_rollback() {
    let site = site_with_moved_device().await;
    site.run("rollback app --cohort stable --no-wait", 0).await;
    assert_has(&site.run("status", 0).await.0, &["0 of 1 device back, 1 pending. Next: tidegate rollback app"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_without_a_way_back_needs_a_fix() {
    let site = Site::start("").await;
    site.run("deploy FILE --product new --version 1.0.0 --no-wait", 0).await;
    site.run("rollback new --no-wait", 1).await;
    assert_has(
        &site.run("status new", 0).await.0,
        &["repeat its `tidegate deploy` command with a higher version and --supersede.\n"],
    );
    site.run("deploy FILE --product new --version 1.0.1 --supersede --no-wait", 0).await;
    assert_has(&site.run("status new", 0).await.0, &["Nothing needs attention"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_completion_names_the_flag_that_accepts_it() {
    let site = Site::start("").await;
    assert_has(&site.run("rollout complete app-1.0.0", 1).await.1, &["ILLEGAL_TRANSITION", "--if-needed"]);
    site.run("rollout complete app-1.0.0 --if-needed", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_for_a_moved_device_that_failed_names_its_own_release() {
    let site = site_with_moved_device().await;
    site.run("rollback app --cohort stable --no-wait", 0).await;
    assert_eq!(offer(&site, "d1", "2.0.0").await, "first");
    let failure = json!([{"event_id": "e", "product": "app", "device": "d1", "release": "first", "kind": "failed"}]);
    assert!(site.cluster.device(0).report(&failure, TIMEOUT).await.expect("it responds").status.is_success());
    await_preview(&site, "tidegate rollout clear first --device d1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_deploy_name_a_window_and_its_next_opening() {
    let site = Site::start("").await;
    let window =
        "{kind: hold, id: night, product: app, hold: window, scope: {product: app}, window: {cron: '30 2 * * *', duration: 1h}}";
    site.cluster.apply(window).await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    assert_has(
        &site.run("status", 0).await.0,
        &["app has a maintenance window for all devices: ", " at 02:30 (UTC) for 1h; it "],
    );
    site.cluster.apply(&window.replace("30 2 * * *", "0 0 29 2 *").replace("1h", "1m")).await;
    site.introduce(&ACTIVE).await;
    let waits = || async { (site.status().await["status"]["cause"] == "TARGETS_BLOCKED").then_some(()) };
    wait::until("the rollout waits for the window", TIMEOUT, waits).await;
    assert_has(&site.run("status", 0).await.0, &[" WINDOW ", "it opens next at 2", "-02-29T00:00:00", "Nothing needs attention"]);
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &["while that is open; it opens at 2", "-02-29T00:00:00"]);
    assert_has(&site.run(&format!("{DEPLOY} --for 1ms"), 5).await.1, &["it opens next at 2"]);
    site.run("promote app --full --reason urgent", 0).await;
    assert_has(&site.run("status", 0).await.0, &["it opens next at 2"]);
    site.run("rollback app --no-wait", 0).await;
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &["closed maintenance window wait; it opens at 2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_counts_the_named_product_and_says_that_devices_are_left_out() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    let records = "[{kind: product, id: other}, {kind: device, id: o1, product: other}, {kind: device, id: d1, product: app}]";
    site.cluster.apply(records).await;
    let freeze = site.cluster.folder.path().join("freeze.yaml");
    std::fs::write(&freeze, "{kind: hold, id: h, product: app, hold: freeze, scope: {product: app}}").expect("it is writable");
    let (_, stderr) = site.run(&format!("diff -f {} --devices --product app", freeze.display()), 0).await;
    assert_has(&stderr, &[" of 1 devices are offered", "only registered devices are counted, but 5 are known"]);
    assert_has(&site.run(&format!("diff -f {} --devices --product ap", freeze.display()), 2).await.1, &["no product ap"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_of_boards_to_one_environment_ends_with_their_last_stage() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin");
    let deploy = format!("deploy {0},board=pi {0},board=gw --product app --version 2.0.0 --to env=test", file.display());
    site.run(&format!("{deploy} --no-wait"), 0).await;
    site.run("promote app --full --reason tested", 0).await;
    assert_has(&site.run(&format!("{deploy} --for 30s"), 0).await.1, &["boards: 2 finished"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn resume_names_the_boards_that_stay_paused() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin");
    for (version, board) in [("2.0.0", "pi"), ("2.0.0", "gw"), ("3.0.0", "gw")] {
        site.run(&format!("deploy {},board={board} --product app --version {version} --no-wait", file.display()), 0).await;
    }
    site.run("pause app --version 2.0.0 --board gw", 0).await;
    site.run("pause app --version 2.0.0", 0).await;
    assert_has(&site.run("pause app --version 2.0.0", 0).await.1, &["nothing was changed"]);
    assert_has(&site.run("resume app", 0).await.1, &["these stay paused: app-2.0.0"]);
    assert!(!site.run("resume app --version 2.0.0", 0).await.1.contains("warning"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_stops_the_boards_of_all_cohorts_and_a_resume_asks_only_after_separate_pauses() {
    let site = Site::start("").await;
    site.cluster.apply("[{kind: cohort, id: beta, product: app}, {kind: cohort, id: old, product: app}]").await;
    let file = site.cluster.folder.path().join("app.bin").display().to_string();
    for (cohort, version) in [("old", "1.5.0"), ("stable", "2.0.0"), ("beta", "3.0.0")] {
        let files = format!("{file},board=pi {file},board=gw");
        site.run(&format!("deploy {files} --product app --version {version} --cohort {cohort} --no-wait"), 0).await;
    }
    site.run("promote app --cohort old --full --reason test", 0).await;
    for effect in ["paused 6 rollouts", "nothing was changed"] {
        assert_has(&site.run("pause app", 0).await.1, &[effect, "tidegate pause app --cohort stable --version 1.0.0"]);
    }
    assert_has(&site.run("resume app", 0).await.1, &["resumed 6 rollouts"]);
    for cohort in ["beta", "stable"] {
        site.run(&format!("pause app --cohort {cohort}"), 0).await;
    }
    assert_has(
        &site.run("resume app", 2).await.1,
        &["several paused releases", "in cohort beta:gw", "choose with --env, --cohort"],
    );
    assert_has(&site.run("resume app --cohort beta", 0).await.1, &["resumed 2 rollouts", "these stay paused: app-2.0.0:"]);
    assert_has(&site.run("resume app", 0).await.1, &["resumed 2 rollouts"]);
    assert_has(&site.run("resume app", 0).await.1, &["nothing was changed"]);
    assert!(status(&site).await.0.iter().all(|row| !row.contains("PAUSED")));
}

#[tokio::test(flavor = "multi_thread")]
async fn boards_in_the_same_state_share_their_advice_warnings_and_table() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
    let file = site.cluster.folder.path().join("app.bin").display().to_string();
    let deploy = |version, cohort| {
        format!(
            "deploy {file},board=pi {file},board=gw {file},board=nuc --product app --version {version} --cohort {cohort} --no-wait"
        )
    };
    site.run(&deploy("2.0.0", "stable"), 0).await;
    let (_, warnings) = site.run("promote app --full --reason test", 0).await;
    assert!(warnings.matches("LAST_GATE_SKIPPED").count() == 1 && warnings.contains("; likewise app-2.0.0:"), "{warnings}");
    site.run(&deploy("3.0.0", "stable"), 0).await;
    site.run("pause app", 0).await;
    assert_eq!(status(&site).await.1, 1);
    let advice = "Likewise in stable:nuc, stable:pi. Next: tidegate resume app --cohort stable --version 3.0.0\n";
    assert_has(&site.run("status", 0).await.0, &[advice]);
    site.run("resume app --board pi", 0).await;
    site.run("pause app --board pi --reason other", 0).await;
    assert_has(&site.run("status", 0).await.0, &["Likewise in stable:nuc. Next: tidegate resume app --version app-3.0.0:gw\n"]);
    site.run("resume app", 0).await;
    site.run("promote app --full --reason test", 0).await;
    site.run("promote app --to beta", 0).await;
    for _ in 0..2 {
        let (table, notes) = site.run("rollback app --cohort stable", 0).await;
        assert_eq!((table.lines().count(), notes.matches("still offers this version").count()), (4, 1), "{table}{notes}");
    }
    assert_has(&site.run("resume app --cohort stable", 0).await.1, &["nothing was changed: app-3.0.0:gw, ", " are withdrawn"]);
    let target = "app --cohort stable --version 2.0.0";
    assert_has(&site.run("pause app --cohort stable", 0).await.1, &[&format!("to interrupt it: tidegate pause {target}\n")]);
    assert_has(&site.run("promote app --cohort stable --to beta", 1).await.1, &["app-3.0.0:pi are stopped"]);
    assert_has(&site.run(&format!("pause {target}"), 0).await.1, &["paused 3 rollouts"]);
    let (_, notes) = site.run("rollback app --cohort stable", 1).await;
    let (causes, remedies) = notes.split_once("error: ").and_then(|(_, error)| error.split_once("\n  ")).expect("it has both");
    assert_eq!((causes.lines().count(), remedies.matches(&format!("tidegate resume {target}\n")).count()), (3, 1), "{notes}");
    assert!(!site.run("status", 0).await.0.contains("--version app-2.0.0:"), "each hint continues all boards");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_release_of_a_cohort_gets_a_rollback_target_from_its_hint() {
    for boards in [&[""][..], &[",board=pi", ",board=gw"]] {
        let site = Site::start("").await;
        site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
        let file = site.cluster.folder.path().join("app.bin").display().to_string();
        let deploy =
            format!("deploy {}--product app --no-wait", String::from_iter(boards.iter().map(|it| format!("{file}{it} "))));
        site.run(&format!("{deploy} --version 2.0.0"), 0).await;
        site.run("promote app --full --reason test", 0).await;
        let hint = "promote app --cohort stable --version 2.0.0 --to beta --insert-unphased";
        assert_has(&site.run(&format!("{deploy} --version 3.0.0 --cohort beta"), 0).await.1, &[hint]);
        assert_has(&site.run("rollback app --cohort beta", 1).await.1, &[&format!("{hint}\n  what to do: ")]);
        assert_has(&site.run("status", 0).await.0, &[hint]);
        for command in [hint, hint] {
            site.run(command, 0).await;
        }
        assert!(!site.run("status", 0).await.0.contains(hint));
        assert_has(&site.run("rollback app --cohort beta", 0).await.0, &["app-beta-2.0.0"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_to_a_version_takes_the_boards_that_lack_a_hotfix_too() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin").display().to_string();
    for (version, boards) in [("2.0.0", &["gw", "nuc", "pi"][..]), ("3.0.0", &["gw", "pi"]), ("3.0.1", &["pi"])] {
        let files = String::from_iter(boards.iter().map(|board| format!("{file},board={board} ")));
        site.run(&format!("deploy {files}--product app --version {version} --no-wait"), 0).await;
        site.run("promote app --full --reason test", 0).await;
    }
    let withdrawn = async |flags: &str| {
        let (table, _) = site.run(&format!("rollback app --no-wait {flags}"), 0).await;
        Vec::from_iter(table.lines().skip(1).filter_map(|row| row.split_whitespace().next().map(str::to_owned)))
    };
    assert_eq!(withdrawn("--dry-run").await, ["app-3.0.1:pi"]);
    assert_eq!(withdrawn("--dry-run --to 2.0.0 --board pi").await, ["app-3.0.1:pi"]);
    for _ in 0..2 {
        assert_eq!(withdrawn("--to 2.0.0").await, ["app-3.0.0:gw", "app-3.0.1:pi"]);
    }
    assert_eq!(site.run("pause app", 0).await.1.matches("to interrupt it: tidegate pause").count(), 1);
    site.run("pause app --cohort stable --version 2.0.0", 0).await;
    assert!(!site.run("rollback app --to 2.0.0", 1).await.1.contains("\\n"));
    assert_has(&site.run("resume app", 0).await.1, &["resumed 3 rollouts"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn simulated_devices_have_the_board_of_their_release_and_other_boards_need_no_attention() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin").display().to_string();
    let deploy = format!("deploy {file},board=gw {file},board=pi --product app --no-wait --version");
    site.run(&format!("{deploy} 2.0.0"), 0).await;
    site.run("promote app --full --reason test", 0).await;
    site.run(&format!("{deploy} 3.0.0 --bake 1s"), 0).await;
    site.run("device simulate --product app --devices 3 --on app-2.0.0:pi --ask-every 1s --until app-3.0.0:pi --for 2m", 0).await;
    let (rows, attention) = status(&site).await;
    assert!(rows.iter().any(|row| row.starts_with("stable:pi 3.0.0 COMPLETED")) && attention == 0, "{rows:?} {attention}");
    wait::until("the other board shows that it has no devices", TIMEOUT, || async {
        let (rows, attention) = status(&site).await;
        (rows.contains(&"stable:gw 3.0.0 NO_DEVICES 0".to_owned()) && attention == 0).then_some(())
    })
    .await;
    let findings = site.cluster.try_run(&["-o", "json", "doctor"]).await.1;
    assert!(!findings.is_empty() && !findings.contains("NO_DEVICES"), "{findings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_id_without_its_board_is_refused_with_those_of_the_boards() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin").display().to_string();
    site.run(&format!("deploy {file},board=gw {file},board=pi --product app --no-wait --version 2.0.0"), 0).await;
    for command in ["rollout outcomes", "rollout status", "rollout pause", "device simulate --product app --devices 1 --until"] {
        let (_, stderr) = site.run(&format!("{command} app-2.0.0"), 1).await;
        assert_has(&stderr, &["NOT_FOUND", "name the release of one board", "app-2.0.0:gw", "app-2.0.0:pi"]);
        assert!(!site.run(&format!("{command} app-2.0"), 1).await.1.contains("board"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_counts_the_devices_of_all_boards_while_one_is_not_back() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin").display().to_string();
    site.run(&format!("deploy {file},board=gw {file},board=pi --product app --version 2.0.0 --no-wait"), 0).await;
    for board in ["gw", "pi"] {
        let check = json!({"product": "app", "device": board, "version": "2.0.0", "attributes": {"board": board}});
        site.cluster.device(0).check(&check, TIMEOUT).await.expect("it responds");
    }
    let are_known =
        || async { status(&site).await.0.iter().any(|row| row.contains(" 2.0.0 ") && row.ends_with(" 2")).then_some(()) };
    wait::until("both devices are known", TIMEOUT, are_known).await;
    site.run("credential revoke --product app --device pi", 0).await;
    let (_, notes) = site.run("rollback app --for 3s", 5).await;
    let revoked = "goes back only with a new credential: pi.";
    assert!(notes.contains(revoked) && notes.matches("revoked").count() == 1, "{notes}");
    assert_has(&site.run("status", 0).await.0, &["Likewise in stable:pi. 0 of 2 devices back, 2 pending.", revoked]);
    assert_has(&site.run("rollout status app-2.0.0:pi", 0).await.0, &[revoked]);
    assert_has(&notes, &["app-2.0.0:gw: 0 of 1 device back", "app-2.0.0:pi: 0 of 1 device back", "continues for 2 of 2 boards"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_during_a_rollback_resumes_its_target_and_not_the_bad_version_elsewhere() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    for command in [
        "promote app --full --reason test",
        "promote app --to beta",
        "rollback app --cohort stable",
        "pause app --cohort beta",
        "pause app --version 1.0.0",
    ] {
        site.run(command, 0).await;
    }
    assert!(!site.run("status", 0).await.0.contains("resume app --version app-beta-2.0.0"));
    assert_has(&site.run("resume app", 2).await.1, &["app-1.0.0 in cohort stable", "app-beta-2.0.0 in cohort beta"]);
    site.run("freeze app --until 1d", 0).await;
    let paused = site.run("rollout status app-1.0.0", 0).await;
    assert!(!format!("{paused:?}").contains("Offered only to"), "a paused target is offered to nobody: {paused:?}");
    assert_has(&site.run("resume app --cohort stable", 0).await.1, &["Offered only to the devices that are rolled back to it"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_trust_setting_says_that_it_is_in_effect() {
    let site = Site::start("").await;
    for verdict in ["done: ", "already in effect: "] {
        assert_has(&site.run("trust set --product app --device-identity observe", 0).await.1, &[verdict]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn resume_continues_an_interrupted_rollback() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("rollback app --no-wait", 0).await;
    site.run("pause app --version 1.0.0", 0).await;
    assert_has(
        &site.run("rollout status app-2.0.0", 0).await.0,
        &["app-1.0.0 is paused; resume that to continue", "tidegate resume app --version app-1.0.0"],
    );
    assert_has(&site.run("resume app --version 2.0.0", 1).await.1, &["these stay paused: app-1.0.0", "app-2.0.0 is withdrawn"]);
    assert_has(&site.run("resume app", 0).await.0, &["app-1.0.0", "COMPLETED"]);
    assert_has(&site.run("resume app", 0).await.1, &["nothing was changed: app-2.0.0 is withdrawn"]);
    assert!(status(&site).await.0.iter().any(|row| row.contains("1.0.0") && row.contains("COMPLETED")), "no device runs it yet");
}

#[tokio::test(flavor = "multi_thread")]
async fn simulated_devices_without_a_release_install_the_first_one() {
    let site = Site::start("").await;
    let simulate = "device simulate --product app --devices 3 --ask-every 100ms --install-in 10ms";
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("pause app", 0).await;
    assert_has(&site.run(&format!("{simulate} --on app-1.0.0 --for 2s"), 0).await.1, &["no device has installed", "PAUSED"]);
    site.run("deploy FILE --product new --version 1.0.0 --no-wait", 0).await;
    site.run("promote new --full --reason test", 0).await;
    let has_installed = || async {
        site.run(&format!("{} --for 1s -o json", simulate.replace("app", "new")), 0).await.0.contains("new-1.0.0").then_some(())
    };
    wait::until("a device installs it", TIMEOUT, has_installed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_looks_up_the_releases_of_a_short_or_long_list_of_keys() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    let [manifest, list] = ["change.yaml", "list.csv"].map(|name| site.cluster.folder.path().join(name));
    std::fs::write(&manifest, "{kind: cohort, id: beta, product: app}").expect("it is writable");
    for unknown in [1, 4_500] {
        let keys = String::from_iter((0..unknown).map(|number| format!("u{number}\n")));
        std::fs::write(&list, format!("device\nd1\n{keys}d2\n")).expect("it is writable");
        let (out, _) = site.run(&format!("diff -f {} --devices={}", manifest.display(), list.display()), 0).await;
        let count =
            |reason| out.lines().find(|line| line.contains(reason)).and_then(|line| line.split_whitespace().last()?.parse().ok());
        assert_eq!((count("UP_TO_DATE"), count("POSITION_UNKNOWN")), (Some(2), Some(unknown)), "{out}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_uses_the_release_that_a_device_last_reported() {
    let site = site_with_moved_device().await;
    site.run("rollback app --cohort stable --no-wait", 0).await;
    let manifest = site.cluster.folder.path().join("change.yaml");
    std::fs::write(&manifest, "{kind: device, id: d1, product: app, cohort: stable}").expect("it is writable");
    let (out, err) = site.run(&format!("apply --dry-run -f {}", manifest.display()), 0).await;
    assert_eq!(out.matches("OFFER_REVERT").count(), 2, "{out}");
    assert_has(&err, &["1 of 1 devices are offered something else"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_compares_only_the_devices_of_the_products_that_it_changes() {
    let site = Site::start("").await;
    let devices =
        "- {kind: product, id: other}\n- {kind: device, id: o1, product: other}\n- {kind: device, id: d1, product: app}";
    site.cluster.apply(devices).await;
    let manifest = site.cluster.folder.path().join("change.yaml");
    for change in ["{kind: cohort, id: beta, product: app}", "{kind: device, id: d1, product: app, cohort: stable}"] {
        std::fs::write(&manifest, change).expect("it is writable");
        assert_has(&site.run(&format!("apply --dry-run -f {}", manifest.display()), 0).await.1, &["0 of 1 devices"]);
        assert_has(&site.run(&format!("apply --dry-run -f {} --devices", manifest.display()), 0).await.1, &["0 of 2 devices"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_boards_that_are_not_stopped_are_promoted() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
    let file = site.cluster.folder.path().join("app.bin");
    for board in ["pi", "gw", "nuc"] {
        let file = format!("{},board={board}", file.display());
        site.run(&format!("deploy {file} --product app --version 2.0.0 --cohort beta --no-wait"), 0).await;
    }
    site.run("pause app --cohort beta --board nuc", 0).await;
    assert_has(&site.run("promote app --to stable", 1).await.1, &["has not passed its last stage"]);
    site.run("promote app --cohort beta --full --reason test", 0).await;
    assert_has(&site.run("promote app --to stable", 0).await.1, &["is stopped, and is not promoted"]);
    assert!(status(&site).await.0.contains(&"stable (2 boards) 2.0.0 RUNNING 0".to_owned()), "{:?}", status(&site).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_promotion_completes_every_board_that_is_not_stopped() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin");
    for board in ["pi", "gw", "nuc"] {
        site.run(&format!("deploy {},board={board} --product app --version 2.0.0 --no-wait", file.display()), 0).await;
    }
    site.run("pause app --board nuc", 0).await;
    for completed in ["completed 2 rollouts", "nothing was changed"] {
        assert_has(&site.run("promote app --full --reason shipped", 0).await.1, &["is stopped, and is not promoted", completed]);
    }
    site.run("promote app --full --board nuc --reason shipped", 1).await;
    site.run("resume app", 0).await;
    site.run("promote app --full --board nuc --reason shipped", 0).await;
    assert!(status(&site).await.0.contains(&"stable (3 boards) 2.0.0 COMPLETED 0".to_owned()), "{:?}", status(&site).await);

    let manifest = site.cluster.folder.path().join("product.yaml");
    std::fs::write(&manifest, "{kind: product, id: app, default_cohort: stable, per_board: false}").expect("it is writable");
    assert_has(&site.run(&format!("apply -f {}", manifest.display()), 1).await.1, &["per_board", "cannot be turned off"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn environments_need_no_flag_until_a_rollback() {
    let site = Site::start("").await;
    site.run("deploy FILE --product app --version 1.5.0 --no-wait", 0).await;
    site.run(&format!("{DEPLOY} --to env=test --bake 2h --no-wait"), 0).await;
    for (command, state) in [("pause app", "PAUSED"), ("resume app --cohort stable", "PAUSED"), ("resume app", "RUNNING")] {
        site.run(command, 0).await;
        assert!(status(&site).await.0.contains(&format!("test 2.0.0 {state} 0")), "{command}: {:?}", status(&site).await);
    }
    site.run("promote app --env test --full --reason tested", 0).await;
    for _ in 0..2 {
        assert!(!site.run("promote app --to env=prod", 0).await.1.contains("LAST_STAGE_NOT_EVERYBODY"));
    }
    assert_has(&site.run("get policy app-prod-2.0.0 -o yaml", 0).await.0, &["bake: 2h"]);
    site.run("rollback app --no-wait", 2).await;
    assert_has(&site.run("rollback app --env prod --no-wait", 0).await.1, &["cohort test still offers this version"]);
    assert_has(&site.run("rollback ap", 1).await.1, &["product ap does not exist"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_that_one_cohort_has_withdrawn_is_paused_in_the_other() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: beta, product: app}").await;
    site.run(&format!("{DEPLOY} --cohort beta --no-wait"), 0).await;
    site.run("promote app --full --cohort beta --reason tested", 0).await;
    site.run("promote app --to stable", 0).await;
    site.run("rollback app --cohort stable --no-wait", 0).await;
    site.run("pause app", 0).await;
    assert_eq!(status(&site).await.0[0], "beta 2.0.0 PAUSED 0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_without_a_choice_spares_the_older_version_that_devices_go_back_to() {
    let site = Site::start("").await;
    for environment in ["test", "prod"] {
        site.run(&format!("{DEPLOY} --to env={environment} --stages all=100 --no-wait"), 0).await;
        site.run("rollout advance app-2.0.0 --reason tested --yes", 0).await;
    }
    site.run("deploy FILE --product app --version 3.0.0 --to env=prod --no-wait", 0).await;
    assert_has(&site.run("pause app", 0).await.1, &["stays on offer", "tidegate pause app --cohort stable --version 2.0.0"]);
    assert_has(&site.run("rollback app --env prod --no-wait", 0).await.1, &["back to app-2.0.0@prod"]);
    assert_has(&site.run("pause app", 0).await.1, &["nothing was changed", "a rollback is still in effect"]);
    assert_has(&site.run("pause app --cohort stable", 0).await.1, &["the rollback of app-prod-3.0.0 waits until you resume"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_names_a_deadline_and_promises_only_what_will_happen() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --to env=test --stages all=100 --ask --deadline 2999-01-01T00:00:00Z --no-wait"), 0).await;
    let (stdout, stderr) = (site.run("rollout status app-2.0.0", 0).await.0, site.run("get release app-2.0.0", 0).await.1);
    assert_has(&stdout, &["deadline: from 2999-01-01T00:00:00Z", "the last stage passes", "with env=test"]);
    assert_has(&stderr, &["deadline: from 2999-01-01T00:00:00Z"]);
    assert_has(&site.run("rollout status app-2.0.0 -o yaml", 0).await.0, &["deadline: ", "2999-01-01T00:00:00Z"]);
    let (_, stderr) = site.run(&format!("{DEPLOY} --to env=test --ask --deadline 2020-01-01T00:00:00Z --no-wait"), 0).await;
    assert_has(&stderr, &["warning: the deadline 2020-01-01T00:00:00Z has passed"]);

    site.cluster.apply("{kind: override, id: pin, product: app, bundle: app-2.0.0, devices: [d1]}").await;
    site.run("rollback app --no-wait", 0).await;
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &["except those under override pin"]);
    let (_, stderr) = site.run("deploy FILE --product app --version 3.0.0 --supersede --no-wait", 0).await;
    assert_has(&stderr, &["app-2.0.0 is withdrawn already"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_stops_offers_until_it_is_lifted() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --stages all=100 --no-wait"), 0).await;
    assert_has(&site.run("freeze app --until 2020-01-01", 2).await.1, &["must be in the future"]);
    for (command, is_offered) in
        [("freeze app --until 3d", false), ("freeze app", false), ("unfreeze app", true), ("unfreeze app", true)]
    {
        site.run(command, 0).await;
        fleet::catch_up(&site.cluster).await;
        assert_eq!(site.is_offered("d1").await, is_offered, "{command}");
        let (status, _) = site.run("status", 0).await;
        assert_eq!(
            [status.contains("Nothing needs attention"), !status.contains("FROZEN")],
            [is_offered; 2],
            "{command}: {status}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_device_or_release_is_named() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    assert_has(&site.run("check --product app --device nobody", 0).await.1, &["device nobody is not known in product app"]);
    assert_has(&site.run("events tail --product ap", 0).await.1, &["product ap does not exist"]);
    let (_, stderr) = site.run("device simulate --product app --devices 1 --on app-9 --for 100ms", 0).await;
    assert_has(&stderr, &["product app has no release app-9"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_replaces_no_other() {
    let site = Site::start("").await;
    for flags in ["--until 2100-01-03 --reason audit", "--until 2100-01-01", "--reason outage", "--reason outage"] {
        site.run(&format!("freeze app {flags}"), 0).await;
    }
    for (id, terms) in [("", &["2100-01-03", "audit"][..]), (".2", &["2100-01-01"]), (".3", &["outage"])] {
        assert_has(&site.run(&format!("get hold freeze:app{id} -o yaml"), 0).await.0, terms);
    }
    assert!(!site.run("get hold", 0).await.0.contains("freeze:app.4"), "a repeated freeze writes nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_promotion_of_an_environment_does_not_complete_its_cohort() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --to env=test --no-wait"), 0).await;
    for _ in 0..2 {
        site.run("promote app --env test --full --reason tested", 0).await;
        assert_has(&site.run("status app", 0).await.0, &["2/2 everybody"]);
        fleet::catch_up(&site.cluster).await;
        assert!(!site.is_offered("d1").await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_image_is_refused() {
    let site = Site::start("").await;
    let image = site.cluster.folder.path().join("cut.swu");
    std::fs::write(&image, "07070100000001").expect("it is writable");
    let (_, stderr) = site.run(&format!("deploy {} --product app --version 2.0.0 --no-wait", image.display()), 2).await;
    assert_has(&stderr, &["is truncated"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_and_diff_leave_alone_what_they_have_not_set() {
    let site = Site::of(Cluster::start(1).await);
    site.run("deploy FILE --product app --version 1.0.0 --protocol ddi --no-wait", 0).await;
    site.run("deploy FILE --product deployed --version 1.0.0 --no-wait", 0).await;
    site.cluster.apply("[{kind: product, id: app, poll_interval: 1m}, {kind: product, id: applied}]").await;
    let get = async |id: &str| {
        let mut product: Value =
            serde_json::from_str(&site.run(&format!("get product {id} -o json"), 0).await.0).expect("it is JSON");
        (product["id"], product["status"]) = (Value::Null, Value::Null);
        product
    };
    assert_eq!(get("applied").await, get("deployed").await);

    let manifest = site.cluster.folder.path().join("product.yaml");
    std::fs::write(&manifest, "{kind: product, id: app}").expect("it is writable");
    let (diff, _) = site.run(&format!("diff -f {}", manifest.display()), 0).await;
    assert_eq!(diff, "product app\n  - poll_interval: \"1m\"\n");
    site.run(&format!("apply -f {}", manifest.display()), 0).await;
    let product = get("app").await;
    assert_eq!((&product["protocols"], &product["poll_interval"]), (&json!(["ddi"]), &Value::Null));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_keeps_the_reported_environment() {
    let site = Site::of(Cluster::start(1).await);
    let test = "{kind: cohort, id: test, product: app, rules: [{attributes: {env: [test]}}]}";
    site.cluster.apply(&format!("[{{kind: product, id: app}}, {test}, {{kind: device, id: d1, product: app}}]")).await;
    let check = json!({"product": "app", "device": "d1", "attributes": {"env": "test"}});
    site.cluster.device(0).check(&check, TIMEOUT).await.expect("it responds");
    let is_in_test =
        || async { site.run("device list --known --product app --where cohort=test", 0).await.0.contains("d1").then_some(()) };
    wait::until("the device is in the cohort of its environment", TIMEOUT, is_in_test).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_of_all_boards_stops_the_older_version_too() {
    let site = Site::start("").await;
    let file = site.cluster.folder.path().join("app.bin");
    for (version, board) in [("2.0.0", "pi"), ("2.0.0", "gw"), ("3.0.0", "pi"), ("3.0.0", "gw")] {
        site.run(&format!("deploy {},board={board} --product app --version {version} --no-wait", file.display()), 0).await;
    }
    assert_has(&site.run("pause app", 0).await.1, &["paused 4 rollouts"]);
    assert_has(&site.run("resume app", 0).await.1, &["resumed 4 rollouts"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_leads_back_to_a_first_release_that_is_still_rolling_out() {
    let site = Site::start("").await;
    for version in ["1.0.0", "2.0.0"] {
        site.run(&format!("deploy FILE --product new --version {version} --no-wait"), 0).await;
    }
    for command in ["rollback new --no-wait", "rollback new --to 1.0.0 --no-wait"] {
        assert_has(
            &site.run(command, 1).await.1,
            &["tidegate rollout complete new-1.0.0 --reason TEXT` and repeat the rollback"],
        );
    }
    assert_has(&site.run("status new", 0).await.0, &["a rollback was attempted", "tidegate rollout complete new-1.0.0"]);
    site.run("rollout complete new-1.0.0 --reason healthy", 0).await;
    assert_has(&site.run("status new", 0).await.0, &["Next: tidegate rollback new --version new-2.0.0"]);
    site.run("rollback new --no-wait", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_that_stay_on_a_withdrawn_version_need_attention() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("rollout withdraw app-2.0.0", 0).await;
    assert_eq!(status(&site).await.1, 0);
    site.check("d1", "app-2.0.0").await;
    let is_named =
        || async { site.run("status", 0).await.0.contains("you run `tidegate rollback app --version app-2.0.0`").then_some(()) };
    wait::until("the status names the device", TIMEOUT, is_named).await;
    site.run("rollout withdraw app-2.0.0 --revert", 0).await;
    assert_eq!(status(&site).await.1, 1);
    site.run("deploy FILE --product app --version 3.0.0 --no-wait", 0).await;
    assert_has(&site.run("status", 0).await.0, &["are offered app-1.0.0 or a newer release"]);
}
