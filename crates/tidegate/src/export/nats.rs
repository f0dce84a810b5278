//! NATS JetStream sink.
//!
//! Messages carry the checkpoints ([`message`]). Each is published on the condition that it directly follows the one before, so a
//! lost message leaves no gap, and an exporter notices when another has written to the stream.

mod connection;
mod message;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use async_nats::jetstream::stream::Stream;
use futures_util::future::try_join_all;
use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tokio::time::sleep;

use self::connection::{Ack, Connection};
use self::message::{Label, LegacyEnd};
use super::checkpoints::Checkpoints;
use super::contents::Contents;
use super::error::{Error, Result};
use super::sink::Sink;
use crate::event_format::view;
use crate::output::note;
use crate::progress::Throttle;

/// Requests in flight at a time.
const BATCH_MAX: usize = 256;
/// This many batches in a row that lose to other publishers count as an outage.
const CONFLICTS_MAX: u32 = 200;
const CONFLICT_DELAY_MAX: Duration = Duration::from_millis(50);

/// A JetStream stream.
pub struct Nats {
    connection: Connection,
    filter: EventFilter,
    contents: Contents,
    legacy_end: Option<LegacyEnd>,
    /// `contents` includes the messages up to this sequence number.
    sequence: u64,
    /// When the stream was created; unknown before the first load.
    created: Option<String>,
}

/// An event that remains to be published.
#[derive(Clone, Copy)]
struct Pending<'a> {
    recorded: &'a RecordedEvent,
    /// It was rejected, but a later one was stored, whose checkpoint wrongly covers it. This takes another exporter that
    /// publishes the later one's predecessor at the same moment.
    is_overtaken: bool,
}

impl Nats {
    /// A sink that connects at the first load.
    pub fn new(url: &str, stream: &str, credentials: Option<&Path>, filter: EventFilter) -> Self {
        let connection = Connection::new(url, stream, credentials);
        Self { connection, filter, contents: Contents::default(), legacy_end: None, sequence: 0, created: None }
    }

    /// Reads what others have published. Fails once, and forgets the contents, if the stream has lost messages.
    async fn refresh(&mut self) -> Result<Stream> {
        let stream = self.connection.stream().await?;
        let info = stream.cached_info();
        let (state, created) = (&info.state, info.created.to_string());
        if self.created.as_ref().is_some_and(|known| *known != created) || state.last_sequence < self.sequence {
            self.contents = Contents { floor: self.contents.floor, ..Contents::default() };
            (self.legacy_end, self.sequence, self.created) = (None, 0, None);
            return Err(Error::local(
                anyhow!("the stream was recreated or has lost messages, which will be exported again"),
                false,
            ));
        }
        if self.created.is_none() && state.messages == 0 && state.last_sequence > 0 {
            note(
                "warning: the stream has removed all its messages, and the checkpoints with them; exporting all retained events",
            );
        }
        self.contents.is_unpruned = state.messages == state.last_sequence;
        if state.last_sequence > self.sequence {
            self.read_back(&stream).await?;
        }
        if self.created.is_none() {
            note(format!("stream {}: publishing to {}.PRODUCT", info.config.name, message::prefix(&info.config)));
        }
        (self.sequence, self.created) = (state.last_sequence, Some(created));
        Ok(stream)
    }

    /// Reads backwards from the last event, until it has all checkpoints and the legacy events above the horizon.
    async fn read_back(&mut self, stream: &Stream) -> Result {
        let Some(mut next) = self.connection.last_sequence(stream).await? else { return Ok(()) };
        let oldest = stream.cached_info().state.first_sequence.max(self.sequence + 1);
        let (mut count, mut progress) = (1, Throttle::new());
        'batches: while next >= oldest {
            let sequences = (oldest..=next).rev().take(count);
            let labels = try_join_all(sequences.clone().map(|sequence| self.connection.label(stream, sequence))).await?;
            for (sequence, label) in sequences.zip(labels) {
                next = sequence - 1;
                match label {
                    None => {}
                    Some(Label::Partial(checkpoints)) => self.contents.checkpoints.merge(&checkpoints),
                    Some(Label::Legacy { position }) => {
                        self.contents.legacy.insert(position);
                        self.legacy_end = Some(LegacyEnd { sequence, position }.merge(self.legacy_end));
                        if position <= self.contents.floor {
                            return Ok(());
                        }
                    }
                    Some(Label::Complete(checkpoints, end)) => {
                        self.contents.checkpoints.merge(&checkpoints);
                        let Some(end) = end else { return Ok(()) };
                        self.legacy_end = Some(end.merge(self.legacy_end));
                        if end.position <= self.contents.horizon(&self.filter) {
                            return Ok(());
                        }
                        next = next.min(end.sequence);
                        continue 'batches;
                    }
                }
            }
            count = BATCH_MAX;
            progress.note(|| format!("reading the stream backwards: at message {next}"));
        }
        Ok(())
    }

    /// Publishes a batch after the last known message. The first and the last message carry all checkpoints, so a reader finds
    /// them at once, or within a batch after a crash.
    async fn publish(&self, stream: &Stream, batch: &[Pending<'_>]) -> Result<Vec<Result<Ack>>> {
        let config = &stream.cached_info().config;
        let mut messages = Vec::with_capacity(batch.len());
        for (index, Pending { recorded, .. }) in batch.iter().enumerate() {
            let is_complete = index == 0 || index + 1 == batch.len();
            let mut checkpoints = if is_complete { self.contents.checkpoints.clone() } else { Checkpoints::default() };
            checkpoints.advance(&self.filter, recorded.position);
            let label = if is_complete { Label::Complete(checkpoints, self.legacy_end) } else { Label::Partial(checkpoints) };
            let previous = index.checked_sub(1).map(|index| batch[index].recorded);
            let headers = message::headers(recorded, &label, self.sequence + index as u64, previous);
            let subject = message::subject(config, recorded).map_err(|error| Error::local(error, true))?;
            messages.push((subject, headers, view((*recorded).clone()).to_json()));
        }
        self.connection.publish(messages).await
    }

    /// The events that others stored in place of this batch's unstored messages. They may be the same events, and a retry after the
    /// stream's duplicate window would store those twice.
    async fn positions_of_others(&self, stream: &Stream, acks: &[Result<Ack>]) -> Result<BTreeSet<u64>> {
        let taken = (self.sequence + 1..).zip(acks).filter(|(_, ack)| !matches!(ack, Ok(Ack::Stored)));
        let positions = try_join_all(taken.map(|(sequence, _)| self.connection.position(stream, sequence))).await?;
        Ok(positions.into_iter().flatten().collect())
    }

    async fn publish_all(&mut self, events: &[RecordedEvent], written: &mut usize) -> Result {
        let mut pending: Vec<_> = events.iter().map(|recorded| Pending { recorded, is_overtaken: false }).collect();
        let mut conflicts = 0;
        while !pending.is_empty() {
            let stream = self.refresh().await?;
            pending.retain(|event| event.is_overtaken || !self.contents.contains(event.recorded));
            let batch: Vec<_> = pending.drain(..pending.len().min(BATCH_MAX)).collect();
            let acks = self.publish(&stream, &batch).await?;
            let last_stored = acks.iter().rposition(|ack| matches!(ack, Ok(Ack::Stored)));
            let stored_by_others = self.positions_of_others(&stream, &acks[..last_stored.unwrap_or(0)]).await?;
            self.sequence += acks.iter().take_while(|ack| matches!(ack, Ok(Ack::Stored))).count() as u64;
            let mut rejected = Vec::new();
            for (index, (event, ack)) in batch.iter().zip(acks).enumerate() {
                match ack? {
                    Ack::Conflict if !stored_by_others.contains(&event.recorded.position) => {
                        rejected.push(Pending { is_overtaken: event.is_overtaken || Some(index) < last_stored, ..*event });
                        continue;
                    }
                    Ack::Stored => *written += 1,
                    Ack::Conflict | Ack::Duplicate => {}
                }
                if rejected.is_empty() {
                    self.contents.checkpoints.advance(&self.filter, event.recorded.position);
                }
            }
            conflicts = if !batch.is_empty() && rejected.len() == batch.len() { conflicts + 1 } else { 0 };
            if conflicts >= CONFLICTS_MAX {
                return Err(Error::local(anyhow!("other publishers keep writing to the stream; give the export its own"), false));
            }
            if conflicts > 0 {
                sleep((Duration::from_millis(1) * conflicts).min(CONFLICT_DELAY_MAX)).await;
            }
            pending.splice(..0, rejected);
        }
        Ok(())
    }
}

impl Sink for Nats {
    const FLUSH_INTERVAL: Duration = Duration::ZERO;

    fn contents(&mut self) -> &mut Contents {
        &mut self.contents
    }

    async fn load(&mut self) -> Result {
        self.refresh().await.map(drop).map_err(|error| self.connection.explain(error))
    }

    async fn write(&mut self, events: &[RecordedEvent], last: u64, written: &mut usize) -> Result {
        self.publish_all(events, written).await.map_err(|error| self.connection.explain(error))?;
        self.contents.checkpoints.advance(&self.filter, last);
        Ok(())
    }
}
