//! Runs one health probe.

use std::ffi::OsString;
use std::time::Duration;

use tidegate_platform::Platform;

use crate::machine::ExitStatus;
use crate::process::{ChildSpec, Owner, Running, User};
use crate::settings::Health;

/// Probes once. The error says why it failed.
pub async fn probe(
    health: Health,
    timeout: Duration,
    environment: Vec<(String, OsString)>,
    user: Option<User>,
    owner: Owner,
    platform: Platform,
) -> Result<(), String> {
    let network = &platform.network;
    let attempt = async {
        match &health {
            Health::Command(command) => {
                let spec = ChildSpec { is_quiet: true, user, ..ChildSpec::shell(command, environment, &owner) };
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
            Health::CheckIn(file) if platform.vfs.exists(file).unwrap_or(false) => Ok(()),
            Health::CheckIn(_) => Err("the agent has not checked in with an upstream".to_owned()),
            Health::None => Ok(()),
        }
    };
    tokio::time::timeout(timeout, attempt).await.unwrap_or_else(|_| Err(format!("no result within {timeout:?}")))
}
