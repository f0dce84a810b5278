//! Normalizes the versions in documents: `v1.2` is stored as 1.2.0. Invalid or ambiguous ones are left for validation to reject.

use std::borrow::Cow;

use tidegate_model::{Document, InstallMode, ProductId, Scheme, Spec, Urgency, VersionScheme, VersionText};

use crate::edit::Edit;
use crate::settings::NORMALIZED_VERSIONS;

/// Does nothing at cluster versions whose members may reject such versions.
pub(super) fn normalize<'d>(edit: &Edit, documents: &'d [Document]) -> Cow<'d, [Document]> {
    let mut normalized = Cow::Borrowed(documents);
    if edit.settings.cluster_version < NORMALIZED_VERSIONS {
        return normalized;
    }
    for (i, document) in documents.iter().enumerate() {
        let product = match &document.spec {
            Spec::Bundle(spec) => &spec.product,
            Spec::Release(spec) => &spec.product,
            _ => continue, // No other kind has a version.
        };
        let Some(scheme) = scheme_of(edit, documents, product) else { continue };
        if !document.spec.validate_versions(scheme).is_empty() {
            rewrite(&mut normalized.to_mut()[i].spec, scheme);
        }
    }
    normalized
}

/// The product's scheme after the apply, unless it stores versions as they are written.
fn scheme_of(edit: &Edit, documents: &[Document], product: &ProductId) -> Option<VersionScheme> {
    let wanted = documents.iter().find_map(|document| match &document.spec {
        Spec::Product(spec) if spec.id == *product => Some(spec),
        _ => None, // Other kinds have none.
    });
    let stored = edit.product(product);
    let mut both = wanted.into_iter().chain(stored.as_ref().map(|stored| &stored.body));
    let scheme = both.clone().next()?.version_scheme;
    (scheme != VersionScheme::SemVer || both.all(|product| product.scheme() != Scheme::Natural)).then_some(scheme)
}

fn rewrite(spec: &mut Spec, scheme: VersionScheme) {
    let write = |version: &mut VersionText| *version = normalized(version, scheme);
    match spec {
        Spec::Bundle(bundle) => bundle.version.iter_mut().for_each(write),
        Spec::Release(release) => {
            release.version.iter_mut().for_each(write);
            if let Urgency::CriticalBelow(version) = &mut release.urgency {
                write(version);
            }
            match &mut release.install_mode {
                InstallMode::Auto => {}
                InstallMode::Ask { auto_from } => auto_from.iter_mut().for_each(write),
                InstallMode::Info { versions, below } => {
                    *versions = versions.iter().map(|version| normalized(version, scheme)).collect();
                    below.iter_mut().for_each(write);
                }
            }
        }
        _ => {} // No other kind has a version.
    }
}

fn normalized(version: &VersionText, scheme: VersionScheme) -> VersionText {
    version.normalized(scheme).unwrap_or_else(|| version.clone())
}
