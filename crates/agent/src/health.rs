//! Health probes of a new version.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use tidegate_platform::{Backoff, Network};

use crate::limits::PROBE_TIMEOUT;
use crate::machine::ExitStatus;
use crate::process::{ChildSpec, Running};
use crate::settings::Health;

/// Delay between failed probes. It grows slowly, so that a slow starter is noticed before its deadline.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(30)).with_growth(50);

/// Probes until the version is healthy. The caller applies the timeout.
pub async fn wait_healthy(
    health: Health,
    is_service: bool,
    environment: Vec<(&'static str, OsString)>,
    marker: String,
    network: Arc<dyn Network>,
) {
    let mut backoff = BACKOFF;
    loop {
        let works = match &health {
            Health::Command(command) => succeeds(&ChildSpec::shell(command, environment.clone(), &marker)).await,
            Health::Port(port) => {
                let authority = format!("127.0.0.1:{port}");
                matches!(tokio::time::timeout(PROBE_TIMEOUT, network.connect(&authority)).await, Ok(Ok(_)))
            }
            Health::Alive(time) if is_service => {
                tokio::time::sleep(*time).await;
                true
            }
            Health::Alive(_) => std::future::pending().await,
        };
        if works {
            return;
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

async fn succeeds(start: &ChildSpec) -> bool {
    let Ok(mut running) = Running::start(start).await else { return false };
    match tokio::time::timeout(PROBE_TIMEOUT, running.exited()).await {
        Ok(exit) => exit.status == ExitStatus::Code(0),
        Err(_) => {
            running.kill_group();
            false
        }
    }
}
