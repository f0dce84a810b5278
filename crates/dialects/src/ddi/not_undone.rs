//! Attempts that may have changed a device, and that nothing has undone since. hawkBit and Mender clients share this.
//!
//! Such a device still names its previous version. A rollback would pass it by, unless its check also names the attempt, as an agent's does.

use tidegate_model::Catalog;
use tidegate_model::withdrawal::UNHEALTHY_ATTRIBUTE;

use super::DdiDevice;
use super::messages::is_mute;

/// Attempts that are stored for a device; the oldest is dropped.
const ATTEMPTS_MAX: usize = 4;

/// Records the device's newest action as such an attempt. That of an override has no release, and so no rollback.
pub(crate) fn record(device: &mut DdiDevice) {
    let Some(action) = device.action.as_ref().filter(|it| !it.release.is_empty() && !device.not_undone.contains(&it.release))
    else {
        return;
    };
    device.not_undone.push(action.release.clone());
    device.not_undone.drain(..device.not_undone.len().saturating_sub(ATTEMPTS_MAX));
}

/// The release of such an attempt whose devices are being sent back. That can be the open action, until the device says otherwise.
pub(crate) fn rolled_back<'d>(catalog: &Catalog, device: &'d DdiDevice) -> Option<&'d String> {
    let open = device.action.iter().filter(|action| is_mute(action)).map(|action| &action.release);
    device
        .not_undone
        .iter()
        .chain(open)
        .find(|id| catalog.releases().get(id.as_str()).is_some_and(|it| it.body.rollout.revert_to.is_some()))
}

/// The attribute with which a check names such an attempt.
pub(crate) fn attribute(release: &str) -> (String, String) {
    (UNHEALTHY_ATTRIBUTE.to_owned(), release.to_owned())
}
