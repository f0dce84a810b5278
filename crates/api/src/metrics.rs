//! The metrics of the admin listener.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tidegate_platform::{Clock as _, RateLimit, SystemClock};
use tidegate_replica::{ErrorClass, RequestError};

use crate::limits::REFUSAL_LOG_INTERVAL;

/// Counts and times admin requests.
#[derive(Clone, Debug)]
pub struct ApiMetrics {
    refused: Family<[(&'static str, &'static str); 1], Counter>,
    pub(crate) seconds: Histogram,
    refusal_log: Arc<RateLimit>,
}

impl ApiMetrics {
    /// Registers the metrics.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        // 100 us to 26 s.
        let seconds = Histogram::new((0..10).map(|step| 1e-4 * f64::from(4_u32.pow(step))));
        let metrics = Self { refused: Family::default(), seconds, refusal_log: Arc::new(RateLimit::new(REFUSAL_LOG_INTERVAL)) };
        registry.register(
            "tidegate_admin_refused",
            "Admin requests refused for overload or credentials, by code",
            metrics.refused.clone(),
        );
        registry.register(
            "tidegate_admin_seconds",
            "Time of admin requests until their response headers",
            metrics.seconds.clone(),
        );
        metrics
    }

    pub(crate) fn count_refused(&self, code: &'static str) {
        self.refused.get_or_create(&[("code", code)]).inc();
    }

    /// Counts `error` if it is about the caller's credentials.
    pub(crate) fn count_denied(&self, error: &RequestError) {
        match error.class() {
            ErrorClass::Unauthenticated => self.count_refused("UNAUTHENTICATED"),
            ErrorClass::PermissionDenied => self.count_refused("FORBIDDEN"),
            _ => return, // The operation itself failed.
        }
        if let Some(left_out) = self.refusal_log.admit(SystemClock.boot()) {
            tracing::warn!(cause = error.to_string(), left_out, "refused a caller");
        }
    }
}
