//! A user-space switch that forwards, delays or drops IP packets between hosts. TCP sees a real network, with retransmissions and
//! half-open connections.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::{Arc, Condvar, Mutex, RwLock};
use std::time::{Duration, Instant};

use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tun_rs::SyncDevice;

use super::{Condition, Conditions, Host};

/// Maximum number of delayed packets. Further ones are dropped.
const DELAYED_MAX: usize = 20_000;

/// Maximum size of an IP packet.
const PACKET_MAX: usize = 65_535;

/// State shared by the switch's threads.
pub struct Switch {
    /// The TUN device of each host.
    ports: Vec<SyncDevice>,
    conditions: RwLock<Conditions>,
    delayed: Mutex<BinaryHeap<Reverse<Packet>>>,
    earlier: Condvar,
}

/// A delayed packet.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Packet {
    due: Instant,
    number: u64,
    to: Host,
    bytes: Vec<u8>,
}

impl Switch {
    /// Connects these ports. Its threads end with the process.
    pub fn start(ports: Vec<SyncDevice>, seed: u64) -> Arc<Self> {
        let hosts = u8::try_from(ports.len()).expect("there are few hosts");
        let switch = Arc::new(Self { ports, conditions: RwLock::default(), delayed: Mutex::default(), earlier: Condvar::new() });
        for host in 0..hosts {
            let switch = Arc::clone(&switch);
            let rng = ChaCha8Rng::seed_from_u64(seed ^ u64::from(host));
            std::thread::spawn(move || switch.receive(host, rng));
        }
        let deliverer = Arc::clone(&switch);
        std::thread::spawn(move || deliverer.deliver());
        switch
    }

    /// Replaces all link conditions. Absent links are healthy.
    pub fn set(&self, conditions: &Conditions) {
        conditions.clone_into(&mut self.conditions.write().expect("no panic under this lock"));
    }

    fn receive(&self, from: Host, mut rng: ChaCha8Rng) {
        let mut buffer = vec![0; PACKET_MAX];
        while let Ok(length) = self.ports[usize::from(from)].recv(&mut buffer) {
            let packet = &buffer[..length];
            let Some(to) = destination(packet).filter(|to| usize::from(*to) < self.ports.len()) else { continue };
            let condition = self.conditions.read().expect("no panic under this lock").get(&(from, to)).copied();
            match fate(condition.unwrap_or_default(), &mut rng) {
                Fate::Lost => {}
                Fate::After(Duration::ZERO) => self.send(to, packet),
                Fate::After(delay) => self.send_later(to, packet, Instant::now() + delay, rng.next_u64()),
            }
        }
    }

    fn send(&self, to: Host, packet: &[u8]) {
        // Drop the packet if the host is gone or its buffer is full.
        self.ports[usize::from(to)].send(packet).ok();
    }

    fn send_later(&self, to: Host, packet: &[u8], due: Instant, number: u64) {
        let mut delayed = self.delayed.lock().expect("no panic under this lock");
        if delayed.len() < DELAYED_MAX {
            delayed.push(Reverse(Packet { due, number, to, bytes: packet.to_vec() }));
            self.earlier.notify_one();
        }
    }

    fn deliver(&self) {
        let mut delayed = self.delayed.lock().expect("no panic under this lock");
        loop {
            let wait = delayed.peek().map(|next| next.0.due.saturating_duration_since(Instant::now()));
            delayed = match wait {
                None => self.earlier.wait(delayed).expect("no panic under this lock"),
                Some(Duration::ZERO) => {
                    let Reverse(packet) = delayed.pop().expect("there is a first one");
                    drop(delayed);
                    self.send(packet.to, &packet.bytes);
                    self.delayed.lock().expect("no panic under this lock")
                }
                Some(wait) => self.earlier.wait_timeout(delayed, wait).expect("no panic under this lock").0,
            };
        }
    }
}

/// Whether a packet is dropped or delivered.
#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Lost,
    After(Duration),
}

fn fate(condition: Condition, rng: &mut ChaCha8Rng) -> Fate {
    if condition.is_cut || rng.random_range(0..1_000_000) < condition.loss_ppm {
        return Fate::Lost;
    }
    let jitter = u64::try_from(condition.jitter.as_micros()).unwrap_or(u64::MAX);
    Fate::After(condition.delay + Duration::from_micros(if jitter == 0 { 0 } else { rng.random_range(0..jitter) }))
}

/// The destination host: the last octet of the IPv4 address minus one. `None` for packets outside the test network.
fn destination(packet: &[u8]) -> Option<Host> {
    let is_ours = packet.len() >= 20 && packet[0] >> 4 == 4 && packet[16..19] == super::NETWORK;
    is_ours.then(|| packet[19].checked_sub(1)).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packet_is_lost_or_late_as_its_link_says() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        assert_eq!(fate(Condition::default(), &mut rng), Fate::After(Duration::ZERO));
        assert_eq!(fate(Condition::CUT, &mut rng), Fate::Lost);
        let bad = Condition {
            loss_ppm: 100_000,
            delay: Duration::from_millis(50),
            jitter: Duration::from_millis(10),
            ..Condition::default()
        };
        let fates: Vec<Fate> = (0..10_000).map(|_| fate(bad, &mut rng)).collect();
        let lost = fates.iter().filter(|fate| **fate == Fate::Lost).count();
        assert!((800..1_200).contains(&lost), "{lost} of 10,000 at a tenth");
        let in_time = |fate: &Fate| matches!(fate, Fate::After(delay) if (50..60).contains(&delay.as_millis()));
        assert!(fates.iter().all(|fate| *fate == Fate::Lost || in_time(fate)));
    }

    #[test]
    fn only_packets_of_this_network_have_a_destination() {
        let mut packet = vec![0; 40];
        packet[0] = 0x45;
        packet[16..20].copy_from_slice(&[10, 77, 0, 3]);
        assert_eq!(destination(&packet), Some(2));
        packet[17] = 78;
        assert_eq!(destination(&packet), None);
        assert_eq!(destination(&packet[..19]), None);
        packet[0] = 0x60;
        assert_eq!(destination(&packet), None, "IPv6");
    }
}
