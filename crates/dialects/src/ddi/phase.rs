//! The phase in which a hawkBit action has failed. The protocol has no field for it, so it follows from what each client writes.

use tidegate_proto::device::v1::FailurePhase;

/// Text in a client's messages, and what it means. Any other failure is one of the installation.
const SIGNS: [(&str, FailurePhase); 7] = [
    // rauc-hawkbit-updater
    ("Download failed: ", FailurePhase::Download),
    (" exceeds available space ", FailurePhase::Download),
    (" Invalid checksum: ", FailurePhase::Verify),
    // SWUpdate installs while it downloads, and sends its log before an outcome that names no cause.
    ("Channel get operation failed", FailurePhase::Download),
    ("Channel get operation aborted", FailurePhase::Download),
    ("Channel operation returned HTTP error code", FailurePhase::Download),
    // SWUpdate, after a reboot into the old system.
    ("Update Failed.", FailurePhase::Boot),
];

/// The phase that the last telling one of these messages shows.
pub(super) fn shown_by(messages: &[String]) -> Option<FailurePhase> {
    messages.iter().rev().find_map(|message| Some(SIGNS.iter().find(|(sign, _)| message.contains(sign))?.1))
}
