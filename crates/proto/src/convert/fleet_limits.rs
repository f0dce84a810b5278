//! Quotas and retention of fleet state.

use tidegate_model::{FleetLimitOverrides, FleetLimits, FleetLimitsChange, ProductId, Retention, Span};

use super::fields::text;
use crate::admin::v1 as admin;
use crate::error::Malformed;
use crate::types::v1 as wire;

impl From<&FleetLimitsChange> for wire::FleetLimitsChange {
    fn from(FleetLimitsChange { product, overrides }: &FleetLimitsChange) -> Self {
        Self { product: product.as_ref().map(ToString::to_string), overrides: Some((*overrides).into()) }
    }
}

impl TryFrom<wire::FleetLimitsChange> for FleetLimitsChange {
    type Error = Malformed;

    fn try_from(wire::FleetLimitsChange { product, overrides }: wire::FleetLimitsChange) -> Result<Self, Malformed> {
        let product = product.map(|product| text("product", &product, ProductId::new)).transpose()?;
        Ok(Self { product, overrides: overrides.unwrap_or_default().into() })
    }
}

impl From<FleetLimitOverrides> for wire::FleetLimitOverrides {
    fn from(FleetLimitOverrides { quota_bytes, device_retention, attempt_retention }: FleetLimitOverrides) -> Self {
        let write = |retention: Retention| wire::Retention { duration_ms: retention.span().map(Span::as_millis) };
        Self { quota_bytes, device_retention: device_retention.map(write), attempt_retention: attempt_retention.map(write) }
    }
}

impl From<wire::FleetLimitOverrides> for FleetLimitOverrides {
    fn from(wire::FleetLimitOverrides { quota_bytes, device_retention, attempt_retention }: wire::FleetLimitOverrides) -> Self {
        let read = |retention: wire::Retention| Retention::from(retention.duration_ms.map(Span::from_millis));
        Self { quota_bytes, device_retention: device_retention.map(read), attempt_retention: attempt_retention.map(read) }
    }
}

impl From<FleetLimits> for admin::FleetLimits {
    fn from(FleetLimits { quota_bytes, device_retention, attempt_retention }: FleetLimits) -> Self {
        Self {
            quota_bytes,
            device_retention_ms: device_retention.map(Span::as_millis),
            attempt_retention_ms: attempt_retention.map(Span::as_millis),
        }
    }
}

impl From<admin::FleetLimits> for FleetLimits {
    fn from(admin::FleetLimits { quota_bytes, device_retention_ms, attempt_retention_ms }: admin::FleetLimits) -> Self {
        Self {
            quota_bytes,
            device_retention: device_retention_ms.map(Span::from_millis),
            attempt_retention: attempt_retention_ms.map(Span::from_millis),
        }
    }
}
