//! A workload in which each request comes from the next of many devices. The device's number is written into a prebuilt request,
//! so the load generator needs no memory per device.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use tidegate_harness::process::Addresses;

use crate::http1::Connection;
use crate::metrics::{QUEUED_BYTES_MAX, wait_for_sightings};
use crate::sender::Sender;
use crate::slices::{Client, Slice, closed_loop, retry};

/// Stands for the device's number in a request.
pub const NUMBER: &str = "########";
/// The numbers that fit into [`NUMBER`].
pub const DEVICES_MAX: u64 = 100_000_000;

const LOAD_CONNECTIONS: usize = 64;
/// The sighting queue is read after this many requests.
const LOAD_WAVE_DEVICES: u64 = 10_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Devices that send the same request, except for their number, to one listener.
pub struct Population {
    address: String,
    /// The status listener, if the server is a node.
    status: Option<String>,
    request: Template,
    devices: u64,
    /// Continues across slices, so that no device repeats before all had their turn.
    next: Arc<AtomicU64>,
}

impl Population {
    /// `request` is complete, and contains [`NUMBER`].
    pub fn new(address: &str, request: Vec<u8>, devices: u64) -> Self {
        Self { address: address.to_owned(), status: None, request: Template::new(request), devices, next: Arc::default() }
    }

    /// The devices of a node, whose queue of sightings can be awaited.
    pub fn of_node(node: &Addresses, request: Vec<u8>, devices: u64) -> Self {
        Self { status: Some(node.status.clone()), ..Self::new(&node.device, request, devices) }
    }

    fn status(&self) -> &str {
        self.status.as_deref().expect("only a node has sightings")
    }

    /// Each device sends the header line that `header` returns for its number, as written in the request. All must have one length.
    pub fn with_header(mut self, header: impl Fn(&str) -> String) -> Self {
        let mut number = Template::new(NUMBER.into());
        let headers: String = (0..self.devices).map(|device| header(&String::from_utf8_lossy(number.of(device)))).collect();
        let (request, length) = (&self.request.bytes, headers.len() / self.devices as usize);
        let at = request.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let template = Template::new([&request[..at], &headers.as_bytes()[..length], &request[at..]].concat());
        self.request = Template { headers: Arc::new(headers.into_bytes()), header: at..at + length, ..template };
        self
    }

    /// Whether [`Self::run`] has come to a device twice.
    pub fn has_repeated(&self) -> bool {
        self.next.load(Relaxed) > self.devices
    }

    /// Repeats the first device's request until the response body is as expected, and returns that body.
    pub async fn wait_for_response(&self, is_expected: impl Fn(&str) -> bool) -> anyhow::Result<String> {
        let (mut sender, mut request, mut body) = (Sender::new(&self.address), self.request.clone(), String::new());
        let attempt = async || {
            body = String::from_utf8_lossy(sender.send(request.of(0)).await?).into_owned();
            anyhow::ensure!(is_expected(&body), "unexpected response: {body}");
            Ok(())
        };
        retry(attempt).await?;
        Ok(body)
    }

    /// Sends each device's request once, and waits until the node has delivered its sightings.
    pub async fn load(&self, what: &str) -> anyhow::Result<()> {
        eprintln!("{what}: {} devices", self.devices);
        let mut senders: Vec<_> = (0..LOAD_CONNECTIONS).map(|_| Sender::new(&self.address)).collect();
        let mut reported = Instant::now();
        for first in (0..self.devices).step_by(LOAD_WAVE_DEVICES as usize) {
            let end = self.devices.min(first + LOAD_WAVE_DEVICES);
            let shares = (first..).zip(&mut senders).map(|(start, sender)| async move {
                let mut request = self.request.clone();
                for device in (start..end).step_by(LOAD_CONNECTIONS) {
                    sender.deliver(request.of(device)).await?;
                }
                anyhow::Ok(())
            });
            try_join_all(shares).await?;
            wait_for_sightings(self.status(), QUEUED_BYTES_MAX).await?;
            if reported.elapsed() >= PROGRESS_INTERVAL {
                eprintln!("{what}: {end} of {}", self.devices);
                reported = Instant::now();
            }
        }
        wait_for_sightings(self.status(), 0).await
    }

    /// Like [`Self::run`], then waits for the node's sightings, which would otherwise slow the other side of the pair.
    pub async fn run_and_drain(&self, connections: usize, slice: Duration) -> anyhow::Result<Slice> {
        let measured = self.run(connections, slice).await?;
        wait_for_sightings(self.status(), 0).await?;
        Ok(measured)
    }

    /// Runs one slice in a closed loop.
    pub async fn run(&self, connections: usize, slice: Duration) -> anyhow::Result<Slice> {
        let mut clients = Vec::new();
        for _ in 0..connections {
            let connection = Connection::open(&self.address, Arc::new([]), 0).await?;
            clients.push(DeviceClient { connection, request: self.request.clone(), next: Arc::clone(&self.next) });
        }
        let devices = self.devices;
        let send = async move |client: &mut DeviceClient| {
            let device = client.next.fetch_add(1, Relaxed) % devices;
            client.connection.send(client.request.of(device)).await
        };
        Ok(closed_loop(clients, slice, send).await?.0)
    }
}

struct DeviceClient {
    connection: Connection,
    request: Template,
    next: Arc<AtomicU64>,
}

impl Client for DeviceClient {
    async fn connect(&mut self) -> anyhow::Result<()> {
        self.connection.connect().await
    }
}

/// A request, and the offsets of [`NUMBER`] in it.
#[derive(Clone)]
struct Template {
    bytes: Vec<u8>,
    offsets: Vec<usize>,
    /// The header of each device, and its place in the request.
    headers: Arc<Vec<u8>>,
    header: std::ops::Range<usize>,
}

impl Template {
    fn new(bytes: Vec<u8>) -> Self {
        let offsets = (0..bytes.len()).filter(|&offset| bytes[offset..].starts_with(NUMBER.as_bytes())).collect();
        Self { bytes, offsets, headers: Arc::default(), header: 0..0 }
    }

    /// The request of a device. The digits are reversed, so that consecutive devices are far apart in key order.
    fn of(&mut self, device: u64) -> &[u8] {
        for &offset in &self.offsets {
            let mut rest = device;
            for digit in &mut self.bytes[offset..offset + NUMBER.len()] {
                *digit = b'0' + (rest % 10) as u8;
                rest /= 10;
            }
        }
        let length = self.header.len();
        self.bytes[self.header.clone()].copy_from_slice(&self.headers[device as usize * length..][..length]);
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_placeholder_gets_the_number_of_the_device() {
        let mut template = Template::new(format!("a{NUMBER}b{NUMBER}").into());
        assert_eq!(template.of(DEVICES_MAX - 1), b"a99999999b99999999");
        assert_eq!(template.of(120), b"a02100000b02100000");
    }
}
