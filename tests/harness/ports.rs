//! Free ports for tests. Uses only the standard library, because the tests of other crates include this file.

use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU32, Ordering};

/// Above the well-known ports, and below the ephemeral range, which starts at 32768.
const FIRST_PORT: u32 = 12_000;
const PORTS: u32 = 20_000;

/// A loopback address that was free a moment ago. No outgoing connection can take it, and one process never returns it twice.
/// Different processes start at different ports.
///
/// # Panics
/// When there is none.
#[must_use]
pub fn free_address() -> SocketAddr {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let begin = std::process::id().wrapping_mul(61);
    for _ in 0..PORTS {
        let next = begin.wrapping_add(GIVEN.fetch_add(1, Ordering::Relaxed)) % PORTS;
        let port = u16::try_from(FIRST_PORT + next).expect("the last one is below 2^16");
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        if let Ok(listener) = TcpListener::bind(address) {
            // Closing is not enough: a child that another thread is spawning holds a copy until it execs.
            TcpStream::from(OwnedFd::from(listener)).shutdown(Shutdown::Both).ok();
            return address;
        }
    }
    panic!("no loopback port from {FIRST_PORT} is free");
}
