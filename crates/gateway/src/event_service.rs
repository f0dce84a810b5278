//! Ingests install events from every transport. They have their own concurrency limit, so that they never delay a check.

use std::sync::Arc;

use tidegate_proto::device::v1::InstallEvent;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::admission::DeviceToken;
use crate::check_service::CheckService;
use crate::event_rules;
use crate::limits::{EVENTS_IN_FLIGHT_MAX, QUOTA_RETRY_AFTER_S};
use crate::problem::Refusal;
use crate::source::{EventLogError, IngestCounts};

pub(crate) struct EventService {
    check_service: Arc<CheckService>,
    permits: Semaphore,
}

impl EventService {
    pub(crate) fn new(check_service: Arc<CheckService>) -> Self {
        Self { check_service, permits: Semaphore::new(EVENTS_IN_FLIGHT_MAX) }
    }

    /// Admits one request. Call it before reading the body.
    pub(crate) fn permit(&self) -> Result<SemaphorePermit<'_>, Refusal> {
        self.permits.try_acquire().map_err(|_| self.refused(EventLogError::Busy))
    }

    /// Validates and ingests the events.
    pub(crate) async fn record(&self, mut events: Vec<InstallEvent>, token: DeviceToken) -> Result<IngestCounts, Refusal> {
        events.iter_mut().for_each(event_rules::normalize);
        if let Err(invalid) = event_rules::check(&events) {
            return Err(self.refused(invalid.into()));
        }
        let recorded = self.check_service.source().record(events, token).await;
        recorded.inspect(|counts| self.check_service.metrics().events_ingested(*counts)).map_err(|refused| self.refused(refused))
    }

    /// The refusal of anything that a product has no room for.
    pub(crate) fn quota_full(&self, product: String) -> Refusal {
        Refusal::QuotaFull { product, retry_after_s: self.check_service.retry_soon_s() + QUOTA_RETRY_AFTER_S }
    }

    fn refused(&self, refused: EventLogError) -> Refusal {
        let retry_after_s = self.check_service.retry_soon_s();
        let refusal = match refused {
            EventLogError::Invalid { field, rule } => Refusal::InvalidRequest { field: Some(field), rule },
            EventLogError::Busy => Refusal::TooManyEvents { retry_after_s },
            EventLogError::QuotaFull { product } => self.quota_full(product),
            EventLogError::Unavailable => Refusal::EventsUnavailable { retry_after_s },
            EventLogError::Unsupported => Refusal::NotFound,
        };
        self.check_service.metrics().events_refused(refusal.code());
        refusal
    }
}
