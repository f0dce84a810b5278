//! Builds the check request of a device from its stored state: a poll carries nothing but the device's name.

use tidegate_check::{BadRequest, CheckRequest, Reason};
use tidegate_model::limits::ATTRIBUTES_MAX;
use tidegate_model::version::bare;
use tidegate_model::{Catalog, Product, ReleaseId, waitlist};

use super::fallback::attribute;
use super::{DdiActionState, DdiDevice, Fact, not_undone};
use crate::version_of;

/// An idle device is asked whether it was reflashed at one of so many polls.
pub const REFLASH_CHECK_POLLS: u64 = 8;

/// Whether an idle device may have fallen back or been reflashed, and need a release again that it has had.
#[must_use]
pub fn may_run_another_version(reason: Reason, attributes: &[Fact], device: &DdiDevice) -> bool {
    attribute(attributes, "version").is_some() && (device.installed.is_some() || reason == Reason::UpToDate)
}

/// Whether that must be found out at every poll: a gate watches the installed release, or the device has not confirmed its version.
#[must_use]
pub fn is_version_awaited(catalog: &Catalog, attributes: &[Fact], device: &DdiDevice) -> bool {
    let installed = device.installed.as_ref().and_then(|action| catalog.releases().get(action.release.as_str()));
    installed.map(|stored| &stored.body).is_some_and(|release| {
        let version = tidegate_model::version_of(catalog, release);
        waitlist::is_watched(catalog, release)
            || version.is_some_and(|it| Some(bare(it.as_str())) != attribute(attributes, "version").map(bare))
    })
}

/// Whether a device may get no update only because its stored attributes are out of date, and would stay excluded if nobody
/// requested them again. Reasons that end by themselves, such as a pause or a stage, do not count.
#[must_use]
pub fn may_have_stale_attributes(product: &Product, reason: Reason) -> bool {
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
    let record = || catalog.records().get(&product.id, key)?.attribute("installed_version");
    let reported = match (attribute(attributes, "version"), installed.is_none().then(record).flatten()) {
        (Some(own), Some(imported)) if product.scheme().is_above(own, imported) => Some(own),
        (own, imported) => imported.or(own),
    };
    // Many devices report a constant from their configuration file, so a lower version means nothing. A higher one means that
    // the device was updated in another way, unless it dates from before a rollback.
    let is_outdated = !device.has_told && device.action.as_ref().is_some_and(|last| last.state() == DdiActionState::Finished);
    let versions = reported.filter(|_| !is_outdated).zip(version_of(catalog, release, bundle));
    let is_ahead = versions.is_some_and(|(reported, installed)| product.scheme().is_above(reported, installed));
    let mut request = CheckRequest {
        product: product.id.to_string(),
        device: Some(key.to_owned()),
        attributes: attributes.iter().map(|fact| (fact.name.clone(), fact.value.clone())).collect(),
        ..CheckRequest::default()
    };
    // Until it is rolled back, an attempt that may not even have happened is no fault of the device.
    if let Some(attempt) = not_undone::rolled_back(catalog, device).map(|release| not_undone::attribute(release)) {
        request.attributes.retain(|(name, _)| *name != attempt.0);
        request.attributes.truncate(ATTRIBUTES_MAX - 1);
        request.attributes.push(attempt);
    }
    if is_ahead || (release.is_empty() && bundle.is_empty()) {
        request.version = reported.map(str::to_owned);
    } else if release.is_empty() {
        request.bundle = Some(bundle.to_owned());
    } else {
        request.release = Some(release.to_owned());
    }
    request.finish()
}
