//! A NATS JetStream cluster (`nats-server` 2.10 or newer on the PATH) that fsyncs each message, as the event log does.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use async_nats::jetstream::stream::{Config, StorageType};
use async_nats::{HeaderMap, jetstream};
use tempfile::TempDir;
use tidegate_harness::ports::free_address;
use tidegate_harness::wait;

/// The stream that all clients write to.
const STREAM: &str = "EVENTS";

/// The output of `nats-server --version`; `None` if it is not installed, or too old for `sync_interval`.
pub fn version() -> Option<String> {
    let output = Command::new("nats-server").arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    let mut numbers = text.rsplit_once('v')?.1.split('.').map_while(|number| number.parse::<u32>().ok());
    ((numbers.next()?, numbers.next()?) >= (2, 10)).then_some(text)
}

/// Three servers with one stream of three replicas, killed on drop.
pub struct Nats {
    servers: Vec<Child>,
    /// Client address of each, `host:port`.
    pub addresses: Vec<String>,
    _folder: TempDir,
}

impl Nats {
    /// Starts the servers and creates the stream.
    pub async fn start() -> anyhow::Result<Self> {
        let folder = TempDir::new()?;
        let addresses: Vec<String> = (0..3).map(|_| free_address().to_string()).collect();
        let peers: Vec<String> = (0..3).map(|_| free_address().to_string()).collect();
        let routes: Vec<String> = peers.iter().map(|peer| format!("nats://{peer}")).collect();
        let mut servers = Vec::new();
        for (number, (address, peer)) in addresses.iter().zip(&peers).enumerate() {
            let data = folder.path().join(format!("n{number}"));
            let settings = format!(
                "server_name: n{number}\nlisten: {address}\njetstream {{ store_dir: {:?}, sync_interval: always }}\ncluster {{ name: bench, listen: {peer}, routes: [{}] }}\n",
                data,
                routes.join(", ")
            );
            let file = folder.path().join(format!("n{number}.conf"));
            fs::write(&file, settings)?;
            let log = fs::File::create(folder.path().join(format!("n{number}.log")))?;
            let mut command = Command::new("nats-server");
            command.arg("-c").arg(file).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
            servers.push(command.spawn().context("cannot start nats-server")?);
        }
        let nats = Self { servers, addresses, _folder: folder };
        wait::until("the NATS stream is created", Duration::from_secs(60), || async {
            let client = async_nats::connect(&nats.addresses[0]).await.ok()?;
            let config = Config {
                name: STREAM.to_owned(),
                subjects: vec!["events.>".to_owned()],
                storage: StorageType::File,
                num_replicas: 3,
                ..Config::default()
            };
            jetstream::new(client).get_or_create_stream(config).await.ok().map(|_| ())
        })
        .await;
        Ok(nats)
    }
}

impl Drop for Nats {
    fn drop(&mut self) {
        for server in &mut self.servers {
            server.kill().ok();
            server.wait().ok();
        }
    }
}

/// A connection that publishes messages.
pub struct Publisher {
    address: String,
    jetstream: Option<jetstream::Context>,
}

impl Publisher {
    /// Creates a publisher without connecting.
    pub fn new(address: &str) -> Self {
        Self { address: address.to_owned(), jetstream: None }
    }

    /// Opens a new connection.
    pub async fn connect(&mut self) -> anyhow::Result<()> {
        self.jetstream = Some(jetstream::new(async_nats::connect(&self.address).await?));
        Ok(())
    }

    /// Publishes messages with deduplication ids, and waits until all are acknowledged.
    pub async fn publish(&self, messages: Vec<(String, Vec<u8>)>) -> anyhow::Result<()> {
        let jetstream = self.jetstream.as_ref().context("not connected")?;
        let mut pending = Vec::with_capacity(messages.len());
        for (id, body) in messages {
            let mut headers = HeaderMap::new();
            headers.insert("Nats-Msg-Id", id.as_str());
            pending.push(jetstream.publish_with_headers("events.app", headers, body.into()).await?);
        }
        for acknowledged in pending {
            acknowledged.await?;
        }
        Ok(())
    }
}
