//! A client's connection to the cluster. It moves to a random node now and then, and after every network failure.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tidegate_platform::{Io, Network as _};
use tokio::time::timeout;

use crate::protocol::{self, Method, Request, Response};
use crate::seams::{SimNetwork, SimRng};
use crate::world::{NODES, World};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

pub struct Connection {
    pub world: Arc<World>,
    pub rng: SimRng,
    /// The node of the last request.
    pub node: u64,
    is_pinned: bool,
    timeout: Duration,
    network: SimNetwork,
    io: Option<Box<dyn Io>>,
}

impl Connection {
    pub fn new(name: String, world: &Arc<World>, rng: SimRng, timeout: Duration) -> Self {
        let network = SimNetwork { world: Arc::clone(world), node: name };
        Self { world: Arc::clone(world), rng, node: 0, is_pinned: false, timeout, network, io: None }
    }

    /// Sends all further requests to `node`.
    pub fn pin(&mut self, node: u64) {
        (self.node, self.is_pinned, self.io) = (node, true, None);
    }

    /// `None` if no response arrives in time. The request may have been executed anyway.
    pub async fn send(&mut self, request: &Request) -> Option<Response> {
        let previous = self.node;
        if !self.is_pinned && (self.io.is_none() || self.rng.below(4) == 0) {
            self.node = 1 + self.rng.below(NODES);
        }
        let address = format!("node-{}:{}", self.node, protocol::PORT);
        let mut io = match self.io.take().filter(|_| self.node == previous) {
            Some(io) => io,
            None => timeout(CONNECT_TIMEOUT, self.network.connect(&address)).await.ok()?.ok()?,
        };
        let exchange = async {
            protocol::send(&mut io, &request.encode()).await?;
            protocol::receive(&mut io).await
        };
        let response = timeout(self.timeout, exchange).await.ok()?.ok()?;
        self.io = Some(io);
        Some(Response::decode(&response))
    }

    /// Calls a method with protobuf messages; `None` after any failure.
    pub async fn call<R: Message + Default>(&mut self, method: Method, request: &impl Message) -> Option<R> {
        let Response::Message(body) = self.send(&Request::Call(method, request.encode_to_vec())).await? else { return None };
        Some(protocol::message(&body))
    }
}
