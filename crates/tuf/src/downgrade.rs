//! TUF keeps metadata from going back. This keeps a device from going back to an old version that is still signed.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::targets::{Statement, Targets};

/// What a device remembers of the versions that it has run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    running: Option<String>,
    /// Its `sequence`, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sequence: Option<u64>,
    /// Only its list allows a revert, so that reverts cannot be chained down to the first version.
    highest: Option<Statement>,
    security_epoch: u64,
    /// The last version that was allowed, in case it is no longer signed when it runs.
    allowed: Option<Statement>,
}

impl History {
    /// The history of a device that has only run this version.
    #[must_use]
    pub fn of(running: &Statement) -> Self {
        let (highest, security_epoch) = (Some(running.clone()), running.security_epoch);
        Self { running: Some(running.version.clone()), sequence: running.sequence, highest, security_epoch, allowed: None }
    }

    /// Records the running version, if the device knows it.
    pub fn record(&mut self, running: Option<&str>, targets: &Targets) {
        let is_same = running.is_none() || running == self.running.as_deref();
        self.running = running.map(str::to_owned).or(self.running.take());
        let allowed = self.allowed.as_ref().filter(|allowed| Some(allowed.version.as_str()) == running);
        let current = running.and_then(|version| targets.statement(version)).or(allowed);
        self.sequence = current.and_then(|current| current.sequence).or(self.sequence.filter(|_| is_same));
        // The signer may have changed the list.
        let highest = self.highest.as_ref().map(|highest| targets.statement(&highest.version).unwrap_or(highest));
        self.security_epoch = self.security_epoch.max(current.map_or(0, |current| current.security_epoch));
        let is_higher = |current: &&Statement| highest.is_none_or(|highest| highest.precedes(current));
        self.highest = current.filter(is_higher).or(highest).cloned();
    }

    /// Allows the installation of a signed version.
    ///
    /// # Errors
    /// It is a downgrade that the signer has not allowed.
    pub fn allow(&mut self, offered: &Statement) -> Result<(), Error> {
        let (version, refuse) = (&offered.version, |message| Err(Error { code: "DOWNGRADE_REFUSED", message }));
        if offered.security_epoch < self.security_epoch {
            return refuse(format!(
                "{version} has security epoch {}, but this device has run {}",
                offered.security_epoch, self.security_epoch
            ));
        }
        // Only a version from before the first signed one may be unreadable.
        let is_highest = |running: &String| self.highest.as_ref().is_some_and(|highest| highest.version == *running);
        let sequence = |running: &String| self.sequence.or(is_highest(running).then_some(0));
        let is_below = |running: &String| offered.is_below(running, sequence(running)).unwrap_or(self.highest.is_some());
        if let Some(running) = self.running.as_ref().filter(|running| is_below(running)) {
            let none = BTreeSet::new();
            let (from, list) = self.highest.as_ref().map_or((running, &none), |highest| (&highest.version, &highest.revert_to));
            // After a revert, the device could reach such a version anyway: by going back to the listed one, and updating.
            let is_above_listed = from != running && list.iter().any(|listed| offered.is_below(listed, None) == Some(false));
            if !list.contains(version) && !is_above_listed {
                let all = Vec::from_iter(list.iter().chain([version]).map(String::as_str)).join(",");
                return refuse(format!(
                    "{version} is below {running}; allow it with `tidegate bundle sign {from} --product {} --keys DIR --revert-to {all}`",
                    offered.product
                ));
            }
        }
        self.allowed = Some(offered.clone());
        Ok(())
    }
}
