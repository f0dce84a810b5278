//! What the conformance suite does not ask of Mender's API: sessions, aborts and the fallback to a full artifact.

#![allow(clippy::unwrap_used, reason = "tests")]

use hyper::Method;
use serde_json::{Value, json};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::updaters::{self, mender};
use tidegate_harness::{fleet, wait};

use super::TIMEOUT;

async fn start() -> Cluster {
    let cluster = Cluster::start(1).await;
    let file = |name, platform| {
        format!(
            "{{name: {name}.mender, size: 3, sha256: {}, url: 'https://dl.example/{name}', platform: '{platform}'}}",
            "ab".repeat(32)
        )
    };
    let files = [file("full", "any;board=pi"), file("delta", "any;board=pi;from=1.0.0")].join(", ");
    let release = "{kind: release, id: r2, product: os, cohort: os, bundle: b2, version: 2.0.0, version_requirement: <2.0.0}";
    let product = updaters::unstaged_product("os").replace("protocols:", "retry: {limit: 3, backoff: 1s}, protocols:");
    cluster
        .apply(&format!("{product}{{kind: bundle, id: b2, product: os, version: 2.0.0, artifacts: [{files}]}}\n---\n{release}"))
        .await;
    cluster.run(&["rollout", "publish", "r2", "--yes"]).await;
    fleet::catch_up(&cluster).await;
    cluster
}

async fn authenticate(cluster: &Cluster, seed: u8) -> anyhow::Result<String> {
    let attempt = || async { updaters::unless_busy(mender::authenticate(&mut cluster.device(0), "", "d1", seed, TIMEOUT).await) };
    wait::until("the event log accepts writes", TIMEOUT, attempt).await
}

async fn send(cluster: &Cluster, session: &str, method: Method, path: &str, body: Value) -> (u16, Value) {
    let attempt = || async {
        let response =
            cluster.device(0).send(method.clone(), path, &[("authorization", session)], body.to_string(), TIMEOUT).await.unwrap();
        (response.status != 429).then(|| (response.status.as_u16(), response.body))
    };
    wait::until("the event log accepts writes", TIMEOUT, attempt).await
}

async fn poll(cluster: &Cluster, session: &str) -> (u16, Value) {
    send(
        cluster,
        session,
        Method::POST,
        mender::NEXT,
        json!({"device_provides": {"artifact_name": "1.0.0", "device_type": "pi"}}),
    )
    .await
}

async fn report(cluster: &Cluster, session: &str, deployment: &Value, status: &str) -> u16 {
    let path = format!("/api/devices/v1/deployments/device/deployments/{}/status", deployment["id"].as_str().unwrap());
    send(cluster, session, Method::PUT, &path, json!({"status": status})).await.0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_keeps_its_first_key_until_it_is_forgotten() {
    let cluster = start().await;
    let session = authenticate(&cluster, 1).await.unwrap();
    assert_eq!([poll(&cluster, &session).await.0, poll(&cluster, "Bearer other").await.0], [200, 401]);
    let refusal = authenticate(&cluster, 2).await.unwrap_err().to_string();
    assert!(refusal.contains("401") && refusal.contains("tidegate device forget d1 --product os"), "{refusal}");
    cluster.run(&["device", "forget", "d1", "--product=os", "--yes"]).await;
    let renewed = wait::until("the new key is accepted", TIMEOUT, || async { authenticate(&cluster, 2).await.ok() }).await;
    assert_eq!([poll(&cluster, &renewed).await.0, poll(&cluster, &session).await.0], [200, 401]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_aborts_a_download_and_a_failed_delta_is_followed_by_the_full_artifact() {
    let cluster = start().await;
    let session = authenticate(&cluster, 1).await.unwrap();
    let (_, first) = poll(&cluster, &session).await;
    assert_eq!(report(&cluster, &session, &first, "downloading").await, 204);
    cluster.run(&["rollout", "pause", "r2"]).await;
    assert_eq!(
        [report(&cluster, &session, &first, "installing").await, report(&cluster, &session, &first, "failure").await],
        [409, 204]
    );
    cluster.run(&["rollout", "resume", "r2"]).await;

    for expected in ["https://dl.example/delta", "https://dl.example/full"] {
        let is_offered = || async { Some(poll(&cluster, &session).await).filter(|(status, _)| *status == 200) };
        let (_, deployment) = wait::until("the release is offered again", TIMEOUT, is_offered).await;
        assert_eq!(deployment["artifact"]["source"]["uri"], expected);
        assert_eq!(report(&cluster, &session, &deployment, "failure").await, 204);
    }
}
