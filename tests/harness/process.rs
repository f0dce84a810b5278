//! One node as a real process, with its configuration file and its log.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::{binary, wait};

/// Addresses of a node.
#[derive(Clone, Debug)]
pub struct Addresses {
    /// Device listener.
    pub device: String,
    /// Admin listener.
    pub admin: String,
    /// Status listener.
    pub status: String,
    /// Peer listener, behind its proxy.
    pub peer: String,
    /// The advertised address: that of the proxy.
    pub peer_proxy: String,
}

/// The binary that a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    /// The product.
    Product,
    /// A deliberately broken build whose freshness never expires.
    NeverExpires,
    /// The product with fault injection, such as [`Process::set_clock`] and [`Process::set_disk_stalled`].
    Commanded,
    /// A build that supports the next cluster version.
    Later,
    /// A build with this deliberate bug. It also accepts the commands of [`Build::Commanded`].
    Broken(&'static str),
    /// Another build of the product, such as the released one.
    Other(&'static Path),
}

impl Build {
    /// The command line that starts this build through `launcher`.
    fn command(self, launcher: &[String], config: &Path) -> Command {
        let more: &[&str] = match self {
            Self::Product | Self::Other(_) => {
                let mut command = launched(launcher, self.product_binary());
                command.args(["serve", "--stop-with-stdin", "--config"]).arg(config);
                return command;
            }
            Self::NeverExpires => &["--sabotage", "never-expires"],
            Self::Commanded => &[],
            Self::Later => &["--supports", "next"],
            Self::Broken(how) => &["--sabotage", how],
        };
        let mut command = launched(launcher, binary::altered());
        command.arg(config).args(more);
        command
    }

    /// The `tidegate` binary that belongs to this build.
    pub(crate) fn product_binary(self) -> &'static Path {
        if let Self::Other(path) = self { path } else { binary::path() }
    }

    /// Released builds refuse settings that they do not know.
    fn has_setting(self, key: &str) -> bool {
        let Self::Other(path) = self else { return true };
        let help = Command::new(path).args(["serve", "--help"]).output().expect("the binary starts");
        String::from_utf8_lossy(&help.stdout).contains(&format!("--{} ", key.replace('.', "-")))
    }

    fn takes_commands(self) -> bool {
        !matches!(self, Self::Product | Self::Other(_))
    }
}

/// A command that runs `executable` through a wrapper, which must exec it so that the pid stays the same.
pub(crate) fn launched(launcher: &[String], executable: &Path) -> Command {
    let Some((first, rest)) = launcher.split_first() else { return Command::new(executable) };
    let mut command = Command::new(first);
    command.args(rest).arg(executable);
    command
}

/// A node's process.
pub struct Process {
    /// Node id.
    pub id: u64,
    /// Its listen addresses.
    pub addresses: Addresses,
    folder: PathBuf,
    build: Build,
    launcher: Vec<String>,
    child: Option<Child>,
}

impl Process {
    /// Writes the configuration without starting the node. `extra` is appended to the file, and may set `cluster.name`.
    /// New products are public, unless it sets `products.public`.
    pub fn new(folder: &Path, id: u64, addresses: Addresses, bootstrap: &[String], extra: &str, build: Build) -> Self {
        let folder = folder.join(format!("node-{id}"));
        std::fs::create_dir_all(&folder).expect("the test's folder can be written");
        let list: Vec<String> = bootstrap.iter().map(|address| format!("{address:?}")).collect();
        let name = if extra.contains("cluster.name") { "" } else { "cluster.name = \"test\"\n" };
        let is_public = !extra.contains("products.public") && build.has_setting("products.public");
        let public = if is_public { "products.public = true\n" } else { "" };
        let text = format!(
            "node.id = {id}\nnode.data_dir = {data:?}\n{name}{public}cluster.bootstrap = [{list}]\n\
             listen.device = {device:?}\nlisten.admin = {admin:?}\nlisten.status = {status:?}\n\
             listen.peer = {peer:?}\nadvertise.peer = {proxy:?}\n{extra}\n",
            data = folder.join("data"),
            list = list.join(", "),
            device = addresses.device,
            admin = addresses.admin,
            status = addresses.status,
            peer = addresses.peer,
            proxy = addresses.peer_proxy,
        );
        std::fs::write(folder.join("node.toml"), text).expect("the test's folder can be written");
        Self { id, addresses, folder, build, launcher: Vec::new(), child: None }
    }

    /// Starts the process; its output goes to `log.txt` in its folder. Returns the process id.
    pub fn start(&mut self) -> u32 {
        assert!(self.child.is_none(), "node {} is already running", self.id);
        let log = File::options().create(true).append(true).open(self.log()).expect("the test's folder can be written");
        let child = self
            .build
            .command(&self.launcher, &self.folder.join("node.toml"))
            .stdin(Stdio::piped())
            .stdout(log.try_clone().expect("a file handle can be shared"))
            .stderr(log)
            .spawn()
            .expect("the binary starts");
        let pid = child.id();
        self.child = Some(child);
        pid
    }

    /// Process id, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Kills it with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().ok();
            child.wait().ok();
        }
    }

    /// Its exit code if it has exited; `Some(None)` if a signal killed it.
    pub fn has_ended(&mut self) -> Option<Option<i32>> {
        let status = self.child.as_mut()?.try_wait().expect("the process is ours")?;
        self.child = None;
        Some(status.code())
    }

    /// Stops it gracefully and returns its exit code.
    pub fn stop(&mut self) -> Option<i32> {
        let mut child = self.child.take()?;
        drop(child.stdin.take());
        child.wait().ok()?.code()
    }

    /// Sets a wrapper command for the next start, such as `env` or `nsenter`. It must exec the binary.
    pub fn set_launcher(&mut self, launcher: Vec<String>) {
        self.launcher = launcher;
    }

    /// The build that it runs, or ran last.
    pub fn build(&self) -> Build {
        self.build
    }

    /// Whether it accepts fault injection commands.
    pub fn takes_commands(&self) -> bool {
        self.build.takes_commands()
    }

    /// Sets the build for the next start.
    pub fn set_build(&mut self, build: Build) {
        self.build = build;
    }

    /// Sets the wall clock of a [`Build::Commanded`] node, in milliseconds ahead of the machine's.
    pub fn set_clock(&mut self, ahead_ms: i64) {
        self.command(&format!("clock {ahead_ms}"));
    }

    /// Sets the clock drift of a [`Build::Commanded`] node, in parts per million.
    pub fn set_clock_drift(&mut self, ppm: i64) {
        self.command(&format!("drift {ppm}"));
    }

    /// Delays every fsync of a [`Build::Commanded`] node.
    pub fn slow_disk(&mut self, by: Duration) {
        self.command(&format!("disk slow {}", by.as_millis()));
    }

    /// Fails every fsync of a [`Build::Commanded`] node.
    pub fn fail_disk(&mut self) {
        self.command("disk fail");
    }

    /// Makes all disk writes of a [`Build::Commanded`] node hang, or resumes them.
    pub fn set_disk_stalled(&mut self, is_stalled: bool) {
        self.command(if is_stalled { "disk stall" } else { "disk go" });
    }

    fn command(&mut self, line: &str) {
        assert!(self.build.takes_commands(), "this build has no fault injection");
        let stdin = self.child.as_mut().and_then(|child| child.stdin.as_mut()).expect("the node runs");
        // The node may have just exited.
        writeln!(stdin, "{line}").and_then(|()| stdin.flush()).ok();
    }

    /// Limits the size of every file that this running node writes, as `ulimit -f` does; no limit for `None`.
    pub fn limit_file_size(&self, bytes: Option<u64>) {
        use rustix::process::{Resource, Rlimit, prlimit};
        // Keep the hard limit: an ordinary user could not raise it again.
        let limit = Rlimit { current: bytes, maximum: None };
        prlimit(Some(self.raw_pid()), Resource::Fsize, limit).expect("the process is ours");
    }

    /// Waits until it exits and returns its exit code; `None` if a signal killed it.
    pub async fn ended(&mut self, timeout: Duration) -> Option<i32> {
        let child = self.child.as_mut().expect("a node that runs can end");
        let mut poll = || child.try_wait().expect("the process is ours");
        let status = wait::until(&format!("node {} has ended", self.id), timeout, || std::future::ready(poll())).await;
        self.child = None;
        status.code()
    }

    /// Sends a signal such as `STOP` or `CONT`.
    pub fn signal(&self, signal: rustix::process::Signal) {
        rustix::process::kill_process(self.raw_pid(), signal).expect("the process is ours");
    }

    fn raw_pid(&self) -> rustix::process::Pid {
        let pid = self.pid().expect("the node runs");
        rustix::process::Pid::from_raw(i32::try_from(pid).expect("process ids are small")).expect("not zero")
    }

    /// Whether all threads are stopped. SIGSTOP takes a moment to reach them.
    pub fn is_stopped(&self) -> bool {
        let pid = self.pid().expect("a stopped node is there");
        let Ok(threads) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return false };
        threads.flatten().all(|thread| {
            let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('T'))
        })
    }

    /// Its data directory.
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Its log so far.
    pub fn logged(&self) -> String {
        std::fs::read_to_string(self.log()).unwrap_or_default()
    }

    /// Its log file.
    pub fn log(&self) -> PathBuf {
        self.folder.join("log.txt")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let text = std::fs::read_to_string(self.log()).unwrap_or_default();
            let tail: Vec<&str> = text.lines().rev().take(25).collect();
            eprintln!("--- tail of the log of node {} ---", self.id);
            tail.into_iter().rev().for_each(|line| eprintln!("{line}"));
        }
    }
}
