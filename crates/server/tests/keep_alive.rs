//! The event log records the time while a gated rollout is idle, so that a restart can tell that from an outage.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use tidegate_events::limits::KEEP_ALIVE_IDLE_MIN;
use tidegate_platform::{BootTime, Clock, Platform, SystemClock};
use tidegate_proto::types::v1 as types;
use tidegate_server::Node;

use crate::nodes::{Clients, config, free_port, gated_policy, product, ready, until};

/// The system clock, which a test can set forward.
struct ForwardClock {
    system: SystemClock,
    ahead_ms: AtomicI64,
}

impl Clock for ForwardClock {
    fn boot(&self) -> BootTime {
        self.system.boot()
    }

    fn wall_ms(&self) -> i64 {
        self.system.wall_ms() + self.ahead_ms.load(Ordering::Relaxed)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_time_follows_the_clock_while_a_gated_rollout_gets_no_reports() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let clock = Arc::new(ForwardClock { system: SystemClock::new(), ahead_ms: AtomicI64::new(0) });
    let config = config(1, dir.path(), port, &[("cluster.bootstrap", format!("127.0.0.1:{port}").as_str())]);
    let node = Node::start(config, Platform { clock: clock.clone(), ..Platform::system() }).await.unwrap();
    ready(&node).await;
    let clients = Clients::to(&node).await;
    let gate = types::Gate { bake_ms: 3_600_000, min_sample: 100, ..types::Gate::default() };
    clients.apply([product(2), vec![gated_policy("r1", gate)]].concat(), "").await.unwrap();
    clients.publish("r1").await;

    for _ in 0..2 {
        clock.ahead_ms.fetch_add(KEEP_ALIVE_IDLE_MIN.as_millis().try_into().unwrap(), Ordering::Relaxed);
        let now_ms = clock.wall_ms();
        until("an entry with the new time", || node.services().events.records.log_time().as_millis() >= now_ms).await;
    }
    node.shutdown().await;
}
