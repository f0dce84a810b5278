//! Overrides.

use crate::convert::message::{message, required};
use crate::convert::oneof::oneof;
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

oneof! {
    OverrideTarget: wire::override_target::Kind => wire::OverrideTarget { Devices("devices"), Selector("selector") }
}
