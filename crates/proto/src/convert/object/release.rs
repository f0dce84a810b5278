//! Releases and their specs.

use tidegate_model::{GraphPlacement, InstallMode, Urgency};

use crate::convert::message::{message, required};
use crate::convert::oneof::oneof;
use crate::types::v1 as wire;

message! {
    Release {
        id, product, cohort, bundle, version, version_requirement, required, disabled, dead_end,
        requirement = Ok(Default::default()), urgency = Ok(Urgency::Normal), install_mode = Ok(InstallMode::Auto),
        published_at as published_at_ms, notes, consents, place = Ok(GraphPlacement::Latest), linked, next, rollout = required(),
    }
    ReleaseSpec {
        id, product, cohort, bundle, version, version_requirement, required, disabled, dead_end,
        requirement = Ok(Default::default()), urgency = Ok(Urgency::Normal), install_mode = Ok(InstallMode::Auto),
        published_at as published_at_ms, notes, previous, next, adopt, replace,
    }
}

oneof! {
    GraphPlacement: wire::place::Kind => wire::Place { Latest, After("after"), Before("before") }
    Urgency: wire::urgency::Kind => wire::Urgency { Normal, Critical, CriticalBelow("critical_below") }
    InstallMode: wire::install_mode::Kind => wire::InstallMode {
        Auto,
        Ask("ask": Ask { auto_from }),
        Info("info": Info { versions, below }),
    }
}
