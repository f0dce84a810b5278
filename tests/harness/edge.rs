//! An edge as a real process.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use crate::http::Device;
use crate::ports::free_address;
use crate::process::launched;
use crate::{binary, wait};

/// Most restarts until an edge picks a given one of three upstreams at random. They all miss once in ten million runs.
const ATTACH_MAX: usize = 40;

/// An edge process, killed on drop.
pub struct Edge {
    /// The `node` field of its responses.
    pub name: String,
    /// Device listener.
    pub device: String,
    /// Admin listener.
    pub admin: String,
    /// Status listener.
    pub status: String,
    upstream: String,
    products: Vec<String>,
    more: Vec<String>,
    launcher: Vec<String>,
    broken: Option<&'static str>,
    folder: PathBuf,
    child: Option<Child>,
}

impl Edge {
    /// Starts an edge for these upstreams (`URL[,URL...]`), with its data in a subdirectory of `folder`.
    pub fn start(folder: &Path, name: &str, upstream: &str, products: &[&str]) -> Self {
        Self::start_with(folder, name, upstream, products, &[])
    }

    /// Like [`Self::start`], with extra arguments.
    pub fn start_with(folder: &Path, name: &str, upstream: &str, products: &[&str], more: &[&str]) -> Self {
        let listen = [(); 3].map(|()| free_address().to_string());
        let mut edge = Self::prepare(folder, name, listen, upstream, more);
        edge.products = products.iter().map(|&product| product.to_owned()).collect();
        edge.run();
        edge
    }

    /// Configures an edge with these device, admin and status addresses and extra arguments, without starting it.
    pub fn prepare(folder: &Path, name: &str, [device, admin, status]: [String; 3], upstream: &str, more: &[&str]) -> Self {
        let edge = Self {
            name: name.to_owned(),
            device,
            admin,
            status,
            upstream: upstream.to_owned(),
            products: Vec::new(),
            more: more.iter().map(|&argument| argument.to_owned()).collect(),
            launcher: Vec::new(),
            broken: None,
            folder: folder.join(name),
            child: None,
        };
        std::fs::create_dir_all(&edge.folder).expect("the test's folder can be written");
        edge
    }

    /// Starts or restarts it with its existing data directory.
    pub fn run(&mut self) {
        assert!(self.child.is_none(), "edge {} is already running", self.name);
        let log = File::options().create(true).append(true).open(self.log()).expect("the test's folder can be written");
        let mut command = launched(&self.launcher, if self.broken.is_some() { binary::altered() } else { binary::path() });
        command.arg("edge");
        match self.broken {
            Some(how) => command.args(["--sabotage", how]),
            None => command.arg("--stop-with-stdin"),
        };
        command.args(["--name", &self.name, "--upstream", &self.upstream]);
        command
            .args(["--listen-device", &self.device, "--listen-admin", &self.admin, "--listen-status", &self.status, "--data-dir"])
            .arg(self.folder.join("data"));
        if !self.products.is_empty() {
            command.args(["--product", &self.products.join(",")]);
        }
        command.args(&self.more);
        let errors = log.try_clone().expect("a file handle can be shared");
        let child = command.stdin(Stdio::piped()).stdout(log).stderr(errors).spawn().expect("the binary starts");
        self.child = Some(child);
    }

    /// Kills it with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().ok();
            child.wait().ok();
        }
    }

    /// Stops it gracefully and returns its exit code.
    pub fn stop(&mut self) -> Option<i32> {
        let mut child = self.child.take()?;
        drop(child.stdin.take());
        child.wait().ok()?.code()
    }

    /// Process id, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sets a wrapper command for the next start, such as `env` or `nsenter`. It must exec the binary.
    pub fn set_launcher(&mut self, launcher: Vec<String>) {
        self.launcher = launcher;
    }

    /// Runs a build with this deliberate bug from the next start on.
    pub fn set_broken(&mut self, how: &'static str) {
        self.broken = Some(how);
    }

    /// Sets the upstreams for the next start.
    pub fn set_upstream(&mut self, upstream: &str) {
        upstream.clone_into(&mut self.upstream);
    }

    /// Its admin URL, for use as the upstream of another edge.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.admin)
    }

    /// Restarts the edge until it picks this upstream (`host:port`) and follows it.
    pub async fn attach(&mut self, upstream: &str) {
        for _ in 0..ATTACH_MAX {
            self.kill();
            let before = self.logged().len();
            self.run();
            let is_picked = wait::until(&format!("{} follows an upstream", self.name), Duration::from_secs(30), || async {
                let log = self.logged();
                let line = log[before..].lines().find(|line| line.contains("following upstream"))?;
                Some(line.contains(upstream) && !line.contains("not following"))
            })
            .await;
            if is_picked {
                return;
            }
        }
        panic!("{} never picked {upstream}", self.name);
    }

    /// Its log so far.
    pub fn logged(&self) -> String {
        std::fs::read_to_string(self.log()).unwrap_or_default()
    }

    /// Its log file.
    pub fn log(&self) -> PathBuf {
        self.folder.join("log.txt")
    }

    /// Waits until a check returns this reason, and returns the response.
    pub async fn wait_for_reason(&self, request: &serde_json::Value, reason: &str, timeout: Duration) -> serde_json::Value {
        let device = tokio::sync::Mutex::new(Device::new(&self.device));
        wait::until(&format!("{} answers {reason}", self.name), timeout, || async {
            let response = device.lock().await.check(request, Duration::from_secs(1)).await.ok()?;
            (response.body["reason"] == reason).then_some(response.body)
        })
        .await
    }

    /// Waits until it accepts connections, and returns the status of `/readyz`.
    pub async fn readiness(&self) -> u16 {
        let device = tokio::sync::Mutex::new(Device::new(&self.device));
        wait::until(&format!("{} listens", self.name), Duration::from_secs(30), || async {
            device.lock().await.get("/readyz", Duration::from_secs(1)).await.ok().map(|response| response.status.as_u16())
        })
        .await
    }
}

impl Drop for Edge {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let text = std::fs::read_to_string(self.log()).unwrap_or_default();
            let tail: Vec<&str> = text.lines().rev().take(25).collect();
            eprintln!("--- tail of the log of {} ---", self.name);
            tail.into_iter().rev().for_each(|line| eprintln!("{line}"));
        }
    }
}
