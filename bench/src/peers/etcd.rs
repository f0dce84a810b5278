//! An etcd cluster (Debian: `etcd-server`) and a client for the calls that are measured.
//!
//! The protobuf messages are declared here with the field numbers of etcd's v3 API, because only a dozen fields are needed.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http::uri::PathAndQuery;
use tempfile::TempDir;
use tidegate_harness::ports::free_address;
use tidegate_harness::wait;
use tonic::codec::Streaming;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use crate::http2::{Connection, Method};

/// Whether it is installed.
pub fn is_installed() -> bool {
    Command::new("etcd")
        .arg("--version")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// The first line of `etcd --version`.
pub fn version() -> String {
    let output = Command::new("etcd").arg("--version").output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    text.lines().next().unwrap_or("unknown").to_owned()
}

/// Three members, killed on drop.
pub struct Etcd {
    members: Vec<Child>,
    /// Client address of each, `host:port`.
    pub addresses: Vec<String>,
    _folder: TempDir,
}

impl Etcd {
    /// Starts three members with their defaults and waits until they serve.
    pub async fn start() -> anyhow::Result<Self> {
        let folder = TempDir::new()?;
        let clients: Vec<String> = (0..3).map(|_| free_address().to_string()).collect();
        let peers: Vec<String> = (0..3).map(|_| free_address().to_string()).collect();
        let cluster: Vec<String> = peers.iter().enumerate().map(|(at, peer)| format!("m{at}=http://{peer}")).collect();
        let members = (0..3)
            .map(|at| member(folder.path(), at, &clients[at], &peers[at], &cluster.join(",")))
            .collect::<anyhow::Result<_>>()?;
        let etcd = Self { members, addresses: clients, _folder: folder };
        for address in &etcd.addresses {
            wait::until(&format!("etcd at {address} is ready"), Duration::from_secs(60), || async {
                let mut member = Member::connect(address).await.ok()?;
                member.get(b"none", false).await.ok().map(|_| ())
            })
            .await;
        }
        Ok(etcd)
    }

    /// The client address of the leader.
    pub async fn leader(&self) -> anyhow::Result<String> {
        for address in &self.addresses {
            let status = Member::connect(address).await?.status().await?;
            let own = status.header.map_or(0, |header| header.member_id);
            if own == status.leader {
                return Ok(address.clone());
            }
        }
        anyhow::bail!("etcd has no leader")
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for member in &mut self.members {
            member.kill().ok();
            member.wait().ok();
        }
    }
}

fn member(folder: &Path, at: usize, client: &str, peer: &str, cluster: &str) -> anyhow::Result<Child> {
    let log = std::fs::File::create(folder.join(format!("m{at}.log")))?;
    Command::new("etcd")
        .args(["--name", &format!("m{at}"), "--data-dir"])
        .arg(folder.join(format!("m{at}")))
        .args(["--listen-client-urls", &format!("http://{client}"), "--advertise-client-urls", &format!("http://{client}")])
        .args(["--listen-peer-urls", &format!("http://{peer}"), "--initial-advertise-peer-urls", &format!("http://{peer}")])
        .args(["--initial-cluster", cluster, "--initial-cluster-state", "new", "--logger", "zap", "--log-level", "error"])
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .context("cannot start etcd")
}

/// A connection to one member.
pub struct Member {
    connection: Connection,
    txn: Method,
    range: Method,
    status: Method,
}

impl Member {
    /// Connects.
    pub async fn connect(address: &str) -> anyhow::Result<Self> {
        Ok(Self {
            connection: Connection::open(address).await?,
            txn: Method::new("/etcdserverpb.KV/Txn"),
            range: Method::new("/etcdserverpb.KV/Range"),
            status: Method::new("/etcdserverpb.Maintenance/Status"),
        })
    }

    /// The underlying connection.
    pub fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    /// Writes a value if the key has this version (0: it does not exist), and fails otherwise.
    pub async fn put_if(&mut self, key: &[u8], version: i64, value: &[u8]) -> anyhow::Result<()> {
        let put = PutRequest { key: key.to_vec(), value: value.to_vec() };
        let txn = TxnRequest {
            compare: vec![Compare { result: 0, target: 0, key: key.to_vec(), version: Some(version) }],
            success: vec![RequestOp { put: Some(put) }],
        };
        let response: TxnResponse = self.connection.call(&self.txn, &txn).await?;
        ensure!(response.succeeded, "the key does not have version {version}");
        Ok(())
    }

    /// Reads a key and returns the number of results. `local` selects a serializable read.
    pub async fn get(&mut self, key: &[u8], local: bool) -> anyhow::Result<usize> {
        let range = RangeRequest { key: key.to_vec(), serializable: local };
        let response: RangeResponse = self.connection.call(&self.range, &range).await?;
        Ok(response.kvs.len())
    }

    async fn status(&mut self) -> anyhow::Result<StatusResponse> {
        self.connection.call(&self.status, &Empty {}).await
    }
}

/// Watches a key. Returns once the member has confirmed the watch.
pub async fn watch(address: &str, key: &[u8]) -> anyhow::Result<Changes> {
    let channel = Endpoint::from_shared(format!("http://{address}"))?.tcp_nodelay(true).connect().await?;
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await?;
    let create = WatchRequest { create: Some(WatchCreateRequest { key: key.to_vec() }) };
    // The request stream must stay open.
    let (requests, receiver) = tokio::sync::mpsc::channel(1);
    requests.send(create).await.context("cannot send the watch request")?;
    let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
    let request = tonic::Request::new(tokio_stream::wrappers::ReceiverStream::new(receiver));
    let codec = ProstCodec::<WatchRequest, WatchResponse>::default();
    let mut responses = client.streaming(request, path, codec).await?.into_inner();
    let first = responses.message().await?.context("the watch was not confirmed")?;
    ensure!(first.created, "the first watch response is not a confirmation");
    Ok(Changes { responses, _requests: requests })
}

/// A watch stream.
pub struct Changes {
    responses: Streaming<WatchResponse>,
    _requests: tokio::sync::mpsc::Sender<WatchRequest>,
}

impl Changes {
    /// Waits for the next message with events, and returns their number.
    pub async fn next(&mut self) -> anyhow::Result<usize> {
        loop {
            let message = self.responses.message().await?.context("the watch has ended")?;
            if !message.events.is_empty() {
                return Ok(message.events.len());
            }
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct Empty {}

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bool, tag = "7")]
    serializable: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(bytes = "vec", repeated, tag = "2")]
    kvs: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Compare {
    /// 0: equal.
    #[prost(int32, tag = "1")]
    result: i32,
    /// 0: the version.
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    /// Part of a oneof, so 0 must be encoded too.
    #[prost(int64, optional, tag = "4")]
    version: Option<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    success: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TxnResponse {
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WatchCreateRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    create: Option<WatchCreateRequest>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WatchResponse {
    #[prost(bool, tag = "3")]
    created: bool,
    #[prost(bytes = "vec", repeated, tag = "11")]
    events: Vec<Vec<u8>>,
}
