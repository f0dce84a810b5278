//! Device identity, signing and review, with real nodes, edges and agents.

mod identity;
mod signing;

use std::process::Stdio;
use std::time::Duration;

use tidegate_harness::binary;
use tidegate_harness::cluster::Cluster;

use crate::console;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a transcript in the cluster's folder. A command that ends with `# retry` is repeated until its output matches.
async fn run(cluster: &Cluster, transcript: &str) {
    let node = &cluster.nodes[0].addresses;
    let variables = [("TIDEGATE_ENDPOINT", cluster.endpoints()), ("NODE", node.device.clone()), ("STATUS", node.status.clone())];
    let lines: Vec<_> = ["```console"].into_iter().chain(transcript.trim().lines().map(str::trim)).collect();
    for step in console::steps(&lines.join("\n")) {
        console::run("the transcript", &step, cluster.folder.path(), &variables, |command| command.ends_with("# retry")).await;
    }
}

fn read(cluster: &Cluster, file: &str) -> String {
    std::fs::read_to_string(cluster.folder.path().join(file)).expect(file).trim().to_owned()
}

/// One node with the product `app`, whose devices check every second.
async fn start() -> Cluster {
    let cluster = Cluster::start(1).await;
    cluster.apply(&tidegate_harness::updaters::product("app").replace("protocols:", "poll_interval: 1s, protocols:")).await;
    cluster
}

/// Puts `app` under the review of two admins, whose token files are `a` and `b`.
async fn require_review(cluster: &Cluster) {
    let steps = "
        $ tidegate cluster token create a --role admin --person a --secret-file a
        ...
        $ tidegate --token-file a cluster token create b --role admin --person b --secret-file b
        ...
        $ tidegate --token-file b $(tidegate --token-file a trust set --product app --review on 2>&1 | grep -o 'change approve [0-9]*')
        ...";
    run(cluster, steps).await;
}

/// An agent with the directory `name`, which copies what it installs to `NAME.installed`.
fn agent(cluster: &Cluster, name: &str, upstream: &str, flags: &str) -> tokio::process::Child {
    let install = format!("cp \"$TIDEGATE_FILE\" {}/{name}.installed", cluster.folder.path().display());
    tokio::process::Command::new(binary::path())
        .current_dir(cluster.folder.path())
        .args(
            format!("agent --dir {name} --product app --upstream http://{upstream} --health true --probation 1s {flags}")
                .split_whitespace(),
        )
        .args(["--install", &install])
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("the agent starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resume_that_awaits_review_names_the_releases_that_stay_paused() {
    let cluster = start().await;
    let steps = "
        $ for n in 1 2; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --stages all=100 --no-wait || exit; done
        ...
        $ tidegate pause app --version 1.0.0 && tidegate pause app
        ...";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a resume app 2> out; echo $?; grep -o 'stay paused: [^;]*' out
        6
        stay paused: app-1.0.0";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_stops_at_once_and_its_revert_waits_for_review() {
    let cluster = start().await;
    let steps = "
        $ for n in 1 2; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --stages all=100 --no-wait || exit; done
        ...";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a rollout withdraw app-2.0.0 --revert 2> out; echo $?; grep -o 'already in effect.*' out
        6
        already in effect: release app-2.0.0 is withdrawn
        $ tidegate --token-file a rollout status app-2.0.0 -o json | grep -o 'tidegate change approve'
        tidegate change approve
        $ tidegate --token-file b $(grep -o 'change approve [0-9]*' out)
        ...
        approved and executed change [..]
        $ tidegate --token-file a rollout withdraw app-2.0.0 --revert 2>&1 | grep offered
        Withdrawn; devices that installed it are offered app-1.0.0 as its stages admit them.";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_proposer_of_a_skipped_stage_sees_the_hold_that_it_overrides() {
    let cluster = start().await;
    let steps = "
        $ for n in 1 2; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --stages all=100 --no-wait || exit; done
        ...
        $ echo 3 > f; tidegate deploy f --product app --version 3.0.0 --bake 1s --no-wait
        ...
        $ tidegate -o yaml get release app-3.0.0 2>&1 | grep -om1 NO_DEVICES # retry
        NO_DEVICES";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a rollout advance app-3.0.0 2> out; echo $?; grep -o 'warning: HOLD_OVERRIDDEN' out
        6
        warning: HOLD_OVERRIDDEN";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reviewer_of_a_retention_rule_sees_what_it_deletes() {
    let cluster = start().await;
    let steps = "
        $ for n in 1 2 3 4; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --no-wait && tidegate rollout complete app-$n.0.0 --reason test || exit; done
        ...";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a release retention -p app --keep 3 > out 2>&1; echo $?
        6
        $ tidegate --token-file b change show $(grep -o 'change approve [0-9]*' out | cut -d' ' -f3) 2>&1 | grep -o 'it deletes.*'
        it deletes 1 release (app-1.0.0) now, and others as they age";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposer_is_warned_through_every_node() {
    let cluster = Cluster::start(3).await;
    cluster.apply(&tidegate_harness::updaters::product("app")).await;
    run(&cluster, "$ echo 1 > f; tidegate deploy f --product app --version 1.0.0 --no-wait\n...").await;
    require_review(&cluster).await;
    for endpoint in cluster.endpoints().split(',') {
        let tidegate = format!("tidegate --endpoint {endpoint} --token-file a");
        let steps = format!(
            "$ {tidegate} get product app # retry
            ...
            $ for n in 1 2 3 4 5; do {tidegate} rollout advance app-1.0.0 --reason {endpoint}/$n; done 2>&1 | grep -c 'REVIEW_REQUIRED.*PACING_ENDED'
            5"
        );
        run(&cluster, &steps).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_waits_for_review_unless_two_admins_have_waived_that_for_its_default_target() {
    let cluster = start().await;
    let steps = "
        $ for n in 1 2 3 4; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --stages all=100 --no-wait || exit; done
        ...";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a rollback app --no-wait 2> out; echo $?; grep -o 'already in effect.*' out
        6
        already in effect: release app-4.0.0 is withdrawn
        $ for c in doctor 'rollout list'; do tidegate --token-file a $c 2>&1 | grep -o 'app-4.0.0 is withdrawn.*awaits review'; done
        app-4.0.0 is withdrawn, and a change to it awaits review
        app-4.0.0 is withdrawn, and a change to it awaits review
        $ tidegate --token-file b $(grep -o 'change approve [0-9]*' out | tail -1)
        ...
        approved and executed change [..]
        $ tidegate --token-file a rollback app 2>&1 | grep already
        the rollback of app-4.0.0 to app-3.0.0 is already in effect
        $ tidegate --token-file a trust rollback --product app --without-review-for 1h 2> out; echo $?
        6
        $ tidegate --token-file b $(grep -o 'change approve [0-9]*' out)
        ...
        approved and executed change [..]
        $ tidegate --token-file a rollback app --version 3.0.0 --no-wait > out 2>&1; echo $?
        0
        $ tidegate --token-file a rollback app --version 3.0.0 --to 1.0.0 --no-wait > out 2>&1; echo $?; grep 'already in effect' out | grep -o 'app-2.0.0 is paused'
        6
        app-2.0.0 is paused
        $ tidegate --token-file b $(grep -o 'change approve [0-9]*' out | tail -1)
        ...
        approved and executed change [..]
        $ for n in 2 3 4; do tidegate --token-file a rollout status app-$n.0.0; done | grep -c 'are offered app-1.0.0'
        3";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_that_awaits_review_outlasts_the_publication_of_a_fix() {
    let cluster = start().await;
    let steps = "
        $ for n in 1 2; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --stages all=100 --no-wait || exit; done
        ...";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a rollback app --no-wait > back 2>&1; echo $?
        6
        $ echo 3 > f; tidegate --token-file a deploy f --product app --version 3.0.0 --no-wait > fix 2>&1; echo $?
        6
        $ for c in fix back; do tidegate --token-file b $(grep -o 'change approve [0-9]*' $c | tail -1) > out 2>&1 || cat out; done
        $ tidegate --token-file a rollout status app-2.0.0 | grep -o 'are offered app-1.0.0'
        are offered app-1.0.0";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_that_is_repeated_before_its_review_still_redirects_an_earlier_one() {
    let cluster = start().await;
    let steps = "
        $ for n in 1 2 3; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --stages all=100 --no-wait || exit; done
        ...
        $ tidegate rollback app --no-wait > out 2>&1";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ for n in 1 2; do tidegate --token-file a rollback app --version 2.0.0 --no-wait > out 2>&1; echo $?; done
        6
        6
        $ tidegate --token-file a rollback app --no-wait > plain 2>&1; echo $?; grep -c 'own rollback awaits review' plain
        6
        1
        $ tidegate --token-file b $(grep -o 'change approve [0-9]*' out | tail -1)
        ...
        approved and executed change [..]
        $ for n in 2 3; do tidegate --token-file a rollout status app-$n.0.0; done | grep -c 'are offered app-1.0.0'
        2";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_what_is_off_and_deploy_and_operations_wait_for_review() {
    let cluster = start().await;
    let steps = "
        $ tidegate doctor 2>&1 | grep -cE 'warning +(signing|device identity|review|edge role) ' # retry
        4";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ echo 1 > f; tidegate --token-file a deploy f --product app --version 1.0.0 --for 60s > deploy.log 2>&1 &
        $ tidegate --token-file b $(grep -o 'change approve [0-9]*' deploy.log) # retry
        ...
        approved and executed change [..]
        $ grep -q 'was approved' deploy.log # retry
        $ tidegate --token-file a rollout pause app-1.0.0
        ...
        $ echo '{kind: cohort, id: beta, product: app}' > cohort.yaml
        $ grep -q 'is paused' deploy.log # retry
        $ ! grep 'nothing was changed' deploy.log";
    run(&cluster, steps).await;
    for operation in [
        "reboot slots default 3",
        "reboot release default m1",
        "device forget d1 --product app --yes",
        "cluster join $NODE",
        "apply -f cohort.yaml",
    ] {
        run(&cluster, &format!("$ tidegate --token-file a {operation} > out 2>&1; test $? = 6 || cat out")).await;
    }
    let steps = "
        $ for _ in 1 2; do tidegate --token-file a trust init --product app --keys keys; done 2>&1 | grep 'awaits review' | uniq | wc -l
        1
        $ tidegate --token-file a cluster token revoke b
        warning: without b, fewer than two admins [..]
        revoked token b
        $ tidegate --token-file a audit export f
        error: f already exists[..]";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn under_review_a_rollback_stops_more_boards_than_one_person_may_propose_changes() {
    let cluster = start().await;
    let releases = "
        $ for v in 1 2; do for b in $(seq 70); do echo $v $b > m$b.img; echo m$b.img,board=m$b; done | xargs tidegate deploy --product app --version $v.0.0 --no-wait && tidegate promote app --full --reason test; done
        ...
        completed 70 rollouts";
    run(&cluster, releases).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a rollback app --no-wait > log 2>&1; echo $?; grep -c REVIEW_REQUIRED: log
        6
        1
        $ tidegate --token-file a get release --product app | grep -c ROLLED_BACK
        70
        $ tidegate --token-file a status app -o json | grep -o 'awaits review. Next: tidegate change show' | wc -l
        70
        $ tidegate --token-file b $(grep -o 'change approve [0-9 ]*' log) 2>&1 > shown | grep -c 'approved and executed'; test $(wc -l < shown) -lt 120
        70
        $ tidegate --token-file a rollback app --no-wait 2>&1 | grep 'is already in effect'
        the rollback is already in effect for 70 boards";
    run(&cluster, steps).await;
}
