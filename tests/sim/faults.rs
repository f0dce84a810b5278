//! Seeded fault injection: crashes with and without power loss, partitions, held links, clock steps and leadership transfers.
//! Faults overlap, and each heals on its own schedule.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use turmoil::Sim;

use crate::node::Node;
use crate::seams::SimRng;
use crate::trace::Kind;
use crate::world::World;

/// An action that injects or heals a fault.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Crashes a node. With a `power_loss` seed, the disk also loses unsynced data.
    Crash { node: usize, power_loss: Option<u64> },
    /// Restarts a node.
    Start { node: usize },
    /// Packets between a node and the others are dropped.
    Cut { node: usize },
    /// Packets from one node to another are dropped.
    CutOneWay { from: usize, to: usize },
    /// Packets between a node and the others are queued.
    Hold { node: usize },
    /// The queued packets are delivered at once.
    Release { node: usize },
    /// Heals a node's partitions.
    Heal { node: usize },
    /// Transfers leadership.
    Transfer { node: usize },
    /// Steps a wall clock.
    SetClock { node: usize, skew_ms: i64 },
}

/// The faults of one run.
pub struct Faults {
    rng: SimRng,
    nodes: Vec<Arc<Node>>,
    world: Arc<World>,
    planned: Vec<(Duration, Step)>,
    next_at: Duration,
    drawn: u64,
}

impl Faults {
    pub fn new(seed: u64, nodes: Vec<Arc<Node>>, world: Arc<World>) -> Self {
        let next_at = Duration::from_secs(3);
        Self { rng: SimRng::new(seed, 2), nodes, world, planned: Vec::new(), next_at, drawn: 0 }
    }

    /// Schedules new faults and executes the steps that are due.
    pub fn due(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        if now >= self.next_at {
            self.draw(now);
            self.next_at = now + self.rng.between_ms(400, 3_500);
        }
        self.execute(sim, |at| at <= now);
    }

    /// Heals all faults: starts all nodes, repairs all links and resets all clocks.
    pub fn end(&mut self, sim: &mut Sim<'_>) {
        self.execute(sim, |_| true);
        for node in 0..self.nodes.len() {
            self.take(sim, Step::Heal { node });
            self.take(sim, Step::Release { node });
            self.take(sim, Step::SetClock { node, skew_ms: 0 });
            self.take(sim, Step::Start { node });
        }
    }

    fn execute(&mut self, sim: &mut Sim<'_>, is_due: impl Fn(Duration) -> bool) {
        self.planned.sort_by_key(|(at, _)| *at);
        while let Some((at, step)) = self.planned.first().copied()
            && is_due(at)
        {
            self.planned.remove(0);
            self.take(sim, step);
        }
    }

    fn plan(&mut self, at: Duration, step: Step) {
        self.planned.push((at, step));
    }

    fn node(&self) -> usize {
        usize::try_from(self.rng.below(self.nodes.len() as u64)).expect("a few nodes")
    }

    fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.handle().is_some_and(|handle| handle.leadership().borrow().is_local))
    }

    /// The leader half of the time, otherwise a random node.
    fn victim(&self) -> usize {
        match self.leader() {
            Some(leader) if self.rng.below(2) == 0 => leader,
            Some(_) | None => self.node(),
        }
    }

    fn draw(&mut self, now: Duration) {
        self.drawn += 1;
        // Every run starts with a crash and a partition.
        let kind = if self.drawn <= 2 { self.drawn - 1 } else { self.rng.below(12) };
        match kind {
            0 | 2 | 3 => self.plan_crash(now),
            1 | 4 | 5 => self.plan_partition(now),
            6 => self.plan_all_crash(now),
            7 => self.plan_one_way(now),
            8 => self.plan_hold(now),
            9 => self.plan_clock(now),
            10 => self.plan_transfer(now),
            _ => self.plan_crash(now),
        }
    }

    fn plan_crash(&mut self, now: Duration) {
        let node = self.victim();
        self.plan_node_crash(now, node);
    }

    fn plan_node_crash(&mut self, now: Duration, node: usize) {
        let down = self.rng.between_ms(50, 4_000);
        if self.rng.below(2) == 0 {
            self.plan(now, Step::Crash { node, power_loss: None });
            self.plan(now + down, Step::Start { node });
            return;
        }
        let seed = self.rng.u64();
        // Half of the power losses happen during a file operation.
        let mut delay = Duration::ZERO;
        if self.rng.below(2) == 0 {
            self.nodes[node].cut_power_after(1 + self.rng.below(40));
            delay = Duration::from_millis(300);
        }
        self.plan(now + delay, Step::Crash { node, power_loss: Some(seed) });
        self.plan(now + delay + down, Step::Start { node });
    }

    fn plan_all_crash(&mut self, now: Duration) {
        for node in 0..self.nodes.len() {
            self.plan_node_crash(now, node);
        }
    }

    fn plan_partition(&mut self, now: Duration) {
        let node = self.victim();
        self.plan(now, Step::Cut { node });
        self.plan(now + self.rng.between_ms(300, 7_000), Step::Heal { node });
    }

    fn plan_one_way(&mut self, now: Duration) {
        let (from, to) = (self.victim(), self.node());
        if from != to {
            self.plan(now, Step::CutOneWay { from, to });
            self.plan(now + self.rng.between_ms(300, 5_000), Step::Heal { node: from });
        }
    }

    fn plan_hold(&mut self, now: Duration) {
        let node = self.victim();
        self.plan(now, Step::Hold { node });
        self.plan(now + self.rng.between_ms(100, 3_000), Step::Release { node });
    }

    fn plan_clock(&mut self, now: Duration) {
        let node = self.node();
        let skew_ms = [3_600_000, -3_600_000, 60, -60, 2_500, -2_500][usize::try_from(self.rng.below(6)).expect("six")];
        self.plan(now, Step::SetClock { node, skew_ms });
        self.plan(now + self.rng.between_ms(500, 6_000), Step::SetClock { node, skew_ms: 0 });
    }

    /// Schedules a transfer if there is a leader.
    fn plan_transfer(&mut self, now: Duration) {
        if let Some(node) = self.leader() {
            self.plan(now, Step::Transfer { node });
        }
    }

    fn take(&self, sim: &mut Sim<'_>, step: Step) {
        self.world.trace(Kind::Fault, "faults", &format!("{step:?}"), &[]);
        let name = |node: usize| self.nodes[node].name();
        let others = |node: usize| (0..self.nodes.len()).filter(move |other| *other != node);
        match step {
            Step::Crash { node, power_loss } => {
                // Do not count a crash of a node that is already down, unless its power was cut.
                if sim.is_host_running(name(node)) || self.nodes[node].is_off() {
                    self.world.count(|counts| {
                        counts.crashes += 1;
                        counts.power_losses += u64::from(power_loss.is_some());
                    });
                }
                self.nodes[node].crash(power_loss);
                sim.crash(name(node));
            }
            Step::Start { node } => {
                if !sim.is_host_running(name(node)) {
                    sim.bounce(name(node));
                }
            }
            Step::Cut { node } => {
                self.world.count(|counts| counts.partitions += 1);
                others(node).for_each(|other| sim.partition(name(node), name(other)));
            }
            Step::CutOneWay { from, to } => {
                self.world.count(|counts| counts.partitions += 1);
                sim.partition_oneway(name(from), name(to));
            }
            Step::Hold { node } => others(node).for_each(|other| sim.hold(name(node), name(other))),
            Step::Release { node } => others(node).for_each(|other| sim.release(name(node), name(other))),
            Step::Heal { node } => others(node).for_each(|other| sim.repair(name(node), name(other))),
            Step::Transfer { node } => {
                self.world.count(|counts| counts.transfers += 1);
                self.nodes[node].request_transfer();
            }
            Step::SetClock { node, skew_ms } => {
                self.world.count(|counts| counts.clock_steps += u64::from(skew_ms != 0));
                self.nodes[node].skew.store(skew_ms, Ordering::Relaxed);
            }
        }
    }
}
