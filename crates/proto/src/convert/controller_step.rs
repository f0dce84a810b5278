//! The controller's part of `command.proto`.

use tidegate_model::{CohortId, ControllerStep, Lack, ReleaseId, StepAction, Timestamp};
use wire::steer::Step;

use super::fields::{Field, alternative, enumeration, text};
use super::message::message;
use crate::error::{Malformed, Problem};
use crate::types::v1 as wire;

enumeration! {
    HeldCause {
        NoDevices = NoDevices, NoOffers = NoOffers, NoReports = NoReports, DownloadErrors = DownloadErrors,
        TooFewSuccesses = TooFewSuccesses, ReportsRefused = ReportsRefused,
    } unspecified Err(Problem::Missing);
}

message! {
    Held { cause, message }
}

impl From<&ControllerStep> for wire::Steer {
    fn from(value: &ControllerStep) -> Self {
        let ControllerStep { release, expected_version, step } = value;
        let step = match step {
            StepAction::Fire => Step::Fire(wire::Unit {}),
            StepAction::OpenCells(domains) => Step::OpenCells(domains.write()),
            StepAction::Settle { domain } => Step::Settle(wire::Settle { domain: domain.clone() }),
            StepAction::Doubt { domain, lack } => Step::Doubt(wire::Doubt { domain: domain.clone(), lack: lack.write() }),
            StepAction::Pass { domain, evidence } => {
                Step::Pass(wire::Pass { domain: domain.clone(), evidence: evidence.write() })
            }
            StepAction::Fail { domain, reason, evidence } => {
                let evidence = evidence.write();
                Step::Fail(wire::Fail { domain: domain.clone(), reason: reason.clone(), evidence })
            }
            StepAction::Admit { devices, size } => Step::Admit(wire::Admit { devices: devices.write(), size: *size }),
            StepAction::Freeze { since } => Step::FreezeSinceMs(since.as_millis()),
            StepAction::Thaw { until } => Step::ThawUntilMs(until.as_millis()),
            StepAction::Complete => Step::Complete(wire::Unit {}),
            StepAction::Follow { cohort } => Step::Follow(wire::Follow { cohort: cohort.to_string() }),
            StepAction::Dismiss(devices) => Step::Dismiss(wire::Dismiss { devices: devices.write() }),
            StepAction::SetHeld(held) => Step::SetHeld(wire::SetHeld { held: held.write() }),
        };
        Self { release: release.to_string(), expected_version: *expected_version, step: Some(step) }
    }
}

impl TryFrom<wire::Steer> for ControllerStep {
    type Error = Malformed;

    fn try_from(value: wire::Steer) -> Result<Self, Malformed> {
        let step = match alternative("step", value.step)? {
            Step::Fire(wire::Unit {}) => StepAction::Fire,
            Step::OpenCells(domains) => StepAction::OpenCells(Field::read("open_cells", domains)?),
            Step::Settle(wire::Settle { domain }) => StepAction::Settle { domain },
            Step::Doubt(wire::Doubt { domain, lack }) => StepAction::Doubt { domain, lack: Lack::read("doubt.lack", lack)? },
            Step::Pass(wire::Pass { domain, evidence }) => {
                StepAction::Pass { domain, evidence: Field::read("evidence", evidence)? }
            }
            Step::Fail(wire::Fail { domain, reason, evidence }) => {
                StepAction::Fail { domain, reason, evidence: Field::read("evidence", evidence)? }
            }
            Step::Admit(wire::Admit { devices, size }) => {
                StepAction::Admit { devices: Field::read("admit.devices", devices)?, size }
            }
            Step::FreezeSinceMs(since) => StepAction::Freeze { since: Timestamp::from_millis(since) },
            Step::ThawUntilMs(until) => StepAction::Thaw { until: Timestamp::from_millis(until) },
            Step::Complete(wire::Unit {}) => StepAction::Complete,
            Step::Follow(wire::Follow { cohort }) => {
                StepAction::Follow { cohort: text("follow.cohort", &cohort, CohortId::new)? }
            }
            Step::Dismiss(wire::Dismiss { devices }) => StepAction::Dismiss(Field::read("dismiss.devices", devices)?),
            Step::SetHeld(wire::SetHeld { held }) => StepAction::SetHeld(Field::read("set_held.held", held)?),
        };
        Ok(Self { release: text("release", &value.release, ReleaseId::new)?, expected_version: value.expected_version, step })
    }
}
