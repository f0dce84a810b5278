//! What a release says about when and how to install it, and the protocols of its product cannot.

use tidegate_model::hardware::parameter::BUILT_AT;
use tidegate_model::{Catalog, HoldKind, InstallMode, Release, Updater, updater};

/// What the clients of a protocol miss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Gap {
    #[error("cannot ask their user, so they get this release only after its deadline, if it has one")]
    CannotAsk,
    #[error("get this release only in a check that the user starts, or after its deadline")]
    OnlyOnDemand,
    #[error("decide themselves whether they ask their user, and when they install")]
    DecidesItself,
    #[error("do not show release notes")]
    NoNotes,
    #[error("cannot download before their maintenance window, so it must be long enough for that")]
    NoEarlyDownload,
    #[error("are offered nothing: no file is an Android OTA package")]
    NoPackage,
}

/// The gaps of each protocol that the release's product has enabled.
pub fn of<'c>(catalog: &'c Catalog, release: &'c Release) -> impl Iterator<Item = (Updater, Gap)> + 'c {
    let updaters = catalog.products().get(&release.product).into_iter().flat_map(|product| product.body.updaters());
    updaters.filter(|updater| *updater != Updater::Openfeature).flat_map(move |updater| {
        let (abilities, asks) = (updater.abilities(), matches!(release.install_mode, InstallMode::Ask { .. }));
        let has_window = || catalog.all_holds().any(|it| it.product == release.product && it.kind == HoldKind::Window);
        let mut files = catalog.bundles().get(&release.bundle).into_iter().flat_map(|bundle| &bundle.body.artifacts);
        let has_deadline = || {
            catalog
                .attestations()
                .keys()
                .any(|(bundle, kind, _)| *bundle == release.bundle && kind.as_str().starts_with(updater::DEADLINE))
        };
        let gaps = [
            (asks && !abilities.asks_user).then_some(if updater == Updater::Omaha { Gap::OnlyOnDemand } else { Gap::CannotAsk }),
            (asks && updater.decides_itself() && (updater != Updater::Lineageos || has_deadline())).then_some(Gap::DecidesItself),
            (!release.notes.is_empty() && !updater.shows_notes()).then_some(Gap::NoNotes),
            (!abilities.downloads_ahead && !updater.decides_itself() && has_window()).then_some(Gap::NoEarlyDownload),
            (updater == Updater::Lineageos && files.all(|file| file.parameter(BUILT_AT).is_none())).then_some(Gap::NoPackage),
        ];
        gaps.into_iter().flatten().map(move |gap| (updater, gap))
    })
}
