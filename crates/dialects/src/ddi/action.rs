//! The state machine of a DDI action.

use tidegate_model::Timestamp;
use tidegate_proto::device::v1::{FailurePhase, InstallEventKind};

use super::messages::{INCREMENTAL, append_messages, is_mute, was_incremental};
use super::{DdiAction, DdiActionState as State, DdiDevice, Feedback, not_undone};
use crate::Offer;

/// Clients read the ID of an action into an `int`.
const ID_MAX: u32 = 0x7fff_ffff;
/// IDs count the seconds since 2026 began.
const ID_EPOCH: Timestamp = Timestamp::from_secs(1_767_225_600);

/// SWUpdate sends one of these after a reboot, to whichever action its next poll shows.
const BOOT_OUTCOMES: [&str; 2] = ["Update Installed.", "Update Failed."];

/// The current offer to a device, with what decides whether it becomes an action.
#[derive(Clone, Copy, Debug)]
pub struct CurrentOffer<'a> {
    /// The offer.
    pub offer: &'a Offer<'a>,
    /// A user must confirm the update.
    pub needs_consent: bool,
    /// A failure keeps the device from trying it again. Only read if the newest action has [`failed`].
    pub has_failed: bool,
    /// Whether the product has a retry policy.
    pub is_retried: bool,
}

/// The result of applying feedback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedbackResult {
    /// The feedback was applied.
    Applied {
        /// The install event to record, if the state changed.
        event: Option<InstallEventKind>,
    },
    /// The action is closed.
    Gone,
    /// The action does not exist, or accepts no such feedback in its state.
    Unknown,
}

/// Whether an action is in progress.
#[must_use]
pub fn is_open(action: &DdiAction) -> bool {
    !matches!(action.state(), State::Finished | State::Failed | State::Canceled | State::Unspecified)
}

/// The newest action, if it is in progress.
#[must_use]
pub fn open(device: &DdiDevice) -> Option<&DdiAction> {
    device.action.as_ref().filter(|action| is_open(action))
}

/// The newest action, if its installation may have begun and its outcome is still to come.
#[must_use]
pub fn installing(device: &DdiDevice) -> Option<&DdiAction> {
    device.action.as_ref().filter(|action| action.state() == State::Installing)
}

/// The newest action, if it has failed.
#[must_use]
pub fn failed(device: &DdiDevice) -> Option<&DdiAction> {
    device.action.as_ref().filter(|action| action.state() == State::Failed)
}

/// The phase in which an action has failed.
#[must_use]
pub fn failure_phase(action: &DdiAction) -> FailurePhase {
    Some(action.phase()).filter(|phase| *phase != FailurePhase::Unspecified).unwrap_or(FailurePhase::Install)
}

/// Whether an action still depends on an offer.
#[must_use]
pub fn is_cancelable(action: &DdiAction) -> bool {
    is_open(action) && !matches!(action.state(), State::Installing | State::Canceling)
}

/// Whether an action installs what is offered.
pub(crate) fn is_for(action: &DdiAction, offer: &Offer<'_>) -> bool {
    action.release == offer.release().unwrap_or_default() && action.bundle == offer.bundle()
}

/// Applies a decision: creates an action, keeps it, or cancels it. An action whose installation may have begun is kept.
pub fn decide(device: &mut DdiDevice, wanted: Option<&CurrentOffer<'_>>) {
    let needs_confirmation = device.auto_confirm.is_none() && wanted.is_some_and(|wanted| wanted.needs_consent);
    let is_wanted = |action: &DdiAction| wanted.is_some_and(|wanted| is_for(action, wanted.offer));
    if let Some(action) = device.action.as_mut().filter(|action| is_open(action)) {
        let is_unconfirmed = needs_confirmation && !action.is_confirmed;
        let state = match action.state() {
            // The device has not fetched it, so there is nothing for it to cancel.
            State::Offered | State::Unconfirmed if !is_wanted(action) => State::Canceled,
            State::Offered | State::Unconfirmed if is_unconfirmed => State::Unconfirmed,
            State::Unconfirmed => State::Offered,
            State::Retrieved | State::Downloading | State::Downloaded if !is_wanted(action) || is_unconfirmed => State::Canceling,
            state => state,
        };
        action.set_state(state);
        if is_open(action) {
            return;
        }
    }
    let Some(wanted) = wanted else { return };
    let is_incremental = wanted.offer.artifacts().first().is_some_and(|file| file.is_incremental());
    // The full package is no retry of the incremental one.
    let is_retry = |failed: &DdiAction| is_wanted(failed) && (is_incremental || !was_incremental(failed));
    if failed(device).is_some_and(is_retry) && wanted.has_failed && !wanted.is_retried {
        return;
    }
    let state = if needs_confirmation { State::Unconfirmed } else { State::Offered };
    let id = next_id(device);
    let (release, bundle) = (wanted.offer.release().unwrap_or_default().to_owned(), wanted.offer.bundle().to_owned());
    let messages = Vec::from_iter(is_incremental.then(|| INCREMENTAL.to_owned()));
    device.action = Some(DdiAction { id, release, bundle, state: state.into(), messages, ..DdiAction::default() });
    // Clients send `configData` only on request, and the device may have been reflashed. The fetch is decided with the reply.
    device.has_told = false;
}

/// Chooses the ID of the device's next action by the clock. Zephyr's client reports success at once for the ID that it installed last,
/// and may have got that from another server, or from this one before a restore or `device forget`.
pub fn reserve_id(device: &mut DdiDevice, now: Timestamp) {
    if open(device).is_none() && device.reserved_action_id <= last_id(device) {
        let seconds = u32::try_from(now.since(ID_EPOCH).as_millis() / 1_000).unwrap_or(0) % ID_MAX;
        device.reserved_action_id = next_id(device).max(seconds);
    }
}

/// The ID of the device's next action.
#[must_use]
pub fn next_id(device: &DdiDevice) -> u32 {
    (last_id(device) % ID_MAX + 1).max(device.reserved_action_id)
}

fn last_id(device: &DdiDevice) -> u32 {
    device.action.as_ref().map_or(0, |last| last.id)
}

/// Whether feedback is about the deployment of another server, such as the one that has moved the device here.
fn is_foreign(device: &DdiDevice, id: u32, feedback: &Feedback) -> bool {
    let is_boot_outcome = feedback.details.iter().any(|text| BOOT_OUTCOMES.contains(&text.as_str()));
    match &device.action {
        None => feedback.execution == "closed",
        Some(action) => action.id == id && is_cancelable(action) && is_boot_outcome,
    }
}

/// Whether this is the ID of an action that only downloads. Such an action is not stored, so no feedback on it reaches a gate.
#[must_use]
pub fn is_download_only(device: &DdiDevice, id: u32) -> bool {
    open(device).is_none() && id == next_id(device)
}

/// The device has fetched `deploymentBase`.
pub fn retrieve(device: &mut DdiDevice, id: u32) {
    if let Some(action) = device.action.as_mut().filter(|action| action.id == id && action.state() == State::Offered) {
        action.set_state(State::Retrieved);
    }
}

/// The device starts an installation over, for example after a power cut. The action depends on an offer again.
pub fn restart(device: &mut DdiDevice, id: u32) {
    if let Some(action) = device.action.as_mut().filter(|action| action.id == id && action.state() == State::Installing) {
        action.set_state(State::Retrieved);
    }
}

/// Applies feedback on a deployment.
pub fn apply_feedback(device: &mut DdiDevice, id: u32, feedback: &Feedback) -> FeedbackResult {
    // After a refusal, the client would repeat it for ever.
    if is_foreign(device, id, feedback) {
        return FeedbackResult::Applied { event: None };
    }
    let Some(action) = device.action.as_mut().filter(|action| action.id == id) else {
        let is_known = device.installed.as_ref().is_some_and(|action| action.id >= id)
            || device.action.as_ref().is_some_and(|action| action.id > id);
        return if is_known { FeedbackResult::Gone } else { FeedbackResult::Unknown };
    };
    if !is_open(action) {
        return FeedbackResult::Gone;
    }
    if action.state() == State::Unconfirmed {
        return FeedbackResult::Unknown;
    }
    let before = action.state();
    let (state, kind) = match (feedback.execution.as_str(), feedback.finished.as_str()) {
        ("closed", "failure") => (State::Failed, InstallEventKind::Failed),
        ("closed", _) => (State::Finished, InstallEventKind::Succeeded),
        ("canceled", _) => (State::Canceled, InstallEventKind::Deferred),
        // SWUpdate installs while it downloads, and RAUC's updater first reports after the download. Neither sends `downloaded`, so
        // this is the only sign that installation may have begun. It also overtakes a cancellation.
        ("proceeding", _) => (State::Installing, InstallEventKind::Installing),
        _ if !is_cancelable(action) => (before, InstallEventKind::Unspecified),
        ("downloaded", _) => (State::Downloaded, InstallEventKind::Downloading),
        ("scheduled" | "resumed", _) if before == State::Downloaded => (State::Installing, InstallEventKind::Installing),
        ("download" | "scheduled" | "resumed", _) => (State::Downloading, InstallEventKind::Downloading),
        // Other reports change nothing.
        _ => (before, InstallEventKind::Unspecified),
    };
    append_messages(action, &feedback.details);
    action.set_state(state);
    record_success(device);
    FeedbackResult::Applied { event: (state != before && kind != InstallEventKind::Unspecified).then_some(kind) }
}

/// Applies feedback on a cancellation.
pub fn apply_cancel_feedback(device: &mut DdiDevice, id: u32, feedback: &Feedback) -> FeedbackResult {
    let Some(action) = device.action.as_mut().filter(|action| action.id == id) else { return FeedbackResult::Unknown };
    if !is_open(action) {
        return FeedbackResult::Gone;
    }
    // Zephyr's client writes no message, and reports nothing before its reboot. It confirms a cancellation although it has installed the
    // action, and newer ones then call the cancellation failed.
    if feedback.details.is_empty() && feedback.execution == "closed" && action.state() == State::Canceling && is_mute(action) {
        action.set_state(State::Canceled);
        not_undone::record(device);
        // Its `version` may show what it runs.
        device.has_told = false;
        return FeedbackResult::Applied { event: Some(InstallEventKind::Deferred) };
    }
    append_messages(action, &feedback.details);
    let (state, event) = match (feedback.execution.as_str(), feedback.finished.as_str()) {
        // Too late to cancel: the installation continues.
        ("rejected", _) => (State::Installing, Some(InstallEventKind::Installing)),
        ("closed", "failure") => (State::Failed, Some(InstallEventKind::Failed)),
        ("closed" | "canceled", _) => (State::Canceled, Some(InstallEventKind::Deferred)),
        _ => (action.state(), None),
    };
    action.set_state(state);
    FeedbackResult::Applied { event }
}

/// Applies a user's confirmation or denial.
pub fn confirm(device: &mut DdiDevice, id: u32, is_confirmed: bool, details: &[String]) -> FeedbackResult {
    let Some(action) = device.action.as_mut().filter(|action| action.id == id) else { return FeedbackResult::Unknown };
    if action.state() != State::Unconfirmed {
        return FeedbackResult::Gone;
    }
    append_messages(action, details);
    if is_confirmed {
        action.is_confirmed = true;
        action.set_state(State::Offered);
    }
    FeedbackResult::Applied { event: None }
}

/// Records a successful action as installed, and requests `configData` again.
fn record_success(device: &mut DdiDevice) {
    if let Some(action) = device.action.as_ref().filter(|action| action.state() == State::Finished) {
        device.installed = Some(DdiAction { messages: Vec::new(), ..action.clone() });
        device.has_told = false;
        device.not_undone.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn r2() -> CurrentOffer<'static> {
        static OFFER: std::sync::LazyLock<Offer<'static>> = std::sync::LazyLock::new(|| Offer::sample(&[]));
        CurrentOffer { offer: &OFFER, needs_consent: false, has_failed: false, is_retried: false }
    }

    fn feedback(execution: &str, finished: &str) -> Feedback {
        Feedback { execution: execution.to_owned(), finished: finished.to_owned(), ..Feedback::default() }
    }

    fn state(device: &DdiDevice) -> Option<(u32, State)> {
        device.action.as_ref().map(|action| (action.id, action.state()))
    }

    fn at(state: State) -> DdiDevice {
        let mut device = DdiDevice::default();
        decide(&mut device, Some(&r2()));
        if let Some(action) = &mut device.action {
            action.set_state(state);
        }
        device
    }

    #[test]
    fn an_update_is_followed_from_the_offer_to_its_end() {
        let mut device = at(State::Offered);
        retrieve(&mut device, 1);
        use InstallEventKind::{Downloading, Installing, Succeeded};
        assert_eq!(
            apply_feedback(&mut device, 1, &feedback("download", "none")),
            FeedbackResult::Applied { event: Some(Downloading) }
        );
        assert_eq!(apply_feedback(&mut device, 1, &feedback("download", "none")), FeedbackResult::Applied { event: None });
        assert_eq!(
            apply_feedback(&mut device, 1, &feedback("downloaded", "none")),
            FeedbackResult::Applied { event: Some(Downloading) }
        );
        assert_eq!(
            apply_feedback(&mut device, 1, &feedback("proceeding", "none")),
            FeedbackResult::Applied { event: Some(Installing) }
        );
        assert_eq!(
            apply_feedback(&mut device, 1, &feedback("closed", "success")),
            FeedbackResult::Applied { event: Some(Succeeded) }
        );
        assert_eq!(apply_feedback(&mut device, 1, &feedback("closed", "success")), FeedbackResult::Gone);
        assert_eq!((device.installed.as_ref().map(|last| last.id), device.has_told), (Some(1), false));
        decide(&mut device, None);
        assert_eq!(state(&device), Some((1, State::Finished)));
    }

    #[test]
    fn a_pause_cancels_actions_before_installation() {
        for (before, after) in [
            (State::Offered, State::Canceled),
            (State::Retrieved, State::Canceling),
            (State::Downloading, State::Canceling),
            (State::Installing, State::Installing),
        ] {
            let mut device = at(before);
            decide(&mut device, None);
            assert_eq!(state(&device), Some((1, after)));
        }
        let mut device = at(State::Canceling);
        assert_eq!(
            apply_cancel_feedback(&mut device, 1, &feedback("closed", "success")),
            FeedbackResult::Applied { event: Some(InstallEventKind::Deferred) }
        );
        decide(&mut device, None);
        assert_eq!(state(&device), Some((1, State::Canceled)));
        decide(&mut device, Some(&r2()));
        assert_eq!(state(&device), Some((2, State::Offered)), "resumed, it is offered as another action");
    }

    #[test]
    fn an_action_is_never_canceled_after_the_device_reports_progress() {
        for before in [State::Retrieved, State::Downloading, State::Canceling] {
            let mut device = at(before);
            for execution in ["proceeding", "download", "downloaded", "scheduled"] {
                apply_feedback(&mut device, 1, &feedback(execution, "none"));
                decide(&mut device, None);
                assert_eq!(state(&device), Some((1, State::Installing)), "{before:?}, {execution}");
            }
        }
    }

    #[test]
    fn a_consent_hold_stops_an_action_that_was_offered_without_it() {
        for (before, after) in [(State::Offered, State::Unconfirmed), (State::Retrieved, State::Canceling)] {
            let mut device = at(before);
            decide(&mut device, Some(&CurrentOffer { needs_consent: true, ..r2() }));
            assert_eq!(state(&device), Some((1, after)));
        }
    }

    #[test]
    fn a_device_that_cannot_stop_goes_on() {
        let mut device = at(State::Canceling);
        apply_cancel_feedback(&mut device, 1, &feedback("rejected", "none"));
        decide(&mut device, None);
        assert_eq!(state(&device), Some((1, State::Installing)));
    }

    #[test]
    fn a_failed_update_is_offered_again_once_cleared() {
        let mut device = at(State::Downloading);
        apply_feedback(&mut device, 1, &feedback("closed", "failure"));
        decide(&mut device, Some(&CurrentOffer { has_failed: true, ..r2() }));
        assert_eq!(state(&device), Some((1, State::Failed)));
        decide(&mut device, Some(&r2()));
        assert_eq!(state(&device), Some((2, State::Offered)));
        apply_feedback(&mut device, 2, &feedback("closed", "failure"));
        decide(&mut device, Some(&CurrentOffer { has_failed: true, is_retried: true, ..r2() }));
        assert_eq!(state(&device), Some((3, State::Offered)));
    }

    #[test]
    fn the_messages_of_a_client_tell_the_phase_of_its_failure() {
        use FailurePhase::{Boot, Download, Install, Verify};
        let noise = ["Waiting for requests..."; 2 * crate::ddi::messages::MESSAGES_MAX];
        let swupdate = |error| [&[error][..], &noise, &["Installing Update Chunk Artifacts failed."]].concat();
        for (messages, phase) in [
            (vec!["Download failed: Timeout was reached"], Download),
            (vec!["Download complete. 1.00 MB/s", "Software: os V2. Invalid checksum: 0a expected 0b"], Verify),
            (vec!["Download complete. 1.00 MB/s", "Failed to install software bundle."], Install),
            (swupdate("ERROR : Channel get operation aborted because of too many failed download attempts (5)."), Download),
            (swupdate("ERROR : Channel operation returned error (23):  Failed writing received data"), Install),
            (vec!["Channel get operation failed (18)", "All Chunks Installed.", "Update Failed."], Boot),
        ] {
            let mut device = at(State::Retrieved);
            for (index, message) in messages.iter().enumerate() {
                let report =
                    if index + 1 == messages.len() { feedback("closed", "failure") } else { feedback("proceeding", "none") };
                apply_feedback(&mut device, 1, &Feedback { details: vec![(*message).to_owned()], ..report });
            }
            assert_eq!(failed(&device).map(failure_phase), Some(phase), "{messages:?}");
        }
    }

    #[test]
    fn a_client_that_reports_no_progress_may_have_what_it_cancels() {
        for (finished, details, may_have) in
            [("success", None, true), ("failure", None, true), ("success", Some("canceled"), false)]
        {
            let mut device = at(State::Canceling);
            let report = Feedback { details: details.map(str::to_owned).into_iter().collect(), ..feedback("closed", finished) };
            assert_eq!(
                apply_cancel_feedback(&mut device, 1, &report),
                FeedbackResult::Applied { event: Some(InstallEventKind::Deferred) }
            );
            assert_eq!(device.not_undone.len(), usize::from(may_have), "{finished} {details:?}");
            decide(&mut device, Some(&r2()));
            apply_feedback(&mut device, 2, &feedback("closed", "success"));
            assert_eq!(device.not_undone, [""; 0]);
        }
    }

    #[test]
    fn what_needs_consent_waits_for_it() {
        let needs_consent = CurrentOffer { needs_consent: true, ..r2() };
        let mut device = DdiDevice::default();
        decide(&mut device, Some(&needs_consent));
        assert_eq!(apply_feedback(&mut device, 1, &feedback("proceeding", "none")), FeedbackResult::Unknown);
        confirm(&mut device, 1, false, &["not now".to_owned()]);
        assert_eq!(state(&device), Some((1, State::Unconfirmed)));
        confirm(&mut device, 1, true, &[]);
        decide(&mut device, Some(&needs_consent));
        assert_eq!((state(&device), confirm(&mut device, 1, true, &[])), (Some((1, State::Offered)), FeedbackResult::Gone));
        device.auto_confirm = Some(super::super::DdiAutoConfirm::default());
        decide(&mut device, None);
        decide(&mut device, Some(&needs_consent));
        assert_eq!(state(&device), Some((2, State::Offered)));
    }
}
