//! Maps Omaha events to install events. Codes vary between clients; unknown ones are acknowledged and dropped.

use tidegate_proto::device::v1::{FailurePhase, InstallEventKind};

/// The bits of update_engine's error code that are not flags.
const CODE_MASK: i64 = 0x0fff_ffff;

/// An event as the client sent it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RawEvent {
    pub(super) kind: i64,
    pub(super) result: i64,
    pub(super) error_code: String,
    pub(super) previous_version: String,
}

/// An event that concerns an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateEvent {
    /// The kind of install event.
    pub kind: InstallEventKind,
    /// `omaha-CODE` for a failure, else empty.
    pub code: String,
    /// The phase of a failure, if the event tells it.
    pub phase: FailurePhase,
    /// Whether the reported version is already the new one.
    pub is_after_update: bool,
    /// Stable across retries.
    pub id: String,
}

impl RawEvent {
    /// `session` and `number` make the id unique.
    pub(super) fn update_event(&self, session: &str, number: usize) -> Option<UpdateEvent> {
        let is_first_start = self.previous_version.is_empty() || self.previous_version == "0.0.0.0";
        let (kind, is_after_update) = match (self.kind, self.result) {
            // Deferred or canceled, which is not a failure of the release.
            (_, 4 | 9) => (InstallEventKind::Deferred, false),
            (1..=3 | 5 | 6 | 12..=15 | 50..=59 | 800, 0 | 8 | 10) => (InstallEventKind::Failed, false),
            // Sent after each boot, even without an update.
            (3, 2) if is_first_start => return None,
            (3, 2) | (54, _) => (InstallEventKind::Succeeded, true),
            (5 | 12 | 13, _) => (InstallEventKind::Downloading, false),
            (1 | 6 | 14 | 15, _) => (InstallEventKind::Installing, false),
            (2 | 3 | 800, _) => (InstallEventKind::Rebooting, false),
            _ => return None,
        };
        let is_failure = kind == InstallEventKind::Failed;
        let code = if is_failure { format!("omaha-{}", self.error_code) } else { String::new() };
        let id = format!("omaha-{session}-{number}-{}-{}", self.kind, self.result);
        let phase = if is_failure { self.phase() } else { FailurePhase::Unspecified };
        Some(UpdateEvent { kind, code, phase, is_after_update, id })
    }

    /// Some clients name the step in the type of the event. update_engine always sends type 3, with a code of its `ActionExitCode`.
    fn phase(&self) -> FailurePhase {
        match (self.kind, self.error_code.parse().map_or(0, |code: i64| code & CODE_MASK)) {
            (1 | 5 | 12..=14, _) | (3, 9 | 37 | 2000..=2999) => FailurePhase::Download,
            (3, 10..=12 | 15..=18 | 21..=27 | 32 | 33 | 38 | 39) => FailurePhase::Verify,
            (6 | 15, _) | (3, 4..=8 | 13 | 14 | 28) => FailurePhase::Install,
            (54, _) => FailurePhase::Boot,
            _ => FailurePhase::Unspecified,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_of_a_machine_is_followed_from_download_to_reboot() {
        let kind = |kind, result, previous: &str| {
            let event = RawEvent { kind, result, previous_version: previous.to_owned(), ..RawEvent::default() };
            event.update_event("boot", 0).map(|update_event| update_event.kind)
        };
        use InstallEventKind::{Deferred, Downloading, Failed, Installing, Rebooting, Succeeded};
        let life = [(13, 1), (14, 1), (3, 1), (800, 1)].map(|(number, result)| kind(number, result, ""));
        assert_eq!(life, [Some(Downloading), Some(Installing), Some(Rebooting), Some(Rebooting)]);
        assert_eq!((kind(3, 2, "1.0.0"), kind(3, 2, "0.0.0.0"), kind(3, 2, "")), (Some(Succeeded), None, None));
        assert_eq!(
            (kind(54, 1, ""), kind(3, 0, ""), kind(14, 9, ""), kind(4, 1, "")),
            (Some(Succeeded), Some(Failed), Some(Deferred), None)
        );
    }

    #[test]
    fn a_failure_has_the_phase_of_its_type_or_code() {
        use FailurePhase::{Download, Install, Unspecified, Verify};
        let phase = |(kind, code): (i64, &str)| {
            RawEvent { kind, error_code: code.to_owned(), ..RawEvent::default() }.update_event("b1", 0).map(|event| event.phase)
        };
        let events = [(3, "9"), (3, "268435465"), (3, "2404"), (14, ""), (3, "10"), (3, "5"), (3, "1")];
        assert_eq!(events.map(phase), [Download, Download, Download, Download, Verify, Install, Unspecified].map(Some));
    }

    #[test]
    fn a_failure_keeps_its_code() {
        let event = RawEvent { kind: 3, result: 0, error_code: "37".to_owned(), previous_version: String::new() };
        let update_event = event.update_event("b1", 2);
        assert_eq!(
            update_event.map(|update_event| (update_event.code, update_event.id)),
            Some(("omaha-37".to_owned(), "omaha-b1-2-3-0".to_owned()))
        );
    }
}
