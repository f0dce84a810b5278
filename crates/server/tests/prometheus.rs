//! The leader runs a gate's query on a configured endpoint, and acts on the result.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::http::HeaderMap;
use axum::routing::post;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;

use crate::nodes::{Clients, config, free_port, gated_policy, product, ready, start};

async fn wait_for_status(clients: &Clients, text: &str) {
    let mut rollouts = admin::rollout_service_client::RolloutServiceClient::new(clients.channel.clone());
    let request = admin::GetRolloutStatusRequest { release: "r1".to_owned(), ..Default::default() };
    let mut polls = tokio::time::interval(Duration::from_millis(50));
    let found = async {
        while !format!("{:?}", rollouts.get_rollout_status(request.clone()).await).contains(text) {
            polls.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), found).await.expect(text);
}

async fn task_errors(clients: &Clients) -> Vec<String> {
    let mut status = admin::status_service_client::StatusServiceClient::new(clients.channel.clone());
    let response = status.list_task_failures(admin::ListTaskFailuresRequest::default()).await.unwrap();
    response.into_inner().failures.into_iter().map(|failure| failure.error).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_out_of_bounds_pauses_the_rollout_once_its_product_may_use_the_endpoint() {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&requests);
    let respond = move |headers: HeaderMap, body: String| async move {
        received.lock().unwrap().push(format!("{:?} {body}", headers["x-scope-orgid"]));
        r#"{"status":"success","data":{"resultType":"scalar","result":[1,"7"]}}"#
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/prefix", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, Router::new().route("/prefix/api/v1/query", post(respond))).await.unwrap() });

    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let (file, peer) = (dir.path().join("prometheus.toml"), format!("127.0.0.1:{port}"));
    let allow = |product: &str| {
        let text = format!("[[endpoint]]\nname = 'prod'\nurl = '{url}'\nheaders.X-Scope-OrgID = 'a'\nproducts = ['{product}']");
        std::fs::write(&file, text).unwrap();
    };
    allow("other");
    let more = [("cluster.bootstrap", peer.as_str()), ("prometheus.file", file.to_str().unwrap())];
    let node = start(config(1, &dir.path().join("data"), port, &more)).await;
    ready(&node).await;
    let (endpoint, query) = ("prod".to_owned(), "a+{{release}}".to_owned());
    let prometheus = Some(types::PrometheusQuery { endpoint, query, min: None, max: Some("5".to_owned()) });
    let policy = gated_policy("r1", types::Gate { bake_ms: 1_000, prometheus, ..Default::default() });
    let clients = Clients::to(&node).await;
    let warnings = clients.apply([product(2), vec![policy.clone()]].concat(), "").await.unwrap().warnings;
    assert!(warnings.iter().any(|it| it.code == "UNKNOWN_ENDPOINT" && it.message.contains(r#""prod""#)), "{warnings:?}");
    clients.publish("r1").await;

    wait_for_status(&clients, "no such endpoint").await;
    assert!(requests.lock().unwrap().is_empty());
    assert_eq!(task_errors(&clients).await, [r#"prometheus.file has no endpoint "prod" for product os"#]);
    allow("os");
    node.reload_prometheus(Some(&file));
    assert_eq!(task_errors(&clients).await, [""; 0]);
    wait_for_status(&clients, "QUERY_FAILED").await;
    assert!(clients.apply(vec![policy], "").await.unwrap().warnings.iter().all(|it| it.code != "UNKNOWN_ENDPOINT"));
    assert_eq!(requests.lock().unwrap()[..3], [r#""a" query=a%2Br1"#; 3]);
}
