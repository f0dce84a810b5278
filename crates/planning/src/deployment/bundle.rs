//! A version has one bundle, which all cohorts share.

use tidegate_model::{Artifact, Bundle, BundleState, Invalid, full_files};

use super::{BundleConflict, NewRelease, Notice, Refusal, Request};
use crate::release;

/// The existing bundle of the version, or a new one.
pub(super) fn resolve(Request { wanted, cx, environment, version, .. }: &Request<'_>) -> Result<Bundle, Refusal> {
    let new = release::bundle(&environment.target, version.as_str(), wanted.artifacts.clone(), None)?;
    match cx.catalog.bundles().get(&new.id) {
        Some(stored) => require_same_files(wanted, &stored.body).map(|()| stored.body.clone()),
        None if new.artifacts.is_empty() => {
            Err(Invalid::new("artifacts", "", format!("must not be empty, because bundle {} does not exist", new.id)).into())
        }
        None => Ok(new),
    }
}

/// Fails unless the bundle has the requested files, under any name, and can still be offered.
pub(super) fn require_same_files(wanted: &NewRelease, bundle: &Bundle) -> Result<(), Refusal> {
    let conflict = if bundle.product == wanted.product {
        let recalled = (bundle.state == BundleState::Recalled).then_some(BundleConflict::Recalled);
        full_files(&wanted.artifacts).find_map(|file| difference(bundle, file)).or(recalled)
    } else {
        Some(BundleConflict::Product(bundle.product.clone()))
    };
    conflict.map_or(Ok(()), |conflict| Err(Refusal::BundleExists(bundle.id.clone(), conflict)))
}

/// Whether the devices of a first release need their versions named. Phones compare builds themselves.
pub(super) fn needs_known_versions(Request { wanted, cx, .. }: &Request<'_>) -> bool {
    let is_replaced = |bundle: &Bundle| bundle.product == wanted.product && bundle.artifacts.is_empty();
    wanted.replaces.is_empty()
        && wanted.artifacts.iter().all(|file| file.parameter(tidegate_model::hardware::parameter::BUILT_AT).is_none())
        && !cx.catalog.bundles().values().any(|stored| is_replaced(&stored.body))
}

/// The signed files that another version has too. An app contains its version, so it would install such a file repeatedly.
pub(super) fn reused_files(Request { wanted, cx, version, .. }: &Request<'_>) -> Vec<Notice> {
    let reuse = |file: &Artifact| {
        let bundles = cx.catalog.bundles().values().map(|stored| &stored.body);
        let mut others = bundles.filter(|other| other.product == wanted.product && other.version.as_ref() != Some(version));
        let other = others.find(|other| other.artifacts.iter().any(|own| own.sha256 == file.sha256))?;
        Some(Notice::FileReused { file: file.name.clone(), other: other.id.clone() })
    };
    wanted.artifacts.iter().filter(|file| file.signature.is_some()).filter_map(reuse).collect()
}

fn difference(bundle: &Bundle, file: &Artifact) -> Option<BundleConflict> {
    let same = || full_files(&bundle.artifacts).filter(|own| own.sha256 == file.sha256 && own.size == file.size);
    let is_described = |own: &Artifact| {
        (file.platform.is_none() || own.target() == file.target()) && (file.signature.is_none() || own.signature.is_some())
    };
    match same().next() {
        None => Some(BundleConflict::Content),
        Some(_) if same().all(|own| own.url != file.url) => Some(BundleConflict::Url),
        Some(_) => (!same().any(is_described)).then(|| BundleConflict::Description { file: file.name.clone() }),
    }
}
