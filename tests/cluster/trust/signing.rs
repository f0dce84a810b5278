//! Signed bundles.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use sha2::{Digest as _, Sha256};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_harness::http::{Device, fetch};
use tidegate_harness::process::Build;
use tidegate_model::{Command, MetadataUpdate, ProductChange, ProductId, TrustChange};
use tidegate_proto::admin::v1::apply_service_client::ApplyServiceClient;
use tidegate_proto::admin::v1::{BatchRequest, PushMetadataRequest};

use super::{TIMEOUT, agent, require_review, run, start};

async fn start_signed() -> Cluster {
    let cluster = start().await;
    let setup = "
        $ printf good > f && tidegate trust init --product app --keys keys
        ...
        $ tidegate deploy f --product app --version 1.0.0 --stages all=100 --no-wait
        ...
        error: UNSIGNED: [..]
        ...
        $ tidegate deploy f --product app --version 1.0.0 --sign keys --stages all=100 --no-wait
        ...";
    run(&cluster, setup).await;
    cluster
}

/// An upstream that serves the file `evil` for `good`, and on `paths` its digest too. It drops reports.
async fn altered_upstream(cluster: &Cluster, paths: &'static [&str]) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let (address, node) = (listener.local_addr().expect("it listens"), Arc::<str>::from(&*cluster.nodes[0].addresses.device));
    let service = hyper::service::service_fn(move |request: Request<Incoming>| {
        let (node, path, [good, evil]) =
            (Arc::clone(&node), request.uri().path().to_owned(), ["good", "evil"].map(|file| hex::encode(Sha256::digest(file))));
        async move {
            let (status, body) = match path.split('/').nth(2) {
                Some("payloads") => (200, "evil".to_owned()),
                Some("events") => (202, r#"{"accepted": 1}"#.to_owned()),
                Some("tuf") => fetch(&node, &path, &[], TIMEOUT)
                    .await
                    .map(|file| (file.status().as_u16(), String::from_utf8_lossy(file.body()).into_owned()))?,
                _ => {
                    let check = String::from_utf8(request.collect().await?.to_bytes().into())?;
                    (
                        200,
                        Device::new(&*node)
                            .send(Method::POST, &path, &[], check, TIMEOUT)
                            .await?
                            .body
                            .to_string()
                            .replace(&*node, &address.to_string()),
                    )
                }
            };
            let body = if paths.iter().any(|start| path.starts_with(start)) { body.replace(&good, &evil) } else { body };
            anyhow::Ok(Response::builder().status(status).body(Full::<Bytes>::from(body))?)
        }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(
                hyper::server::conn::http1::Builder::new()
                    .serve_connection(hyper_util::rt::TokioIo::new(stream), service.clone()),
            );
        }
    });
    address.to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_altered_upstream_deceives_only_an_agent_without_a_root() {
    let cluster = start_signed().await;
    let _deceived = agent(&cluster, "naive", &altered_upstream(&cluster, &["/v1/check"]).await, "");
    run(&cluster, "$ cat naive.installed # retry\nevil").await;
    for (paths, code) in
        [(&[][..], "WRONG_DIGEST"), (&["/v1/check"], "UNSIGNED"), (&["/v1/check", "/v1/tuf"], "METADATA_INVALID")]
    {
        let name = format!("agent-{}", paths.len());
        let _agent = agent(&cluster, &name, &altered_upstream(&cluster, paths).await, "--root keys/root.json");
        run(
            &cluster,
            &format!("$ tidegate agent status --dir {name} # retry\n...\n[..]{code}[..]\n...\n$ test ! -e {name}.installed"),
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_follows_a_rotation_and_reverts_only_as_signed() {
    let cluster = start_signed().await;
    let _agent = agent(&cluster, "agent", &cluster.nodes[0].addresses.device, "--root keys/1.root.json");
    let steps = "
        $ cmp f agent.installed # retry
        $ tidegate rollout complete app-1.0.0 --reason test && cp -r keys stolen && tidegate trust rotate --product app --keys keys --replace root --replace targets
        ...
        $ echo two > g && tidegate deploy g --product app --version 2.0.0 --sign stolen --stages all=100 --no-wait
        ...
        error: UNSIGNED: [..]
        the missing targets keys are targets-[..]
        ...
        $ tidegate deploy g --product app --version 2.0.0 --sign keys --stages all=100 --no-wait
        ...
        $ cmp g agent.installed && tidegate events tail --release app-2.0.0 | grep -q succeeded # retry
        $ tidegate bundle sign 2.0.0 --product app --keys keys --revert-to none && tidegate rollout withdraw app-2.0.0 --revert
        ...
        warning: [..]that have run 2.0.0 refuse this downgrade: [..]--revert-to 1.0.0`
        ...
        $ tidegate agent status --dir agent | grep -q DOWNGRADE_REFUSED # retry
        $ cmp g agent.installed && tidegate bundle sign 2.0.0 --product app --keys keys --revert-to 1.0.0
        ...
        $ cmp f agent.installed # retry";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revert_to_an_unsigned_version_names_every_step_at_once() {
    let steps = "
        $ tidegate rollout complete app-1.0.0 --reason test && tidegate bundle unsign 1.0.0 --product app --keys keys
        ...
        $ tidegate deploy f --product app --version 2.0.0 --sign keys --stages all=100 --no-wait
        ...
        $ tidegate rollout withdraw app-2.0.0 --revert 2>&1 | grep ^warning | grep -o 'bundle sign [^`]*'
        bundle sign 1.0.0 --product app --keys DIR --file FILE
        bundle sign 2.0.0 --product app --keys DIR --revert-to 1.0.0";
    run(&start_signed().await, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_and_a_review_warn_about_a_downgrade_until_it_is_signed() {
    let cluster = start_signed().await;
    let steps = "
        $ for n in 2 3 4 5 6; do tidegate deploy f --product app --version $n.0.0 --sign keys --draft || exit; done
        ...
        $ for n in 5 6; do tidegate bundle sign $n.0.0 --product app --keys keys --revert-to 4.0.0 || exit; done
        ...
        $ echo '{kind: override, id: o, product: app, devices: [d1], bundle: app-1.0.0, allow_downgrade: true}' > o.yaml
        $ tidegate apply -f o.yaml --dry-run 2>&1 | grep -o 'that have run .* refuse'
        that have run 5.0.0, 6.0.0 refuse";
    run(&cluster, steps).await;
    require_review(&cluster).await;
    let steps = "
        $ tidegate --token-file a apply -f o.yaml 2>&1 | grep -o 'change approve [0-9]*' | sed s/approve/show/ > show
        $ tidegate --token-file b $(cat show) | grep -o 'that have run .* refuse'
        that have run 5.0.0, 6.0.0 refuse
        $ for n in 5 6; do tidegate --token-file a bundle sign $n.0.0 --product app --keys keys --revert-to 1.0.0 || exit; done
        ...
        $ tidegate --token-file b $(cat show) > shown && grep -q allow_downgrade shown && ! grep refuse shown";
    run(&cluster, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_ignores_no_flag_wrong_signature_or_recall() {
    let steps = "
        $ tidegate trust init --product app --keys keys --root-keys 1 --root-threshold 1
        product app is signed with the existing keys in keys
        $ tidegate trust init --product app --keys keys --root-keys 3
        error: ALREADY_EXISTS: the existing root does not match --root-keys;[..]
        ...
        $ printf %064d 1 > other.pub; tidegate trust init --product app --keys keys --targets-public-key other.pub
        error: ALREADY_EXISTS: the existing root does not match --targets-public-key;[..]
        ...
        $ for n in 2 3 4; do tidegate deploy f --product app --version $n.0.0 --sign keys --draft || exit; done
        ...
        $ tidegate bundle recall app-4.0.0
        ...
        $ tidegate deploy f --product app --version 5.0.0 --sign keys --draft 2>&1 | grep -o 'downgrade to.*'
        downgrade to 1.0.0, 2.0.0, 3.0.0
        $ rm keys/targets-*.key; tidegate trust renew --product app --keys keys --signer 'echo 00'
        error: UNSIGNED: [..]
        ...
        --signer 1 printed no signature of a targets key[..]
        ...";
    run(&start_signed().await, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_without_a_gate_stays_a_way_back_after_many_bad_ones() {
    let steps = "
        $ for n in 2 3 4; do echo $n > f; tidegate deploy f --product app --version $n.0.0 --sign keys --no-wait && tidegate rollback app --no-wait || exit; done
        ...
        $ tidegate deploy f --product app --version 5.0.0 --sign keys --draft 2>&1 | grep -o 'downgrade to.*'
        downgrade to 1.0.0, 2.0.0, 3.0.0, 4.0.0";
    run(&start_signed().await, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signed_deploy_creates_its_product() {
    let steps = "
        $ echo 1 > f && tidegate trust init --product new --keys keys
        ...
        $ tidegate deploy f --product new --version 1.0.0 --sign keys --no-wait
        ...
        watch it: tidegate rollout watch new-1.0.0";
    run(&start().await, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timestamp_is_renewed_after_a_day() {
    let mut cluster = Cluster::start_build(1, "", Build::Commanded).await;
    cluster.apply("{kind: product, id: app}").await;
    run(
        &cluster,
        "$ tidegate trust init --product app --keys keys\n...\n$ curl -sfo first $NODE/v1/tuf/app/timestamp.json # retry",
    )
    .await;
    run(&cluster, "$ curl -s $STATUS/metrics | grep -c ^tidegate_metadata_expires_timestamp_seconds # retry\n3").await;
    cluster.nodes[0].set_clock(25 * 3_600_000);
    run(&cluster, "$ curl -sfo second $NODE/v1/tuf/app/timestamp.json && ! cmp -s first second # retry").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_stores_an_unsigned_override_or_unverified_metadata() {
    let cluster = start_signed().await;
    let unsigned_override = "
        $ echo two > g && tidegate deploy g --product app --version 2.0.0 --draft
        ...
        $ echo '{kind: override, id: o, product: app, devices: [d1], bundle: app-2.0.0}' | tidegate apply -f -
        error: UNSIGNED: [..]
        ...";
    run(&cluster, unsigned_override).await;
    let client = fleet::client(&cluster, &[0], TIMEOUT);
    let row = client.trust(ProductId::new("app").ok().as_ref(), false).await.expect("it responds").products.remove(0);
    let (product, trust) = row.into_row().expect("it is valid");
    let stored = trust.repository.clone().expect("it is signed");
    let expected_version =
        stored.targets.json.parse::<serde_json::Value>().expect("JSON")["signed"]["version"].as_u64().expect("a number");
    let targets = stored.targets.json.replace(&expected_version.to_string(), &(expected_version + 1).to_string());
    let push = PushMetadataRequest { product: product.to_string(), roots: stored.roots, targets, expected_version };
    assert_eq!(client.push_metadata(&push).await.expect_err("it was altered").code(), "UNSIGNED");

    let update =
        MetadataUpdate { expected_version: stored.online.version, roots: Vec::new(), targets: None, online: stored.online };
    let change = TrustChange::Product { product, change: ProductChange::Metadata(update) };
    assert_eq!(client.change_trust(&change, &client.request_id()).await.expect_err("only nodes may").code(), "FORBIDDEN");
    let batch = BatchRequest { commands: vec![(&Command::from(change)).into()], ..BatchRequest::default() };
    let channel = tonic::transport::Endpoint::from_shared(cluster.endpoints()).expect("a URL").connect_lazy();
    assert!(ApplyServiceClient::new(channel).batch(batch).await.expect_err("only nodes may").message().contains("ChangeTrust"));
}

#[tokio::test(flavor = "multi_thread")]
async fn status_doctor_and_the_audit_log_show_that_the_offered_release_was_unsigned() {
    let steps = "
        $ tidegate rollout complete app-1.0.0 --reason test > /dev/null 2>&1; tidegate doctor | grep -c 'not signed' || true
        0
        $ tidegate bundle unsign 1.0.0 --product app --keys keys
        ...
        $ tidegate doctor | grep -o 'app-1.0.0: .*its files are not signed'
        app-1.0.0: Completed; [..] Agents with --root refuse it, because its files are not signed
        $ tidegate -o json rollout status app-1.0.0 | grep -c FILES_NOT_SIGNED
        1
        $ tidegate audit export audit.jsonl > /dev/null 2>&1; grep -o '[a-z]* TUF targets ([^)]*)' audit.jsonl | sort
        sign TUF targets (files: 1, added: 1, removed: 0)
        unsign TUF targets (files: 0, added: 0, removed: 1)
        $ for n in 1 2; do tidegate trust rotate --product app --keys keys --replace targets --draft draft; done 2>&1 | grep -c ALREADY_EXISTS:
        1
        $ ls keys/targets-*.key | wc -l
        2";
    run(&start_signed().await, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn parallel_jobs_sign_their_boards_and_too_many_files_change_nothing() {
    let cluster = start_signed().await;
    let steps = "
        $ tidegate rollout complete app-1.0.0 --reason test > out 2>&1 || cat out
        $ seq 1001 | while read n; do echo $n > b$n.img; done
        $ seq 24 | xargs -P 24 -I N sh -c 'tidegate deploy bN.img,board=bN --product app --version 2.0.0 --sign keys --no-wait > N.out 2>&1 || cat N.out'
        $ tidegate deploy $(seq 1001 | sed 's/.*/b&.img,board=b&/') --product app --version 3.0.0 --sign keys --no-wait
        ...
        error: UNSIGNED: nothing was changed: [..]at most 1000 files[..]
        ...
        $ tidegate get bundle | awk '$3 ~ /^[23]/ {print $3}' | uniq -c | xargs
        24 2.0.0";
    run(&cluster, steps).await;
}
