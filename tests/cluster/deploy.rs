//! `deploy` and the policy that it chooses, against devices that speak HTTP.

mod everyday;
mod explanations;
mod interventions;
mod scope;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::{fleet, wait};

const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const ACTIVE: [&str; 5] = ["d1", "d2", "d3", "d4", "d5"];
const DEPLOY: &str = "deploy FILE --product app --version 2.0.0";
const AT_ONCE: &str = "deploy FILE --product app --stages all=100 --no-wait";
const LAB_FIRST: &str = "{kind: cohort, id: stable, product: app, default_policy: {stages: [
    {name: lab, selector: {attributes: {env: [lab]}}, gate: {approvals: 1}}, {name: all}]}}";

/// A cluster with product `app`, whose devices run 1.0.0.
struct Site {
    cluster: Cluster,
}

impl Site {
    /// `fields` are added to the product.
    async fn start(fields: &str) -> Self {
        let site = Self::of(Cluster::start(3).await);
        let manifest = format!(
            "{{kind: product, id: app, default_cohort: stable, allow_unregistered: true{fields}}}
--- {{kind: cohort, id: stable, product: app}}
--- {{kind: bundle, id: app-1.0.0, product: app, version: 1.0.0}}
--- {{kind: release, id: app-1.0.0, product: app, cohort: stable, bundle: app-1.0.0, version: 1.0.0, adopt: completed}}"
        );
        site.cluster.apply(&manifest).await;
        fleet::catch_up(&site.cluster).await;
        site
    }

    fn of(cluster: Cluster) -> Self {
        std::fs::write(cluster.folder.path().join("app.bin"), "app").expect("the test's folder can be written");
        Self { cluster }
    }

    /// Standard output and standard error of a command that must exit with `code`.
    async fn run(&self, line: &str, code: i32) -> (String, String) {
        let file = self.cluster.folder.path().join("app.bin").display().to_string();
        let arguments: Vec<&str> = line.split(' ').map(|word| if word == "FILE" { &file } else { word }).collect();
        let result = tokio::time::timeout(TIMEOUT, self.cluster.try_run(&arguments)).await;
        let Ok((actual, out, err)) = result else {
            panic!("{line} did not end: {:?}", self.cluster.try_run(&["rollout", "status", "app-2.0.0"]).await)
        };
        assert_eq!(actual, Some(code), "{line}:\n{out}{err}");
        (out, err)
    }

    async fn status(&self) -> Value {
        serde_json::from_str(&self.run("-o json rollout status app-2.0.0", 0).await.0).expect("status is JSON")
    }

    async fn is_offered(&self, device: &str) -> bool {
        self.check(device, "app-1.0.0").await
    }

    async fn check(&self, device: &str, release: &str) -> bool {
        let request = json!({"product": "app", "device": device, "release": release});
        self.cluster.device(0).check(&request, TIMEOUT).await.expect("it responds").body["eligible"] == true
    }

    /// Lets the devices check until the cluster knows all of them.
    async fn introduce(&self, devices: &[&str]) {
        wait::until("the devices are known", TIMEOUT, || async {
            for device in devices {
                self.is_offered(device).await;
            }
            let (known, _) = self.run("device list --known --product app", 0).await;
            devices.iter().all(|device| known.contains(device)).then_some(())
        })
        .await;
    }

    /// Runs a command while the active devices poll. Each reports `kind` once it is offered the release. After a success it checks
    /// with the release, and otherwise it is silent. Returns the command's output and the number of devices that were offered the release.
    async fn run_with_devices(&self, line: &str, code: i32, kind: &str) -> (String, String, usize) {
        let offered = RefCell::new(BTreeSet::new());
        let devices = async {
            let mut polls = tokio::time::interval(POLL_INTERVAL);
            loop {
                polls.tick().await;
                for device in ACTIVE {
                    let is_waiting = !offered.borrow().contains(device);
                    if is_waiting && self.is_offered(device).await {
                        offered.borrow_mut().insert(device);
                        self.report(device, kind).await;
                    } else if !is_waiting && kind == "succeeded" {
                        self.check(device, "app-2.0.0").await;
                    }
                }
            }
        };
        let (out, err) = tokio::select! {
            output = self.run(line, code) => output,
            never = devices => never,
        };
        (out, err, offered.take().len())
    }

    async fn report(&self, device: &str, kind: &str) {
        let events = json!([{"event_id": format!("{device}-{kind}"), "product": "app", "device": device, "release": "app-2.0.0", "kind": kind}]);
        wait::until("the event is accepted", TIMEOUT, || async {
            self.cluster.device(0).report(&events, TIMEOUT).await.ok()?.status.is_success().then_some(())
        })
        .await;
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_good_release_completes_despite_absent_devices() {
    let site = Site::start("").await;
    site.introduce(&[&ACTIVE[..], &["absent-1", "absent-2"]].concat()).await;
    let (out, err, offered) = site.run_with_devices(&format!("{DEPLOY} --bake 1s"), 0, "succeeded").await;
    assert_has(&out, &["COMPLETED"]);
    assert_has(&err, &["has 7 known devices", " admitted, "]);
    assert_eq!(offered, ACTIVE.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_after_which_devices_stop_checking_is_held_after_one() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    // Nodes measure gaps in steps of 500 ms, and three make a device regular.
    let (began, mut polls) = (std::time::Instant::now(), tokio::time::interval(Duration::from_millis(600)));
    polls.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for _ in 0..5 {
        polls.tick().await;
        for device in ACTIVE {
            assert!(!site.is_offered(device).await);
        }
    }
    site.run(&format!("{DEPLOY} --bake 1s --no-wait"), 0).await;
    let mut online = Vec::from(ACTIVE);
    while !site.run("rollout status app-2.0.0", 0).await.0.contains("1 missing") {
        polls.tick().await;
        for device in online.clone() {
            if site.is_offered(device).await {
                site.report(device, "succeeded").await;
                online.retain(|other| *other != device);
            }
        }
        assert!(online.len() >= ACTIVE.len() - 1 && began.elapsed() < TIMEOUT, "online: {online:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_that_bricks_every_device_pauses_after_one() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    let (_, err, offered) = site.run_with_devices(&format!("{DEPLOY} --bake 1s"), 1, "rebooting").await;
    assert_has(&err, &["paused, because", "error: app-2.0.0 is paused: GATE_FAILED"]);
    assert_eq!(offered, 1);
    site.run(&format!("{} --no-wait --supersede", DEPLOY.replace("2.0.0", "2.0.1")), 0).await;
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &["ROLLED_BACK"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stage_too_small_for_one_device_pauses_on_failure() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    site.run(&format!("{DEPLOY} --stages canary=0.0001,all=100 --no-wait"), 0).await;
    let (_, err, offered) = site.run_with_devices("rollout wait app-2.0.0", 1, "rolled_back_locally").await;
    assert_has(&err, &["is paused: GATE_FAILED"]);
    assert_eq!(offered, 1, "a share without a device gets one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fault_of_a_small_slice_fails_the_wait_once_the_others_are_done() {
    let site = Site::start("").await;
    let model = |number| if number < 20 { "akita" } else { "husky" };
    let device =
        |number| format!("--- {{kind: device, id: d{number}, product: app, attributes: {{model: {}}}}}\n", model(number));
    site.cluster.apply(&String::from_iter((0..24).map(device))).await;
    site.run(&format!("{DEPLOY} --stages all=100 --bake 10s --no-wait"), 0).await;
    for number in 0..24 {
        site.report(&format!("d{number}"), if number < 20 { "succeeded" } else { "rolled_back_locally" }).await;
    }
    let (_, err) = site.run("rollout wait app-2.0.0", 1).await;
    assert_has(&err, &["has not reached all its targets", "4 of 4 devices with model husky failed"]);
    let status = site.status().await;
    let failures = status["progress"]["findings"].as_array().and_then(|all| all.iter().find(|it| it["test"] == "failures"));
    let expected = json!({"test": "failures", "domain": null, "slice": null, "counted": 0, "devices": 20,
        "limit": "1% tolerated, 10% unacceptable", "verdict": "GO"});
    assert_eq!((&status["state"], failures), (&json!("COMPLETED"), Some(&expected)), "{status}");
    assert_has(&site.run("status", 0).await.0, &["model husky"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_policy_of_the_cohort_wins() {
    let site = Site::start("").await;
    assert_has(&site.run(&format!("{DEPLOY} --dry-run"), 0).await.0, &["proven", "tolerate_percent: 1", "bake: 15m"]);
    site.introduce(&ACTIVE).await;
    assert_has(&site.run(&format!("{DEPLOY} --max-failure-percent 5 --dry-run"), 0).await.0, &["min_sample: 1"]);
    site.cluster.apply(LAB_FIRST).await;

    assert_has(&site.run(&format!("{DEPLOY} --draft --dry-run"), 0).await.0, &["kind: policy", "approvals: 1"]);
    assert_has(&site.run(&format!("{DEPLOY} --to region=eu --dry-run"), 0).await.0, &["approvals: 1", "region"]);
    assert_has(&site.run(&format!("{DEPLOY} --to env=prod"), 2).await.1, &["excludes all devices from stage lab"]);
    assert_has(&site.run(&format!("{DEPLOY} --stages all=100 --dry-run"), 0).await.1, &["--stages replaces the default policy"]);

    let approve = async {
        wait::until("the lab awaits approval", TIMEOUT, || async {
            let (_, status, _) = site.cluster.try_run(&["rollout", "status", "app-2.0.0"]).await;
            status.contains("AWAITING_APPROVAL").then_some(())
        })
        .await;
        fleet::catch_up(&site.cluster).await;
        assert!(!site.is_offered("d1").await, "it is not in the lab");
        site.run("rollout approve app-2.0.0 --by ann", 0).await;
    };
    let line = format!("{DEPLOY} --bake 1s");
    let ((_, err), ()) = tokio::join!(site.run(&line, 0), approve);
    assert_has(&err, &["using the default policy of cohort stable", "ignoring --bake", "absent: d1 "]);
    let status = site.status().await;
    assert_eq!((&status["state"], &status["stage"]), (&json!("ACTIVE"), &json!("all")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_rollout_is_shown_and_continues() {
    const HELD: &str = "held: NO_DEVICES: ";
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --bake 1s --no-wait"), 0).await;
    wait::until("doctor reports the rollout", TIMEOUT, || async {
        site.cluster.try_run(&["-o", "json", "doctor"]).await.1.contains(HELD).then_some(())
    })
    .await;
    assert_eq!(site.status().await["held"]["cause"], "NO_DEVICES");
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &[HELD]);
    assert_has(&site.run("rollout list", 0).await.0, &["HELD: NO_DEVICES"]);
    let (_, err) = site.run("rollout wait app-2.0.0 --for 3s", 5).await;
    assert_eq!(err.matches(HELD).count(), 1, "{err}");

    site.run_with_devices("rollout wait app-2.0.0", 0, "succeeded").await;
    assert_eq!(site.status().await["held"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn skipping_a_stage_names_the_hold_that_it_overrides() {
    for command in ["rollout advance app-2.0.0", "rollout complete app-2.0.0 --reason urgent"] {
        let site = Site::start("").await;
        site.run(&format!("{DEPLOY} --bake 1s --no-wait"), 0).await;
        wait::until("the hold is stored", TIMEOUT, || async {
            site.run("-o yaml get release app-2.0.0", 0).await.0.contains("NO_DEVICES").then_some(())
        })
        .await;
        assert_has(&site.run(command, 0).await.1, &["overrides the hold", "no known device matches it"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_feed_without_evidence_rolls_out_by_time() {
    let site = Site::start(", protocols: [sparkle]").await;
    let feed = || async {
        fleet::catch_up(&site.cluster).await;
        site.cluster.device(0).get("/v1/appcast/app/stable.xml", TIMEOUT).await.expect("it responds").body.to_string()
    };
    let (_, err) = site.run(&format!("{DEPLOY} --min-sample 1 --no-wait"), 0).await;
    assert_has(&err, &["sparkle clients do not identify themselves", "tidegate rollout ramp app-2.0.0 --bake 1d"]);
    assert!(!feed().await.contains("2.0.0"));
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &["Sparkle clients get nothing"]);
    site.run("rollout ramp app-2.0.0 --bake 1d", 0).await;
    assert_has(&site.run("rollout ramp app-2.0.0 --bake 1d", 0).await.1, &["already has this ramp"]);
    let (status, _) = site.run("rollout status app-2.0.0", 0).await;
    assert!(status.contains("completes when its ramp ends") && !status.contains("waits for advance"), "{status}");
    assert_has(&feed().await, &["2.0.0", "<sparkle:phasedRolloutInterval>86400<"]);
    site.run("rollout withdraw app-2.0.0", 0).await;

    let (out, err) = site.run("deploy FILE --product app --version 3.0.0 --time-based --bake 1s", 0).await;
    assert_has(&out, &["COMPLETED"]);
    assert!(!err.contains("need evidence"), "{err}");

    site.run("deploy FILE --product app --version 4.0.0 --min-sample 1 --draft", 0).await;
    assert_has(&site.run("rollout publish app-4.0.0", 0).await.1, &["tidegate rollout ramp app-4.0.0 --bake 1d"]);

    let (out, _) = site.run("deploy FILE --product mac --version 44 --protocol sparkle --dry-run", 0).await;
    assert!(out.contains("mac-44") && !out.contains("44.0"), "{out}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_targeted_deploy_exits_with_its_result_and_can_be_repeated() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    let machines = site.cluster.folder.path().join("machines.txt");
    std::fs::write(&machines, "\u{feff}d1\r\nd2\r\nd9\r\n").expect("the test's folder can be written");
    let line = format!("{DEPLOY} --to-file {} --stages all=100 --bake 1s", machines.display());
    assert_has(&site.run(&format!("{line} --for 1s"), 5).await.1, &["matches 2 of 5 known devices", "never seen: d9"]);
    site.run_with_devices(&line, 1, "failed").await;
    assert_has(&site.run(&line, 1).await.1, &["nothing was changed", "app-2.0.0 is paused"]);
    assert_has(&site.run(DEPLOY, 1).await.1, &["no targets were added"]);
    site.run("rollout pause app-2.0.0", 1).await;
    for verb in ["pause", "publish"] {
        assert_has(&site.run(&format!("rollout {verb} app-2.0.0 --if-needed"), 0).await.0, &["PAUSED"]);
    }
    site.run("rollout withdraw app-2.0.0 --revert", 0).await;
    assert_has(&site.run("rollout withdraw app-2.0.0 --revert", 0).await.1, &["are offered app-1.0.0"]);
    // Without a way back, the stop still takes effect.
    for _ in 0..2 {
        let (out, err) = site.run("rollout withdraw app-1.0.0 --revert", 1).await;
        assert_has(&(out + &err), &["ROLLED_BACK", "app-1.0.0 is withdrawn, but its devices keep it"]);
    }
    assert_has(&site.run(&line, 1).await.1, &["was withdrawn"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_keeps_its_file_and_its_order() {
    let site = Site::start("").await;
    site.run(&format!("{AT_ONCE} --version 2.0.0"), 0).await;
    assert_has(&site.run(&format!("{AT_ONCE} --version 2.0.0"), 0).await.0, &["unchanged"]);
    std::fs::write(site.cluster.folder.path().join("app.bin"), "fix").expect("the test's folder can be written");
    assert_has(&site.run(DEPLOY, 1).await.1, &["has other content"]);

    let hotfix = "deploy FILE --product app --version 1.0.1";
    assert_has(&site.run(hotfix, 1).await.1, &["1.0.1 is below app-2.0.0", "--insert-unphased"]);
    assert_has(&site.run(&format!("{hotfix} --draft"), 0).await.1, &["warning: 1.0.1 is below"]);
    site.run("rollout publish app-1.0.1", 1).await;
    site.run("rollout publish app-1.0.1 --insert-unphased", 0).await;
    let (out, _) = site.run("check --product app --device d1 --release app-1.0.1", 0).await;
    assert_has(&out, &["app-2.0.0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_keeps_the_holds_of_other_tokens_and_products() {
    let site = Site::start("").await;
    let path = |name: &str| site.cluster.folder.path().join(name).display().to_string();
    let write = |name: &str, text: &str| std::fs::write(path(name), text).expect("the test's folder can be written");
    let hold = |id: &str, product: &str| {
        format!("- {{kind: hold, id: {id}, product: {product}, hold: freeze, scope: {{product: {product}}}}}\n")
    };
    site.cluster.apply(&hold("emergency", "app")).await;
    write("token", &site.run("cluster token create --role admin pipeline", 0).await.0);
    let with_token = |line: &str| format!("{line} -f {} --token-file {}", path("git.yaml"), path("token"));
    write(
        "git.yaml",
        &[hold("kept", "app"), hold("removed", "app"), hold("foreign", "db"), "- {kind: product, id: db}".to_owned()].concat(),
    );
    site.run(&with_token("apply"), 0).await;
    site.run(&with_token("diff --exit-code"), 0).await;

    write("git.yaml", &hold("kept", "app"));
    let (out, err) = site.run(&with_token("-o json diff --exit-code --prune app"), 1).await;
    let changes = serde_json::from_str::<Value>(&out).expect("the diff is JSON")["changes"].clone();
    assert_eq!(changes, json!([{"kind": "hold", "id": "removed", "effect": "deleted", "fields": []}]));
    assert_has(&err, &["not pruning hold emergency"]);
    site.run(&with_token("apply --prune db"), 2).await;
    assert_has(&site.run(&with_token("apply --prune app"), 0).await.0, &["deleted"]);
    site.run(&with_token("diff --exit-code --prune app"), 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_target_blocks_nothing_and_late_failures_fail_a_repeated_deploy() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    let line = format!("{DEPLOY} --stages all=100 --bake 1s");
    assert_has(
        &site.run(&format!("{line} --to env=tset --no-wait"), 0).await.1,
        &["matches 0 of 5 known devices", "no known device"],
    );
    assert_has(&site.run_with_devices(&line, 0, "succeeded").await.1, &["skipping stage all"]);
    let file = site.cluster.folder.path().join("app.bin").display().to_string();
    // Two failures are too few for the gate, which stays on.
    for (devices, expected) in [(&ACTIVE[..2], "has passed its gates, but"), (&ACTIVE[2..], "is paused: LATE_TROUBLE")] {
        for device in devices {
            site.report(device, "rolled_back_locally").await;
        }
        wait::until("the repeated deploy fails", TIMEOUT, || async {
            let (code, _, err) = site.cluster.try_run(&["deploy", &file, "--product", "app", "--version", "2.0.0"]).await;
            eprintln!("exit code {code:?}: {err}");
            (code == Some(1) && err.contains(expected)).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recall_ends_the_wait() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("bundle recall app-2.0.0 --dry-run", 0).await;
    assert!(!site.run("rollout status app-2.0.0", 0).await.0.contains("recalled"));
    site.run("bundle recall app-2.0.0", 0).await;
    assert_has(&site.run("rollout wait app-2.0.0", 1).await.1, &["its bundle was recalled"]);
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &["its bundle is recalled"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hotfix_fails_until_the_targets_on_a_higher_bad_version_are_reverted() {
    for (stop, scheme) in [("bundle recall", "semver"), ("rollout withdraw", "semver"), ("rollout pause", "dotted")] {
        let site = Site::start(&format!(", version_scheme: {scheme}")).await;
        site.introduce(&ACTIVE).await;
        site.run("deploy FILE --product app --version 3.0.0 --no-wait", 0).await;
        let canary_runs = async |release: &str| {
            let check = json!({"product": "app", "device": "canary", "release": release});
            wait::until("the canary's release is known", TIMEOUT, || async {
                site.cluster.device(0).check(&check, TIMEOUT).await.ok()?;
                let (known, _) = site.run("device list --known --product app", 0).await;
                known.lines().any(|row| row.contains("canary") && row.contains(release)).then_some(())
            })
            .await;
        };
        canary_runs("app-3.0.0").await;
        site.run(&format!("{stop} app-3.0.0"), 0).await;
        let line = format!("{DEPLOY} --stages all=100 --bake 1s --supersede");
        let (_, err, _) = site.run_with_devices(&line, 1, "succeeded").await;
        assert_eq!(err.contains("do not go down to 2.0.0"), stop != "rollout withdraw", "{err}");
        assert_has(
            &err,
            &[
                "version that was stopped: canary",
                "stranded: canary",
                "which then get it: tidegate rollback app --version app-3.0.0",
            ],
        );
        site.run("rollout withdraw app-3.0.0 --revert", 0).await;
        assert_has(&site.run(&line, 1).await.1, &["canary is offered a revert"]);
        canary_runs("app-2.0.0").await;
        assert_has(&site.run(&line, 0).await.1, &["runs on 6 of 6 targets"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_draft_with_its_own_id_and_url_is_offered_once_it_is_published() {
    let site = Site::start("").await;
    let line = format!("{DEPLOY} --stages all=100 --id spring --url https://downloads.example/a");
    assert_has(&site.run(&format!("{line} --draft"), 0).await.1, &["tidegate rollout publish spring"]);
    assert_has(&site.run("get bundle app-2.0.0 -o yaml", 0).await.0, &["https://downloads.example/a"]);
    fleet::catch_up(&site.cluster).await;
    assert!(!site.is_offered("d1").await);
    site.run(&format!("{line} --no-wait"), 0).await;
    fleet::catch_up(&site.cluster).await;
    assert!(site.is_offered("d1").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hotfix_does_not_pass_its_gates_while_most_targets_are_stranded() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    site.run("deploy FILE --product app --version 3.0.0 --no-wait", 0).await;
    wait::until("most devices are known to run 3.0.0", TIMEOUT, || async {
        for number in 0..60 {
            let check = json!({"product": "app", "device": format!("ahead-{number}"), "release": "app-3.0.0"});
            site.cluster.device(0).check(&check, TIMEOUT).await.ok()?;
        }
        (site.run("device list --known --product app", 0).await.0.matches("ahead-").count() == 60).then_some(())
    })
    .await;
    site.run("rollout withdraw app-3.0.0", 0).await;
    let (_, err, _) = site.run_with_devices(&format!("{DEPLOY} --bake 1s"), 1, "succeeded").await;
    assert_has(&err, &["cannot reach most", "stage 1 of 2", "tidegate rollback app --version app-3.0.0"]);
    site.run("rollout withdraw app-3.0.0 --revert", 0).await;
    assert_has(&site.run("rollout status app-2.0.0", 0).await.0, &["ACTIVE"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_is_staged_and_a_retry_returns_its_first_result() {
    let site = Site::of(Cluster::start(1).await);
    let cohorts = "{kind: cohort, id: beta, product: app}, {kind: cohort, id: prod, product: app}";
    site.cluster.apply(&format!("[{{kind: product, id: app, version_scheme: integer}}, {cohorts}]")).await;
    let line = "deploy FILE --product app --version 7 --cohort beta --no-wait --request-id a";
    assert_eq!(site.run(line, 0).await.0, site.run(line, 0).await.0);
    assert_has(&site.run("rollout complete app-beta-7 --reason test --request-id a", 1).await.1, &["REQUEST_ID_REUSED"]);
    site.run("rollout complete app-beta-7 --reason test", 0).await;
    site.run("promote app --to prod", 0).await;
    let (out, _) = site.run("rollout status app-prod-7", 0).await;
    assert!(out.contains("canary"), "{out}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_is_refused_like_a_deployment() {
    let site = Site::start("").await;
    let path = site.cluster.folder.path().join("git.yaml");
    let apply = async |manifest: &str, flags: &str, code| {
        std::fs::write(&path, manifest).expect("the test's folder can be written");
        site.run(&format!("apply -f {}{flags}", path.display()), code).await.1
    };
    let lower = "[{kind: bundle, id: old, product: app, version: 0.9.0},
        {kind: release, id: old, product: app, cohort: stable, bundle: old, previous: [app-1.0.0], adopt: completed}]";
    assert_has(&apply(lower, "", 1).await, &["GRAPH_INVALID", "0.9.0 is below app-1.0.0"]);

    site.run(&format!("{DEPLOY} --no-wait"), 0).await;
    site.run("rollback app --no-wait", 0).await;
    let failed = "[{kind: cohort, id: lab, product: app},
        {kind: release, id: lab, product: app, cohort: lab, bundle: app-2.0.0, adopt: completed}]";
    assert_has(&apply(failed, "", 1).await, &["GATE_NOT_ACKNOWLEDGED", "app-2.0.0 was rolled back"]);
    apply(failed, " --acknowledge", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollback_waits_for_the_devices_and_a_deploy_of_the_old_version_points_to_it() {
    let site = Site::start("").await;
    let check = async |release: &str| {
        for device in ACTIVE {
            let request = json!({"product": "app", "device": device, "release": release});
            site.cluster.device(0).check(&request, TIMEOUT).await.expect("it responds");
        }
    };
    // Without a gate, `deploy` waits for no outcomes.
    site.cluster.apply("{kind: cohort, id: stable, product: app, default_policy: {stages: [{name: all}]}}").await;
    for version in ["2.0.0", "3.0.0"] {
        site.run(&format!("deploy FILE --product app --version {version} --no-wait"), 0).await;
        site.run(&format!("rollout complete app-{version} --reason test"), 0).await;
    }
    wait::until("all devices run 3.0.0", TIMEOUT, || async {
        check("app-3.0.0").await;
        site.run("rollback app --dry-run", 0).await.1.contains("0 of 5 devices back").then_some(())
    })
    .await;
    assert_has(
        &site.run(DEPLOY, 1).await.1,
        &["5 of 5 active targets have left", "tidegate rollback app --cohort stable --to app-2.0.0"],
    );
    for (verb, state) in [("pause", "PAUSED"), ("pause", "PAUSED"), ("resume", "COMPLETED"), ("resume", "COMPLETED")] {
        assert_has(&site.run(&format!("{verb} app"), 0).await.0, &[state]);
    }
    site.cluster.apply("{kind: hold, id: freeze, product: app, hold: freeze, scope: {product: app}}").await;
    assert_has(
        &site.run("rollback --product app --for 1s", 5).await.1,
        &["plan: withdraw app-3.0.0", "back to app-2.0.0", "5 pending"],
    );
    assert_has(&site.run("rollout status app-3.0.0", 0).await.0, &["rollback: 0 of 5 devices back, 5 pending"]);
    check("app-3.0.0").await;
    check("app-2.0.0").await;
    assert_has(&site.run("rollback app", 0).await.1, &["to app-2.0.0 is already in effect", " back"]);
    assert_has(&site.run("rollback app --bake 1h --for 2s", 5).await.1, &["watching them for 1h"]);
    assert_has(&site.run("rollback app --bake 1s", 0).await.1, &["watching them for 1s"]);
    assert_has(&site.run("rollback app --version 9.0.0", 2).await.1, &["no published release"]);

    let events = ["succeeded", "crashed", "restarted"]
        .map(|kind| json!({"event_id": kind, "product": "app", "device": ACTIVE[0], "release": "app-2.0.0", "kind": kind}));
    site.cluster.device(0).report(&json!(events), TIMEOUT).await.expect("it responds");
    wait::until("the rollback counts the crashes", TIMEOUT, || async {
        site.run("rollout status app-3.0.0", 0).await.0.contains("1 failed").then_some(())
    })
    .await;
    assert_has(&site.run(DEPLOY, 1).await.1, &["failing since it was rolled back to it", "only 4 of 5 active targets"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn clear_warns_only_if_the_device_has_not_failed() {
    let site = Site::start("").await;
    site.run(&format!("{AT_ONCE} --version 2.0.0"), 0).await;
    site.report("d1", "failed").await;
    fleet::agree(&site.cluster).await;
    let warns = async || site.run("rollout clear app-2.0.0 --device d1", 0).await.1.contains("NOTHING_TO_CLEAR");
    assert!(!warns().await);
    wait::until("nothing is left to clear", TIMEOUT, || async { warns().await.then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_gate_rolls_back_if_asked_to_and_a_migration_is_only_paused() {
    let site = Site::start("").await;
    site.introduce(&ACTIVE).await;
    let line = format!("{DEPLOY} --bake 1s --auto-rollback");
    assert_has(&site.run(&line, 2).await.1, &["needs authenticated reports"]);
    site.run_with_devices(&format!("{line} --trust-anonymous-reports"), 1, "failed").await;
    assert_has(&site.status().await["status"]["message"].to_string(), &["Withdrawn because", "are offered app-1.0.0"]);

    site.run("deploy FILE --product app --version 3.0.0 --no-rollback schema --no-wait", 0).await;
    for _ in 0..2 {
        assert_has(&site.run("rollback app", 1).await.1, &["NO_ROLLBACK: app-3.0.0 is stopped", "no way back: schema"]);
    }
    assert_has(&site.run("rollout status app-3.0.0", 0).await.0, &["PAUSED"]);
    assert_has(&site.run("rollout withdraw app-3.0.0", 0).await.1, &["until they get a fix", "no way back: schema"]);
    assert_has(&site.run("rollout withdraw app-3.0.0 --revert", 1).await.1, &["NO_ROLLBACK", "no way back: schema"]);
    assert_has(&site.run("rollout status app-3.0.0", 0).await.0, &["until they get a fix", "no way back: schema"]);
    assert!(!site.check("d1", "app-3.0.0").await);
    site.run("rollout withdraw app-3.0.0 --revert-to app-1.0.0", 0).await;
    assert_has(&site.run("rollout withdraw app-3.0.0 --revert", 0).await.1, &["are offered app-1.0.0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_device_at_a_time_updates_after_completion_and_in_a_rollback() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --max-unavailable 0"), 2).await;
    site.run(&format!("{DEPLOY} --max-unavailable 1 --metric latency=+20% --no-wait"), 0).await;
    site.run("rollout complete app-2.0.0 --reason test", 0).await;
    for (from, to) in [("app-1.0.0", "app-2.0.0"), ("app-2.0.0", "app-1.0.0")] {
        let mut left = ACTIVE.to_vec();
        while !left.is_empty() {
            let next = wait::until("a device has the slot", TIMEOUT, || async {
                let offers = futures_util::future::join_all(left.iter().map(|device| site.check(device, from))).await;
                assert!(offers.iter().filter(|is_offered| **is_offered).count() <= 1, "{offers:?}");
                offers.iter().position(|is_offered| *is_offered)
            });
            let next = next.await;
            let device = left.remove(next);
            let events = json!([{"event_id": format!("{device}-{to}"), "product": "app", "device": device, "release": to, "kind": "succeeded"}]);
            site.cluster.device(0).report(&events, TIMEOUT).await.expect("it responds");
            site.check(device, to).await;
        }
        site.run("rollback app --no-wait", 0).await;
    }
    assert_has(&site.run("rollback app", 0).await.1, &["5 of 5 devices back"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_reaches_the_devices_of_an_environment_through_its_copies() {
    let site = Site::start("").await;
    let check = async |release: &str| {
        let request = json!({"product": "app", "device": "t1", "release": release, "attributes": {"env": "test"}});
        site.cluster.device(0).check(&request, TIMEOUT).await.expect("it responds").body
    };
    site.run(&format!("{AT_ONCE} --version 2.0.0"), 0).await;
    site.run("rollout complete app-2.0.0 --reason test", 0).await;
    wait::until("the device is known", TIMEOUT, || async {
        check("app-2.0.0").await;
        site.run("rollback app --dry-run", 0).await.1.contains("0 of 1 device back").then_some(())
    })
    .await;
    site.run("deploy FILE --product app --version 3.0.0 --to env=prod --no-wait", 0).await;
    site.run("deploy FILE --product app --version 4.0.0 --to env=test --no-wait", 0).await;
    // It has not checked since its cohort was created.
    assert_has(&site.run("rollback app --env test --to 1.0.0 --dry-run", 0).await.1, &["0 of 1 device back"]);
    assert_has(&site.run("rollback app --env test --no-wait", 0).await.1, &["back to app-2.0.0@test"]);
    assert_has(&site.run("rollback app --version app-2.0.0 --no-wait", 0).await.1, &["the withdrawn app-test-4.0.0"]);
    fleet::catch_up(&site.cluster).await;
    assert_has(&site.run("rollout list", 0).await.1, &["app-2.0.0@test: Withdrawn"]);
    assert_eq!(check("app-test-4.0.0").await["target_release"], "app-1.0.0@test");
    for line in ["rollback app --env test --no-wait", "rollback app --version app-2.0.0 --no-wait"] {
        assert_has(&site.run(line, 0).await.1, &["to app-1.0.0", "is already in effect"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_metric_pauses_a_completed_release() {
    let site = Site::start("").await;
    let check = async |release: &str, memory: u64| {
        for device in ACTIVE {
            let request = json!({"product": "app", "device": device, "release": release, "metrics": {"memory_bytes": memory}});
            site.cluster.device(0).check(&request, TIMEOUT).await.expect("it responds");
        }
    };
    check("app-1.0.0", 100).await;
    site.run(&format!("{DEPLOY} --bake 1s --no-wait"), 0).await;
    site.run("rollout complete app-2.0.0 --reason test", 0).await;
    let status = wait::until("the gate fails", TIMEOUT, || async {
        check("app-2.0.0", 1_000).await;
        Some(site.run("rollout status app-2.0.0", 0).await.0).filter(|status| status.contains("PAUSED"))
    });
    assert_has(&status.await, &["METRIC_FAILED", "metric memory_bytes: 1k on 5 updated devices, 100 before the update"]);
    site.report("d1", "succeeded").await;
    assert_has(&site.run("rollout replay app-2.0.0", 0).await.1, &["warning: the real gate has failed"]);
    site.run("rollback app --no-wait", 0).await;
    assert_has(
        &site.run("rollout status app-2.0.0", 0).await.0,
        &["ROLLED_BACK", "METRIC_FAILED: memory_bytes (from 100 to 1k)"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_active_release_that_admits_everybody_stays_the_way_back() {
    let site = Site::start("").await;
    site.run("deploy FILE --product app --version 2.0.0 --stages canary=1,broad=100 --no-wait", 0).await;
    site.run("rollout advance app-2.0.0 --reason test", 0).await;
    site.run("deploy FILE --product app --version 3.0.0 --stages canary=1,broad=100 --no-wait", 0).await;
    assert_has(&site.run("rollback app --dry-run", 0).await.1, &["back to app-2.0.0"]);
    site.run("rollout complete app-3.0.0 --reason test", 0).await;
    assert_has(&site.run("rollback app --dry-run", 0).await.1, &["back to app-2.0.0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn old_releases_are_deleted_on_request_or_by_a_rule_unless_a_device_runs_them() {
    let site = Site::start("").await;
    site.introduce(&["d1"]).await;
    for major in 2..8 {
        site.run(&format!("deploy FILE --product app --version {major}.0.0 --no-wait"), 0).await;
        site.run(&format!("rollout complete app-{major}.0.0 --reason test"), 0).await;
    }
    let left = || async {
        let (out, _) = site.run("-o json release prune -p app --dry-run", 0).await;
        let rows: Vec<Value> = serde_json::from_str(&out).expect("the plan is JSON");
        rows.iter().map(|row| &row["version"].as_str().expect("it has a version")[..1]).collect::<String>()
    };
    let (out, err) = site.run("release prune -p app --keep 2 --dry-run", 0).await;
    assert_has(&(out + &err), &["3 B", "4 releases can be deleted"]);
    assert_has(&site.run("release prune -p app 1.0.0 2.0.0", 1).await.1, &["app-1.0.0 must be kept (IN_USE)"]);
    assert_eq!(left().await, "1234567");

    site.run("release prune -p app 2.0.0", 0).await;
    assert_eq!(left().await, "134567");
    let history: Vec<Value> =
        serde_json::from_str(&site.run("-o json history release app-2.0.0", 0).await.0).expect("it is JSON");
    assert_eq!(Vec::from_iter(history.iter().map(|row| row["deleted"].as_bool())), [Some(true)]);
    assert_has(&site.run("release retention -p app --keep 3", 0).await.0, &["app keeps the 3 newest"]);
    wait::until("the rule is applied", TIMEOUT, || async { (left().await == "1567").then_some(()) }).await;
    assert_has(&site.run("release retention -p app --off", 0).await.0, &["app keeps all releases"]);
    assert!(site.is_offered("d1").await);
}
