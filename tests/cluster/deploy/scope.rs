//! A command stays in its scope, and a known failure stops a version.

use tidegate_harness::fleet;

use super::{ACTIVE, DEPLOY, Site, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn a_version_whose_gate_has_failed_reaches_another_cohort_only_with_acknowledge() {
    let site = Site::start("").await;
    site.cluster.apply("{kind: cohort, id: prod, product: app}").await;
    site.introduce(&ACTIVE).await;
    site.run_with_devices(&format!("{DEPLOY} --bake 1s"), 1, "rebooting").await;
    let deploy = format!("{DEPLOY} --cohort prod --no-wait");
    for line in [&deploy, "rollout advance app-prod-2.0.0 --reason test", "promote app --cohort prod --full --reason test"] {
        assert_has(&site.run(line, 1).await.1, &["GATE_NOT_ACKNOWLEDGED", "app-2.0.0 was stopped by its gate"]);
        assert_has(&site.run(&format!("{line} --acknowledge"), 0).await.0, &["app-prod-2.0.0"]);
    }
    assert_has(&site.run("audit tail --lines 1", 0).await.0, &["complete app-prod-2.0.0; acknowledge known failures"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rollback_of_an_environment_does_not_stop_a_shared_release() {
    let site = Site::start("").await;
    for environment in ["prod", "demo"] {
        site.run(&format!("{DEPLOY} --to env={environment} --stages all=100 --no-wait"), 0).await;
        site.run("rollout advance app-2.0.0 --reason tested", 0).await;
    }
    let (_, refusal) = site.run("rollback app --env demo --no-wait", 2).await;
    assert_has(&refusal, &["is for other environments too", "tidegate rollback app --version app-2.0.0"]);
    assert_eq!(site.status().await["state"], "ACTIVE");
    site.run("rollback app --version app-2.0.0 --no-wait", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfreeze_ends_only_the_freezes_of_its_own_scope() {
    let site = Site::start("").await;
    site.run(&format!("{DEPLOY} --stages all=100 --no-wait"), 0).await;
    for (command, code, is_offered) in [
        ("freeze app", 0, false),
        ("unfreeze app --cohort stable", 2, false),
        ("freeze app --cohort stable", 0, false),
        ("unfreeze app", 0, false),
        ("unfreeze app", 2, false),
        ("unfreeze app --cohort stable", 0, true),
    ] {
        site.run(command, code).await;
        fleet::catch_up(&site.cluster).await;
        assert_eq!(site.is_offered("d1").await, is_offered, "{command}");
    }
}
