//! Overrides.

use tidegate_model::{DeviceKey, OverrideTarget};
use wire::override_target::Kind as TargetKind;

use crate::convert::fields::{alternative, inner, strings, texts};
use crate::convert::message::{message, required};
use crate::error::Malformed;
use crate::types::v1 as wire;

message! {
    Override {
        id, product, target = required(), bundle, starts_at as starts_at_ms = required(), ends_at as ends_at_ms, force,
        allow_downgrade,
    }
    OverrideSpec {
        id, product, target = required(), bundle, starts_at as starts_at_ms, ends_at as ends_at_ms, force = Ok(true),
        allow_downgrade,
    }
}

impl From<&OverrideTarget> for wire::OverrideTarget {
    fn from(value: &OverrideTarget) -> Self {
        let kind = match value {
            OverrideTarget::Devices(devices) => TargetKind::Devices(wire::StringSet { values: strings(devices) }),
            OverrideTarget::Selector(selector) => TargetKind::Selector(selector.into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::OverrideTarget> for OverrideTarget {
    type Error = Malformed;

    fn try_from(value: wire::OverrideTarget) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            TargetKind::Devices(devices) => Self::Devices(texts("devices", &devices.values, DeviceKey::new)?),
            TargetKind::Selector(selector) => Self::Selector(inner("selector", selector)?),
        })
    }
}
