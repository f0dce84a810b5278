//! What operators rely on: approvals per token, streams that end with their token, the audit log, and escaped device text.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tidegate_harness::cluster::{Cluster, check_request};
use tidegate_harness::edge::Edge;
use tidegate_harness::wait;

const TIMEOUT: Duration = Duration::from_secs(60);

const MANIFEST: &str = "
- {kind: product, id: app, default_cohort: stable, allow_unregistered: true}
- {kind: cohort, id: stable, product: app}
- {kind: bundle, id: b0, product: app, version: 1.0.0}
- {kind: bundle, id: b1, product: app, version: 1.1.0}
- {kind: release, id: r0, product: app, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
- {kind: release, id: r1, product: app, cohort: stable, bundle: b1, version: 1.1.0, previous: [r0]}
- {kind: policy, release: r1, stages: [{name: all, gate: {approvals: 3}}]}
";

/// A cluster in which `r1` is being rolled out.
async fn start(nodes: u64) -> Cluster {
    let cluster = Cluster::start(nodes).await;
    cluster.apply(MANIFEST).await;
    run(&cluster, "rollout publish r1 --yes").await;
    cluster
}

async fn run(cluster: &Cluster, command: &str) -> String {
    cluster.run(&command.split_whitespace().collect::<Vec<_>>()).await
}

async fn json_of(cluster: &Cluster, command: &str) -> Value {
    serde_json::from_str(&run(cluster, &format!("-o json {command}")).await).expect("the output is JSON")
}

fn write(cluster: &Cluster, name: &str, content: &str) -> String {
    let path = cluster.folder.path().join(name);
    std::fs::write(&path, content).expect("the folder is writable");
    path.display().to_string()
}

/// Creates or replaces a token with the flags in `admin`, and returns the flag that uses it.
async fn token(cluster: &Cluster, admin: &str, name: &str, role: &str) -> String {
    let secret = run(cluster, &format!("{admin} cluster token create {name} --role {role}")).await;
    format!("--token-file={}", write(cluster, name, &secret))
}

#[tokio::test(flavor = "multi_thread")]
async fn approvals_and_attestations_count_once_per_token() {
    let cluster = start(1).await;
    let attestation = |by: &str| format!("- {{kind: attestation, bundle: b1, type: qa, by: {by}, evidence: ok}}\n");
    cluster.apply(&attestation("earlier")).await;
    let root = token(&cluster, "", "root", "admin").await;
    let ci = token(&cluster, &root, "ci", "operate").await;

    for (caller, by, expected) in
        [(&ci, "root", json!(["ci"])), (&ci, "bob", json!(["ci"])), (&root, "bob", json!(["ci", "root"]))]
    {
        run(&cluster, &format!("{caller} rollout approve r1 --by {by}")).await;
        let release = json_of(&cluster, &format!("{root} get release r1")).await.to_string();
        assert!(release.contains(&format!("\"approvals\":{expected}")), "{release}");
    }
    assert!(run(&cluster, &format!("{root} audit tail")).await.contains("on behalf of bob"));

    let file = write(&cluster, "qa.yaml", &["earlier", "root", "bob"].map(attestation).concat());
    for _ in 0..2 {
        run(&cluster, &format!("{ci} apply -f {file}")).await;
        let stored = json_of(&cluster, &format!("{ci} get attestation")).await;
        let stored: Value = stored.as_array().expect("a list").iter().map(|one| json!([one["by"], one["evidence"]])).collect();
        assert_eq!(stored, json!([["ci", "on behalf of root: ok; on behalf of bob: ok"], ["earlier", "ok"]]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn edges_offer_only_while_their_token_is_valid() {
    let cluster = start(1).await;
    let root = token(&cluster, "", "root", "admin").await;
    let flags = [&token(&cluster, &root, "edges", "read").await, "--max-staleness=2s"];
    let near = Edge::start_with(cluster.folder.path(), "near", &cluster.endpoints(), &[], &flags);
    let far = Edge::start_with(cluster.folder.path(), "far", &near.endpoint(), &[], &flags);
    let check = check_request("app", "d1", "r0");
    let reload = |edge: &Edge| {
        let pid = edge.pid().and_then(|pid| Pid::from_raw(pid.cast_signed())).expect("the edge runs");
        kill_process(pid, Signal::HUP).expect("the edge runs");
    };
    far.wait_for_reason(&check, "OFFER_LATEST", TIMEOUT).await;

    // A follower that keeps the old secret is cut off, although its upstream has the new one.
    token(&cluster, &root, "edges", "read").await;
    reload(&near);
    wait::until("the follower is refused", TIMEOUT, || async { far.logged().contains("credentials").then_some(()) }).await;
    far.wait_for_reason(&check, "SNAPSHOT_STALE", TIMEOUT).await;
    reload(&far);
    far.wait_for_reason(&check, "OFFER_LATEST", TIMEOUT).await;

    // An edge that loads an invalid token cannot deliver reports, so it must drop its old stream.
    let secret = std::fs::read_to_string(cluster.folder.path().join("edges")).expect("the token was saved");
    for (content, reason) in [("wrong", "SNAPSHOT_STALE"), (&secret, "OFFER_LATEST")] {
        write(&cluster, "edges", content);
        reload(&near);
        near.wait_for_reason(&check, reason, TIMEOUT).await;
    }

    run(&cluster, &format!("{root} cluster token revoke edges")).await;
    near.wait_for_reason(&check, "SNAPSHOT_STALE", TIMEOUT).await;
    far.wait_for_reason(&check, "SNAPSHOT_STALE", TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_names_the_caller_verb_and_objects_of_each_action() {
    let cluster = start(3).await;
    let follower = cluster.nodes[if cluster.leader().await == 1 { 2 } else { 1 }].id;
    let root = token(&cluster, "", "root", "admin").await;
    let timer = token(&cluster, &root, "timer", "backup").await;
    let hold = write(&cluster, "hold.yaml", "{kind: hold, id: winter, product: app, scope: {product: app}, hold: freeze}");
    for command in [
        format!("{root} deploy {hold} --product web --version 1.0.0 --stages all=100 --no-wait"),
        format!("{root} bundle recall b1"),
        format!("{root} apply -f {hold}"),
        format!("{root} cluster transfer-leader --to {follower}"),
        format!("{root} reboot slots web 3"),
        format!("{timer} cluster backup {hold}.backup"),
    ] {
        run(&cluster, &command).await;
    }
    assert_eq!(cluster.try_run(&[&root, "cluster", "promote", "9"]).await.0, Some(1));

    let audit = run(&cluster, &format!("{root} audit tail --lines 100")).await;
    let audit = audit.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    for record in [
        "root grant token timer (role backup on all products) - done",
        "root apply product web, cohort web/stable, bundle web-1.0.0, release web-1.0.0",
        "; publish web-1.0.0 - done",
        "root recall bundle b1 - done",
        "root freeze product app (hold winter) - done",
        &format!("root transfer leadership to node {follower} - started"),
        &format!("root transfer leadership to node {follower} - done"),
        "root set reboot slots of group web to 3 - done",
        "timer backup config version",
        "root promote node 9 - NO_MEMBER",
    ] {
        assert!(audit.contains(record), "{record:?} is missing from\n{audit}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn device_text_cannot_control_the_terminal() {
    const TEXT: &str = "x\u{1b}[2J\u{9b}\u{202e}\nFORGED";
    let cluster = start(1).await;
    let check = json!({"product": "app", "device": "d1", "release": "r0", "attributes": {"model": TEXT}, "tags": [TEXT]});
    let event = json!({"event_id": TEXT, "product": "app", "device": "d1", "release": "r1", "kind": "failed", "code": TEXT, "message": TEXT});
    cluster.device(0).report(&json!([event]), TIMEOUT).await.expect("the node answers");
    cluster.device(0).check(&check, TIMEOUT).await.expect("the node answers");
    let is_known = || async { run(&cluster, "device versions --by model").await.contains("FORGED").then_some(()) };
    wait::until("the check is recorded", TIMEOUT, is_known).await;

    for command in [
        "rollout status r1",
        "rollout outcomes r1 --by model",
        "check --device d1 --explain",
        "device versions --by model",
        "device list --known",
        "device get d1",
        "events tail",
    ] {
        for format in ["table", "json", "yaml"] {
            let (_, out, errors) = cluster.try_run(&command.split(' ').chain(["-o", format]).collect::<Vec<_>>()).await;
            let shown = out + &errors;
            let is_raw = shown.contains(['\u{1b}', '\u{9b}', '\u{202e}']) || shown.contains("\nFORGED");
            assert!(shown.contains("FORGED") && !is_raw, "{command} -o {format}: {shown:?}");
        }
    }
    assert_eq!(json_of(&cluster, "events tail").await[0]["code"], TEXT, "programs get the original text");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_a_device_shows_when_an_undated_event_was_received() {
    let cluster = start(1).await;
    let event = json!({"event_id": "e1", "product": "app", "device": "d1", "release": "r1", "kind": "succeeded"});
    cluster.device(0).report(&json!([event]), TIMEOUT).await.expect("the node responds");
    let stored = || async { json_of(&cluster, "device get d1").await[0]["events"].get(0).cloned() };
    let stored = wait::until("the event is archived", TIMEOUT, stored).await;
    assert_eq!(stored["at"], Value::Null, "programs get only what the device sent");
    let table = run(&cluster, "device get d1").await;
    assert!(table.contains(stored["taken_in_at"].as_str().expect("a time")), "{table}");
}
