//! Counts what devices are offered before and after a change.

use std::collections::BTreeMap;

use tidegate_eligibility::{Request, Snapshot, Stamp, compile, decide};
use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::{Genesis, InvalidState, Rejection, State};
use tidegate_model::{
    Catalog, CatalogChange, CohortId, Command, Entry, Object, Principal, ProductId, Release, ReleaseId, RequestId, Seed,
    Timestamp, VersionScheme,
};
use tidegate_proto::admin::v1::KnownDevice;
use tidegate_proto::device::v1 as device;

/// The offered release (for an override, the bundle), if any, and the reason code.
pub type Decision = (Option<String>, &'static str);

/// Counts of one comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetComparison {
    /// Number of devices compared.
    pub devices: u64,
    /// Targets of the change's rollouts that are not offered them yet.
    pub later: u64,
    /// Number of devices for each pair of decisions before and after.
    pub moves: BTreeMap<(Decision, Decision), u64>,
}

impl FleetComparison {
    /// Evaluates one device against both snapshots. `target_of` is its release in the change's [`Audience`](crate::audience::Audience).
    pub fn add(
        &mut self,
        before: &Snapshot,
        after: &Snapshot,
        request: &Request<'_>,
        target_of: Option<&ReleaseId>,
        now: Timestamp,
    ) {
        self.devices += 1;
        let (before, after) = (decision(before, request, now), decision(after, request, now));
        self.later += u64::from(target_of.is_some_and(|release| after.0.as_deref() != Some(release.as_str())));
        *self.moves.entry((before, after)).or_default() += 1;
    }

    /// Device counts before and after for each decision, offers first.
    pub fn rows(&self) -> Vec<(&Decision, u64, u64)> {
        let mut rows: BTreeMap<&Decision, (u64, u64)> = BTreeMap::new();
        for ((before, after), count) in &self.moves {
            rows.entry(before).or_default().0 += count;
            rows.entry(after).or_default().1 += count;
        }
        let mut rows: Vec<_> = rows.into_iter().map(|(decision, (before, after))| (decision, before, after)).collect();
        rows.sort_by_key(|(decision, ..)| decision.0.is_none());
        rows
    }

    /// Number of devices whose offer changes.
    pub fn changed(&self) -> u64 {
        self.moves.iter().filter(|((before, after), _)| before.0 != after.0).map(|(_, count)| count).sum()
    }
}

/// The check that a device would send, according to what it last reported. `runs` is the release that it named.
pub fn last_check(product: &str, device: KnownDevice, runs: Option<&Release>) -> device::CheckRequest {
    let unreleased = Some(device.version).filter(|version| !version.is_empty());
    device::CheckRequest {
        product: product.to_owned(),
        // After a move to another cohort, only the bundle and the version locate the device.
        bundle: runs.map(|release| release.bundle.to_string()),
        version: runs.and_then(|release| release.version.as_ref()).map(ToString::to_string).or(unreleased),
        device: Some(device.key),
        release: Some(device.runs).filter(|runs| !runs.is_empty()),
        // An unregistered device may have chosen its cohort.
        attributes: device
            .attributes
            .into_iter()
            .chain((!device.cohort.is_empty()).then(|| ("cohort".to_owned(), device.cohort)))
            .collect(),
        tags: device.tags,
        ..device::CheckRequest::default()
    }
}

/// Like [`last_check`], for a device of `cohort`, with an [`assumed_version`] if it has reported none.
pub fn likely_check(
    catalog: &Catalog,
    product: &ProductId,
    cohort: Option<&CohortId>,
    device: KnownDevice,
) -> device::CheckRequest {
    let runs = catalog.releases().get(device.runs.as_str()).map(|stored| &stored.body);
    let assumed = runs.is_none().then(|| assumed_version(catalog, product, cohort)).flatten();
    let check = last_check(product.as_str(), device, runs);
    device::CheckRequest { version: check.version.or(assumed), ..check }
}

/// A version below all releases, as fleets run before their first release. `None` if the cohort's entry release locates the device.
pub fn assumed_version(catalog: &Catalog, product: &ProductId, cohort: Option<&CohortId>) -> Option<String> {
    let lowest = if catalog.products().get(product)?.body.version_scheme == VersionScheme::SemVer { "0.0.0" } else { "0" };
    let cohort = cohort.and_then(|id| catalog.cohorts().get(&(product.clone(), id.clone())));
    cohort.is_none_or(|stored| stored.body.entry_release.is_none()).then(|| lowest.to_owned())
}

/// Why a change cannot be previewed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The objects do not form a consistent catalog.
    #[error(transparent)]
    State(Box<InvalidState>),
    /// The state machine rejects the command.
    #[error(transparent)]
    Rejected(Box<Rejection>),
}

/// The snapshots before and after applying `command` to a copy of the catalog.
pub fn snapshots(
    objects: &[Object],
    config_version: u64,
    command: Command,
    now: Timestamp,
) -> Result<(Snapshot, Snapshot), Error> {
    let catalog = catalog_of(objects.iter().cloned());
    let changes: Vec<CatalogChange> = objects.iter().cloned().map(CatalogChange::Put).collect();
    let stamp = |applied_index| Stamp { config_version: applied_index, epoch: 1, applied_index };
    let before = compile(&Snapshot::empty(), &catalog, &changes, stamp(config_version));

    let genesis = Genesis { version_base: 0, epoch: 1, bare_signatures: false };
    let mut parts = State::new(genesis).at_cluster_version(CLUSTER_VERSION_MAX).parts();
    parts.catalog = catalog;
    parts.applied_index = config_version;
    parts.config_version = config_version;
    parts.changes_floor = config_version;
    parts.log_time = now;
    let mut state = State::from_parts(parts).map_err(|error| Error::State(error.into()))?;
    let entry = Entry {
        proposed_at: now,
        principal: Principal::new("anonymous").expect("a valid name"),
        auth_epoch: 0,
        request_id: RequestId::new("comparison").expect("a valid ID"),
        // The real salt will admit different devices, but about as many.
        seed: Seed([0; 32]),
        command,
    };
    let applied = tidegate_machine::apply(&mut state, config_version + 1, &entry);
    applied.result.map_err(|rejection| Error::Rejected(rejection.into()))?;
    let after = compile(&before, state.catalog(), &applied.changes, stamp(config_version + 1));
    Ok((before, after))
}

/// A catalog of these objects.
pub fn catalog_of(objects: impl IntoIterator<Item = Object>) -> Catalog {
    let mut catalog = Catalog::default();
    for object in objects {
        catalog.apply(&CatalogChange::Put(object));
    }
    catalog
}

fn decision(snapshot: &Snapshot, request: &Request<'_>, now: Timestamp) -> Decision {
    let decision = decide(snapshot, request, now);
    let target = decision.target.filter(|_| decision.is_offer());
    let named = target.map(|target| target.release.map_or_else(|| target.bundle.id.to_string(), ToString::to_string));
    (named, decision.reason.as_str())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn rows_add_up_on_both_sides() {
        let offer = |id: &str| (Some(id.to_owned()), "OFFER_LATEST");
        let none = (None, "UP_TO_DATE");
        let comparison = FleetComparison {
            devices: 10,
            later: 0,
            moves: BTreeMap::from([
                ((none.clone(), offer("r1")), 7),
                ((none.clone(), none.clone()), 2),
                ((offer("r0"), offer("r1")), 1),
            ]),
        };
        let (r0, r1) = (offer("r0"), offer("r1"));
        assert_eq!(comparison.rows(), [(&r0, 1, 0), (&r1, 0, 8), (&none, 9, 2)]);
        assert_eq!(comparison.changed(), 8);
    }

    #[test]
    fn a_snapshot_compared_with_itself_changes_nobody() {
        let mut comparison = FleetComparison::default();
        let device = Request { product: "os", ..Request::default() };
        comparison.add(&Snapshot::empty(), &Snapshot::empty(), &device, None, Timestamp::from_secs(0));
        assert_eq!((comparison.devices, comparison.changed()), (1, 0));
        assert_eq!(comparison.rows(), [(&(None, "UNKNOWN_PRODUCT"), 1, 1)]);
    }
}
