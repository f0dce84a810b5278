//! Finds a receiver's pending messages, in the catalog's changes and the event archive.

use tidegate_controller::status::Statuses;
use tidegate_events::Page;
use tidegate_events::limits::{PAGE_SCAN_MAX, PAGE_SIZE_DEFAULT};
use tidegate_machine::stopped_slices;
use tidegate_model::{CatalogChange, DeviceKey, Object, ObjectRef, Release, Timestamp, stage_of};
use tidegate_proto::admin::v1::EventFilter;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::storage::v1::{ReportedFinding, WebhookState};
use tidegate_replica::journal::is_omitted;
use tidegate_replica::limits::HISTORY_SCAN_MAX;
use tidegate_replica::{RequestError, Result};

use crate::body::{Message, Source};
use crate::dispatcher::Dispatcher;
use crate::event::{RolloutEvent, changes};
use crate::file::Webhook;
use crate::findings;

/// Pending messages, and the position after them.
#[derive(Debug, Default)]
pub(super) struct Due {
    pub(super) messages: Vec<Message>,
    pub(super) config_version: u64,
    pub(super) event_position: u64,
    pub(super) findings: Vec<ReportedFinding>,
}

/// A release at one config version.
struct Version {
    at: Timestamp,
    former: Option<Release>,
}

impl Dispatcher {
    /// The next messages. The position also advances past what the receiver has not subscribed to.
    pub(super) async fn pending(&self, webhook: &Webhook, state: &WebhookState) -> Result<Due> {
        let (config_version, event_position) = (state.config_version, state.event_position);
        let mut due = Due { messages: Vec::new(), config_version, event_position, findings: state.findings.clone() };
        let published = self.replica.published()?;
        let source = Source { cluster: self.replica.config.cluster_name.clone(), epoch: published.state.epoch() };
        if published.state.config_version() > due.config_version {
            self.rollout_events(webhook, &source, &mut due).await?;
        }
        if !webhook.fleet_events.is_empty() {
            let (mut statuses, now) = (self.events.recent_fleet_statuses(), self.replica.now());
            statuses.retain(|product, _| webhook.product.as_deref().is_none_or(|wanted| wanted == product.as_str()));
            let changes =
                findings::update(&mut due.findings, &statuses, |id| published.state.catalog().products().contains_key(id));
            let subscribed = changes.iter().filter(|change| webhook.fleet_events.contains(&change.event()));
            due.messages.extend(subscribed.map(|change| Message::of_fleet(webhook, &source, change, now)));
        }
        if webhook.has_device_events {
            self.device_events(webhook, &source, &mut due).await?;
        } else {
            due.event_position = self.events.newest_position();
        }
        Ok(due)
    }

    async fn rollout_events(&self, webhook: &Webhook, source: &Source, due: &mut Due) -> Result<()> {
        let batches = match self.replica.changes.retained_since(due.config_version).await {
            Ok(batches) => batches,
            Err(RequestError::Compacted { from, floor }) => {
                tracing::warn!(webhook = webhook.id, from, floor, "undelivered changes were compacted");
                due.config_version = floor;
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let published = self.replica.published()?;
        let statuses = self.events.statuses(&published.state, self.replica.now().max(published.state.log_time()));
        for batch in batches {
            for change in batch.changes.iter() {
                let (stored, slice_stopped_at) = match change {
                    CatalogChange::Put(Object::Release(stored)) => (Some(stored), None),
                    CatalogChange::Put(Object::Hold(hold)) => {
                        let stopped = stopped_slices::release_of(&hold.body);
                        (stopped.and_then(|id| published.state.catalog().releases().get(id)), Some(hold.body.from))
                    }
                    _ => continue, // No other change is an event of a rollout.
                };
                let is_wanted = |it: &&Release| webhook.product.as_deref().is_none_or(|product| product == it.product.as_str());
                let Some(release) = stored.map(|stored| &stored.body).filter(is_wanted) else { continue };
                let status = statuses.of(release, None);
                let (event, at) = if let Some(at) = slice_stopped_at {
                    (Some(RolloutEvent::Failed), at)
                } else {
                    let Some(Version { at, former }) = self.version(release, batch.config_version).await? else { continue };
                    (changes(former.as_ref().map(|former| statuses.of(former, None)).as_ref(), &status), at)
                };
                let Some(event) = event.filter(|event| webhook.events.contains(event)) else { continue };
                let last_failure = if event == RolloutEvent::Failed { self.last_failure(&statuses, release).await } else { None };
                let stage = self.stage_of(release);
                let (about, when) = ((&status, stage.as_str()), (batch.config_version, at));
                due.messages.push(Message::of_rollout(webhook, source, event, about, when, last_failure.as_ref()));
            }
            due.config_version = batch.config_version;
        }
        Ok(())
    }

    /// The time of the release's change at this config version, and the release before that; `None` if it has been pruned since.
    async fn version(&self, release: &Release, config_version: u64) -> Result<Option<Version>> {
        let reference = ObjectRef::Release(release.id.clone());
        // Rows are written a little later than entries are applied.
        self.replica
            .journal
            .wait_for(self.replica.snapshots.load().state.applied_index(), self.replica.config.read_timeout)
            .await?;
        let (journal, now_ms) = (self.replica.journal.clone(), self.replica.platform.clock.wall_ms());
        let read = move || {
            let rows = journal.history(&reference, None, HISTORY_SCAN_MAX)?;
            let own = rows.iter().find(|row| row.config_version == config_version);
            let at = Timestamp::from_millis(own.map_or(now_ms, |row| row.at_ms));
            let is_omitted = is_omitted(&rows, config_version);
            let former = rows.into_iter().find(|row| row.config_version < config_version);
            if former.is_none() && is_omitted {
                return Ok(None);
            }
            let former = match former.and_then(|row| CatalogChange::try_from(row.change?).ok()) {
                Some(CatalogChange::Put(Object::Release(stored))) => Some(stored.body.clone()),
                _ => None, // Deleted earlier, or created at this version.
            };
            Ok(Some(Version { at, former }))
        };
        self.replica.blocking("webhook history", read).await?
    }

    fn stage_of(&self, release: &Release) -> String {
        let published = self.replica.snapshots.load();
        stage_of(published.state.catalog(), release).map(|stage| stage.name.clone()).unwrap_or_default()
    }

    /// The latest failure report among recent events, of a device that has not succeeded since.
    async fn last_failure(&self, statuses: &Statuses, release: &Release) -> Option<InstallEvent> {
        let filter = EventFilter {
            product: Some(release.product.to_string()),
            release: Some(release.id.to_string()),
            kind: InstallEventKind::Failed.into(),
            ..EventFilter::default()
        };
        let begin = self.events.newest_position().saturating_sub(PAGE_SCAN_MAX);
        let page = match self.events.events_after(Some(begin), &filter, usize::MAX).await {
            Err(RequestError::EventsCompacted { oldest, .. }) => {
                self.events.events_after(Some(oldest - 1), &filter, usize::MAX).await.ok()?
            }
            page => page.ok()?,
        };
        let has_recovered =
            |event: &InstallEvent| DeviceKey::new(&event.device).is_ok_and(|key| statuses.has_succeeded(&release.id, &key));
        page.events.into_iter().filter_map(|logged| logged.event).rfind(|event| !has_recovered(event))
    }

    async fn device_events(&self, webhook: &Webhook, source: &Source, due: &mut Due) -> Result<()> {
        let filter = EventFilter { product: webhook.product.clone(), ..EventFilter::default() };
        let after = due.event_position;
        let Page { events, next } = match self.events.events_after(Some(after), &filter, PAGE_SIZE_DEFAULT).await {
            Ok(page) => page,
            Err(RequestError::EventsCompacted { oldest, .. }) => {
                tracing::warn!(webhook = webhook.id, after, oldest, "undelivered events were compacted");
                due.event_position = oldest - 1;
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        due.event_position = next;
        if let (Some(first), Some(last)) = (events.first(), events.last()) {
            let (positions, at) = ((first.position, last.position), Timestamp::from_millis(last.taken_in_at_ms));
            due.messages.push(Message::of_devices(webhook, source, positions, at, &events));
        }
        Ok(())
    }
}
