//! How each protocol asks for an update. Its adapter and the explanation of a device's last check both go through here.

use tidegate_check::{CheckRequest, Query, Reason, RequiredReleases};
use tidegate_model::hardware::has_several_boards;
use tidegate_model::platform::Platform;
use tidegate_model::{Artifact, Bundle, Protocol, Updater};

use crate::{electron, lineageos, mender, usable};

/// Puts the question of a protocol to `decide`, which returns a result with its reason code.
pub fn ask<T>(updater: Updater, request: &CheckRequest, decide: impl Fn(&CheckRequest, Query<'_>) -> (T, Reason)) -> T {
    let can_install = &|Bundle { artifacts, .. }: &Bundle| match updater {
        Updater::Electron => !electron::listed(&Platform::of_device(|name| request.attribute(name)).select(artifacts)).is_empty(),
        Updater::Lineageos => lineageos::packages(artifacts).next().is_some(),
        Updater::Mender => artifacts.iter().any(|file| mender::artifact(std::slice::from_ref(file)).is_some()),
        _ => usable(artifacts, Protocol::Ddi).next().is_some(), // Only hawkBit is left of those that ask this.
    };
    let query = match updater {
        Updater::Ddi | Updater::Lineageos | Updater::Mender => {
            Query::UpdateFromAnyVersion { required: RequiredReleases::Install, can_install }
        }
        Updater::Electron => Query::UpdateFromAnyVersion { required: RequiredReleases::Pass, can_install },
        Updater::Omaha | Updater::Cincinnati | Updater::Sparkle | Updater::Tauri | Updater::Openfeature => Query::Update,
    };
    match decide(request, query) {
        // The client compares the times of builds itself, so one that was never released here is in no danger of a downgrade.
        (_, Reason::PositionUnknown | Reason::DowngradeBlocked) if updater == Updater::Lineageos => {
            let mut unplaced = request.clone();
            unplaced.attributes.extend(unplaced.version.take().map(|build| ("build".to_owned(), build)));
            decide(&unplaced, query).0
        }
        (result, _) => result,
    }
}

/// Why the protocol cannot describe an offer of these files. Such an offer is dropped, so that no gate waits for its outcome.
#[must_use]
pub fn obstacle(updater: Updater, files: &[Artifact]) -> Option<Reason> {
    let lacks = |protocol| usable(files, protocol).next().is_none().then_some(Reason::NotAvailable);
    match updater {
        Updater::Omaha => lacks(Protocol::Omaha),
        Updater::Tauri => lacks(Protocol::Tauri),
        Updater::Mender => mender::artifact(files).is_none().then_some(Reason::NotAvailable),
        // A client installs every file of its action.
        Updater::Ddi => has_several_boards(files).then_some(Reason::IncompatibleHardware),
        Updater::Cincinnati | Updater::Sparkle | Updater::Electron | Updater::Openfeature | Updater::Lineageos => None,
    }
}
