//! Releases as stored and as wanted.

use tidegate_model::{GraphPlacement, InstallMode, ReleaseId, Urgency, VersionText};
use wire::install_mode::Kind as InstallModeKind;
use wire::place::Kind as PlaceKind;
use wire::urgency::Kind as UrgencyKind;

use crate::convert::fields::{alternative, string, strings, text, text_if, texts};
use crate::convert::message::{message, required};
use crate::error::Malformed;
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

impl From<&GraphPlacement> for wire::Place {
    fn from(value: &GraphPlacement) -> Self {
        let kind = match value {
            GraphPlacement::Latest => PlaceKind::Latest(wire::Unit {}),
            GraphPlacement::After(previous) => PlaceKind::After(wire::StringSet { values: strings(previous) }),
            GraphPlacement::Before(next) => PlaceKind::Before(next.to_string()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::Place> for GraphPlacement {
    type Error = Malformed;

    fn try_from(value: wire::Place) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            PlaceKind::Latest(wire::Unit {}) => Self::Latest,
            PlaceKind::After(previous) => Self::After(texts("after", &previous.values, ReleaseId::new)?),
            PlaceKind::Before(next) => Self::Before(text("before", &next, ReleaseId::new)?),
        })
    }
}

impl From<&Urgency> for wire::Urgency {
    fn from(value: &Urgency) -> Self {
        let kind = match value {
            Urgency::Normal => UrgencyKind::Normal(wire::Unit {}),
            Urgency::Critical => UrgencyKind::Critical(wire::Unit {}),
            Urgency::CriticalBelow(version) => UrgencyKind::CriticalBelow(version.to_string()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::Urgency> for Urgency {
    type Error = Malformed;

    fn try_from(value: wire::Urgency) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            UrgencyKind::Normal(wire::Unit {}) => Self::Normal,
            UrgencyKind::Critical(wire::Unit {}) => Self::Critical,
            UrgencyKind::CriticalBelow(version) => Self::CriticalBelow(text("critical_below", &version, VersionText::new)?),
        })
    }
}

impl From<&InstallMode> for wire::InstallMode {
    fn from(value: &InstallMode) -> Self {
        let kind = match value {
            InstallMode::Auto => InstallModeKind::Auto(wire::Unit {}),
            InstallMode::Ask { auto_from } => InstallModeKind::Ask(wire::Ask { auto_from: string(auto_from.as_ref()) }),
            InstallMode::Info { versions, below } => {
                InstallModeKind::Info(wire::Info { versions: strings(versions), below: string(below.as_ref()) })
            }
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<wire::InstallMode> for InstallMode {
    type Error = Malformed;

    fn try_from(value: wire::InstallMode) -> Result<Self, Malformed> {
        Ok(match alternative(value.kind)? {
            InstallModeKind::Auto(wire::Unit {}) => Self::Auto,
            InstallModeKind::Ask(ask) => {
                Self::Ask { auto_from: text_if("ask.auto_from", ask.auto_from.as_ref(), VersionText::new)? }
            }
            InstallModeKind::Info(info) => Self::Info {
                versions: texts("info.versions", &info.versions, VersionText::new)?,
                below: text_if("info.below", info.below.as_ref(), VersionText::new)?,
            },
        })
    }
}
