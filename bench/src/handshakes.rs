//! Checks with TLS and a new connection each, as devices make them, compared with nginx serving a static file.
//!
//! Both servers have the same ECDSA P-256 certificate. The client offers only TLS 1.3, X25519 and AES-128-GCM, and never resumes a
//! session, so both do the same cryptography whatever their defaults are.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_harness::process::Build;
use tidegate_platform::KeyPair;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, version};

use crate::comparison::{Comparison, Peer};
use crate::http1;
use crate::peers::nginx::Nginx;
use crate::slices::{Client, Plan, Slice, alternate, closed_loop, retry};

const CLIENTS: usize = 64;
const HOST: &str = "localhost";
const NGINX: Peer = Peer::Other { name: "nginx, a static file", target: Some(1.0) };

/// Measures on a cluster of one node; `None` if the plan leaves the row out.
pub async fn compare(plan: Plan) -> anyhow::Result<Option<Comparison>> {
    let what = format!("checks with TLS and a new connection each, {CLIENTS} clients");
    if !plan.wants(&what) {
        return Ok(None);
    }
    let folder = tempfile::tempdir()?;
    let (identity, connector) = issue_certificate(folder.path())?;
    let settings = format!("tls.device = {{cert = {:?}, key = {:?}}}", identity.certificate, identity.key);
    let mut cluster = Cluster::prepare(1, &settings, Build::Product).await;
    // The harness cannot read `/readyz` over TLS.
    cluster.start_node(0);
    cluster.leader().await;
    fleet::load(&cluster).await;

    let check = http1::post("/v1/check", &fleet::request("dev-0").to_string());
    let mut ours =
        TlsClient { address: cluster.nodes[0].addresses.device.clone(), connector, request: check, response: Vec::new() };
    let offer = async || {
        ours.exchange().await?;
        let response = String::from_utf8_lossy(&ours.response);
        anyhow::ensure!(response.contains("OFFER_LATEST"), "nothing is offered: {response}");
        Ok(())
    };
    retry(offer).await?;
    let nginx = Nginx::start(http1::body(&ours.response), Some(&identity)).await?;
    let theirs = TlsClient { address: nginx.address.clone(), request: http1::get("/answer.json", ""), ..ours.clone() };
    let pairs = alternate(plan, || ours.run(plan), || theirs.run(plan)).await?;
    Ok(Some(Comparison::throughput(what, NGINX, pairs)))
}

/// Writes a self-signed certificate and its key, and returns them with a connector that trusts it.
fn issue_certificate(folder: &Path) -> anyhow::Result<(KeyPair, TlsConnector)> {
    let issued = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
    let identity = KeyPair { certificate: folder.join("server.pem"), key: folder.join("server.key") };
    std::fs::write(&identity.certificate, issued.cert.pem())?;
    std::fs::write(&identity.key, issued.signing_key.serialize_pem())?;
    std::fs::set_permissions(&identity.key, std::fs::Permissions::from_mode(0o600))?;

    let mut roots = RootCertStore::empty();
    roots.add(issued.cert.der().clone())?;
    let provider = CryptoProvider {
        cipher_suites: vec![ring::cipher_suite::TLS13_AES_128_GCM_SHA256],
        kx_groups: vec![ring::kx_group::X25519],
        ..ring::default_provider()
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(provider)).with_protocol_versions(&[&version::TLS13])?;
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok((identity, Arc::new(config).into()))
}

/// Sends one request per connection.
#[derive(Clone)]
struct TlsClient {
    address: String,
    connector: TlsConnector,
    request: Vec<u8>,
    response: Vec<u8>,
}

impl TlsClient {
    async fn run(&self, plan: Plan) -> anyhow::Result<Slice> {
        let exchange = async |client: &mut Self| client.exchange().await;
        Ok(closed_loop(vec![self.clone(); CLIENTS], plan.slice, exchange).await?.0)
    }

    async fn exchange(&mut self) -> anyhow::Result<()> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let mut stream = self.connector.connect(ServerName::try_from(HOST)?, stream).await?;
        http1::exchange(&mut stream, &self.request, &mut self.response).await?;
        Ok(stream.shutdown().await?)
    }
}

impl Client for TlsClient {
    /// Connecting is part of what is measured.
    async fn connect(&mut self) -> anyhow::Result<()> {
        Ok(())
    }
}
