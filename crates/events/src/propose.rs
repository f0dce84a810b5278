//! The leader's side: what waits goes into one entry together, while earlier entries are on their way.

use std::sync::Arc;

use prost::Message as _;
use tidegate_consensus::{AskRefused, Priority, ProposeError};
use tidegate_controller::{Attribution, Event, Health, Sighting};
use tidegate_model::{Catalog, Timestamp};
use tidegate_proto::peer::v1::TakenIn;
use tidegate_proto::storage::v1 as storage;
use tidegate_replica::Result;
use tidegate_replica::limits::PEER_QUESTION_MAX;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use crate::batch::{Answers, Share, Waiting, drain_batch};
use crate::codec;
use crate::convert::{read_event, sightings_in, write_event};
use crate::events::Events;
use crate::limits::{EVENT_ENTRIES_IN_FLIGHT_MAX, EVENT_ENTRY_BYTES, EVENT_IDS_MAX, SIGHTING_NEWS_AFTER_MAX};

/// What became of a request.
type TakenInOrNot = Result<TakenIn, AskRefused>;

impl Waiting {
    fn answer(self, told: TakenInOrNot) {
        // Who asked may have gone.
        let _is_heard = self.answer.send(told).is_ok();
    }
}

/// Puts what waits into entries.
pub(crate) async fn gather(service: Arc<Events>, mut queue: mpsc::Receiver<Waiting>) {
    let under_way = Arc::new(Semaphore::new(EVENT_ENTRIES_IN_FLIGHT_MAX));
    while let Some(first) = queue.recv().await {
        // Meanwhile others come, and go along.
        let Ok(slot) = Arc::clone(&under_way).acquire_owned().await else { return };
        let together = drain_batch(first, &mut queue, EVENT_ENTRY_BYTES, |waiting| waiting.evidence.encoded_len());
        let (spawner, service) = (&service.replica.platform.spawner, Arc::clone(&service));
        let entries = async move {
            service.propose_events(together).await;
            drop(slot);
        };
        spawner.spawn("event entries", Box::pin(entries));
    }
}

/// An entry that is being made.
struct Draft<'a> {
    entry: storage::EventLogEntry,
    at: Timestamp,
    catalog: &'a Catalog,
    health: &'a Health,
    attributions: Vec<Attribution>,
    bytes: usize,
    /// Who waits for it, with the part of the answer that is for him.
    waiting: Vec<(Share, oneshot::Sender<TakenInOrNot>)>,
    /// Events that devices owe which asked with another release than they have reported.
    owed: Vec<Event>,
}

impl<'a> Draft<'a> {
    fn new(at: Timestamp, catalog: &'a Catalog, health: &'a Health) -> Self {
        let mut entry = codec::entry_of(at);
        if health.is_full() {
            entry.finished = health.finished(catalog).iter().map(codec::finished_out).collect();
        }
        Self { entry, at, catalog, health, attributions: Vec::new(), bytes: 0, waiting: Vec::new(), owed: Vec::new() }
    }

    /// Adds what one request brought. The asking node has judged the events.
    fn add(&mut self, Waiting { evidence, answer }: Waiting) {
        self.waiting.push((Share::of(&evidence), answer));
        self.bytes += evidence.encoded_len();
        for event in evidence.events {
            let about = read_event(event.clone(), self.at).ok();
            let about = about.and_then(|event| self.health.attribute(self.catalog, &event, self.at));
            let about = about.map_or(0, |about| self.number_of(about));
            self.entry.events.push(storage::TakenInEvent { event: Some(event), about });
        }
        for sighting in sightings_in(evidence.sightings, self.catalog) {
            if self.is_news(&sighting) {
                self.owed.extend(self.health.owed(self.catalog, &sighting, self.at));
                self.entry.sightings.push(codec::sighting_out(sighting));
            }
        }
        self.entry.clearances.extend(evidence.clearances);
        self.entry.registers.extend(evidence.registers);
    }

    /// The whole entry, with those who wait for it. Nobody waits for events that were found out: they come last.
    fn finish(mut self) -> Whole {
        for event in std::mem::take(&mut self.owed) {
            let about = Attribution::of(self.catalog, &event, self.at).map_or(0, |about| self.number_of(about));
            self.entry.events.push(storage::TakenInEvent { event: Some(write_event(event)), about });
        }
        (self.entry, self.waiting)
    }

    /// The number of an attribution in this entry, from 1: most events are about the same few.
    fn number_of(&mut self, about: Attribution) -> u32 {
        let known = self.attributions.iter().rposition(|known| *known == about);
        let place = known.unwrap_or_else(|| {
            let written = codec::attribution_out(&about);
            self.bytes += written.encoded_len();
            self.entry.attributions.push(written);
            self.attributions.push(about);
            self.attributions.len() - 1
        });
        u32::try_from(place + 1).expect("an entry has fewer events")
    }

    /// Devices ask all the time. It is written down when one is new, says something else, or would soon pass for absent.
    fn is_news(&self, sighting: &Sighting) -> bool {
        let window = self.catalog.products().get(&sighting.product).map(|product| product.body.active_window);
        let quarter = window.map_or(0, |window| window.as_millis() / 4);
        self.health.is_news(sighting, self.at, quarter.min(SIGHTING_NEWS_AFTER_MAX))
    }
}

/// An entry with those who wait for it.
type Whole = (storage::EventLogEntry, Vec<(Share, oneshot::Sender<TakenInOrNot>)>);

/// What waits as entries of a bounded size. All are made before the first is proposed: `health` must not be held while they take effect.
fn entries_of(together: Vec<Waiting>, at: Timestamp, catalog: &Catalog, health: &Health) -> Vec<Whole> {
    let mut entries = Vec::new();
    let mut draft = Draft::new(at, catalog, health);
    for waiting in together {
        if draft.bytes >= EVENT_ENTRY_BYTES {
            entries.push(std::mem::replace(&mut draft, Draft::new(at, catalog, health)).finish());
        }
        draft.add(waiting);
    }
    entries.push(draft.finish());
    entries
}

impl Events {
    async fn propose_events(&self, mut together: Vec<Waiting>) {
        let nobody = || AskRefused::NotLeader { leader: None };
        let (Ok(published), true) = (self.replica.published(), self.replica.is_fresh()) else {
            return together.into_iter().for_each(|waiting| waiting.answer(Err(nobody())));
        };
        let at = self.replica.decision_time();
        if self.records.replicated().ids_remembered() >= EVENT_IDS_MAX {
            let with_events = together.extract_if(.., |waiting| !waiting.evidence.events.is_empty());
            let refused = with_events.map(|waiting| waiting.answer(Err(AskRefused::Busy))).count();
            if refused > 0 {
                tracing::warn!(max = EVENT_IDS_MAX, "too many events within the days in which none may count twice: refused");
                // An entry without events forgets old ids: so there is room again, once there are any.
                drop(self.propose_to_event_log(&codec::entry_of(at)).await);
            }
        }
        let entries = entries_of(together, at, published.state.catalog(), &self.records.replicated());
        for (entry, waiting) in entries {
            self.propose_event_entry(entry, waiting).await;
        }
    }

    async fn propose_event_entry(&self, entry: storage::EventLogEntry, waiting: Vec<(Share, oneshot::Sender<TakenInOrNot>)>) {
        let is_about_devices = !(entry.events.is_empty() && entry.sightings.is_empty() && entry.clearances.is_empty());
        let says_something = is_about_devices || !entry.registers.is_empty();
        let taken_in = if says_something { self.propose_to_event_log(&entry).await } else { Ok(bytes::Bytes::new()) };
        let mut answers = Answers::new(taken_in.as_ref().cloned().unwrap_or_default(), entry.events.len());
        for (share, answer) in waiting {
            let own = answers.next(share);
            let told = taken_in.as_ref().map(|_| own).map_err(Clone::clone);
            let _is_heard = answer.send(told).is_ok();
        }
    }

    /// Writes down how far a webhook was told.
    pub async fn write_webhook_state(&self, state: storage::WebhookState) -> Result<(), AskRefused> {
        // The time of the log never goes back, so it must not follow one clock alone.
        let entry = storage::EventLogEntry { webhooks: vec![state], ..codec::entry_of(self.replica.decision_time()) };
        self.propose_to_event_log(&entry).await.map(drop)
    }

    /// Events that may have been taken in are refused all the same if that is not known: sent again, they count once.
    async fn propose_to_event_log(&self, entry: &storage::EventLogEntry) -> Result<bytes::Bytes, AskRefused> {
        let deadline = Instant::now() + PEER_QUESTION_MAX;
        let proposed = self.log.propose(entry.encode_to_vec().into(), Priority::Ordinary, deadline).await;
        proposed.map(|proposed| proposed.response).map_err(|error| match error {
            ProposeError::NotLeader { leader } => AskRefused::NotLeader { leader },
            ProposeError::UnknownOutcome | ProposeError::Stopped => AskRefused::NotLeader { leader: None },
            // What is too large together comes in other company next time: nobody may hear that the own events are wrong.
            ProposeError::TooLarge { .. }
            | ProposeError::Busy { .. }
            | ProposeError::DiskLow
            | ProposeError::ClockSkewed { .. } => {
                tracing::warn!(%error, "events refused");
                AskRefused::Busy
            }
        })
    }
}
