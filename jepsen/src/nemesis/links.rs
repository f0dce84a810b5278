//! Maps network faults to link conditions.

use std::time::Duration;

use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::fault::Fault;
use crate::network::{CLIENTS, Condition, Conditions, Host};

/// The links that `fault` changes, when it chooses `victim` among `nodes`. Edges are on the side of the clients.
#[must_use]
pub fn conditions(fault: Fault, victim: Host, nodes: &[Host], edges: &[Host], seed: u64) -> Conditions {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut others: Vec<Host> = nodes.iter().copied().filter(|host| *host != victim).collect();
    others.shuffle(&mut rng);
    // With the victim first, it lands in the minority.
    let around: Vec<Host> = [victim].into_iter().chain(others.iter().copied()).collect();
    let all_links = |condition| between(&around, &around, condition);
    match fault {
        Fault::Isolate | Fault::Flapping => both_ways(&[victim], &others, Condition::CUT),
        Fault::Split => {
            let few = around.len() / 2;
            // Put the victim in either the minority or the majority.
            let rotated: Vec<Host> = if rng.random() { around.clone() } else { around.iter().rev().copied().collect() };
            both_ways(&rotated[..few], &rotated[few..], Condition::CUT)
        }
        Fault::Ring => {
            let count = around.len();
            let is_near = |a: usize, b: usize| (a + 1) % count == b || (b + 1) % count == a;
            // A ring of three is fully connected, so use a line instead.
            let is_line = count <= 3;
            let mut cut = Conditions::new();
            for (a, from) in around.iter().enumerate() {
                for (b, to) in around.iter().enumerate() {
                    if a != b && (!is_near(a, b) || (is_line && a.abs_diff(b) == count - 1)) {
                        cut.insert((*from, *to), Condition::CUT);
                    }
                }
            }
            cut
        }
        Fault::Bridge => {
            let half = others.len() / 2;
            both_ways(&others[..half], &others[half..], Condition::CUT)
        }
        Fault::OneWay if rng.random() => between(&[victim], &others, Condition::CUT),
        Fault::OneWay => between(&others, &[victim], Condition::CUT),
        Fault::ClientsCut => both_ways(&[victim], &[&[CLIENTS], edges].concat(), Condition::CUT),
        Fault::Delay => {
            let delay = Duration::from_millis(rng.random_range(5..250));
            all_links(Condition { delay, jitter: delay / 2, ..Condition::default() })
        }
        Fault::Loss => all_links(Condition { loss_ppm: rng.random_range(5_000..300_000), ..Condition::default() }),
        _ => Conditions::new(),
    }
}

fn between(from: &[Host], to: &[Host], condition: Condition) -> Conditions {
    let pairs = from.iter().flat_map(|from| to.iter().map(|to| (*from, *to)));
    pairs.filter(|(from, to)| from != to).map(|link| (link, condition)).collect()
}

fn both_ways(one: &[Host], other: &[Host], condition: Condition) -> Conditions {
    let mut all = between(one, other, condition);
    all.extend(between(other, one, condition));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(fault: Fault, nodes: &[Host], seed: u64) -> Vec<(Host, Host)> {
        conditions(fault, 1, nodes, &[8], seed).into_keys().collect()
    }

    #[test]
    fn a_ring_leaves_each_node_its_neighbours() {
        let cut = cut(Fault::Ring, &[1, 2, 3, 4, 5], 3);
        for host in 1..=5 {
            assert_eq!(cut.iter().filter(|(from, _)| *from == host).count(), 2, "host {host} lacks two of four: {cut:?}");
        }
        let line = super::conditions(Fault::Ring, 1, &[1, 2, 3], &[], 3);
        assert_eq!(line.len(), 2, "of three nodes one reaches both others: {line:?}");
    }

    #[test]
    fn a_bridge_reaches_both_sides() {
        let cut = cut(Fault::Bridge, &[1, 2, 3, 4, 5], 9);
        assert!(cut.iter().all(|(from, to)| *from != 1 && *to != 1), "{cut:?}");
        assert_eq!(cut.len(), 8);
    }

    #[test]
    fn one_way_is_one_way() {
        for seed in 0..20 {
            let cut = cut(Fault::OneWay, &[1, 2, 3], seed);
            assert_eq!(cut.len(), 2);
            assert!(cut.iter().all(|(from, _)| *from == 1) || cut.iter().all(|(_, to)| *to == 1), "{cut:?}");
        }
    }

    #[test]
    fn clients_and_edges_are_on_one_side() {
        assert_eq!(cut(Fault::ClientsCut, &[1, 2, 3], 0), [(0, 1), (1, 0), (1, 8), (8, 1)]);
    }
}
