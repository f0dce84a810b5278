//! `configData`: stores a device's attributes, and reports a fallback that they show.

use http::StatusCode;
use tidegate_dialects::ddi::{ConfigData, DdiAction, Feedback, fallback};
use tidegate_dialects::{CheckRequest, version_of};
use tidegate_model::limits::ATTRIBUTE_BYTES_MAX;
use tidegate_proto::device::v1::{FailurePhase, InstallEvent, InstallEventKind};

use super::{Device, malformed};
use crate::admission::DeviceToken;
use crate::problem::{HttpResult, Refusal};
use crate::protocols::event_id;
use crate::response::{JSON, respond};

impl Device<'_, '_> {
    pub(super) async fn set_attributes(&self) -> HttpResult {
        let reported = match ConfigData::read(self.http.body) {
            Ok(reported) => reported,
            Err(rule) => return Ok(malformed(&rule)),
        };
        if let Some((name, _)) = reported.data.iter().find(|(name, value)| name.len().max(value.len()) > ATTRIBUTE_BYTES_MAX) {
            let name: String = name.chars().take(32).collect();
            return Ok(malformed(&format!("data.{name}: name and value must be at most {ATTRIBUTE_BYTES_MAX} bytes each")));
        }
        let attributes = reported.data.clone();
        let request = CheckRequest { product: self.product.to_string(), attributes, ..CheckRequest::default() };
        if let Err(bad) = request.finish() {
            return Ok(malformed(&format!("data: {bad}")));
        }
        let catalog = self.handler.with_snapshot(self.http, |view| view.catalog().clone()).await?;
        let scheme = catalog.products().get(&self.product).ok_or(Refusal::UnknownProduct)?.body.scheme();
        let lost = self.register.change(|device| {
            let before = device.attributes.clone();
            reported.clone().apply(device);
            let installed = device.installed.as_ref().and_then(|action| version_of(&catalog, &action.release, &action.bundle));
            fallback::detect(device, &before, installed, scheme)
        });
        if let Some(action) = lost.await?
            && let Err(refusal) = self.record_fallback(&action).await
        {
            // The cluster then infers a rollback from the next poll.
            tracing::debug!(%refusal, "cannot record a DDI fallback");
        }
        Ok(respond(StatusCode::OK, JSON, String::new()))
    }

    /// The first time is a failure, after which the device is offered the release again: it may just have been reflashed. The second is
    /// a rollback, which ends the attempts.
    async fn record_fallback(&self, action: &DdiAction) -> Result<(), Refusal> {
        let event = |kind| InstallEvent {
            code: "ddi-fell-back".to_owned(),
            phase: FailurePhase::Boot.into(),
            message: "it reported success, and then an older version".to_owned(),
            ..self.event(action, kind, &Feedback::default())
        };
        let record = |event| self.handler.events.record(vec![event], DeviceToken::from_headers(self.http.headers));
        let event_id = event_id("ddi-fell-back", &[self.key.as_str(), &action.release]);
        if record(InstallEvent { event_id, ..event(InstallEventKind::Failed) }).await?.duplicates > 0 {
            record(event(InstallEventKind::RolledBackLocally)).await?;
        }
        Ok(())
    }
}
