//! Sends the checks or the events of a whole fleet, over a few keep-alive connections to each node.
//!
//! The work is split into waves, each a range of devices of one product. A connection takes one wave at a time, which keeps the
//! events of a device in order.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::devices::{self, Fleet};
use super::nodes::Nodes;
use crate::metrics::{QUEUED_BYTES_MAX, wait_for_sightings};
use crate::sender::Sender;
use crate::usage::Usage;

/// The events of one successful installation.
pub const KINDS: [&str; 4] = ["downloading", "installing", "rebooting", "succeeded"];
/// The server's limit of events per request.
const BATCH_EVENTS: u64 = 500;
/// A wave reports each kind for all its devices before the next, so the events of one device are never in adjacent batches.
const EVENT_WAVE_DEVICES: u64 = 5_000;
const EVENT_CONNECTIONS_PER_NODE: usize = 2;
/// The sighting queue is read before each wave, which adds about 280 KB to it.
const CHECK_WAVE_DEVICES: u64 = 1_000;
const CHECK_CONNECTIONS_PER_NODE: usize = 4;
/// Checks between two ticks of the rate limit.
const CHECKS_PER_TICK: u32 = 10;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// What a phase sends.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    /// One check for each device and product, at most `rate` a second.
    Checks { rate: Option<u32>, has_queue_metric: bool },
    /// One installation for each device and product.
    Events { release: u64 },
}

/// The result of a phase.
#[derive(Clone, Debug, Default)]
pub struct Phase {
    pub name: String,
    /// Checks or events.
    pub planned: u64,
    pub acknowledged: u64,
    /// Acknowledged `succeeded` events.
    pub successes: u64,
    /// Requests that were sent again.
    pub retries: u64,
    pub elapsed: Duration,
    /// CPU time of each node; `None` if it has exited.
    pub node_cpu: Vec<Option<Duration>>,
    pub generator_cpu: Option<Duration>,
    /// Resident memory of each node at the end.
    pub resident_bytes: Vec<Option<u64>>,
    /// Why the phase ended early.
    pub refusal: Option<String>,
}

/// Runs one phase until it is complete or refused. No wave starts after `deadline`.
pub async fn run(nodes: &Nodes, fleet: Fleet, work: Work, deadline: Option<Instant>) -> Phase {
    let (name, per_device, per_node) = match work {
        Work::Checks { .. } => ("checks".to_owned(), 1, CHECK_CONNECTIONS_PER_NODE),
        Work::Events { release } => (format!("rollout {release}"), KINDS.len() as u64, EVENT_CONNECTIONS_PER_NODE),
    };
    let (planned, node_count) = (fleet.devices * fleet.products * per_device, nodes.cluster.nodes.len());
    let own_usage = || Usage::of(std::process::id()).ok();
    let resident_bytes = || nodes.usage().into_iter().map(|usage| Some(usage?.resident_bytes)).collect::<Vec<_>>();
    let (before, own_before, began) = (nodes.usage(), own_usage(), Instant::now());

    let (shared, connections, mut tasks) =
        (Arc::new(Shared { deadline, ..Shared::default() }), per_node * node_count, JoinSet::new());
    for number in 0..connections {
        let node = number % node_count;
        let worker = Worker {
            sender: Sender::new(nodes.address(node)),
            status: nodes.status_address(node).to_owned(),
            fleet,
            shared: Arc::clone(&shared),
        };
        tasks.spawn(worker.run(work, connections));
    }
    let mut done = std::pin::pin!(tasks.join_all());
    let retries = loop {
        let finished = timeout(PROGRESS_INTERVAL, &mut done).await;
        let (sent, seconds) = (shared.acknowledged.load(Relaxed), began.elapsed().as_secs_f64());
        let megabytes: Vec<u64> = resident_bytes().into_iter().map(|bytes| bytes.unwrap_or(0) / 1_000_000).collect();
        let rate = sent as f64 / seconds;
        let minutes_left = (planned - sent) as f64 / rate / 60.0;
        eprintln!(
            "{name}: {sent} of {planned} in {seconds:.0} s, {rate:.0} a second, {minutes_left:.1} min left; resident MB {megabytes:?}"
        );
        if let Ok(retries) = finished {
            break retries.into_iter().sum();
        }
    };
    if let Some(refusal) = shared.refusal.get() {
        eprintln!("{name} ended early: {refusal}");
    }

    let cpu = |before: Option<Usage>, after: Option<Usage>| Some(after?.cpu.saturating_sub(before?.cpu));
    Phase {
        name,
        planned,
        acknowledged: shared.acknowledged.load(Relaxed),
        successes: shared.successes.load(Relaxed),
        retries,
        elapsed: began.elapsed(),
        node_cpu: before.into_iter().zip(nodes.usage()).map(|(before, after)| cpu(before, after)).collect(),
        generator_cpu: cpu(own_before, own_usage()),
        resident_bytes: resident_bytes(),
        refusal: shared.refusal.get().cloned(),
    }
}

/// The state that the workers of a phase share.
#[derive(Default)]
struct Shared {
    deadline: Option<Instant>,
    next_wave: AtomicU64,
    acknowledged: AtomicU64,
    successes: AtomicU64,
    /// The first error. No wave starts after it.
    refusal: OnceLock<String>,
}

struct Worker {
    sender: Sender,
    /// The status listener of the same node.
    status: String,
    fleet: Fleet,
    shared: Arc<Shared>,
}

impl Worker {
    /// Returns the number of retries.
    async fn run(mut self, work: Work, workers: usize) -> u64 {
        let result = match work {
            Work::Checks { rate, has_queue_metric } => {
                let tick = rate.map(|rate| Duration::from_secs(workers as u64) * CHECKS_PER_TICK / rate);
                self.send_checks(tick, has_queue_metric).await
            }
            Work::Events { release } => self.send_events(release).await,
        };
        if let Err(error) = result {
            self.shared.refusal.get_or_init(|| format!("{error:#}"));
        }
        self.sender.retries
    }

    async fn send_checks(&mut self, tick: Option<Duration>, has_queue_metric: bool) -> anyhow::Result<()> {
        let mut ticks = tick.map(interval);
        // A burst after a stall would overrun the queue.
        ticks.iter_mut().for_each(|ticks| ticks.set_missed_tick_behavior(MissedTickBehavior::Delay));
        while let Some((product, wave)) = self.next_wave(CHECK_WAVE_DEVICES) {
            if has_queue_metric {
                wait_for_sightings(&self.status, QUEUED_BYTES_MAX).await?;
            }
            for device in wave {
                if let Some(ticks) = ticks.as_mut().filter(|_| device.is_multiple_of(CHECKS_PER_TICK.into())) {
                    ticks.tick().await;
                }
                self.sender.deliver(&devices::check(product, device, 0)).await?;
                self.shared.acknowledged.fetch_add(1, Relaxed);
            }
        }
        // The phase includes the delivery of the last sightings.
        if has_queue_metric { wait_for_sightings(&self.status, 0).await } else { Ok(()) }
    }

    async fn send_events(&mut self, release: u64) -> anyhow::Result<()> {
        while let Some((product, wave)) = self.next_wave(EVENT_WAVE_DEVICES) {
            for kind in KINDS {
                for first in wave.clone().step_by(BATCH_EVENTS as usize) {
                    let end = wave.end.min(first + BATCH_EVENTS);
                    self.sender.deliver(&devices::events(product, first..end, release, kind)).await?;
                    self.shared.acknowledged.fetch_add(end - first, Relaxed);
                    if kind == "succeeded" {
                        self.shared.successes.fetch_add(end - first, Relaxed);
                    }
                }
            }
        }
        Ok(())
    }

    fn next_wave(&self, size: u64) -> Option<(u64, Range<u64>)> {
        let wave = wave(self.fleet, size, self.shared.next_wave.fetch_add(1, Relaxed))?;
        if self.shared.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            self.shared.refusal.get_or_init(|| "--load-minutes have passed".to_owned());
        }
        self.shared.refusal.get().is_none().then_some(wave)
    }
}

/// The product and the devices of a wave. Products take turns, so that their rollouts progress together.
fn wave(fleet: Fleet, size: u64, number: u64) -> Option<(u64, Range<u64>)> {
    let first = number / fleet.products * size;
    (first < fleet.devices).then(|| (number % fleet.products, first..fleet.devices.min(first + size)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waves_cover_every_device_of_every_product_once() {
        let fleet = Fleet { devices: 15, products: 2, rollouts: 1 };
        let waves: Vec<_> = (0..).map_while(|number| wave(fleet, 10, number)).collect();
        assert_eq!(waves, [(0, 0..10), (1, 0..10), (0, 10..15), (1, 10..15)]);
    }
}
