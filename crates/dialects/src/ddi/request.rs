//! Builds the check request of a device from its stored state: a poll carries nothing but the device's name.

use tidegate_check::{BadRequest, CheckRequest, Reason, is_newer};
use tidegate_model::{Catalog, DeviceKey, Product, ReleaseId};

use super::fallback::attribute;
use super::{DdiActionState, DdiDevice, Fact};
use crate::version_of;

/// Whether a device may get no update only because its stored attributes are out of date, and would stay excluded if nobody
/// requested them again. Reasons that end by themselves, such as a pause or a stage, do not count.
#[must_use]
pub fn may_have_stale_attributes(product: &Product, reason: Reason, attributes: &[Fact], has_installed: bool) -> bool {
    // It may have been reflashed, and need a release again that it has had.
    if attribute(attributes, "version").is_some() && (has_installed || reason == Reason::UpToDate) {
        return true;
    }
    match reason {
        Reason::HoldQuarantine
        | Reason::HoldRepair
        | Reason::HoldSafeguard
        | Reason::HoldOptedOut
        | Reason::NoCohort
        | Reason::PositionUnknown
        | Reason::DowngradeBlocked
        | Reason::IncompatibleHardware
        | Reason::IncompatibleOs
        | Reason::IncompatibleFramework
        | Reason::IncompatibleFromVersion => true,
        // It may stand for any of the above.
        Reason::UpToDate => product.flatten_reasons,
        _ => false,
    }
}

/// `last_seen_release` reads what the device runs according to sources other than its actions. That may need the disk, so it is only
/// called if the device has no successful action. `attributes` replace the device's.
///
/// # Errors
/// The stored attributes exceed a limit of a request.
pub fn check_request(
    catalog: &Catalog,
    product: &Product,
    key: &str,
    device: &DdiDevice,
    attributes: &[Fact],
    last_seen_release: impl FnOnce() -> Option<ReleaseId>,
) -> Result<CheckRequest, BadRequest> {
    let installed = device.installed.as_ref();
    let last_seen = installed.is_none().then(last_seen_release).flatten();
    let (release, bundle) = match installed {
        Some(installed) => (installed.release.as_str(), installed.bundle.as_str()),
        None => (last_seen.as_ref().map_or("", ReleaseId::as_str), ""),
    };
    // What another server had installed, according to an import.
    let record =
        || catalog.devices().get(&(product.id.clone(), DeviceKey::new(key).ok()?))?.body.attributes.get("installed_version");
    let reported = match (attribute(attributes, "version"), installed.is_none().then(record).flatten()) {
        (Some(own), Some(imported)) if is_newer(product.version_scheme, own, imported) => Some(own),
        (own, imported) => imported.or(own),
    };
    // Many devices report a constant from their configuration file, so a lower version means nothing. A higher one means that
    // the device was updated in another way, unless it dates from before a rollback.
    let is_outdated = !device.has_told && device.action.as_ref().is_some_and(|last| last.state() == DdiActionState::Finished);
    let versions = reported.filter(|_| !is_outdated).zip(version_of(catalog, release, bundle));
    let is_ahead = versions.is_some_and(|(reported, installed)| is_newer(product.version_scheme, reported, installed));
    let mut request = CheckRequest {
        product: product.id.to_string(),
        device: Some(key.to_owned()),
        attributes: attributes.iter().map(|fact| (fact.name.clone(), fact.value.clone())).collect(),
        ..CheckRequest::default()
    };
    if is_ahead || (release.is_empty() && bundle.is_empty()) {
        request.version = reported.map(str::to_owned);
    } else if release.is_empty() {
        request.bundle = Some(bundle.to_owned());
    } else {
        request.release = Some(release.to_owned());
    }
    request.finish()
}
