//! A minimal HTTP/1.1 load generator. Each connection cycles through a few prebuilt requests in a closed loop. It does as little
//! work as possible, because it shares the CPUs with the server.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tidegate_platform::Io;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::slices::{Client, Slice, closed_loop, retry};

/// Requests, and the listeners that receive them.
pub struct Workload {
    addresses: Vec<String>,
    requests: Arc<[Vec<u8>]>,
}

impl Workload {
    /// Connections are spread evenly over `addresses`. Each request is complete, with head and body.
    pub fn new(addresses: &[&str], requests: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let addresses = addresses.iter().map(|&address| address.to_owned()).collect();
        Self { addresses, requests: requests.into_iter().collect() }
    }

    /// The body of the response to the first request.
    pub async fn first_response(&self) -> anyhow::Result<String> {
        self.response(&self.addresses[0], 0).await
    }

    /// Repeats each request at each listener until the response body contains `expected`.
    pub async fn warm_up(&self, expected: &str) -> anyhow::Result<()> {
        for address in &self.addresses {
            for request in 0..self.requests.len() {
                let attempt = async || {
                    let body = self.response(address, request).await?;
                    anyhow::ensure!(body.contains(expected), "the response lacks {expected:?}: {body}");
                    anyhow::Ok(())
                };
                retry(attempt).await?;
            }
        }
        Ok(())
    }

    /// Runs one slice in a closed loop.
    pub async fn run(&self, connections: usize, slice: Duration) -> anyhow::Result<Slice> {
        let mut clients = Vec::new();
        for (first, address) in self.addresses.iter().cycle().take(connections).enumerate() {
            clients.push(Connection::open(address, Arc::clone(&self.requests), first).await?);
        }
        Ok(closed_loop(clients, slice, async |connection| connection.exchange().await).await?.0)
    }

    async fn response(&self, address: &str, request: usize) -> anyhow::Result<String> {
        let mut connection = Connection::open(address, Arc::clone(&self.requests), request).await?;
        connection.exchange().await?;
        Ok(String::from_utf8_lossy(connection.body()).into_owned())
    }
}

/// A keep-alive connection.
pub struct Connection {
    address: String,
    stream: TcpStream,
    requests: Arc<[Vec<u8>]>,
    next: usize,
    buffer: Vec<u8>,
}

impl Connection {
    /// Connects. Each request is complete, with head and body.
    pub async fn open(address: &str, requests: Arc<[Vec<u8>]>, first: usize) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        Ok(Self { address: address.to_owned(), stream, requests, next: first, buffer: Vec::with_capacity(8_192) })
    }

    /// Sends the next request and reads the response.
    pub async fn exchange(&mut self) -> anyhow::Result<()> {
        let request = self.next % self.requests.len();
        self.next += 1;
        let requests = Arc::clone(&self.requests);
        self.send(&requests[request]).await
    }

    /// Sends a complete request and reads the response. Any status but 200, 202 and 204 is an error.
    pub async fn send(&mut self, request: &[u8]) -> anyhow::Result<()> {
        exchange(&mut self.stream, request, &mut self.buffer).await
    }

    /// The body of the last response.
    pub fn body(&self) -> &[u8] {
        body(&self.buffer)
    }
}

impl Client for Connection {
    async fn connect(&mut self) -> anyhow::Result<()> {
        *self = Self::open(&self.address, Arc::clone(&self.requests), self.next).await?;
        Ok(())
    }
}

/// Sends a complete request and reads the response into `response`. Any status but 200, 202 and 204 is an error.
pub async fn exchange(stream: &mut impl Io, request: &[u8], response: &mut Vec<u8>) -> anyhow::Result<()> {
    stream.write_all(request).await?;
    stream.flush().await?;
    response.clear();
    loop {
        if stream.read_buf(response).await? == 0 {
            bail!("the server has closed the connection");
        }
        if response_length(response)?.is_some_and(|length| response.len() >= length) {
            return Ok(());
        }
    }
}

/// The body of a response.
pub fn body(response: &[u8]) -> &[u8] {
    head_length(response).map_or(&[], |head| &response[head..])
}

/// The lengths of a response's head and body; `None` while the head is incomplete.
pub fn head(bytes: &[u8]) -> anyhow::Result<Option<(usize, usize)>> {
    let total = response_length(bytes)?;
    Ok(total.and_then(|total| head_length(bytes).map(|head| (head, total - head))))
}

fn head_length(bytes: &[u8]) -> Option<usize> {
    bytes.windows(4).position(|window| window == b"\r\n\r\n").map(|at| at + 4)
}

/// The total length of a response; `None` while the head is incomplete.
fn response_length(bytes: &[u8]) -> anyhow::Result<Option<usize>> {
    let Some(head) = head_length(bytes) else { return Ok(None) };
    let text = std::str::from_utf8(&bytes[..head]).context("the response head is not UTF-8")?;
    let mut lines = text.lines();
    let status = lines.next().unwrap_or_default();
    if status.starts_with("HTTP/1.1 204") {
        return Ok(Some(head));
    }
    if !status.starts_with("HTTP/1.1 200") && !status.starts_with("HTTP/1.1 202") {
        bail!("unexpected response {status:?}: {:?}", String::from_utf8_lossy(&bytes[head..]));
    }
    let length = lines.filter_map(|line| line.split_once(':')).find(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    let length: usize = length.context("the response has no Content-Length")?.1.trim().parse()?;
    Ok(Some(head + length))
}

/// A POST request with a JSON body.
pub fn post(path: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!("POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}")
        .into()
}

/// A GET request. `headers` are complete header lines.
pub fn get(path: &str, headers: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n").into()
}
