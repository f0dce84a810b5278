//! Device credentials.

use futures_util::future::join_all;
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::http::Device;
use tidegate_harness::updaters::{self, Subject, Updater};
use tidegate_harness::{fleet, wait};

use super::{TIMEOUT, agent, read, run, start};

fn device(cluster: &Cluster, address: &str, file: &str) -> Device {
    let mut device = Device::new(address);
    device.authorization = (!file.is_empty()).then(|| format!("Bearer {}", read(cluster, file)));
    device
}

/// Waits until a check of `d1` gets a response with `text`.
async fn responds(cluster: &Cluster, address: &str, file: &str, text: &str) {
    let request = json!({"product": "app", "device": "d1", "version": "1.0.0"});
    let check = || async {
        device(cluster, address, file).check(&request, TIMEOUT).await.ok()?.body.to_string().contains(text).then_some(())
    };
    wait::until(&format!("{file:?} gets {text:?}"), TIMEOUT, check).await;
}

/// With the credentials of `d1` and `d2` in files of those names, and one for `d1` with a wrong signature in `forged`.
async fn start_with_credentials() -> Cluster {
    let cluster = start().await;
    cluster.apply(&(updaters::release("app", "r2", "2.0.0", "") + "{kind: policy, release: r2, stages: [{name: all}]}")).await;
    let setup = "
        $ tidegate rollout publish r2 --yes && tidegate credential add-issuer factory.key --generate --product app
        ...
        $ for d in d1 d2; do tidegate credential issue --issuer-key factory.key --product app --batch b1 --device $d > $d; done
        $ sed s,/b1/,/b2/, d1 > forged";
    run(&cluster, setup).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn observing_counts_unproven_reports_and_the_next_mode_discards_them() {
    let cluster = start_with_credentials().await;
    let edge = Edge::start(cluster.folder.path(), "edge", &cluster.endpoints(), &[]);
    for mode in ["observe", "reports"] {
        cluster.run(&["trust", "set", "--product=app", "--device-identity", mode]).await;
        for (address, file) in [&cluster.nodes[0].addresses.device, &edge.device]
            .into_iter()
            .flat_map(|address| ["d1", "d2", "forged", ""].map(|file| (address, file)))
        {
            responds(&cluster, address, file, "OFFER_LATEST").await;
            // `d1` has shown a credential, so only another key can count without one.
            let key = if mode == "observe" && file != "d1" { "d3" } else { "d1" };
            let events = json!([{"event_id": format!("{mode} {address} {file}"), "product": "app", "device": key, "release": "r2", "kind": "downloading"}]);
            let response = device(&cluster, address, file).report(&events, TIMEOUT).await.expect("it responds").body;
            assert_eq!(response["accepted"], u8::from(mode == "observe" || file == "d1"), "{events}: {response}");
        }
        // Six events, and some of the checks.
        run(&cluster, "$ tidegate doctor | grep -Eq 'only observed: ([6-9]|1[0-9])' # retry").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_protocol_needs_a_credential_and_a_revocation_reaches_the_edge_of_an_edge() {
    let cluster = start_with_credentials().await;
    let near = Edge::start(cluster.folder.path(), "near", &cluster.endpoints(), &[]);
    let far = Edge::start(cluster.folder.path(), "far", &near.endpoint(), &[]);
    responds(&cluster, &far.device, "", "OFFER_LATEST").await;
    cluster.run(&["trust", "set", "--product=app", "--device-identity=all"]).await;
    responds(&cluster, &far.device, "", "UNAUTHENTICATED").await;
    let subject = Subject { product: "app", key: "d1", version: "1.0.0", flag: ("r2", "2.0.0") };
    for (updater, file) in Updater::all().into_iter().flat_map(|updater| ["d1", "d2", "forged", ""].map(|file| (updater, file))) {
        // The gRPC client of the harness sends no credential, and a feed names no device.
        let is_admitted = updater != Updater::Grpc && (file == "d1" || file == "d2" && updater == Updater::Sparkle);
        for address in [&cluster.nodes[0].addresses.device, &far.device] {
            match updater.check(&mut device(&cluster, address, file), subject, TIMEOUT).await.map_err(|error| error.to_string()) {
                Ok(version) => {
                    assert!(is_admitted && version.as_deref() == Some("2.0.0"), "{updater:?} with {file:?}: {version:?}")
                }
                Err(error) => assert!(
                    !is_admitted && (error.contains("401") || error.contains("UNAUTHENTICATED")),
                    "{updater:?} with {file:?}: {error}"
                ),
            }
        }
    }
    let issuer = cluster.folder.path().join("factory.key").display().to_string();
    for (what, name) in [("device", "d1"), ("batch", "b1"), ("issuer", &issuer)] {
        cluster.run(&["credential", "revoke", "--product=app", &format!("--{what}"), name]).await;
        responds(&cluster, &far.device, "d1", &format!("the {what} of this credential was revoked")).await;
        if what == "device" {
            cluster.run(&["credential", "reinstate", "--product=app", "--device=d1"]).await;
            responds(&cluster, &far.device, "d1", "OFFER_LATEST").await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_enrolments_stop_at_the_count() {
    let cluster = Cluster::start(3).await;
    run(&cluster, "$ tidegate credential enrol --product app --batch b1 --count 5 --secret-file enrol\n...").await;
    fleet::load(&cluster).await;
    let enrol = async |node: usize| {
        let post = || async {
            let response = device(&cluster, &cluster.nodes[node % 3].addresses.device, "enrol")
                .post("/v1/enrol/app", &[], &json!({}), TIMEOUT)
                .await;
            response.ok().filter(|response| [200, 401].contains(&response.status.as_u16()))
        };
        wait::until("the enrolment is decided", TIMEOUT, post).await.body["device"].as_str().map(str::to_owned)
    };
    assert_eq!(std::collections::BTreeSet::from_iter(join_all((0..15).map(enrol)).await.into_iter().flatten()).len(), 5);
    let refusals = r#"
        $ curl -sX POST -H "Authorization: Bearer other" $NODE/v1/enrol/app
        [..]is not one of this product[..]
        $ tidegate credential enrol --product app --batch b2 --count 999 --expires 3s --secret-file brief
        ...
        $ curl -sX POST -H "Authorization: Bearer $(cat brief)" $NODE/v1/enrol/app # retry
        [..]of batch b2 expired at[..]"#;
    run(&cluster, refusals).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_enrols_through_an_edge_which_guards_its_files_offline_and_no_secret_is_stored() {
    let mut cluster = start().await;
    let setup = "
        $ tidegate trust init --product app --keys keys && tidegate trust set --product app --device-identity all
        ...
        $ tidegate credential enrol --product app --batch b1 --count 1 --secret-file enrol
        ...
        $ echo good > f && tidegate deploy f --product app --version 1.0.0 --sign keys --stages all=100 --no-wait
        ...";
    run(&cluster, setup).await;
    let mut edge = Edge::start(cluster.folder.path(), "edge", &cluster.endpoints(), &[]);
    responds(&cluster, &edge.device, "", "UNAUTHENTICATED").await;
    let _agent = agent(&cluster, "agent", &edge.device, "--root keys/root.json --enrol-token-file enrol");
    let (data, log, edge_log) = (cluster.nodes[0].data(), cluster.nodes[0].log(), edge.log());
    let (data, log, edge_log) = (data.display(), log.display(), edge_log.display());
    let search = format!(
        "$ cmp f agent.installed && tidegate events tail | grep -q succeeded # retry
        $ tidegate cluster backup backup && tidegate audit export audit && tidegate export > export && curl -sf $STATUS/metrics > metrics
        ...
        $ grep -hv -e ----- enrol agent/credential keys/*.key {data}/signing.key > secrets
        $ grep -rlFf secrets backup audit export metrics {data} {log} {edge_log} | sort
        {data}/keyring.json
        {data}/signing.key"
    );
    run(&cluster, &search).await;
    edge.stop();
    cluster.nodes[0].kill();
    edge.run();
    // Without its upstream, the restarted edge has only the metadata.
    for path in ["payloads/$(sha256sum f | cut -c-64)", "payloads/$(sha256sum f | cut -c-64)/pieces", "tuf/app/targets.json"] {
        let get = format!("$ curl -so /dev/null -w '%{{http_code}}' {}/v1/{path}", edge.device);
        run(
            &cluster,
            &format!("{get} -H \"Authorization: Bearer $(cat agent/credential)\" | grep -qE '200|503' # retry\n{get}\n401"),
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_cannot_enrol_updates_while_it_may_and_keeps_trying() {
    let cluster = start().await;
    run(
        &cluster,
        "$ echo wrong | tee enrol > f && tidegate deploy f --product app --version 1.0.0 --stages all=100 --no-wait\n...",
    )
    .await;
    let _agent = agent(&cluster, "agent", &cluster.nodes[0].addresses.device, "--enrol-token-file enrol");
    let steps = "
        $ cmp f agent.installed && tidegate agent status --dir agent | grep -q 'the enrolment token is not' # retry
        $ tidegate trust set --product app --device-identity all
        ...
        $ tidegate agent status --dir agent | grep -q 'the enrolment token is not' # retry
        $ tidegate credential enrol --product app --batch b1 --count 1 --secret-file right && mv right enrol
        ...
        $ test -e agent/credential # retry";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn simulated_devices_prove_themselves_and_a_misspelled_revocation_gets_a_warning() {
    let steps = "
        $ for n in 1 2; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --stages all=100 --no-wait || exit; done
        ...
        $ tidegate credential add-issuer factory.key --generate --product app && tidegate trust set --product app --device-identity all
        ...
        $ tidegate device simulate --product app --devices 3 --ask-every 100ms --for 1m
        error: UNAUTHENTICATED: no valid [..]
        ...
        $ tidegate device simulate --product app --devices 3 --ask-every 100ms --on app-1.0.0 --install-in 10ms --for 2s --issuer-key factory.key
        3 devices ask, 0 failed
        $ tidegate events tail | grep -c succeeded # retry
        3
        $ tidegate credential revoke --product app --device simulated-1 --device simulatde-2 2>&1 | grep -o 'never seen device [^;]*'
        never seen device simulatde-2";
    run(&start().await, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_batch_is_named_before_it_is_revoked() {
    let cluster = start_with_credentials().await;
    let steps = "
        $ tidegate credential enrol --product app --batch line-1 --count 1 --expires 1h --secret-file enrol > out 2>&1 || cat out
        $ tidegate credential revoke --product app --batch line1
        warning: product app has no known device or enrolment token of batch line1; known batches: line-1
        done: [..]
        ...
        $ tidegate credential revoke --product app --batch line-1
        done: [..]
        ...";
    run(&cluster, steps).await;
}
