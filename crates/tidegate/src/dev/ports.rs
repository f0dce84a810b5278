//! Port allocation and conflict detection for a development cluster.

use std::io::ErrorKind;
use std::net::TcpListener;

use crate::exit::{Failure, Outcome};

/// Multiples of [`OFFSET_STEP`] to suggest after a conflict.
const OFFSETS: std::ops::RangeInclusive<u16> = 1..=50;
const OFFSET_STEP: u16 = 1_000;

/// Ports of the nodes; node n listens on base + n.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    offset: u16,
}

impl Ports {
    /// The default ports, shifted by `offset`.
    pub fn new(offset: u16) -> Self {
        Self { offset }
    }

    /// Where node `n` listens for devices.
    pub fn device(self, n: u16) -> String {
        format!("127.0.0.1:{}", 7_400 + self.offset + n)
    }

    /// Where node `n` listens for operators.
    pub fn admin(self, n: u16) -> String {
        format!("127.0.0.1:{}", 7_500 + self.offset + n)
    }

    /// Where node `n` listens for its peers.
    pub fn peer(self, n: u16) -> String {
        format!("127.0.0.1:{}", 7_600 + self.offset + n)
    }

    /// Where node `n` serves the web console.
    pub fn console(self, n: u16) -> String {
        format!("127.0.0.1:{}", 7_700 + self.offset + n)
    }

    /// Where node `n` serves its status page and metrics.
    pub fn status(self, n: u16) -> String {
        format!("127.0.0.1:{}", 7_800 + self.offset + n)
    }

    /// Fails if any port is in use, listing the conflicts and suggesting a free offset.
    pub fn ensure_free(self, nodes: u16) -> Outcome {
        let taken = self.taken(nodes).map_err(anyhow::Error::new)?;
        if taken.is_empty() {
            return Ok(());
        }
        let free =
            OFFSETS.map(|number| number * OFFSET_STEP).find(|offset| Self::new(*offset).taken(nodes).is_ok_and(|t| t.is_empty()));
        let offset = free.map_or("N".to_owned(), |offset| offset.to_string());
        Err(Failure::Local(anyhow::anyhow!(
            "PORT_IN_USE: another process, perhaps another cluster, listens at {}; nothing was started\n  \
             stop it, or use other ports: tidegate dev --port-offset {offset} --data-dir .tidegate-dev-{offset}",
            taken.join(", ")
        )))
    }

    /// The addresses that are already in use.
    fn taken(self, nodes: u16) -> std::io::Result<Vec<String>> {
        let addresses = (1..=nodes).flat_map(|n| [self.device(n), self.admin(n), self.peer(n), self.console(n), self.status(n)]);
        let mut taken = Vec::new();
        for address in addresses {
            match TcpListener::bind(&address) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::AddrInUse => taken.push(address),
                Err(error) => return Err(std::io::Error::new(error.kind(), format!("cannot listen at {address}: {error}"))),
            }
        }
        Ok(taken)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn one_taken_port_of_all_is_found() {
        // Find a block of ports that concurrent tests do not use.
        let ports = (40_000..50_000).step_by(20).map(Ports::new).find(|ports| ports.taken(3).unwrap().is_empty()).unwrap();
        for address in [ports.device(1), ports.admin(2), ports.peer(3)] {
            let held = TcpListener::bind(&address).unwrap();
            let refused = ports.ensure_free(3).unwrap_err().to_string();
            assert!(refused.contains(&format!("listens at {address};")) && refused.contains("--port-offset "), "{refused}");
            drop(held);
        }
        assert!(ports.ensure_free(3).is_ok());
    }
}
