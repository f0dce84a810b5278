//! The devices of a rollback in words, and whether it has succeeded.

use std::fmt;

use tidegate_client::admin::v1::{RollbackDevices, RollbackProgress, RollbackResponse};
use tidegate_controller::scans::Return;
use tidegate_manifest::print::Value;
use tidegate_planning::plural;

use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, text};

/// Devices that are named for each state; `-o json` has more.
const NAMES_MAX: usize = 10;

pub struct Progress(pub RollbackProgress);

impl Progress {
    pub fn of(response: &RollbackResponse) -> Option<Self> {
        response.progress.clone().map(Self)
    }

    /// Whether no device is expected to go back any more. With a deadline, offline devices are, unless the rollback has failed anyway.
    pub fn is_finished(&self, has_deadline: bool) -> bool {
        let awaits_offline = has_deadline && self.stuck() == 0 && self.count(|state| state == Some(Return::Offline)) > 0;
        !self.0.is_partial && !awaits_offline && self.count(|state| state.is_some_and(Return::is_awaited)) == 0
    }

    /// The result of a finished rollback.
    pub fn outcome(&self) -> Outcome {
        match (self.stuck(), self.count(|state| state == Some(Return::Offline))) {
            (0, 0) => Ok(()),
            (0, offline) => Err(Failure::TimedOut(format!(
                "the rollback continues for {}; each is offered the old version when it checks",
                plural(offline as usize, "offline device")
            ))),
            (stuck, _) => Err(Failure::Refused(format!("{} did not go back", plural(stuck as usize, "device")))),
        }
    }

    /// The devices that need help.
    fn stuck(&self) -> u64 {
        self.count(|state| !matches!(state, Some(Return::Back | Return::Pending | Return::Window | Return::Offline)))
    }

    /// Prints those that are not expected to go back, and why.
    pub fn name_devices(&self) {
        for devices in &self.0.devices {
            let Some(why) = Return::parse(&devices.state).map_or(Some(devices.state.as_str()), Return::obstacle) else {
                continue;
            };
            for (key, reason) in devices.reasons.iter().take(NAMES_MAX) {
                let code =
                    if Return::parse(&devices.state) == Some(Return::Blocked) { format!(" ({reason})") } else { String::new() };
                note(format!("warning: {key} {why}{code}"));
            }
            if let Some(more) = devices.count.checked_sub(NAMES_MAX as u64).filter(|more| *more > 0) {
                note(format!("warning: and {more} more; -o json lists the first 100"));
            }
        }
    }

    pub fn to_value(&self) -> Value {
        let row = |devices: &RollbackDevices| {
            let named = devices.reasons.iter().map(|(key, reason)| map([("key", text(key)), ("reason", text(reason))]));
            map([("state", text(&devices.state)), ("count", number(devices.count)), ("devices", Value::List(named.collect()))])
        };
        Value::List(self.0.devices.iter().map(row).collect())
    }

    fn count(&self, is_counted: impl Fn(Option<Return>) -> bool) -> u64 {
        self.0.devices.iter().filter(|devices| is_counted(Return::parse(&devices.state))).map(|devices| devices.count).sum()
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let back = self.count(|state| state == Some(Return::Back));
        write!(f, "{back} of {} back", plural(self.count(|_| true) as usize, "device"))?;
        for RollbackDevices { state, count, .. } in
            self.0.devices.iter().filter(|it| Return::parse(&it.state) != Some(Return::Back))
        {
            match Return::parse(state) {
                Some(Return::Window) => write!(f, ", {count} waiting for a window")?,
                Some(Return::Epoch) => write!(f, ", {count} on a higher security epoch")?,
                _ => write!(f, ", {count} {}", state.to_lowercase().replace('_', " "))?, // The code reads well.
            }
        }
        if self.0.is_partial { f.write_str(" (still counting)") } else { Ok(()) }
    }
}
