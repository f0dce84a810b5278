//! The stored state of a Mender device: its key, its attributes and its deployment.

use std::collections::BTreeMap;

use tidegate_check::{BadRequest, CheckRequest};
use tidegate_model::limits::{ATTRIBUTE_BYTES_MAX, ATTRIBUTES_MAX};
use tidegate_model::{Catalog, Digest};
use tidegate_proto::device::v1::{FailurePhase, InstallEventKind};

use super::{Attribute, text};
use crate::ddi::action::{self, CurrentOffer};
use crate::ddi::fallback::attribute;
use crate::ddi::{DdiActionState as State, DdiDevice, Fact, not_undone, read_json};

/// The attributes of every poll.
pub(super) const REQUIRED: [&str; 2] = ["artifact_name", "device_type"];
/// Hashes of the device's public key and of its session's proof. They are stored as attributes, but no check has them.
const KEY: &str = "tidegate.mender.key";
const PROOF: &str = "tidegate.mender.proof";
/// A client appends this to the name of an artifact that has failed, if its update module could not roll back.
const INCONSISTENT: &str = "_INCONSISTENT";

/// What clients log if the signature of an artifact is missing or wrong.
const SIGNATURE_ERRORS: [&str; 4] =
    ["no signature file found", "invalid signature", "failed to verify message", "Signature verification Error"];

/// The device has authenticated with another key before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OtherKey;

/// Starts a session. The first key of a device stays its key, unless it `may_change`.
///
/// # Errors
/// It has another key.
pub fn authenticate(device: &mut DdiDevice, key_hash: &Digest, proof_hash: &Digest, may_change: bool) -> Result<(), OtherKey> {
    if attribute(&device.attributes, KEY).is_some_and(|known| !is_hex_of(known, key_hash)) && !may_change {
        return Err(OtherKey);
    }
    device.attributes.retain(|fact| !is_reserved(&fact.name));
    let facts =
        [(KEY, key_hash), (PROOF, proof_hash)].map(|(name, value)| Fact { name: name.to_owned(), value: value.to_string() });
    device.attributes.extend(facts);
    device.attributes.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(())
}

/// Whether this is the proof of the device's session.
#[must_use]
pub fn has_session(device: &DdiDevice, proof_hash: &Digest) -> bool {
    attribute(&device.attributes, PROOF).is_some_and(|known| is_hex_of(known, proof_hash))
}

fn is_hex_of(text: &str, digest: &Digest) -> bool {
    let mut hex = [0; 64];
    hex::encode_to_slice(digest.0, &mut hex).is_ok() && text.as_bytes() == hex
}

fn is_reserved(name: &str) -> bool {
    [KEY, PROOF].contains(&name)
}

/// Whether a poll reports the attribute. An artifact's provides have a dot in their name.
fn is_provided(name: &str) -> bool {
    name.contains('.') || name == "artifact_group" || REQUIRED.contains(&name)
}

/// Whether the device's stored attributes have all of these.
#[must_use]
pub fn has_attributes(device: &DdiDevice, pairs: &[Attribute<'_>]) -> bool {
    pairs.iter().filter(|pair| is_storable(pair)).all(|(name, value)| attribute(&device.attributes, name) == Some(&**value))
}

fn is_storable((name, value): &Attribute<'_>) -> bool {
    !is_reserved(name) && [name, value].iter().all(|text| (1..=ATTRIBUTE_BYTES_MAX).contains(&text.len()))
}

/// Stores attributes. With `replaces`, those of an earlier inventory are removed. The client cannot act on a refusal, so a value that is
/// too long is left out, and so are the last inventory attributes of more than a check may have.
pub fn set_attributes(device: &mut DdiDevice, pairs: &[Attribute<'_>], replaces: bool) {
    let before = artifact_name(device).to_owned();
    let earlier = std::mem::take(&mut device.attributes).into_iter().filter(|fact| !replaces || is_provided(&fact.name));
    let mut all: BTreeMap<_, _> = earlier.map(|fact| (fact.name, fact.value)).collect();
    all.extend(pairs.iter().filter(|pair| is_storable(pair)).map(|(name, value)| (name.to_string(), value.to_string())));
    let mut facts = Vec::from_iter(all.into_iter().map(|(name, value)| Fact { name, value }));
    facts.sort_by_key(|fact| (!is_reserved(&fact.name) && !REQUIRED.contains(&fact.name.as_str()), !is_provided(&fact.name)));
    facts.truncate(ATTRIBUTES_MAX);
    facts.sort_by(|a, b| a.name.cmp(&b.name));
    device.attributes = facts;
    track_damage(device, before);
}

fn artifact_name(device: &DdiDevice) -> &str {
    attribute(&device.attributes, REQUIRED[0]).unwrap_or_default()
}

/// Remembers what an inconsistent device had `before`, and which deployment has left it so.
fn track_damage(device: &mut DdiDevice, before: String) {
    if !artifact_name(device).ends_with(INCONSISTENT) {
        device.not_undone.clear();
        device.intact_artifact.clear();
    } else if artifact_name(device) != before {
        if device.action.as_ref().is_some_and(|action| matches!(action.state(), State::Installing | State::Failed)) {
            not_undone::record(device);
        }
        if !before.ends_with(INCONSISTENT) {
            device.intact_artifact = before;
        }
    }
}

/// The check of a device. The name of its artifact is its version. An inconsistent one checks with its last intact artifact, and names
/// the attempt that has damaged it.
///
/// # Errors
/// That name is too long.
pub fn check_request(catalog: &Catalog, product: &str, key: &str, device: &DdiDevice) -> Result<CheckRequest, BadRequest> {
    let attempt = not_undone::rolled_back(catalog, device).or(device.not_undone.last()).map(|id| not_undone::attribute(id));
    let is_own =
        |fact: &&Fact| !is_reserved(&fact.name) && fact.name != REQUIRED[0] && attempt.iter().all(|(name, _)| *name != fact.name);
    let own = Vec::from_iter(device.attributes.iter().filter(is_own).map(|fact| (fact.name.clone(), fact.value.clone())));
    let name = [device.intact_artifact.as_str(), artifact_name(device).trim_end_matches(INCONSISTENT)]
        .into_iter()
        .find(|it| !it.is_empty());
    CheckRequest {
        product: product.to_owned(),
        device: Some(key.to_owned()),
        version: name.map(str::to_owned),
        attributes: own.into_iter().chain(attempt).collect(),
        ..CheckRequest::default()
    }
    .finish()
}

/// Applies the decision of a poll, and returns the action to describe. A client polls only between deployments, so one that it has
/// begun is over.
pub fn poll(device: &mut DdiDevice, wanted: Option<&CurrentOffer<'_>>) -> Option<u32> {
    let has_begun = |state| !matches!(state, State::Offered);
    if let Some(action) = device.action.as_mut().filter(|action| action::is_open(action) && has_begun(action.state())) {
        action.set_state(State::Canceled);
    }
    action::decide(device, wanted);
    action::open(device).map(|action| action.id)
}

/// Applies the log of a failed deployment, and returns the kind of the event that carries it. A client checks the signature while it
/// downloads, so only the log shows that the release was at fault. Any other log gets a kind that no gate counts.
pub fn apply_log(device: &mut DdiDevice, id: u32, log: &str) -> Option<InstallEventKind> {
    let action = device.action.as_mut().filter(|action| action.id == id && action.state() == State::Failed)?;
    let is_refused = SIGNATURE_ERRORS.iter().any(|error| log.contains(error));
    if is_refused && matches!(action.phase(), FailurePhase::Download | FailurePhase::Verify) {
        action.set_phase(FailurePhase::Verify);
        return Some(InstallEventKind::Failed);
    }
    Some(InstallEventKind::Offered)
}

/// A status report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    kind: InstallEventKind,
    /// The client's detail, if any.
    pub substate: String,
}

/// The response to a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The client goes on.
    Continue,
    /// It must stop the deployment.
    Abort,
}

impl Status {
    /// Parses a request body.
    ///
    /// # Errors
    /// The status is missing or unknown.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        let body = read_json(body)?;
        let kind = match text(&body["status"]).as_str() {
            "downloading" | "pause_before_installing" => InstallEventKind::Downloading,
            "installing" | "pause_before_rebooting" | "pause_before_committing" => InstallEventKind::Installing,
            "rebooting" => InstallEventKind::Rebooting,
            "success" | "already-installed" => InstallEventKind::Succeeded,
            "failure" => InstallEventKind::Failed,
            other => return Err(format!("status: {other:?} is unknown")),
        };
        Ok(Self { kind, substate: text(&body["substate"]) })
    }

    /// Whether the deployment may go on only if it is still offered. That ends when its installation has begun.
    #[must_use]
    pub fn needs_offer(&self, device: &DdiDevice) -> bool {
        matches!(self.kind, InstallEventKind::Downloading | InstallEventKind::Installing)
            && action::open(device).is_some_and(action::is_cancelable)
    }

    /// Applies it, and returns the event to record. `offer` is the current one, if it [needs one](Self::needs_offer).
    pub fn apply(&self, device: &mut DdiDevice, id: u32, offer: Option<&crate::Offer<'_>>) -> (Reply, Option<InstallEventKind>) {
        let needs_offer = self.needs_offer(device);
        // It is another server's, such as the one that moves the device here. The client would roll that back after any error.
        let Some(action) = device.action.as_mut().filter(|action| action.id == id) else { return (Reply::Continue, None) };
        let (before, is_final) = (action.state(), matches!(self.kind, InstallEventKind::Succeeded | InstallEventKind::Failed));
        let (state, reply, event) = match (before, self.kind) {
            // A client that missed the abort has installed the update anyway.
            (State::Canceled, InstallEventKind::Succeeded) => (State::Finished, Reply::Continue, Some(self.kind)),
            // After an abort the client reports a failure, which says nothing about the release.
            (State::Canceled | State::Failed, _) if !is_final => (before, Reply::Abort, None),
            _ if !action::is_open(action) => (before, Reply::Continue, None),
            _ if needs_offer && !offer.is_some_and(|offer| action::is_for(action, offer)) => {
                (State::Canceled, Reply::Abort, Some(InstallEventKind::Deferred))
            }
            (_, InstallEventKind::Succeeded) => (State::Finished, Reply::Continue, Some(self.kind)),
            (_, InstallEventKind::Failed) => (State::Failed, Reply::Continue, Some(self.kind)),
            (State::Offered, InstallEventKind::Downloading) => (State::Downloading, Reply::Continue, Some(self.kind)),
            (_, InstallEventKind::Downloading) | (State::Installing, InstallEventKind::Installing) => {
                (before, Reply::Continue, None)
            }
            _ => (State::Installing, Reply::Continue, Some(self.kind)),
        };
        // After its reboot, the client reports `installing` once more before it commits.
        action.set_phase(match (self.kind, action.phase()) {
            (InstallEventKind::Downloading, FailurePhase::Unspecified) => FailurePhase::Download,
            (InstallEventKind::Installing, FailurePhase::Unspecified | FailurePhase::Download) => FailurePhase::Install,
            (InstallEventKind::Rebooting, _) => FailurePhase::Boot,
            (_, phase) => phase,
        });
        action.set_state(state);
        (reply, event)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::artifact::testing::offer;

    /// Reports each status of a new deployment, and returns the replies and events. After `|`, it is no longer offered.
    fn report(statuses: &str) -> String {
        let (offered, mut device) = (offer(&[]), DdiDevice::default());
        let wanted = CurrentOffer { offer: &offered, needs_consent: false, has_failed: false, is_retried: false };
        let (id, mut current, mut results) = (poll(&mut device, Some(&wanted)).unwrap(), Some(&offered), Vec::new());
        for status in statuses.split(' ') {
            let Ok(status) = Status::read(format!(r#"{{"status":"{status}"}}"#).as_bytes()) else {
                current = None;
                continue;
            };
            let (reply, event) = status.apply(&mut device, id, current);
            results.extend(
                (reply != Reply::Continue).then(|| format!("{reply:?}")).into_iter().chain(event.map(|it| format!("{it:?}"))),
            );
        }
        results.join(" ")
    }

    #[test]
    fn a_stop_aborts_a_deployment_until_its_installation_has_begun() {
        assert_eq!(
            report("downloading downloading installing rebooting success success"),
            "Downloading Installing Rebooting Succeeded"
        );
        assert_eq!(report("downloading | installing installing failure"), "Downloading Abort Deferred Abort");
        assert_eq!(report("downloading installing | installing failure failure"), "Downloading Installing Failed");
        assert_eq!(report("| downloading success"), "Abort Deferred Succeeded");
    }

    /// A device that has polled with `r1`, and has then reported each status of a deployment.
    fn after(statuses: &str) -> DdiDevice {
        let (offered, mut device) = (offer(&[]), DdiDevice::default());
        set_attributes(&mut device, &[("artifact_name".into(), "r1".into())], false);
        let wanted = CurrentOffer { offer: &offered, needs_consent: false, has_failed: false, is_retried: false };
        let id = poll(&mut device, Some(&wanted)).unwrap();
        for status in statuses.split(' ') {
            Status::read(format!(r#"{{"status":"{status}"}}"#).as_bytes()).unwrap().apply(&mut device, id, Some(&offered));
        }
        device
    }

    #[test]
    fn the_last_status_tells_the_phase_of_a_failure() {
        for (statuses, phase) in [
            ("downloading failure", FailurePhase::Download),
            ("downloading installing failure", FailurePhase::Install),
            ("downloading installing rebooting installing failure", FailurePhase::Boot),
            ("failure", FailurePhase::Install),
        ] {
            assert_eq!(action::failed(&after(statuses)).map(action::failure_phase), Some(phase), "{statuses}");
        }
    }

    #[test]
    fn the_log_tells_a_refused_signature_from_a_broken_download() {
        for (log, kind, phase) in [
            (
                "Signature verification Error: Wrong manifest signature or wrong key",
                InstallEventKind::Failed,
                FailurePhase::Verify,
            ),
            ("reader: expecting signed artifact, but no signature file found", InstallEventKind::Failed, FailurePhase::Verify),
            ("unexpected EOF", InstallEventKind::Offered, FailurePhase::Download),
        ] {
            let mut device = after("downloading failure");
            assert_eq!(apply_log(&mut device, 1, log), Some(kind), "{log}");
            assert_eq!(action::failed(&device).map(action::failure_phase), Some(phase), "{log}");
        }
    }

    #[test]
    fn the_deployment_of_another_server_goes_on_and_changes_nothing() {
        let (mut device, status) = (after("downloading"), Status::read(br#"{"status":"installing"}"#).unwrap());
        assert_eq!(status.apply(&mut device, 0, None), (Reply::Continue, None));
        assert_eq!(device, after("downloading"));
    }

    #[test]
    fn an_inconsistent_device_checks_with_its_last_intact_artifact() {
        let check = |device: &mut DdiDevice, name: &'static str| {
            set_attributes(device, &[("artifact_name".into(), name.into())], false);
            let request = check_request(&Catalog::default(), "os", "d1", device).unwrap();
            format!("{} {}", request.version.clone().unwrap(), request.attribute("tidegate.unhealthy").unwrap_or("-"))
        };
        let mut device = after("downloading installing failure");
        let damaged = format!("r1 {}", device.action.as_ref().unwrap().release);
        assert_eq!(
            ["r2_INCONSISTENT", "r2_INCONSISTENT", "r3"].map(|name| check(&mut device, name)),
            [&damaged, &damaged, "r3 -"]
        );
        assert_eq!(check(&mut DdiDevice::default(), "r2_INCONSISTENT"), "r2 -", "it came so from another server");
    }

    #[test]
    fn an_inventory_replaces_the_last_one_and_cannot_change_the_session() {
        let pairs = |pairs: &[(&'static str, &'static str)]| {
            Vec::from_iter(pairs.iter().map(|(name, value)| ((*name).into(), (*value).into())))
        };
        let mut device = DdiDevice::default();
        authenticate(&mut device, &Digest([1; 32]), &Digest([2; 32]), false).unwrap();
        set_attributes(&mut device, &pairs(&[("artifact_name", "r1"), ("device_type", "pi"), ("env", "prod")]), false);
        let many = Vec::from_iter((0..99).map(|number| (format!("a{number}").into(), "1".into())));
        set_attributes(&mut device, &[pairs(&[(PROOF, "other")]), many].concat(), true);
        let request = check_request(&Catalog::default(), "os", "d1", &device).unwrap();
        assert_eq!(
            (request.version.as_deref(), request.attribute("device_type"), request.attribute("env")),
            (Some("r1"), Some("pi"), None)
        );
        assert!(has_session(&device, &Digest([2; 32])) && request.attribute(KEY).is_none());
        assert_eq!(authenticate(&mut device, &Digest([3; 32]), &Digest([2; 32]), false), Err(OtherKey));
    }
}
