//! The web console, over HTTP.

mod actions;
mod boards;
pub mod browser;
mod guards;
mod pages;
mod status;
mod trust;

use sha2::{Digest as _, Sha256};
use tidegate_model::{Command, Digest, Principal, Role, TokenChange};
use tidegate_proto::device::v1::device_service_client::DeviceServiceClient;
use tidegate_proto::device::v1::{CheckRequest, InstallEvent, InstallEventKind};

use self::browser::Browser;
use crate::nodes::{Cluster, product};

/// Product `os` with the completed release `r0` and the draft `r1`.
async fn start(nodes: u64, settings: &[(&str, &str)]) -> (Cluster, Browser) {
    let own = [("listen.console", "127.0.0.1:0"), ("console.anonymous", "true")];
    let cluster = Cluster::start(nodes, &[&own, settings].concat()).await;
    cluster.clients[0].apply(product(2), "").await.unwrap();
    let browser = Browser::new(cluster.nodes[0].console_addr().unwrap());
    (cluster, browser)
}

/// One node, on which `r1` is offered to the devices `d1` to `d3`.
async fn start_rollout() -> (Cluster, Browser) {
    let (cluster, mut browser) = start(1, &[]).await;
    cluster.clients[0].publish("r1").await;
    for (key, model) in [("d1", "a"), ("d2", "a"), ("d3", "b")] {
        check_in(&cluster, key, model).await;
    }
    browser.wait_for("/devices", "3 devices").await;
    (cluster, browser)
}

async fn check_in(cluster: &Cluster, key: &str, model: &str) {
    let (attributes, tags) = ([("model".to_owned(), model.to_owned())].into(), vec![format!("tag-{model}")]);
    let request = CheckRequest {
        product: "os".into(),
        device: Some(key.into()),
        release: Some("r0".into()),
        attributes,
        tags,
        ..Default::default()
    };
    DeviceServiceClient::new(cluster.clients[0].device.clone()).check(request).await.unwrap();
}

/// An outcome of `r1`: a failure with this code, or a success if it is empty.
fn outcome(key: &str, code: &str) -> InstallEvent {
    let kind = if code.is_empty() { InstallEventKind::Succeeded } else { InstallEventKind::Failed }.into();
    let (event_id, code, message) = (format!("{key}/{code}"), code.to_owned(), code.to_owned());
    InstallEvent {
        event_id,
        product: "os".into(),
        device: key.into(),
        release: Some("r1".into()),
        kind,
        code,
        message,
        ..Default::default()
    }
}

/// Creates or revokes the token whose secret is `NAME-secret`. The first must be `root`.
async fn set_token(cluster: &Cluster, name: &str, role: Option<Role>) {
    let admin = &cluster.nodes[0].services().admin;
    let grant = role.map(|role| (Digest(Sha256::digest(format!("{name}-secret")).into()), role));
    let command = Command::Token(TokenChange { name: Principal::new(name).unwrap(), grant });
    admin.execute(&admin.authenticate(Some(b"Bearer root-secret")).unwrap(), "", command).await.unwrap();
    for node in &cluster.nodes {
        node.services().replica.read_linearizable().await.unwrap();
    }
}

async fn apply(browser: &mut Browser, manifest: &str) {
    let form = browser.get("/edit").await;
    let preview = browser.submit(&form, "/edit", &[("manifest", manifest)]).await.expect(200, &[]);
    browser.submit(&preview, "/edit", &[("reason", "set up")]).await.expect(200, &["Done: "]);
}
