//! The controller's part of `command.proto`.

use std::collections::BTreeSet;

use tidegate_model::{ControllerStep, DeviceKey, Held, ReleaseId};

use super::fields::{Field, alternative, enumeration, text};
use super::message::{field, message};
use super::oneof::oneof;
use crate::error::{Malformed, Problem};
use crate::types::v1 as wire;

enumeration! {
    HeldCause {
        NoDevices = NoDevices, NoOffers = NoOffers, NoReports = NoReports, DownloadErrors = DownloadErrors,
        TooFewSuccesses = TooFewSuccesses, ReportsRefused = ReportsRefused,
    } unspecified Err(Problem::Missing);
    Signal { Outcomes = Outcomes, ProvenContact = ProvenContact, Contact = Contact, Query = Query }
        unspecified Ok(tidegate_model::Signal::Outcomes);
}

message! {
    Held { cause, signal, slice, message }
}

oneof! {
    StepAction: wire::steer::Step {
        Fire,
        OpenCells("open_cells"),
        Settle("settle": Settle { domain }),
        Doubt("doubt": Doubt { domain, lack }),
        Pass("pass": Pass { domain, evidence }),
        Fail("fail": Fail { domain, reason, evidence }),
        Admit("admit": Admit { devices, size }),
        Freeze as FreezeSinceMs("freeze_since_ms" => since),
        Thaw as ThawUntilMs("thaw_until_ms" => until),
        Complete,
        Follow("follow": Follow { cohort }),
        Dismiss("dismiss.devices"),
        SetHeld("set_held.held"),
        OpenBoards("open_boards"),
        EndPacing,
        TrimRoster("trim_roster": TrimRoster { keep }),
    }
}

field! { BTreeSet<DeviceKey>: wire::Dismiss => |it| wire::Dismiss { devices: it.write() }, |at, it| Field::read(at, it.devices) }
field! { Option<Held>: wire::SetHeld => |it| wire::SetHeld { held: it.write() }, |at, it| Field::read(at, it.held) }

impl From<&ControllerStep> for wire::Steer {
    fn from(value: &ControllerStep) -> Self {
        let ControllerStep { release, expected_version, step } = value;
        Self { release: release.to_string(), expected_version: *expected_version, step: Some(step.into()) }
    }
}

impl TryFrom<wire::Steer> for ControllerStep {
    type Error = Malformed;

    fn try_from(value: wire::Steer) -> Result<Self, Malformed> {
        let step = alternative("step", value.step)?.try_into()?;
        Ok(Self { release: text("release", &value.release, ReleaseId::new)?, expected_version: value.expected_version, step })
    }
}
