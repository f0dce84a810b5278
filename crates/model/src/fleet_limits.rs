//! Limits on what the cluster remembers about a product's devices.

use std::fmt;

use crate::canonical::{encode_fields, encode_variants};
use crate::ids::ProductId;
use crate::invalid::Invalid;
use crate::limits::{FLEET_QUOTA_BYTES_DEFAULT, FLEET_QUOTA_BYTES_MAX, FLEET_QUOTA_BYTES_MIN, RETENTION_MS_MIN, SPAN_MS_MAX};
use crate::time::Span;
use crate::validate::FieldErrors;

/// The limits in force for one product's fleet state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FleetLimits {
    /// Accounted bytes of devices, attempts, event ids and protocol state.
    pub quota_bytes: u64,
    /// Devices that were not seen for this long are forgotten; `None` keeps them forever.
    pub device_retention: Option<Span>,
    /// Attempts of a finished release are dropped this long after its last report; `None` keeps them forever.
    pub attempt_retention: Option<Span>,
}

impl Default for FleetLimits {
    /// Nothing expires, so that an upgrade alone deletes nothing.
    fn default() -> Self {
        Self { quota_bytes: FLEET_QUOTA_BYTES_DEFAULT, device_retention: None, attempt_retention: None }
    }
}

/// The limits that are set for one product, or as the cluster's default. Absent ones are inherited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FleetLimitOverrides {
    /// See [`FleetLimits`]; likewise for the other fields.
    pub quota_bytes: Option<u64>,
    /// Of devices that are not seen.
    pub device_retention: Option<Retention>,
    /// Of the attempts of finished releases.
    pub attempt_retention: Option<Retention>,
}

/// How long something is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// It never expires.
    Forever,
    /// It expires after this time.
    For(Span),
}

/// Replaces all overrides of one product, or the cluster's default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetLimitsChange {
    /// The product; `None` is the cluster's default.
    pub product: Option<ProductId>,
    /// The new overrides.
    pub overrides: FleetLimitOverrides,
}

impl FleetLimitOverrides {
    /// True if everything is inherited.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// These limits, completed by `inherited`.
    #[must_use]
    pub fn over(&self, inherited: FleetLimits) -> FleetLimits {
        FleetLimits {
            quota_bytes: self.quota_bytes.unwrap_or(inherited.quota_bytes),
            device_retention: self.device_retention.map_or(inherited.device_retention, Retention::span),
            attempt_retention: self.attempt_retention.map_or(inherited.attempt_retention, Retention::span),
        }
    }

    /// Checks the range of each limit.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        if let Some(bytes) = self.quota_bytes {
            let fits = (FLEET_QUOTA_BYTES_MIN..=FLEET_QUOTA_BYTES_MAX).contains(&bytes);
            errors.rule(fits, "quota_bytes", bytes.to_string(), "must be 64 KiB to 1 PiB");
        }
        for (field, retention) in [("device_retention", self.device_retention), ("attempt_retention", self.attempt_retention)] {
            if let Some(Retention::For(span)) = retention {
                let fits = (RETENTION_MS_MIN..=SPAN_MS_MAX).contains(&span.as_millis());
                errors.rule(fits, field, span.to_string(), "must be 1s to 36600d");
            }
        }
        errors.into_vec()
    }
}

impl Retention {
    /// The time until expiry; `None` for [`Self::Forever`].
    #[must_use]
    pub fn span(self) -> Option<Span> {
        match self {
            Self::Forever => None,
            Self::For(span) => Some(span),
        }
    }
}

impl From<Option<Span>> for Retention {
    fn from(span: Option<Span>) -> Self {
        span.map_or(Self::Forever, Self::For)
    }
}

impl fmt::Display for Retention {
    /// A duration, or `off`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forever => f.write_str("off"),
            Self::For(span) => write!(f, "{span}"),
        }
    }
}

encode_fields! {
    FleetLimitOverrides { quota_bytes, device_retention, attempt_retention }
    FleetLimitsChange { product, overrides }
}

encode_variants! { Retention { 1 Forever, 2 For(span) } }
