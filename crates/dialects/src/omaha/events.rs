//! Maps Omaha events to install events. Codes vary between clients; unknown ones are acknowledged and dropped.

use tidegate_proto::device::v1::InstallEventKind;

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
        Some(UpdateEvent { kind, code, is_after_update, id })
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
    fn a_failure_keeps_its_code() {
        let event = RawEvent { kind: 3, result: 0, error_code: "37".to_owned(), previous_version: String::new() };
        let update_event = event.update_event("b1", 2);
        assert_eq!(
            update_event.map(|update_event| (update_event.code, update_event.id)),
            Some(("omaha-37".to_owned(), "omaha-b1-2-3-0".to_owned()))
        );
    }
}
