//! Health probes of a new version.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use tidegate_platform::Network;

use crate::limits::HEALTH_RUN_MAX;
use crate::machine::Ending;
use crate::process::{Running, Start};
use crate::settings::Health;

/// Delay between failed probes. The cap is low so that a slow starter is noticed before its deadline.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Probes until the version is healthy. The caller applies the timeout.
pub async fn prove(
    health: Health,
    is_service: bool,
    environment: Vec<(&'static str, OsString)>,
    mark: String,
    network: Arc<dyn Network>,
) {
    let mut pause = PAUSE_MIN;
    loop {
        let works = match &health {
            Health::Command(command) => runs_well(&Start::shell(command, environment.clone(), &mark)).await,
            Health::Port(port) => {
                let authority = format!("127.0.0.1:{port}");
                matches!(tokio::time::timeout(HEALTH_RUN_MAX, network.connect(&authority)).await, Ok(Ok(_)))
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
        tokio::time::sleep(pause).await;
        pause = (pause * 3 / 2).min(PAUSE_MAX);
    }
}

async fn runs_well(start: &Start) -> bool {
    let Ok(mut running) = Running::start(start).await else { return false };
    match tokio::time::timeout(HEALTH_RUN_MAX, running.ended()).await {
        Ok(exit) => exit.how == Ending::Code(0),
        Err(_) => {
            running.end_rest();
            false
        }
    }
}
