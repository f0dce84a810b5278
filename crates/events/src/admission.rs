//! The only entry to the evidence. Events and sightings from every route pass [`admit`] here, and their device tokens are
//! dropped.

use tidegate_controller::health::Attribution;
use tidegate_gateway::admission::{Discard, Sender, admit};
use tidegate_gateway::{DeviceToken, IngestCounts, event_rules};
use tidegate_proto::admin::v1::RecordInstallEventResponse;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::Sighting;
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::{RequestError, Result};

use crate::convert;
use crate::events::Events;

impl Events {
    /// Records events from the device port of this node or an edge. `token_of` returns the token of the event at an index.
    pub async fn record_device_events<'t>(
        &self,
        events: Vec<InstallEvent>,
        token_of: impl Fn(usize) -> &'t DeviceToken,
    ) -> Result<IngestCounts> {
        // Devices forget acknowledged events, so they need the durable log, and must not be judged by outdated tokens.
        if !self.uses_log() || self.replica.consensus.freshness().ensure_fresh(self.replica.config.max_staleness).await.is_err() {
            return Err(RequestError::NoLeader);
        }
        event_rules::check_senders(self.replica.published()?.state.catalog(), &events)?;
        let RecordInstallEventResponse { accepted, duplicates, discarded, .. } =
            self.record_events(events, |index| Sender::Device(token_of(index))).await?;
        Ok(IngestCounts { accepted, duplicates, discarded, queued: 0 })
    }

    /// Records the admitted events and counts the others. One malformed event refuses all.
    pub async fn record_events<'t>(
        &self,
        mut events: Vec<InstallEvent>,
        sender_of: impl Fn(usize) -> Sender<'t>,
    ) -> Result<RecordInstallEventResponse> {
        events.iter_mut().for_each(event_rules::normalize);
        let now = self.replica.now();
        let parsed = convert::events_in(events.clone(), now)?;
        let (mut admitted, mut discarded) = (Vec::new(), Vec::new());
        {
            let published = self.replica.snapshots.load();
            let catalog = published.state.catalog();
            for (index, (event, parsed)) in events.into_iter().zip(parsed).enumerate() {
                match admit(catalog, &event.product, &event.device, sender_of(index)) {
                    Ok(()) => admitted.push(event),
                    Err(reason) => discarded.push((event, Attribution::of(catalog, &parsed, now), reason)),
                }
            }
        }
        let wire::TakenIn { accepted, duplicates, unattributed, .. } =
            if admitted.is_empty() { wire::TakenIn::default() } else { self.replicate_events(admitted, now).await? };
        // Counted only now: after an error the sender repeats the whole request.
        for (event, about, reason) in &discarded {
            self.discards.count_event(event, about.as_ref().map(|about| &about.release), *reason, now);
        }
        let discarded = discarded.len().try_into().unwrap_or(u32::MAX);
        Ok(RecordInstallEventResponse { accepted, duplicates, unattributed, discarded })
    }

    /// Records the admitted sightings of checks. Successes, rollbacks and silence are inferred from them, so they are evidence too.
    pub async fn record_device_sightings(&self, mut sightings: Vec<Sighting>) {
        sightings.retain(|sighting| self.admits_sighting(sighting, Sender::Device(&DeviceToken::new(&sighting.authorization))));
        self.replicate_sightings(sightings.into_iter().map(without_token).collect()).await;
    }

    /// Records a sighting that an operator reports for a device.
    pub async fn record_operator_sighting(&self, sighting: Sighting) {
        if self.admits_sighting(&sighting, Sender::Operator) {
            self.replicate_sightings(vec![without_token(sighting)]).await;
        }
    }

    fn admits_sighting(&self, sighting: &Sighting, sender: Sender<'_>) -> bool {
        if !self.replica.is_fresh() {
            return false;
        }
        let admission = admit(self.replica.snapshots.peek().state.catalog(), &sighting.product, &sighting.device, sender);
        if admission == Err(Discard::Unauthenticated) {
            self.discards.count_check(sighting, self.replica.now());
        }
        admission.is_ok()
    }
}

fn without_token(sighting: Sighting) -> wire::Sighting {
    let Sighting { product, device, attributes, tags, release, bundle, version, offered, checked_at_ms, authorization: _ } =
        sighting;
    wire::Sighting { product, device, attributes, tags, release, bundle, version, offered, checked_at_ms }
}
