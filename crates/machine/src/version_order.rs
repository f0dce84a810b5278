//! Keeps a lower version from becoming the latest release of its cohort. Devices would stop at it, and never get the higher one.

use tidegate_model::continuous::successors;
use tidegate_model::{BundleState, Catalog, Object, Release, RolloutState, Scheme, StoredBody as _, VersionText, version_of};

use crate::edit::Edit;
use crate::graph;
use crate::index::cohort_of;
use crate::rejection::Cause;
use crate::settings::SAFE_DEFAULTS;

/// The length of git's abbreviated hashes.
const HASH_DIGITS_MIN: usize = 7;

/// Whether a release has a higher version, so that its devices do not take `version`.
#[must_use]
pub fn is_above(catalog: &Catalog, scheme: Scheme, release: &Release, version: &VersionText) -> bool {
    let parse = |text: &VersionText| scheme.version(text.as_str());
    parse(version).zip(version_of(catalog, release).and_then(parse)).is_some_and(|(new, own)| new.is_below(&own))
}

/// Of these published releases, the one with the lowest version above `version`.
pub fn lowest_above<'c>(
    catalog: &'c Catalog,
    scheme: Scheme,
    releases: impl Iterator<Item = &'c Release>,
    version: &VersionText,
) -> Option<&'c Release> {
    let above = |release, version| is_above(catalog, scheme, release, version);
    // Some commit hashes have only digits. They have no order if they stand among others.
    let may_be_hash =
        |text: &VersionText| text.as_str().len() >= HASH_DIGITS_MIN && text.as_str().bytes().all(|it| it.is_ascii_digit());
    let is_unordered = |it: &Release| it.version.as_ref().is_some_and(|text| scheme.version(text.as_str()).is_none());
    let is_hash = |release: &'c Release| {
        (may_be_hash(version) || release.version.as_ref().is_some_and(may_be_hash))
            && successors(catalog, release).any(is_unordered)
    };
    let higher = releases.filter(|it| above(*it, version) && !is_hash(it));
    higher.reduce(|lowest, other| if version_of(catalog, other).is_some_and(|own| above(lowest, own)) { other } else { lowest })
}

/// Fails if the command that `edit` has executed publishes or adopts such a release.
pub(crate) fn check(edit: &Edit) -> Result<(), Cause> {
    fn published(object: Option<&Object>) -> Option<&Release> {
        object.and_then(Release::of).map(|stored| &stored.body).filter(|release| release.linked)
    }
    let new = edit.changed().filter(|(_, before, _)| published(*before).is_none()).filter_map(|(_, _, after)| published(after));
    new.filter(|release| release.next.is_none()).try_for_each(|latest| require_highest(edit, latest))
}

/// Fails if `latest` is below a release that its cohort had before the command, and that devices can still get.
/// The history that a command adopts into an empty cohort is therefore taken as it is.
pub(crate) fn require_highest(edit: &Edit, latest: &Release) -> Result<(), Cause> {
    let version = latest.version.clone().or_else(|| edit.bundle(&latest.bundle)?.body.version.clone());
    let is_in_force = edit.settings.cluster_version >= SAFE_DEFAULTS;
    let Some((version, product)) = version.zip(edit.product(&latest.product)).filter(|_| is_in_force) else { return Ok(()) };
    let is_live = |it: &&Release| {
        let can_be_offered = |it: &Release| it.rollout.state != RolloutState::RolledBack && !it.disabled && !it.dead_end;
        edit.release(&it.id).is_some_and(|now| can_be_offered(&now.body))
            && edit.bundle(&it.bundle).is_some_and(|bundle| bundle.body.state != BundleState::Recalled)
    };
    let (catalog, cohort) = (edit.before(), cohort_of(latest));
    let earlier = edit.index().releases(&cohort).filter_map(|id| Some(&catalog.releases().get(id)?.body)).filter(|it| it.linked);
    lowest_above(catalog, product.body.scheme(), earlier.filter(is_live), &version).map_or(Ok(()), |Release { id, .. }| {
        let rule = format!(
            "{version} is below {id}: as the latest release of cohort {}, it would keep devices from getting that one. \
             Insert it with `next: {id}`, give it a higher version, or withdraw {id} first",
            latest.cohort
        );
        Err(graph::invalid(latest, rule))
    })
}
