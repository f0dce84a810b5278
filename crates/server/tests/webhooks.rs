//! Webhooks are signed, ordered, retried after a failure, and not repeated after a restart.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::storage::v1::WebhookState;
use tidegate_proto::types::v1 as types;
use tidegate_server::Node;

use crate::nodes::{Clients, config, free_port, gated_policy, product, ready, start, until};

/// A receiver that fails its first requests and records the rest.
#[derive(Clone, Default)]
struct Receiver {
    refusals: Arc<Mutex<u32>>,
    received: Arc<Mutex<Vec<(String, String)>>>,
}

async fn receive(State(receiver): State<Receiver>, headers: HeaderMap, body: String) -> StatusCode {
    let mut refusals = receiver.refusals.lock().unwrap();
    if *refusals > 0 {
        *refusals -= 1;
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    assert!(headers["webhook-signature"].to_str().unwrap().starts_with("v1,"));
    receiver.received.lock().unwrap().push((headers["webhook-id"].to_str().unwrap().to_owned(), body));
    StatusCode::NO_CONTENT
}

impl Receiver {
    /// Listens on loopback and returns the URL.
    async fn listen(refusals: u32) -> (Self, String) {
        let receiver = Self { refusals: Arc::new(Mutex::new(refusals)), ..Self::default() };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/hook?key=1", listener.local_addr().unwrap());
        let routes = Router::new().route("/hook", post(receive)).with_state(receiver.clone());
        tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
        (receiver, url)
    }

    /// Waits for `count` messages and returns all received.
    async fn received(&self, count: usize) -> Vec<(String, String)> {
        until("the messages", || self.received.lock().unwrap().len() >= count).await;
        self.received.lock().unwrap().clone()
    }
}

async fn started(dir: &std::path::Path, port: u16) -> Node {
    let peer = format!("127.0.0.1:{port}");
    let file = dir.join("webhooks.toml");
    let more = [("cluster.bootstrap", peer.as_str()), ("webhooks.file", file.to_str().unwrap())];
    let node = start(config(1, &dir.join("data"), port, &more)).await;
    ready(&node).await;
    node
}

/// Waits until the state of the first webhook satisfies `is`.
async fn status(node: &Node, is: impl Fn(&WebhookState) -> bool) -> (admin::WebhookStatus, WebhookState) {
    let clients = Clients::to(node).await;
    let found = async {
        loop {
            let response = clients.cluster().list_webhooks(admin::ListWebhooksRequest {}).await;
            let status = response.unwrap().into_inner().webhooks.remove(0);
            if let Some(state) = status.state.clone().filter(|state| is(state)) {
                return (status, state);
            }
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), found).await.expect("the state of the webhook")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollout_and_device_events_are_delivered_in_order_and_once() {
    let (receiver, url) = Receiver::listen(1).await;
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    let file = format!(
        "allow = [\"127.0.0.1\"]\n[[webhook]]\nid = \"ops\"\nurl = \"{url}\"\nsecret = \"{secret}\"\nevents = [\"rollout.*\", \"device.events\"]\n"
    );
    std::fs::write(dir.path().join("webhooks.toml"), file).unwrap();
    let node = started(dir.path(), port).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(2), "").await.unwrap();
    // A webhook receives only what happens after its registration.
    status(&node, |_| true).await;
    clients.publish("r1").await;
    receiver.received(1).await;
    // A gate quotes device text in the same way as this reason.
    let (verb, reason) = (Some(types::transition::Verb::Pause(types::Unit {})), Some("<!channel>\n".to_owned()));
    let transition = Some(types::Transition { release: "r1".to_owned(), verb, reason, expected_version: None });
    let mut rollouts = admin::rollout_service_client::RolloutServiceClient::new(clients.channel.clone());
    rollouts
        .transition_rollout_state(admin::TransitionRolloutStateRequest { transition, request_id: String::new() })
        .await
        .unwrap();
    let paused: serde_json::Value = serde_json::from_str(&receiver.received(2).await[1].1).unwrap();
    assert!(paused["data"]["text"].as_str().unwrap().ends_with(r"(&lt;!channel&gt;\n)"), "{paused}");
    assert_eq!(paused["data"]["reason"], "<!channel>\n");
    let failed = InstallEvent {
        event_id: "e1".to_owned(),
        product: "os".to_owned(),
        device: "d1".to_owned(),
        release: Some("r1".to_owned()),
        kind: InstallEventKind::Failed.into(),
        code: "wifi".to_owned(),
        ..InstallEvent::default()
    };
    clients.record(vec![failed]).await.unwrap();
    let received = receiver.received(3).await;
    let kinds = ["\"type\":\"rollout.published\"", "\"type\":\"rollout.paused\"", "\"type\":\"device.events\""];
    for ((_, body), kind) in received.iter().zip(kinds) {
        assert!(body.contains(kind), "{body}");
    }
    assert!(received[2].1.contains("\"event_id\":\"e1\"") && received[2].1.contains("\"code\":\"wifi\""), "{}", received[2].1);

    // Wait until the delivery position is stored.
    status(&node, |state| state.event_position > 0 && state.failing_since_ms.is_none()).await;
    node.shutdown().await;
    let node = started(dir.path(), port).await;
    Clients::to(&node).await.transition("r1", types::transition::Verb::Resume(types::Resume::default())).await.unwrap();
    let received = receiver.received(4).await;
    assert!(received[3].1.contains("\"type\":\"rollout.resumed\""), "{}", received[3].1);
    let (shown, _) = status(&node, |_| true).await;
    assert_eq!(shown.receiver, "http://127.0.0.1", "the rest of the address may be a secret");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_rollout_quotes_no_device_that_has_succeeded_since() {
    use InstallEventKind::{Failed, RolledBackLocally, Succeeded};
    let (receiver, url) = Receiver::listen(0).await;
    let (dir, secret) = (tempfile::tempdir().unwrap(), "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
    let file = format!(
        "allow = [\"127.0.0.1\"]\n[[webhook]]\nid = \"ops\"\nurl = \"{url}\"\nsecret = \"{secret}\"\nevents = [\"rollout.failed\"]\n"
    );
    std::fs::write(dir.path().join("webhooks.toml"), file).unwrap();
    let node = started(dir.path(), free_port()).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(2), "").await.unwrap();
    let gate = types::Gate { max_failures: Some(3), min_sample: 10, ..Default::default() };
    clients.apply(vec![gated_policy("r1", gate)], "").await.unwrap();
    status(&node, |_| true).await;
    clients.publish("r1").await;
    for (device, kind) in
        [("d1", Failed), ("d2", Failed), ("d2", Succeeded), ("d3", RolledBackLocally), ("d4", RolledBackLocally)]
    {
        let event = InstallEvent {
            event_id: format!("{device}-{kind:?}"),
            product: "os".to_owned(),
            device: device.to_owned(),
            release: Some("r1".to_owned()),
            kind: kind.into(),
            ..InstallEvent::default()
        };
        clients.record(vec![event]).await.unwrap();
    }
    let failed: serde_json::Value = serde_json::from_str(&receiver.received(1).await[0].1).unwrap();
    assert_eq!(failed["data"]["last_failure"]["device"], "d1", "{failed}");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_slice_is_a_failed_rollout() {
    let (receiver, url) = Receiver::listen(0).await;
    let (dir, secret) = (tempfile::tempdir().unwrap(), "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
    let file =
        format!("allow = ['127.0.0.1']\n[[webhook]]\nid = 'a'\nurl = '{url}'\nsecret = '{secret}'\nevents = ['rollout.failed']");
    std::fs::write(dir.path().join("webhooks.toml"), file).unwrap();
    let node = started(dir.path(), free_port()).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(2), "").await.unwrap();
    let gate = types::Gate { tolerate_ppm: Some(10_000), stop_ppm: Some(100_000), bake_ms: 3_600_000, ..Default::default() };
    let device = |number: u32| {
        let attributes = [("model".to_owned(), if number < 35 { "akita" } else { "husky" }.to_owned())].into();
        let state = types::DeviceState::Active.into();
        types::document::Spec::Device(types::Device {
            key: format!("d{number}"),
            product: "os".to_owned(),
            attributes,
            state,
            ..Default::default()
        })
    };
    clients.apply((0..40).map(device).chain([gated_policy("r1", gate)]).collect(), "").await.unwrap();
    status(&node, |_| true).await;
    clients.publish("r1").await;
    let event = |number: u32| InstallEvent {
        event_id: format!("e{number}"),
        product: "os".to_owned(),
        device: format!("d{number}"),
        release: Some("r1".to_owned()),
        kind: if number < 35 { InstallEventKind::Succeeded } else { InstallEventKind::RolledBackLocally }.into(),
        ..InstallEvent::default()
    };
    clients.record((0..40).map(event).collect()).await.unwrap();
    let failed: serde_json::Value = serde_json::from_str(&receiver.received(1).await[0].1).unwrap();
    let text = failed["data"]["text"].as_str().unwrap();
    assert!(text.contains("for one slice only") && text.contains("5 of 5 devices with model husky failed"), "{failed}");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_outside_the_allow_list_are_blocked() {
    let (receiver, url) = Receiver::listen(0).await;
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    let file = format!("[[webhook]]\nid = \"ops\"\nurl = \"{url}\"\nsecret = \"{secret}\"\n");
    std::fs::write(dir.path().join("webhooks.toml"), file).unwrap();
    let node = started(dir.path(), port).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(2), "").await.unwrap();
    status(&node, |_| true).await;
    clients.publish("r1").await;
    let (_, WebhookState { error, .. }) = status(&node, |state| !state.error.is_empty()).await;
    assert!(error.ends_with("127.0.0.1 is not an allowed address"), "{error}");
    assert!(receiver.received.lock().unwrap().is_empty());
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_head_is_sent() {
    let ((receiver, url), dir, port) = (Receiver::listen(0).await, tempfile::tempdir().unwrap(), free_port());
    std::fs::write(dir.path().join("webhooks.toml"), "").unwrap();
    let node = started(dir.path(), port).await;
    Clients::to(&node).await.apply(product(1), "").await.unwrap();
    node.shutdown().await;
    let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    let file =
        format!("allow = ['127.0.0.1']\n[[webhook]]\nid = 'a'\nurl = '{url}'\nsecret = '{secret}'\nevents = ['audit.head']");
    std::fs::write(dir.path().join("webhooks.toml"), file).unwrap();
    let node = started(dir.path(), port).await;
    let message: serde_json::Value = receiver.received(1).await[0].1.parse().unwrap();
    assert_eq!(message["data"]["head"], node.services().replica.snapshots.load().state.audit().to_string());
    node.shutdown().await;
}
