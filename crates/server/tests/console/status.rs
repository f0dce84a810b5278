//! Every node and the console give the same status.

use tidegate_proto::admin::v1::status_service_client::StatusServiceClient;
use tidegate_proto::admin::v1::{ListRolloutsRequest, ListRolloutsResponse};
use tidegate_proto::types::v1 as types;
use tonic::Code;

use super::{apply, check_in, start};
use crate::nodes::{Clients, DEADLINE, gated_policy};

async fn list(clients: &Clients, edit: impl FnOnce(&mut ListRolloutsRequest)) -> Result<ListRolloutsResponse, Code> {
    let mut request = ListRolloutsRequest::default();
    edit(&mut request);
    let response = StatusServiceClient::new(clients.channel.clone()).list_rollouts(request).await;
    response.map(tonic::Response::into_inner).map_err(|status| status.code())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_rollout_is_blocked_everywhere() {
    let (cluster, mut browser) = start(3, &[]).await;
    let gate = types::Gate { max_failures: Some(1), min_sample: 2, ..Default::default() };
    check_in(&cluster, "d1", "a").await;
    cluster.clients[0].apply(vec![gated_policy("r1", gate)], "").await.unwrap();
    cluster.clients[0].publish("r1").await;
    apply(&mut browser, "{kind: hold, id: audit, product: os, hold: freeze, scope: {product: os}}").await;
    browser.get("/rollouts/r1").await.expect(200, &["Frozen", "Not offered, because of freeze audit."]);
    for clients in &cluster.clients {
        let counted = async { while list(clients, |_| ()).await.unwrap().rollouts[0].targets != Some(1) {} };
        tokio::time::timeout(DEADLINE, counted).await.expect("the leader's counters reach every node");
        let rollout = list(clients, |request| request.release = Some("r1".into())).await.unwrap().rollouts.remove(0);
        assert_eq!((&*rollout.state, &*rollout.cause, rollout.offered), ("BLOCKED", "FROZEN", false));
        assert_eq!((&*rollout.command, rollout.detail.is_some()), ("tidegate delete hold audit", true));
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollouts_are_filtered_and_paged() {
    let (cluster, _) = start(1, &[]).await;
    let (clients, mut token) = (&cluster.clients[0], String::new());
    assert_eq!(list(clients, |_| ()).await.unwrap().rollouts, []);
    for expected in ["COMPLETED", "DRAFT"] {
        let page =
            list(clients, |request| (request.all, request.page_size, request.page_token) = (true, 1, token)).await.unwrap();
        assert_eq!(page.rollouts.iter().map(|rollout| &rollout.state).collect::<Vec<_>>(), [expected]);
        token = page.next_page_token;
    }
    assert_eq!(token, "");
    assert_eq!(
        list(clients, |request| (request.all, request.product) = (true, Some("other".into()))).await.unwrap().rollouts,
        []
    );
    assert_eq!(list(clients, |request| request.release = Some("r9".into())).await, Err(Code::NotFound));
    assert_eq!(list(clients, |request| request.page_token = "?".into()).await, Err(Code::InvalidArgument));
    cluster.stop().await;
}
