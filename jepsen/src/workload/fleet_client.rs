//! A device behind a load balancer: each of its requests goes to a random node or edge, and is recorded.

use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use tidegate_harness::http::Device;

use super::World;
use crate::history::{Call, Caller, Completion};

/// Shorter than the server's own retries, so that a device's retry can overtake its first attempt.
const TIMEOUT: Duration = Duration::from_secs(3);
/// FleetLock requires it, and other protocols ignore it.
const HEADERS: [(&str, &str); 1] = [("fleet-lock-protocol", "true")];

/// A client of the protocols that keep state in the cluster.
pub(super) struct FleetClient {
    caller: Caller,
    /// The name of each place, and a connection to it.
    connections: Vec<(String, Device)>,
    rng: ChaCha8Rng,
}

impl FleetClient {
    /// Client `number` of a workload, and a random generator for its other choices.
    pub(super) fn new(world: &World, workload: &'static str, number: u64) -> (Self, ChaCha8Rng) {
        let mut rng = world.rng(workload, number);
        let connections = world.places.iter().map(|place| (place.name.clone(), Device::new(&place.device))).collect();
        (Self { caller: world.recorder.caller(workload), connections, rng: ChaCha8Rng::seed_from_u64(rng.random()) }, rng)
    }

    /// Sends a POST, or a GET if there is no body, and records it as an operation with this name, key and argument. `classify`
    /// receives the status and the body. Returns the recorded result if the operation is `ok`.
    pub(super) async fn send(
        &mut self,
        (f, key, value): (&str, &str, Value),
        path: &str,
        body: Option<Value>,
        classify: impl FnOnce(u16, &Value) -> Completion,
    ) -> Option<Value> {
        let at = self.rng.random_range(0..self.connections.len());
        let (place, connection) = &mut self.connections[at];
        let request = async {
            let response = match &body {
                Some(body) => connection.post(path, &HEADERS, body, TIMEOUT).await,
                None => connection.get(path, TIMEOUT).await,
            };
            let completion = match response {
                Ok(response) => classify(response.status.as_u16(), &response.body),
                Err(error) => Completion::Info(format!("{error:#}")),
            };
            (if let Completion::Ok(result) = &completion { Some(result.clone()) } else { None }, completion)
        };
        self.caller.call(Call { f, key: Some(key), value, node: Some(place.as_str()) }, request).await
    }
}

/// A response after which the request may still take effect.
pub(super) fn unknown(status: u16, body: &Value) -> Completion {
    Completion::Info(format!("{status} {body}"))
}
