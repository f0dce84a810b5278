//! First use: `tidegate dev` and the commands that it suggests.

use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tidegate_harness::http::Device;
use tidegate_harness::permit::{self, Permit};
use tidegate_harness::{binary, wait};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

/// A running `tidegate dev` with ports of its own.
pub struct Dev {
    child: Child,
    printed: Vec<String>,
    port_offset: u16,
    _permit: Permit,
}

impl Dev {
    /// Starts it in `folder` with extra flags, and waits until it is ready.
    pub async fn start(folder: &Path, flags: &[&str]) -> Self {
        let (permit, port_offset) = (permit::shared().await, next_port_offset());
        // The nodes of an interrupted test run hold their ports for a moment.
        let started = wait::until("the cluster is ready", Duration::from_secs(90), || try_start(folder, port_offset, flags));
        let (child, printed) = tokio::time::timeout(Duration::from_secs(120), started).await.expect("it is ready in time");
        Self { child, printed, port_offset, _permit: permit }
    }

    /// The address of the listener whose default port is `port`.
    pub fn address(&self, port: u16) -> String {
        format!("127.0.0.1:{}", port + self.port_offset)
    }

    /// Stops it as Ctrl-C does, and asserts that no node outlives it.
    pub async fn stop(mut self) {
        let pid = self.child.id().and_then(|pid| Pid::from_raw(pid.cast_signed())).expect("it runs");
        kill_process(pid, Signal::INT).expect("the process is ours");
        let status = tokio::time::timeout(Duration::from_secs(30), self.child.wait()).await.expect("it stops in time");
        assert!(status.expect("it was started").success());
        for address in (7_401..=7_403).map(|port| self.address(port)) {
            assert!(tokio::net::TcpStream::connect(&address).await.is_err(), "a node still listens at {address}");
        }
    }
}

/// Offsets lead above the default ports and below those of `ports::free_address`. A node's listeners are 100 ports apart, so
/// twenty clusters fit in each block of 500.
fn next_port_offset() -> u16 {
    static STARTED: AtomicU16 = AtomicU16::new(0);
    let number = STARTED.fetch_add(1, Ordering::Relaxed) % 60;
    3_000 + number / 20 * 500 + number % 20 * 5
}

/// `None` if the process exits before the cluster is ready.
async fn try_start(folder: &Path, port_offset: u16, flags: &[&str]) -> Option<(Child, Vec<String>)> {
    let mut child = Command::new(binary::path())
        .args(["dev", "--port-offset", &port_offset.to_string()])
        .args(flags)
        .current_dir(folder)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("the binary starts");
    let mut lines = BufReader::new(child.stdout.take().expect("its output is piped")).lines();
    let mut printed = Vec::new();
    while let Some(line) = lines.next_line().await.expect("its output is text") {
        let is_last = line.starts_with("Ctrl-C");
        printed.push(line);
        if is_last {
            // Drain the remaining output, so that the process never blocks on the pipe.
            tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
            return Some((child, printed));
        }
    }
    None
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_comes_up_and_its_suggestions_work_as_printed() {
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let dev = Dev::start(folder.path(), &[]).await;
    let printed = &dev.printed;
    assert!(printed.iter().any(|line| line == "ready"), "{printed:#?}");

    let mut answers = Vec::new();
    for node in 1..=3 {
        let mut device = Device::new(dev.address(7_400 + node));
        let request = serde_json::json!({"product": "phone-os", "device": "dev-0007", "release": "stable-2.0.0",
            "attributes": {"model": "akita"}});
        let answer = device.check(&request, Duration::from_secs(5)).await.expect("every node answers");
        assert_eq!(answer.status, 200);
        answers.push((
            answer.body["target_release"].clone(),
            answer.body["config_version"].clone(),
            answer.body["reason"].clone(),
        ));
    }
    assert!(answers.windows(2).all(|pair| pair[0] == pair[1]), "nodes differ: {answers:?}");

    let commands: Vec<&String> = printed.iter().filter(|line| line.starts_with("  ") && !line.starts_with("  #")).collect();
    assert_eq!(commands.len(), 5 + 9, "{printed:#?}");
    for command in commands {
        let command = &if command.ends_with(" demo") { format!("{command} --for 1s") } else { command.clone() };
        let run = Command::new("sh").args(["-c", command]).current_dir(folder.path()).output().await.expect("a shell starts");
        let text = String::from_utf8_lossy(&run.stdout).into_owned() + &String::from_utf8_lossy(&run.stderr);
        assert!(run.status.success() && !text.is_empty() && !text.contains("problem"), "{command}\n{text}");
        eprintln!("$ {}\n{text}", command.trim_start());
    }
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_right_after_ready_prints_no_warning() {
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let dev = Dev::start(folder.path(), &["--agents", "20"]).await;
    let deploy = dev.printed.iter().find(|line| line.ends_with("--version 2.0.0")).expect("it suggests a deployment");
    let mut command = Command::new("sh");
    let run =
        command.args(["-c", &format!("{deploy} --no-wait")]).current_dir(folder.path()).output().await.expect("a shell starts");
    let text = String::from_utf8_lossy(&run.stdout) + String::from_utf8_lossy(&run.stderr);
    assert!(run.status.success() && text.contains("20 of 20 known devices") && !text.contains("warning"), "{text}");
    dev.stop().await;
}

/// A second `tidegate dev` on the same ports fails with a hint and does not affect the first.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_cluster_at_the_same_ports_ends_and_writes_nothing_into_the_first() {
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let dev = Dev::start(folder.path(), &[]).await;
    let endpoint = format!("http://{}", dev.address(7_501));
    let status = || Command::new(binary::path()).args(["--endpoint", &endpoint, "-o", "json", "get", "product"]).output();
    let before = status().await.expect("the binary starts");
    assert!(before.status.success());

    let second = Command::new(binary::path())
        .args(["dev", "--data-dir", "second", "--port-offset", &dev.port_offset.to_string()])
        .current_dir(folder.path())
        .stdin(Stdio::null())
        .output();
    let second = tokio::time::timeout(Duration::from_secs(30), second).await.expect("it ends").expect("the binary starts");
    let stderr = String::from_utf8_lossy(&second.stderr);
    assert_eq!(second.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("PORT_IN_USE") && stderr.contains("--port-offset"), "{stderr}");
    assert!(!folder.path().join("second").exists(), "nothing was begun");
    assert_eq!(status().await.expect("the binary starts"), before);
    dev.stop().await;
}
