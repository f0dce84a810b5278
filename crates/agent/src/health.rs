//! Runs one health probe.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use tidegate_platform::Network;

use crate::machine::ExitStatus;
use crate::process::{ChildSpec, Owner, Running};
use crate::settings::Health;

/// Probes once. The error says why it failed.
pub async fn probe(
    health: Health,
    timeout: Duration,
    environment: Vec<(&'static str, OsString)>,
    owner: Owner,
    network: Arc<dyn Network>,
) -> Result<(), String> {
    let attempt = async {
        match &health {
            Health::Command(command) => {
                let spec = ChildSpec { is_quiet: true, ..ChildSpec::shell(command, environment, &owner) };
                let exit = Running::start(&spec).await.map_err(|exit| exit.message())?.exited().await;
                if exit.status == ExitStatus::Code(0) { Ok(()) } else { Err(exit.message()) }
            }
            // A server may listen on only one of the two loopback addresses.
            Health::Port(port) => match network.connect(&format!("127.0.0.1:{port}")).await {
                Ok(_) => Ok(()),
                Err(error) => {
                    network.connect(&format!("[::1]:{port}")).await.map(drop).map_err(|_| format!("port {port}: {error}"))
                }
            },
            Health::None => Ok(()),
        }
    };
    tokio::time::timeout(timeout, attempt).await.unwrap_or_else(|_| Err(format!("no result within {timeout:?}")))
}
