//! The nodes of a development cluster: one child process each, so that one can be killed and started again.

use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tidegate_http::{Request, Timeouts, Url};
use tidegate_platform::{StdVfs, Vfs as _};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout, timeout_at};

use super::ports::Ports;

/// Bytes at the end of a log that are searched for the exit reason.
const LOG_END_BYTES: u64 = 16 * 1024;

/// One node and its process.
pub struct Node {
    /// Its id, from 1.
    pub id: u16,
    /// Its configuration file.
    pub config: PathBuf,
    /// Its log file.
    pub log: PathBuf,
    /// Process id.
    pub pid: u32,
    child: Child,
    is_reported: bool,
}

impl Node {
    /// Writes the configuration and spawns this binary. The node watches its standard input, so it exits even if `dev` is killed.
    pub fn start(dir: &Path, id: u16, count: u16, ports: Ports) -> anyhow::Result<Self> {
        let home = dir.join(format!("node-{id}"));
        StdVfs.create_dir_all(&home).with_context(|| format!("cannot create {}", home.display()))?;
        let config = home.join("node.toml");
        write_config(&config, &home, id, count, ports)?;
        let log = home.join("log.txt");
        let output =
            File::options().create(true).append(true).open(&log).with_context(|| format!("cannot write {}", log.display()))?;
        StdVfs.make_private(&home, &|name| matches!(name, "node.toml" | "log.txt" | "data"));
        let child = Command::new(std::env::current_exe().context("cannot locate the tidegate binary")?)
            .args(["serve", "--stop-with-stdin", "--tell-start", "--config"])
            .arg(&config)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(output)
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start a node")?;
        let pid = child.id().context("the node exited immediately")?;
        Ok(Self { id, config, log, pid, child, is_reported: false })
    }

    /// Waits for the byte that the node writes once it has bound its ports. Before that, any response comes from another process.
    async fn wait_listening(&mut self, deadline: Instant) -> anyhow::Result<()> {
        let mut stdout = self.child.stdout.take().expect("it is piped, and read only here");
        match timeout_at(deadline, stdout.read_u8()).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => {
                // The pipe closed because the process is exiting.
                let status = timeout_at(deadline, self.child.wait()).await.context("timed out waiting for a node to exit")??;
                bail!(self.exit_message(status))
            }
            Err(_) => bail!("node {} did not start listening in time; see {}", self.id, self.log.display()),
        }
    }

    /// The exit status, with the last error in the log.
    fn exit_message(&self, status: std::process::ExitStatus) -> String {
        let reason = last_error(&self.log).map_or_else(String::new, |reason| format!(": {reason}"));
        format!("node {} stopped with {status}{reason}; see {}", self.id, self.log.display())
    }

    /// `None` while the node runs.
    pub fn exit_status(&mut self) -> Option<std::process::ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Like [`Self::exit_status`], but returns the status only once.
    pub fn take_exit_status(&mut self) -> Option<std::process::ExitStatus> {
        if self.is_reported {
            return None;
        }
        let status = self.exit_status();
        self.is_reported = status.is_some();
        status
    }

    /// Requests a graceful shutdown by closing standard input, and kills the node if it overruns its drain time.
    pub async fn stop(mut self) {
        drop(self.child.stdin.take());
        if timeout(Duration::from_secs(12), self.child.wait()).await.is_err() {
            // Acknowledged writes are durable, so killing is safe.
            self.child.kill().await.ok();
        }
    }
}

fn write_config(path: &Path, home: &Path, id: u16, count: u16, ports: Ports) -> anyhow::Result<()> {
    let home = fs::canonicalize(home).with_context(|| format!("cannot resolve {}", home.display()))?;
    let peers: Vec<String> = (1..=count).map(|n| format!("{:?}", ports.peer(n))).collect();
    let text = format!(
        "# Written by `tidegate dev`.\nnode.id = {id}\nnode.data_dir = {data:?}\ncluster.name = \"dev\"\n\
         cluster.bootstrap = [{peers}]\nlisten.device = \"{device}\"\nlisten.admin = \"{admin}\"\nlisten.peer = \"{peer}\"\n\
         listen.status = \"{status}\"\nlisten.console = \"{console}\"\nconsole.anonymous = true\nproducts.public = true\nprotocols.all = true\n",
        data = home.join("data"),
        peers = peers.join(", "),
        device = ports.device(id),
        admin = ports.admin(id),
        peer = ports.peer(id),
        status = ports.status(id),
        console = ports.console(id),
    );
    fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}

/// Waits until `/readyz` returns 200 on every node. Fails if a node exits, or on timeout.
pub async fn wait_for(nodes: &mut [Node], ports: Ports, max_wait: Duration) -> anyhow::Result<()> {
    let deadline = Instant::now() + max_wait;
    let mut rounds = tokio::time::interval(Duration::from_millis(50));
    for node in &mut *nodes {
        node.wait_listening(deadline).await?;
    }
    let attempt_timeout = Duration::from_secs(1);
    let client = tidegate_http::Client::new(tidegate_http::Config::new(attempt_timeout), &tidegate_platform::Platform::system())?;
    for node in nodes {
        let url: Url = format!("http://{}/readyz", ports.device(node.id)).parse()?;
        let request = || Request::new(http::Method::GET, url.clone(), Timeouts::total(attempt_timeout));
        while !client.send(request()).await.is_ok_and(|response| response.status() == 200) {
            if let Some(status) = node.exit_status() {
                bail!(node.exit_message(status));
            }
            if Instant::now() > deadline {
                bail!("node {} still fails /readyz after {} s; see {}", node.id, max_wait.as_secs(), node.log.display());
            }
            rounds.tick().await;
        }
    }
    Ok(())
}

/// The last `error:` line of a log.
fn last_error(log: &Path) -> Option<String> {
    let mut file = File::open(log).ok()?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(LOG_END_BYTES))).ok()?;
    let mut end = Vec::new();
    file.read_to_end(&mut end).ok()?;
    let end = String::from_utf8_lossy(&end);
    end.lines().rev().find_map(|line| line.strip_prefix("error: ")).map(str::to_owned)
}
