//! A simulated client: sends its script's writes, reads and update checks to random nodes, one at a time.
//!
//! A write without a definite response is retried under the same request id, or abandoned with an unknown outcome.

use std::sync::Arc;
use std::time::Duration;

use crate::connection::Connection;
use crate::protocol::{Request, Response};
use crate::script::{DEVICES, Effect, Script, ScriptedWrite};
use crate::seams::SimRng;
use crate::trace::Kind;
use crate::world::{CLIENTS_END, World};

/// Long, because a check may be suspended for longer than the staleness bound.
const TIMEOUT: Duration = Duration::from_secs(10);

pub struct Client {
    pub number: u64,
    pub world: Arc<World>,
    pub rng: SimRng,
    pub script: Script,
}

impl Client {
    fn name(&self) -> String {
        format!("client-{}", self.number)
    }

    /// Sends requests until `CLIENTS_END`.
    pub async fn run(mut self) {
        let mut connection = Connection::new(self.name(), &self.world, self.rng.clone(), TIMEOUT);
        let mut open: Option<ScriptedWrite> = None;
        while self.world.now() < CLIENTS_END {
            tokio::time::sleep(self.rng.between_ms(5, 60)).await;
            let request = self.request(&mut open);
            let needed = self.world.acknowledged_so_far();
            let response = connection.send(&request).await;
            self.record(connection.node, needed, &request, response.as_ref());
            if matches!(request, Request::Write { .. }) {
                open = open.and_then(|write| self.after(write, response));
            }
        }
    }

    /// Picks the next request: the pending or a new write, a read, or a check.
    fn request(&mut self, open: &mut Option<ScriptedWrite>) -> Request {
        match self.rng.below(10) {
            0..5 => {
                let write = open.get_or_insert_with(|| self.script.next());
                if let Effect::Resumes(release) = &write.effect {
                    self.world.note(|oracle, _| oracle.resumes(release));
                }
                Request::Write { request_id: write.request_id.clone(), command: write.command.clone() }
            }
            5 => Request::Read,
            _ => {
                let is_stopped = self.rng.below(25) == 0;
                let stopped_ms = if is_stopped { 100 + self.rng.below(6_500) } else { 0 };
                // The device runs an older release than the newest.
                let release = self.script.release.saturating_sub(1 + self.rng.below(3));
                Request::Check { client: self.number, device: self.rng.below(DEVICES), release, stopped_ms }
            }
        }
    }

    /// Handles the response to a write. Returns the write if it should be retried.
    fn after(&self, write: ScriptedWrite, response: Option<Response>) -> Option<ScriptedWrite> {
        match response {
            Some(Response::Done { .. }) => {
                if let Effect::Stops(release) = &write.effect {
                    self.world.note(|oracle, now| oracle.stopped(release, now));
                }
                None
            }
            Some(Response::Rejected) => None,
            // It may have been executed even without a response.
            Some(_) | None if write.is_required || self.rng.below(3) > 0 => Some(write),
            Some(_) | None => {
                if let Effect::Resumes(release) = &write.effect {
                    self.world.note(|oracle, _| oracle.mark_unknown(release));
                }
                None
            }
        }
    }

    fn record(&self, node: u64, needed: u64, request: &Request, response: Option<&Response>) {
        let name = match request {
            Request::Write { request_id, .. } => request_id.as_str(),
            Request::Read => "read",
            Request::Check { .. } => "check",
            Request::Call(..) => "call",
        };
        self.world.trace(Kind::Client, &self.name(), &format!("{name} at node-{node}: {response:?}"), &[]);
        if let Some(Response::State { config_version, catalog }) = response {
            self.world.read(node, needed, *config_version, *catalog);
        }
    }
}
