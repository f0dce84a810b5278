//! The agent as a product. Its releases are scripts that run the real binary, or fail to.

use rustix::process::{Pid, Signal, kill_process};

use super::supervision::{RUN, signal, terminate};
use super::*;

impl Device {
    /// Starts a launcher whose agent runs v1 of the service.
    async fn launch(&self) -> tokio::process::Child {
        let file = self.temp.path().join("agent.toml");
        std::fs::write(&file, "health_within = \"8s\"\ngrace = \"2s\"").unwrap();
        let launcher = self.spawn(&[&RUN[..], &["--self-update", file.to_str().unwrap()]].concat());
        self.until("the service runs", |device| device.runs().is_some() && device.dir().is_locked()).await;
        launcher
    }

    /// Offers v1 of the service, and a release of the agent. `$AGENT` is the real binary.
    fn offers_agent(&self, version: &str, script: &str) {
        let service = self.upstream.offer("1", self.payload().as_bytes());
        let content = format!("#!/bin/sh\n# {version}\nAGENT={}\n{script}\n", env!("CARGO_BIN_EXE_tidegate-agent"));
        let agent = self.upstream.offer(version, content.as_bytes());
        self.upstream.responds(move |check| if check["product"] == "agent" { agent.clone() } else { service.clone() });
    }

    /// The version of the agent that runs and holds the lock.
    fn agent_version(&self) -> Option<String> {
        let environment = std::fs::read_to_string(format!("/proc/{}/environ", self.dir().lock_holder()?)).ok()?;
        environment.split('\0').find_map(|variable| variable.strip_prefix("TIDEGATE_VERSION=")).map(str::to_owned)
    }

    async fn until_agent(&self, event: &str, version: &str) {
        self.until(event, |device| device.has_reported(event) && device.agent_version().as_deref() == Some(version)).await;
    }
}

const WORKS: &str = "exec $AGENT \"$@\"";

async fn launched() -> (Device, tokio::process::Child) {
    let device = Device::service().await;
    let service = device.upstream.offer("1", device.payload().as_bytes());
    device.upstream.responds(move |check| if check["product"] == "agent" { nothing("UP_TO_DATE") } else { service.clone() });
    let launcher = device.launch().await;
    (device, launcher)
}

#[tokio::test]
async fn the_agent_is_replaced_while_its_service_keeps_running() {
    let (device, mut launcher) = launched().await;
    device.offers_agent("10", WORKS);
    device.until_agent("succeeded 10", "10").await;

    let agent = device.dir().lock_holder();
    launcher.kill().await.unwrap();
    let mut launcher = device.launch().await;
    device.until("the next launcher runs", |device| device.dir().launcher().is_locked()).await;
    device.until_checked().await;
    assert_eq!(device.dir().lock_holder(), agent, "it adopts the agent");

    signal(&launcher, Signal::USR2);
    assert!(launcher.wait().await.unwrap().success());
    let launcher = device.launch().await;
    assert_eq!((device.agent_version().as_deref(), device.log().len()), (Some("10"), 1));

    // A stop reaches the service even while the agent is down.
    kill_process(Pid::from_raw(device.dir().lock_holder().unwrap()).unwrap(), Signal::KILL).unwrap();
    terminate(launcher).await;
    assert_eq!(device.log(), ["start 1", "end 1"]);
}

#[tokio::test]
async fn an_agent_that_crashes_or_is_killed_falls_back() {
    let (device, launcher) = launched().await;
    for (version, script) in [("11", "exit 2"), ("12", "kill -KILL $$")] {
        device.offers_agent(version, script);
        device.until_agent(&format!("rolled_back_locally {version} CRASHED"), env!("CARGO_PKG_VERSION")).await;
    }
    assert_eq!(device.log(), ["start 1"]);
    terminate(launcher).await;
}

#[tokio::test]
async fn an_agent_that_cannot_check_in_falls_back_to_the_previous_release() {
    let (device, launcher) = launched().await;
    device.offers_agent("10", WORKS);
    device.until_agent("succeeded 10", "10").await;
    let offline = format!("exec $AGENT \"$@\" --upstream {}", device.settings.upstreams[0]);
    // The arguments begin with `--dir DIR --upstream URL`.
    device.offers_agent("13", &format!("shift 4; {offline}"));
    device.until_agent("rolled_back_locally 13 UNHEALTHY", "10").await;
    assert_eq!(device.log(), ["start 1"]);
    terminate(launcher).await;
}
