//! The devices of a rollback in words, and whether it has succeeded.

use std::fmt;
use std::time::Duration;

use futures_util::future::join_all;
use tidegate_client::admin::v1::{RollbackDevices, RollbackProgress, RollbackResponse};
use tidegate_client::device::v1::InstallEventKind;
use tidegate_client::{Client, Consistency};
use tidegate_controller::scans::Return;
use tidegate_eligibility::Reason;
use tidegate_manifest::print::Value;
use tidegate_model::withdrawal::DOWNGRADE_REFUSED;
use tidegate_model::{CohortId, DeviceKey, ObjectKind, ProductId, Release, ReleaseId};
use tidegate_planning::plural;

use crate::commands::backup::abridged;
use crate::commands::rollout::wait;
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::output::{map, note, number, text};

/// Devices that are named for each state; `-o json` has more.
const NAMES_MAX: usize = 10;

pub struct Progress(pub RollbackProgress);

impl Progress {
    pub fn of(response: &RollbackResponse) -> Option<Self> {
        response.progress.clone().map(Self)
    }

    /// The devices of two boards together.
    pub fn plus(mut self, Self(other): Self) -> Self {
        self.0.is_partial |= other.is_partial;
        for devices in other.devices {
            match self.0.devices.iter_mut().find(|own| own.state == devices.state) {
                Some(own) => {
                    (own.count, own.retry_within_ms) =
                        (own.count + devices.count, own.retry_within_ms.max(devices.retry_within_ms));
                    own.reasons.extend(devices.reasons);
                }
                None => self.0.devices.push(devices),
            }
        }
        self
    }

    /// Whether no device is expected to go back any more. With a deadline, delayed devices are, unless the rollback has failed anyway.
    pub fn is_finished(&self, has_deadline: bool) -> bool {
        let awaits_delayed = has_deadline && self.stuck() == 0 && self.delayed() > 0;
        !self.0.is_partial && !awaits_delayed && self.count(|state| state.is_some_and(Return::is_awaited)) == 0
    }

    /// How long failed devices may need to retry by themselves.
    pub fn retry_within(&self) -> Duration {
        Duration::from_millis(self.0.devices.iter().map(|devices| devices.retry_within_ms).max().unwrap_or_default())
    }

    /// The number of devices on which the old version has failed, and the first of their keys.
    pub fn failed(&self) -> (u64, impl Iterator<Item = &String>) {
        let failed = self.0.devices.iter().find(|devices| Return::parse(&devices.state) == Some(Return::Failed));
        (failed.map_or(0, |devices| devices.count), failed.into_iter().flat_map(|devices| devices.reasons.keys()))
    }

    /// Whether all devices that are not back are expected to go back.
    pub fn is_on_track(&self) -> bool {
        self.stuck() + self.delayed() == 0
    }

    /// The result of the finished rollback of `release`.
    pub fn outcome(&self, release: &str) -> Outcome {
        match (self.stuck(), self.delayed()) {
            (0, 0) => Ok(()),
            (0, delayed) if self.count(|state| state == Some(Return::Unfinished)) > 0 => Err(Failure::TimedOut(format!(
                "the rollback continues for {}; each is offered the old version if it checks with the release",
                plural(delayed as usize, "device")
            ))),
            (0, delayed) if self.count(|state| state == Some(Return::Unconfirmed)) > 0 => Err(Failure::TimedOut(format!(
                "the rollback continues, but {} cannot be confirmed as back",
                plural(delayed as usize, "device")
            ))),
            (0, offline) => Err(Failure::TimedOut(format!(
                "the rollback continues for {}; each is offered the old version when it checks. Remove retired ones with `tidegate device forget`",
                plural(offline as usize, "offline device")
            ))),
            (stuck, _) => Err(Failure::Refused(format!(
                "{} did not go back from {release}, or failed there\n  to stop waiting for one that cannot be repaired: tidegate device forget",
                plural(stuck as usize, "device")
            ))),
        }
    }

    /// The devices that need help.
    fn stuck(&self) -> u64 {
        self.count(|state| !state.is_some_and(|state| state == Return::Back || state.is_awaited() || state.is_delayed()))
    }

    fn delayed(&self) -> u64 {
        self.count(|state| state.is_some_and(Return::is_delayed))
    }

    /// Prints those that are not expected to go back to `target`, and why.
    pub async fn name_devices(&self, client: &Client, target: &str, is_halted: bool) {
        for devices in &self.0.devices {
            let state = Return::parse(&devices.state);
            let Some(why) = state.map_or(Some(devices.state.as_str()), Return::obstacle) else { continue };
            let line = async |(key, reason): (&String, &String)| match state {
                Some(Return::Failed) => {
                    let own = own_target(client, target, key).await;
                    let target = own.as_ref().map_or(target, ReleaseId::as_str);
                    format!("{why}. {}", failure_advice(client, target, key, reason, is_halted).await)
                }
                Some(Return::Blocked) if Reason::parse(reason) == Some(Reason::Withdrawn) => match is_halted {
                    true => format!("{why} while the rollback is stopped"),
                    false => {
                        format!("{why}: {target} is stopped or held, or does not suit it; see `tidegate check --explain`")
                    }
                },
                Some(Return::Blocked) => format!("{} ({reason})", Return::Blocked.obstacle_for(reason).unwrap_or(why)),
                _ => why.to_owned(),
            };
            let lines =
                Vec::from_iter(devices.reasons.keys().zip(join_all(devices.reasons.iter().take(NAMES_MAX).map(&line)).await));
            for same in lines.chunk_by(|(_, one), (_, other)| one == other) {
                let others = String::from_iter(same[1..].iter().map(|(key, _)| format!(" {key}")));
                note(format!(
                    "warning: {} {}{}{others}",
                    same[0].0,
                    same[0].1,
                    if others.is_empty() { "" } else { "; likewise" }
                ));
            }
            if let Some(more) = devices.count.checked_sub(NAMES_MAX as u64).filter(|more| *more > 0) {
                note(format!("warning: and {more} more; -o json lists the first 100"));
            }
        }
    }

    /// Names those that are not back and may be locked out, if there are any.
    pub async fn revoked(&self, client: &Client, product: &str) -> Option<String> {
        let open = self.0.devices.iter().filter(|devices| Return::parse(&devices.state) != Some(Return::Back));
        let mut keys = Vec::from_iter(open.flat_map(|devices| devices.reasons.keys()));
        let product = ProductId::new(product).ok().filter(|_| !keys.is_empty())?;
        let revoked = lookup::revoked_devices(client, &product).await;
        keys.retain(|key| revoked.contains_key(*key));
        (!keys.is_empty()).then(|| {
            format!(
                "A revoked device goes back only with a new credential: {}. To stop waiting, run `tidegate device forget --product {product} KEY`.",
                abridged(&keys)
            )
        })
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

/// The release of the target's bundle in a device's cohort, if that is another one.
async fn own_target(client: &Client, target: &str, device: &str) -> Option<ReleaseId> {
    let target = lookup::release(client, &ReleaseId::new(target).ok()?).await.ok()?;
    let known = client.known_device(&target.product, &DeviceKey::new(device).ok()?, Consistency::Local).await.ok()?;
    let cohort = CohortId::new(&known.cohort).ok().filter(|cohort| *cohort != target.cohort)?;
    let releases = lookup::list::<Release>(client, ObjectKind::Release, Some(&target.product)).await.ok()?;
    releases.into_iter().find(|it| it.linked && it.cohort == cohort && it.bundle == target.bundle).map(|it| it.id)
}

/// The last failure of a device if that is found quickly, and what makes it try again. `reason` is that of its next check.
async fn failure_advice(client: &Client, target: &str, device: &str, reason: &str, is_halted: bool) -> String {
    let last = async |kind| wait::failures(client, target, Some(device), kind, 1).await?.pop().map(|(_, what)| what);
    let kinds = [InstallEventKind::Failed, InstallEventKind::RolledBackLocally, InstallEventKind::Crashed];
    let failure = join_all(kinds.map(&last)).await.into_iter().flatten().find(|what| !what.is_empty());
    let clear =
        format!("run `tidegate rollout clear {target} --device {device}`, or deploy a fix with a higher version than it runs");
    let remedy = match Reason::parse(reason).is_some_and(Reason::is_offer) {
        _ if is_halted => "The rollback has stopped".to_owned(),
        true if failure.as_ref().is_some_and(|what| what.starts_with(DOWNGRADE_REFUSED)) => {
            "If the downgrade has been signed since, it goes back at its next check".to_owned()
        }
        true => format!("If it does not retry by itself, {clear}"),
        false => format!("Repair it and {clear}"),
    };
    format!("{}{remedy}", failure.map(|what| format!("Its last report: {}. ", what.trim_end_matches('.'))).unwrap_or_default())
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
                Some(Return::NoSlot) => write!(f, ", {count} without an update slot")?,
                Some(Return::Epoch) => write!(f, ", {count} on a higher security epoch")?,
                _ => write!(f, ", {count} {}", state.to_lowercase().replace('_', " "))?, // The code reads well.
            }
        }
        if self.0.is_partial { f.write_str(" (still counting)") } else { Ok(()) }
    }
}
