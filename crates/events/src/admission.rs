//! The only entry to the evidence. Events and sightings from every route pass [`admit`] here, and their device tokens are
//! dropped.

use std::sync::Arc;

use prost::Message as _;
use tidegate_fleet::Attribution;
use tidegate_gateway::admission::{Admitted, Discard, Rules, Sender, Unproven, admit};
use tidegate_gateway::{Delivery, DeviceToken, DropReason, IngestCounts, event_rules};
use tidegate_model::identity::{BATCH_ATTRIBUTE, BOOT_ATTRIBUTE, ISSUER_ATTRIBUTE};
use tidegate_model::limits::ATTRIBUTES_MAX;
use tidegate_model::{DeviceKey, IdentityMode, Timestamp};
use tidegate_proto::admin::v1::RecordInstallEventResponse;
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::Sighting;
use tidegate_proto::peer::v1 as wire;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::{Published, RequestError, Result};
use tidegate_signing::{CertifiedDevice, Credential};
use tokio::time::Instant;

use crate::convert;
use crate::events::Events;
use crate::limits::SIGHTING_BYTES_MAX;
use crate::shedding::PendingEvents;
use crate::shown_credentials::TOKEN_ISSUER;

impl Events {
    /// Records events from the device port of this node or an edge. `token_of` returns the token of the event at an index.
    pub async fn record_device_events<'t>(
        &self,
        events: Vec<InstallEvent>,
        token_of: impl Fn(usize) -> &'t DeviceToken,
    ) -> Result<IngestCounts> {
        // Devices forget acknowledged events, so they must not be judged by outdated tokens.
        if self.replica.consensus.freshness().ensure_fresh(self.replica.config.max_staleness).await.is_err() {
            return Err(RequestError::NoLeader);
        }
        if event_rules::check_senders(self.replica.published()?.state.catalog(), &events).is_err() {
            event_rules::check_senders(self.read_before_refusing().await?.state.catalog(), &events)?;
        }
        let RecordInstallEventResponse { accepted, duplicates, discarded, .. } =
            self.record_events(events, |index| Sender::Device(token_of(index))).await?;
        Ok(IngestCounts { accepted, duplicates, discarded, queued: 0 })
    }

    /// The current state. Another node or an edge can learn of a product, device or token before this node does, and a sender does not
    /// repeat a report that was refused or discarded.
    async fn read_before_refusing(&self) -> Result<Arc<Published>> {
        self.replica.read_linearizable().await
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
        let admit_all = |published: &Published| {
            let numbered = events.iter().enumerate();
            Vec::from_iter(numbered.map(|(index, it)| admit(rules(published, now), &it.product, &it.device, sender_of(index))))
        };
        let mut verdicts = admit_all(&self.replica.snapshots.load());
        if verdicts.iter().any(|verdict| verdict.is_err()) {
            verdicts = admit_all(&*self.read_before_refusing().await?);
        }
        self.require_shown_credentials(events.iter().map(|it| (&*it.product, &*it.device)), &mut verdicts);
        let (mut admitted, mut discarded, mut unproven) = (Vec::new(), Vec::new(), Vec::new());
        {
            let published = self.replica.snapshots.load();
            let catalog = published.state.catalog();
            for ((event, parsed), verdict) in events.into_iter().zip(parsed).zip(verdicts) {
                match verdict {
                    Ok(sender) => {
                        let cause = observed(&published, &event.product, sender);
                        unproven.extend(cause.map(|cause| (event.product.clone(), event.device.clone(), cause)));
                        admitted.push((event, parsed));
                    }
                    Err(reason) => discarded.push((event, Attribution::of(catalog, &parsed, now), reason)),
                }
            }
        }
        let stored = self.store_within_quotas(PendingEvents::new(admitted), now).await?;
        // Counted only now: after an error the sender repeats the whole request.
        for (event, about, reason) in &discarded {
            self.discards.count_event(event, about.as_ref().map(|about| &about.release), *reason, now);
        }
        self.discards.count_unproven(unproven, now);
        let discarded = discarded.len().try_into().unwrap_or(u32::MAX);
        Ok(RecordInstallEventResponse { discarded, ..stored })
    }

    /// After an error some of the events may be stored. They are duplicates when the sender repeats the request.
    async fn store_within_quotas(&self, mut pending: PendingEvents, now: Timestamp) -> Result<RecordInstallEventResponse> {
        let mut total = RecordInstallEventResponse::default();
        while !pending.is_empty() {
            let slice = {
                let published = self.replica.snapshots.load();
                self.records.with_replicated(|fleet_state| pending.next_slice(&published.state, fleet_state, now, &self.shed))?
            };
            let stored = self.ingest_events(slice).await?;
            total.accepted += stored.accepted;
            total.duplicates += stored.duplicates;
            total.unattributed += stored.unattributed;
            if !pending.is_empty() {
                // The next slice depends on what this one has added.
                self.log.read_index(Instant::now() + PEER_TIMEOUT).await.map_err(|_| RequestError::NoLeader)?;
            }
        }
        Ok(total)
    }

    /// Records the admitted sightings of checks. Successes, rollbacks and silence are inferred from them, so they are evidence too.
    /// After an error the sender repeats them.
    pub async fn record_device_sightings(&self, sightings: Vec<Sighting>) -> Result<()> {
        if sightings.is_empty() {
            return Ok(());
        }
        let freshness = self.replica.consensus.freshness();
        freshness.ensure_fresh(self.replica.config.max_staleness).await.map_err(|_| RequestError::NoLeader)?;
        let mut verdicts = admit_sightings(rules(&*self.replica.published()?, self.replica.now()), &sightings).await;
        if verdicts.iter().any(|verdict| verdict.is_err()) {
            let published = self.read_before_refusing().await?;
            verdicts = admit_sightings(rules(&published, self.replica.now()), &sightings).await;
        }
        let (mut admitted, mut discarded, mut unproven, mut invalid) = (Vec::new(), Vec::new(), Vec::new(), 0);
        self.require_shown_credentials(sightings.iter().map(|it| (&*it.product, &*it.device)), &mut verdicts);
        for (mut sighting, verdict) in sightings.into_iter().zip(verdicts) {
            match verdict {
                Ok(_) if sighting.encoded_len() > SIGHTING_BYTES_MAX || DeviceKey::new(&sighting.device).is_err() => invalid += 1,
                Ok(sender) => {
                    let cause = observed(&self.replica.snapshots.peek(), &sighting.product, sender);
                    unproven.extend(cause.map(|cause| (sighting.product.clone(), sighting.device.clone(), cause)));
                    self.watch_boot(&sighting);
                    // An older node stores no more attributes than a check may have, so its fleet state would differ.
                    let fits = sighting.attributes.len() + 2 <= ATTRIBUTES_MAX || self.replica.has_current_version();
                    record_issuer(&mut sighting, sender == Admitted::Proven && fits);
                    admitted.push(without_token(sighting));
                }
                Err(reason) => discarded.push((sighting, reason)),
            }
        }
        self.replicate_sightings(admitted).await?;
        // Counted only now, so that a retry does not count them again.
        self.sightings.count_dropped(DropReason::Invalid, invalid);
        self.discards.count_unproven(unproven, self.replica.now());
        let mut unverified = Vec::new();
        for (sighting, reason) in discarded {
            match reason {
                Discard::Unauthenticated(cause) => {
                    self.discards.count_check(&sighting, cause, self.replica.now());
                    unverified.push(without_token(sighting));
                }
                Discard::UnknownDevice => self.sightings.count_dropped(DropReason::UnknownDevice, 1),
                Discard::Decommissioned => {}
            }
        }
        self.note_unverified_use(unverified);
        Ok(())
    }

    /// Records a sighting that an operator reports for a device.
    pub async fn record_operator_sighting(&self, sighting: Sighting) -> Result<()> {
        let verdict =
            admit(rules(&*self.replica.published()?, self.replica.now()), &sighting.product, &sighting.device, Sender::Operator);
        if verdict.is_err() { Ok(()) } else { self.replicate_sightings(vec![without_token(sighting)]).await }
    }

    /// Records this node's queued sightings at shutdown. Call it after the last check, while the event log still runs.
    pub async fn flush_sightings(&self) {
        self.sightings.flush(|batch| self.deliver(batch)).await;
    }

    async fn deliver(&self, batch: Vec<Sighting>) -> Delivery {
        match self.record_device_sightings(batch).await {
            Ok(()) => Delivery::Confirmed,
            Err(RequestError::Invalid(_)) => Delivery::Rejected,
            Err(error) => {
                tracing::debug!(%error, "cannot record sightings");
                Delivery::Failed
            }
        }
    }
}

/// Records the sightings of this node's checks.
pub(crate) async fn deliver_sightings(service: Arc<Events>) {
    let current = || Some((service.replica.published().ok()?.snapshot.clone(), service.replica.decision_time()));
    service.sightings.run(current, |batch| service.deliver(batch)).await;
}

fn rules(published: &Published, now: Timestamp) -> Rules<'_> {
    Rules { catalog: published.state.catalog(), trust: &published.state.trust().products, now }
}

/// Why a stricter mode would discard an admitted report, if its product counts those.
fn observed(published: &Published, product: &str, sender: Admitted) -> Option<Unproven> {
    let Admitted::Unproven(cause) = sender else { return None };
    published.state.trust().products.get(product).filter(|trust| trust.identity == IdentityMode::Observe).map(|_| cause)
}

async fn admit_sightings(rules: Rules<'_>, sightings: &[Sighting]) -> Vec<Result<Admitted, Discard>> {
    let mut verdicts = Vec::with_capacity(sightings.len());
    for Sighting { product, device, authorization, .. } in sightings {
        verdicts.push(admit(rules, product, device, Sender::Device(&DeviceToken::new(authorization))));
        if !authorization.is_empty() {
            // A batch of new signatures would block the thread.
            tokio::task::coop::consume_budget().await;
        }
    }
    verdicts
}

/// Stores who vouches for the device as attributes, so that its key stays bound to a credential, and a revocation can count the
/// devices that it would refuse.
fn record_issuer(sighting: &mut Sighting, is_proven: bool) {
    let attributes = &mut sighting.attributes;
    attributes.retain(|name, _| name != BATCH_ATTRIBUTE && name != ISSUER_ATTRIBUTE);
    if !is_proven {
        return;
    }
    let token = DeviceToken::new(&sighting.authorization);
    let issuer = match (Credential::parse(token.secret()), CertifiedDevice::from_authorization(token.expose())) {
        (_, Some(certified)) => Vec::from_iter(certified.issuers.iter().map(|ca| format!("{:.12}", ca.to_string()))).join("+"),
        (Ok(credential), None) => {
            attributes.insert(BATCH_ATTRIBUTE.to_owned(), credential.claims().batch.to_owned());
            hex::encode(credential.issuer_hint())
        }
        (Err(_), None) => TOKEN_ISSUER.to_owned(),
    };
    attributes.insert(ISSUER_ATTRIBUTE.to_owned(), issuer);
}

pub(crate) fn without_token(sighting: Sighting) -> wire::Sighting {
    let Sighting {
        product,
        device,
        mut attributes,
        tags,
        release,
        bundle,
        version,
        offered,
        checked_at_ms,
        protocol,
        security_epoch,
        group,
        authorization: _,
    } = sighting;
    let check_interval_ms = attributes.remove(tidegate_model::cadence::INTERVAL_ATTRIBUTE).and_then(|ms| ms.parse().ok());
    let keeps_changing = attributes.remove(tidegate_model::cadence::CHANGING_ATTRIBUTE).is_some();
    attributes.remove(BOOT_ATTRIBUTE);
    wire::Sighting {
        product,
        device,
        attributes,
        tags,
        release,
        bundle,
        version,
        offered,
        checked_at_ms,
        check_interval_ms,
        keeps_changing,
        protocol,
        security_epoch,
        group,
    }
}
