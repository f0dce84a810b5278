//! The traffic of one change to an edge that is up to date.

use anyhow::Context as _;
use serde_json::{Value, json};
use tidegate_client::{Client, Run};
use tidegate_model::{ReleaseId, Transition, Verb};

use crate::cost::catalog;
use crate::cost::edge::MeteredEdge;
use crate::counting_proxy::Traffic;

/// The kinds of changes, as tables and charts name them.
pub const KINDS: [&str; 4] = ["pause", "device record", "override", "release and rollout"];

/// The first number of new objects. It is beyond any catalog, and keeps the number of digits, and so the size of a change,
/// constant.
const FIRST_NUMBER: usize = 10_000_000;

/// Mean bytes per change, for each of [`KINDS`].
#[derive(Clone, Copy, Debug)]
pub struct Bytes {
    /// To the edge.
    pub down: [f64; 4],
    /// From the edge.
    pub up: [f64; 4],
}

impl Bytes {
    /// The results as JSON.
    pub fn json(&self) -> Value {
        let of = |bytes: &[f64; 4]| KINDS.iter().zip(bytes).map(|(kind, bytes)| ((*kind).to_owned(), json!(bytes))).collect();
        json!({"to_edge": Value::Object(of(&self.down)), "from_edge": Value::Object(of(&self.up))})
    }
}

/// Makes each kind of change `rounds` times and counts the bytes. `first` is an offset that keeps object names unique.
pub async fn bytes(client: &Client, edge: &MeteredEdge, first: usize, rounds: usize) -> anyhow::Result<Bytes> {
    let mut sums = [Traffic::default(); 4];
    let [pause, record, override_sum, publication] = &mut sums;
    let mut counted = Counted { edge, before: edge.traffic() };
    for number in (FIRST_NUMBER + first..).take(rounds) {
        let id = format!("pub-{number}");
        let draft = catalog::release(&id, 0, &format!("2.{number}.0"), "");
        counted.count(apply(client, catalog::device(number)).await?, record).await?;
        counted.count(apply(client, catalog::device_override(number)).await?, override_sum).await?;
        apply(client, draft).await?;
        counted
            .count(transition(client, &id, Verb::Publish { supersede: false, insert_unphased: false }).await?, publication)
            .await?;
        counted.count(transition(client, &id, Verb::Pause).await?, pause).await?;
        transition(client, &id, Verb::Resume { acknowledge: false }).await?;
        // Complete it, so that the channel has only one active rollout.
        counted.count(transition(client, &id, Verb::Complete).await?, &mut Traffic::default()).await?;
    }
    #[allow(clippy::cast_precision_loss, reason = "bytes of a few changes")]
    let mean = |of: fn(&Traffic) -> u64| sums.each_ref().map(|sum| of(sum) as f64 / rounds as f64);
    Ok(Bytes { down: mean(|sum| sum.down), up: mean(|sum| sum.up) })
}

struct Counted<'f> {
    edge: &'f MeteredEdge,
    before: Traffic,
}

impl Counted<'_> {
    /// Waits until the edge has applied this config version, and adds the traffic since the last call to `sum`.
    async fn count(&mut self, config_version: u64, sum: &mut Traffic) -> anyhow::Result<()> {
        let now = self.edge.wait_for_version(config_version).await?;
        let traffic = now.since(self.before);
        *sum = Traffic { down: sum.down + traffic.down, up: sum.up + traffic.up };
        self.before = now;
        Ok(())
    }
}

async fn apply(client: &Client, text: String) -> anyhow::Result<u64> {
    let written = client.apply(&catalog::documents(text)?, &client.request_id(), Run::Commit).await?;
    Ok(written.config_version)
}

async fn transition(client: &Client, release: &str, verb: Verb) -> anyhow::Result<u64> {
    let release = ReleaseId::new(release).context("invalid release id")?;
    let transition = Transition { release, expected_version: None, reason: Some("measured".to_owned()), verb };
    Ok(client.transition(&transition, &client.request_id()).await?.written.config_version)
}
