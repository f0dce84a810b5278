//! Edge processes with TLS and tokens. With the right CA and token they follow over two hops. Otherwise they log the reason and
//! are not ready.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::edge::Edge;
use tidegate_harness::{binary, fleet, wait};
use tidegate_platform::tls::ConnectTls;
use tidegate_platform::{Network as _, Platform, TlsNetwork};

const TIMEOUT: Duration = Duration::from_secs(30);

/// PEM files of a CA, and of a loopback certificate that it signed.
struct Files {
    ca: String,
    cert: String,
    key: String,
}

impl Files {
    fn make(folder: &Path, name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key can be generated");
        let ca = params.self_signed(&key).expect("a well-formed certificate").pem();
        let issuer = Issuer::new(params, key);
        let names = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
        let key = KeyPair::generate().expect("a key can be generated");
        let cert = CertificateParams::new(names).expect("names").signed_by(&key, &issuer).expect("a well-formed certificate");
        let file = |part: &str, text: String| {
            let path = folder.join(format!("{name}-{part}.pem"));
            std::fs::write(&path, text).expect("the test's folder can be written");
            path.display().to_string()
        };
        Self { ca: file("ca", ca), cert: file("cert", cert.pem()), key: file("key", key.serialize_pem()) }
    }

    /// Edge flags that serve this certificate on both listeners.
    fn listening(&self) -> Vec<&str> {
        let Self { cert, key, .. } = self;
        vec!["--tls-device-cert", cert, "--tls-device-key", key, "--tls-admin-cert", cert, "--tls-admin-key", key]
    }
}

/// Runs the CLI with these credentials and returns its standard output.
async fn tidegate(credentials: &[&str], arguments: &[&str]) -> String {
    let mut command = tokio::process::Command::new(binary::path());
    let output = command.args(credentials).args(arguments).output().await.expect("the binary starts");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "tidegate {}: {error}", arguments.join(" "));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Sends a check over TLS and returns its reason, or `None` on failure.
async fn check(address: &str, ca: &str) -> Option<String> {
    let system = Platform::system();
    let connect = ConnectTls { authority: PathBuf::from(ca), identity: None, protocols: vec!["http/1.1".to_owned()] };
    let network = TlsNetwork::new(system.network, system.vfs, system.clock, None, Some(connect)).expect("the CA file is valid");
    let io = network.connect(address).await.ok()?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(io)).await.ok()?;
    tokio::spawn(connection);
    let body = Full::new(bytes::Bytes::from(fleet::request("dev-1").to_string()));
    let request = hyper::Request::post("/v1/check").header("host", address).header("content-type", "application/json");
    let answer = sender.send_request(request.body(body).expect("a well-formed request")).await.ok()?;
    let bytes = answer.into_body().collect().await.ok()?.to_bytes();
    let answer: serde_json::Value = serde_json::from_slice(&bytes).ok()?;
    answer["reason"].as_str().map(str::to_owned)
}

async fn wait_for_reason(edge: &Edge, ca: &str, reason: &str) {
    wait::until(&format!("{} answers {reason} over TLS", edge.name), TIMEOUT, || async {
        (check(&edge.device, ca).await? == reason).then_some(())
    })
    .await;
}

/// Waits until the edge logs that it is not following because of `why`, and asserts that it is not ready.
async fn refuses(edge: &Edge, why: &str) {
    wait::until(&format!("{} logs {why:?}", edge.name), TIMEOUT, || async {
        let log = edge.logged();
        log.lines().any(|line| line.contains("not following") && line.contains(why)).then_some(())
    })
    .await;
    assert_eq!(edge.readiness().await, 503, "{}", edge.name);
}

#[tokio::test(flavor = "multi_thread")]
async fn edges_follow_over_tls_with_a_token_and_say_what_is_missing() {
    let pki = tempfile::TempDir::new().expect("there is a temporary folder");
    let (ours, untrusted) = (Files::make(pki.path(), "ours"), Files::make(pki.path(), "strangers"));
    let tls = format!("tls.admin.cert = {:?}\ntls.admin.key = {:?}", ours.cert, ours.key);
    let cluster = Arc::new(Cluster::start_with(1, &tls).await);
    let upstream = format!("https://{}", cluster.nodes[0].addresses.admin);
    let manifest = pki.path().join("fleet.yaml").display().to_string();
    std::fs::write(&manifest, fleet::MANIFEST).expect("the test's folder can be written");
    let open = ["--endpoint", &upstream, "--ca", &ours.ca];
    tidegate(&open, &["apply", "-f", &manifest]).await;
    tidegate(&open, &["rollout", "publish", fleet::NEW]).await;
    let token = pki.path().join("token").display().to_string();
    let secret = tidegate(&open, &["cluster", "token", "create", "root", "--role", "admin"]).await;
    std::fs::write(&token, secret.split_whitespace().last().expect("a secret is printed")).expect("the folder can be written");

    let folder = cluster.folder.path();
    let known = ["--ca", &ours.ca, "--token-file", &token];
    let arguments: Vec<&str> = known.into_iter().chain(ours.listening()).collect();
    let near = Edge::start_with(folder, "edge-near", &upstream, &[], &arguments);
    wait_for_reason(&near, &ours.ca, "OFFER_LATEST").await;
    let below = format!("https://{}", near.admin);
    let far = Edge::start_with(folder, "edge-far", &below, &[], &arguments);
    wait_for_reason(&far, &ours.ca, "OFFER_LATEST").await;
    assert_eq!(check(&far.device, &untrusted.ca).await, None, "a client with another CA cannot connect");

    // Test with both a node and an edge as the upstream.
    for (place, upstream) in [("node", &upstream), ("edge", &below)] {
        let wrong = ["--ca", &untrusted.ca, "--token-file", &token];
        let distrusts = Edge::start_with(folder, &format!("wrong-ca-{place}"), upstream, &[], &wrong);
        refuses(&distrusts, "certificate").await;
        let missing = Edge::start_with(folder, &format!("no-token-{place}"), upstream, &[], &["--ca", &ours.ca]);
        refuses(&missing, "The request does not have valid authentication credentials").await;
        let plain = upstream.replace("https://", "http://");
        refuses(&Edge::start_with(folder, &format!("no-tls-{place}"), &plain, &[], &[]), "write https://").await;
        let output = tokio::process::Command::new(binary::path()).args(["--endpoint", &plain, "get", "release"]).output().await;
        let error = String::from_utf8_lossy(&output.expect("the binary starts").stderr).into_owned();
        assert!(error.contains(&format!("the server requires TLS: use {upstream}")), "{error}");
    }

    let operator: Vec<&str> = ["--endpoint", upstream.as_str()].into_iter().chain(known).collect();
    tidegate(&operator, &["rollout", "pause", fleet::NEW]).await;
    wait_for_reason(&far, &ours.ca, "PAUSED").await;
}
