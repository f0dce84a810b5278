//! Resolves an event to a release and stage at ingestion.

use std::cell::LazyCell;

use tidegate_eligibility::Membership;
use tidegate_model::{BundleId, Catalog, CohortId, Release, ReleaseId, RolloutState, Stored, Timestamp, continuous};

use crate::FleetState;
use crate::event::Event;
use crate::known::Loaded;

/// An event's release, and its rollout stage at ingestion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attribution {
    /// Its id.
    pub release: ReleaseId,
    /// Its cohort.
    pub cohort: CohortId,
    /// Its bundle.
    pub bundle: BundleId,
    /// The stage that was open, paused or not.
    pub stage: Option<u32>,
}

impl Attribution {
    /// Resolves `event` by the catalog alone; `None` if that has no such release.
    #[must_use]
    pub fn of(catalog: &Catalog, event: &Event, at: Timestamp) -> Option<Self> {
        release_of(catalog, event, |_| ()).map(|release| Self::to(catalog, release, at))
    }

    /// The same for a known device. An event that names only a bundle belongs to the release of it that the device was offered or
    /// runs, or else to that of its cohort.
    pub fn of_device(catalog: &Catalog, fleet_state: &FleetState, event: &Event, at: Timestamp) -> Option<Self> {
        let device = LazyCell::new(|| Loaded::find(catalog, fleet_state, &event.product, &event.device));
        let cohort = LazyCell::new(|| {
            let (product, known) = (&catalog.products().get(&event.product)?.body, device.known());
            Membership::of(catalog, product).cohort_of(known.record, &known).cloned()
        });
        let closeness = |release: &Release| {
            let is_in = |id: Option<&ReleaseId>| id == Some(&release.id);
            let seen = device.known().seen;
            let (offered, runs) = (seen.and_then(|seen| seen.offered.as_ref()), seen.and_then(|seen| seen.runs.as_ref()));
            (is_in(offered), is_in(runs), cohort.as_ref() == Some(&release.cohort))
        };
        release_of(catalog, event, closeness).map(|release| Self::to(catalog, release, at))
    }

    fn to(catalog: &Catalog, release: &Release, at: Timestamp) -> Self {
        let Release { id, cohort, bundle, .. } = release;
        Self {
            release: id.clone(),
            cohort: cohort.clone(),
            bundle: bundle.clone(),
            stage: Self::open_stage(catalog, release, at),
        }
    }

    /// The stage that is open at `at`, paused or not.
    pub(crate) fn open_stage(catalog: &Catalog, release: &Release, at: Timestamp) -> Option<u32> {
        let rollout = &release.rollout;
        let is_open = continuous::is_monitored(catalog, release) && rollout.stage_opened_at.is_some_and(|opened| opened <= at);
        is_open.then_some(rollout.stage_index)
    }
}

/// The release named by the event, or else one of its bundle: by `closeness`, then active or paused ones, then the newest.
fn release_of<'c, K: Ord>(catalog: &'c Catalog, event: &Event, closeness: impl Fn(&Release) -> K) -> Option<&'c Release> {
    if let Some(id) = &event.release {
        let named = catalog.releases().get(id).map(|stored| &stored.body);
        return named.filter(|release| release.product == event.product);
    }
    let bundle = event.bundle.as_ref()?;
    let of_bundle = catalog.releases().values().filter(|stored| {
        let release = &stored.body;
        release.bundle == *bundle && release.product == event.product && release.linked
    });
    let rank = |stored: &Stored<Release>| {
        let is_open = matches!(stored.body.rollout.state, RolloutState::Active | RolloutState::Paused);
        (closeness(&stored.body), is_open, stored.created)
    };
    // A single release is not ranked, so most events read no device.
    of_bundle.max_by(|one, other| rank(one).cmp(&rank(other))).map(|stored| &stored.body)
}
