//! A node offers a gated rollout only while a failure report would stop it.

use std::sync::{Arc, Mutex};

use tidegate_events::MonitoringGap;
use tidegate_platform::spawn::Task;
use tidegate_platform::{Platform, Spawner, TokioSpawner};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_server::Node;

use crate::events::{Cluster, events};
use crate::nodes::{Clients, gated_policy, product, until};

type Work = Box<dyn FnOnce() + Send>;

/// Holds back the blocking work of one name.
#[derive(Default)]
pub struct Stall(Mutex<(&'static str, Vec<Work>)>);

impl Stall {
    pub fn hold(&self, name: &'static str) {
        self.0.lock().unwrap().0 = name;
    }

    pub fn resume(&self) {
        let (name, held) = std::mem::take(&mut *self.0.lock().unwrap());
        held.into_iter().for_each(|work| TokioSpawner.spawn_blocking(name, work));
    }
}

impl Spawner for Stall {
    fn spawn(&self, name: &'static str, task: Task) {
        TokioSpawner.spawn(name, task);
    }

    fn spawn_blocking(&self, name: &'static str, work: Work) {
        let mut held = self.0.lock().unwrap();
        if held.0 == name { held.1.push(work) } else { TokioSpawner.spawn_blocking(name, work) }
    }
}

async fn with_gated_rollout() -> Cluster {
    let cluster = Cluster::start().await;
    let clients = cluster.clients(0).await;
    let gate = types::Gate { bake_ms: 3_600_000, ..types::Gate::default() };
    clients.apply([product(2), vec![gated_policy("r1", gate)]].concat(), "").await.unwrap();
    clients.publish("r1").await;
    clients.record(events(0..1)).await.unwrap();
    cluster.evidence(1).await;
    cluster
}

async fn expect(node: &Node, gap: Option<MonitoringGap>) {
    until(&format!("the gap {gap:?}"), || node.services().events.monitoring_gap() == gap).await;
    assert_eq!(Clients::to(node).await.check("r0").await.eligible, gap.is_none());
    let mut request = admin::ListRolloutsRequest::default();
    request.set_consistency(admin::Consistency::Local);
    let mut client = admin::status_service_client::StatusServiceClient::new(Clients::to(node).await.channel);
    let status = client.list_rollouts(request).await.unwrap().into_inner().rollouts.remove(0);
    assert_eq!((status.offered, status.cause == "REPORTS_UNAVAILABLE"), (gap.is_none(), gap.is_some()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loading_node_withholds_at_once_and_a_stuck_controller_makes_all_nodes_withhold() {
    let (mut cluster, stall) = (with_gated_rollout().await, Arc::new(Stall::default()));
    cluster.stop(2).await;
    stall.hold("fleet state reset");
    cluster.start_on(2, Platform { spawner: stall.clone(), ..Platform::system() }).await;
    assert_eq!(cluster.node(2).services().events.monitoring_age(), None);
    expect(cluster.node(2), Some(MonitoringGap::NotRecorded)).await;
    expect(cluster.node(0), None).await;
    stall.resume();
    expect(cluster.node(2), None).await;

    stall.hold("controller pass");
    cluster.clients(0).await.cluster().transfer_leader(admin::TransferLeaderRequest { to: Some(3) }).await.unwrap();
    for number in 0..3 {
        expect(cluster.node(number), Some(MonitoringGap::NotJudged)).await;
    }
    stall.resume();
    for number in 0..3 {
        expect(cluster.node(number), None).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proofs_need_no_write_and_survive_a_rolling_restart() {
    let mut cluster = with_gated_rollout().await;
    let services = cluster.node(0).services();
    let written = || services.events.log.status().last_index + services.replica.consensus.status().last_index;
    let (mut before, mut renewals) = ((written(), None), 0);
    until("four renewals without a write", || {
        let now = (written(), services.events.monitoring_age());
        renewals = if now.0 == before.0 { renewals + u32::from(now.1 < before.1) } else { 0 };
        before = now;
        renewals == 4
    })
    .await;
    for restarted in 0..3 {
        cluster.stop(restarted).await;
        cluster.start_all().await;
        let gap = |number: usize| cluster.node(number % 3).services().events.monitoring_gap();
        until("the first proof", || {
            assert_eq!([gap(restarted + 1), gap(restarted + 2)], [None, None]);
            gap(restarted).is_none()
        })
        .await;
    }
}
