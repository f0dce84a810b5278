//! Carries packets between hosts in user space: reads what a host sends, and writes it to the host whose address it bears, at
//! once, later or never. TCP on both sides sees a real network, with retransmissions and half-open connections.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::{Arc, Condvar, Mutex, RwLock};
use std::time::{Duration, Instant};

use rand::{Rng as _, RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tun_rs::SyncDevice;

use super::{Condition, Conditions, Host};

/// Packets on their way at one time; more are lost, as in any full buffer.
const UNDER_WAY_MAX: usize = 20_000;

/// The largest packet there is.
const PACKET_MAX: usize = 65_535;

/// Everything that the threads of the switch share.
pub struct Switch {
    /// The near end of each host's network device, by host.
    ports: Vec<SyncDevice>,
    conditions: RwLock<Conditions>,
    under_way: Mutex<BinaryHeap<Reverse<Packet>>>,
    earlier: Condvar,
}

/// A packet that arrives later.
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
        let switch =
            Arc::new(Self { ports, conditions: RwLock::default(), under_way: Mutex::default(), earlier: Condvar::new() });
        for host in 0..hosts {
            let switch = Arc::clone(&switch);
            let dice = ChaCha8Rng::seed_from_u64(seed ^ u64::from(host));
            std::thread::spawn(move || switch.receive(host, dice));
        }
        let deliverer = Arc::clone(&switch);
        std::thread::spawn(move || deliverer.deliver());
        switch
    }

    /// Sets all links; those that are not named are good.
    pub fn set(&self, conditions: &Conditions) {
        conditions.clone_into(&mut self.conditions.write().expect("no panic under this lock"));
    }

    fn receive(&self, from: Host, mut dice: ChaCha8Rng) {
        let mut buffer = vec![0; PACKET_MAX];
        while let Ok(length) = self.ports[usize::from(from)].recv(&mut buffer) {
            let packet = &buffer[..length];
            let Some(to) = destination(packet).filter(|to| usize::from(*to) < self.ports.len()) else { continue };
            let condition = self.conditions.read().expect("no panic under this lock").get(&(from, to)).copied();
            match fate(condition.unwrap_or_default(), &mut dice) {
                Fate::Lost => {}
                Fate::After(Duration::ZERO) => self.send(to, packet),
                Fate::After(delay) => self.send_later(to, packet, Instant::now() + delay, dice.next_u64()),
            }
        }
    }

    fn send(&self, to: Host, packet: &[u8]) {
        // A host that is gone or full takes nothing: its packets are lost.
        self.ports[usize::from(to)].send(packet).ok();
    }

    fn send_later(&self, to: Host, packet: &[u8], due: Instant, number: u64) {
        let mut under_way = self.under_way.lock().expect("no panic under this lock");
        if under_way.len() < UNDER_WAY_MAX {
            under_way.push(Reverse(Packet { due, number, to, bytes: packet.to_vec() }));
            self.earlier.notify_one();
        }
    }

    fn deliver(&self) {
        let mut under_way = self.under_way.lock().expect("no panic under this lock");
        loop {
            let wait = under_way.peek().map(|next| next.0.due.saturating_duration_since(Instant::now()));
            under_way = match wait {
                None => self.earlier.wait(under_way).expect("no panic under this lock"),
                Some(Duration::ZERO) => {
                    let Reverse(packet) = under_way.pop().expect("there is a first one");
                    drop(under_way);
                    self.send(packet.to, &packet.bytes);
                    self.under_way.lock().expect("no panic under this lock")
                }
                Some(wait) => self.earlier.wait_timeout(under_way, wait).expect("no panic under this lock").0,
            };
        }
    }
}

/// What becomes of one packet.
#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Lost,
    After(Duration),
}

fn fate(condition: Condition, dice: &mut ChaCha8Rng) -> Fate {
    if condition.is_cut || dice.random_range(0..1_000_000) < condition.loss_ppm {
        return Fate::Lost;
    }
    let jitter = u64::try_from(condition.jitter.as_micros()).unwrap_or(u64::MAX);
    Fate::After(condition.delay + Duration::from_micros(if jitter == 0 { 0 } else { dice.random_range(0..jitter) }))
}

/// The host that a packet is for: the last part of its IPv4 address, less one. Anything else is no packet of ours.
fn destination(packet: &[u8]) -> Option<Host> {
    let is_ours = packet.len() >= 20 && packet[0] >> 4 == 4 && packet[16..19] == super::NETWORK;
    is_ours.then(|| packet[19].checked_sub(1)).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packet_is_lost_or_late_as_its_link_says() {
        let mut dice = ChaCha8Rng::seed_from_u64(1);
        assert_eq!(fate(Condition::default(), &mut dice), Fate::After(Duration::ZERO));
        assert_eq!(fate(Condition::CUT, &mut dice), Fate::Lost);
        let bad = Condition {
            loss_ppm: 100_000,
            delay: Duration::from_millis(50),
            jitter: Duration::from_millis(10),
            ..Condition::default()
        };
        let fates: Vec<Fate> = (0..10_000).map(|_| fate(bad, &mut dice)).collect();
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
