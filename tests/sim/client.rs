//! A client of a run: writes what its script says, reads and checks, one call at a time, on any node.
//!
//! A write without a definite answer is repeated under the same request id, or given up; then nobody knows what became
//! of it.

use std::sync::Arc;
use std::time::Duration;

use crate::connection::Connection;
use crate::protocol::{Request, Response};
use crate::script::{DEVICES, Meaning, Order, Script};
use crate::seams::Dice;
use crate::trace::Kind;
use crate::world::{CLIENTS_END, World};

/// Long, because a check may be suspended for longer than the staleness bound.
const TIMEOUT: Duration = Duration::from_secs(10);

pub struct Client {
    pub number: u64,
    pub world: Arc<World>,
    pub dice: Dice,
    pub script: Script,
}

impl Client {
    fn name(&self) -> String {
        format!("client-{}", self.number)
    }

    /// Calls until it is time to end.
    pub async fn run(mut self) {
        let mut connection = Connection::new(self.name(), &self.world, self.dice.clone(), TIMEOUT);
        let mut open: Option<Order> = None;
        while self.world.now() < CLIENTS_END {
            tokio::time::sleep(self.dice.between_ms(5, 60)).await;
            let request = self.request(&mut open);
            let needed = self.world.acknowledged_so_far();
            let response = connection.send(&request).await;
            self.record(connection.node, needed, &request, response.as_ref());
            if matches!(request, Request::Write { .. }) {
                open = open.and_then(|order| self.after(order, response));
            }
        }
    }

    /// A write is repeated until it is done with; in between and otherwise, reads and checks.
    fn request(&mut self, open: &mut Option<Order>) -> Request {
        match self.dice.below(10) {
            0..5 => {
                let order = open.get_or_insert_with(|| self.script.next());
                if let Meaning::GoesOn(release) = &order.meaning {
                    self.world.note(|oracle, _| oracle.goes_on(release));
                }
                Request::Write { request_id: order.request_id.clone(), command: order.command.clone() }
            }
            5 => Request::Read,
            _ => {
                let is_stopped = self.dice.below(25) == 0;
                let stopped_ms = if is_stopped { 100 + self.dice.below(6_500) } else { 0 };
                // On the newest release but one, or further back.
                let release = self.script.release.saturating_sub(1 + self.dice.below(3));
                Request::Check { client: self.number, device: self.dice.below(DEVICES), release, stopped_ms }
            }
        }
    }

    /// What is left of an order after an attempt.
    fn after(&self, order: Order, response: Option<Response>) -> Option<Order> {
        match response {
            Some(Response::Done { .. }) => {
                if let Meaning::Stops(release) = &order.meaning {
                    self.world.note(|oracle, now| oracle.stopped(release, now));
                }
                None
            }
            Some(Response::Rejected) => None,
            // Also without an answer it may have been executed.
            Some(_) | None if order.is_vital || self.dice.below(3) > 0 => Some(order),
            Some(_) | None => {
                if let Meaning::GoesOn(release) = &order.meaning {
                    self.world.note(|oracle, _| oracle.lost_track(release));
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
