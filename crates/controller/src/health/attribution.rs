//! Resolves an event to a release and stage at ingestion.

use tidegate_model::{BundleId, Catalog, CohortId, Release, ReleaseId, RolloutState, Timestamp, continuous};

use crate::event::Event;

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
    /// Resolves `event`; `None` if the catalog has no such release.
    #[must_use]
    pub fn of(catalog: &Catalog, event: &Event, at: Timestamp) -> Option<Self> {
        release_of(catalog, event).map(|release| Self {
            release: release.id.clone(),
            cohort: release.cohort.clone(),
            bundle: release.bundle.clone(),
            stage: Self::open_stage(catalog, release, at),
        })
    }

    /// The stage that is open at `at`, paused or not.
    pub(super) fn open_stage(catalog: &Catalog, release: &Release, at: Timestamp) -> Option<u32> {
        let rollout = &release.rollout;
        let is_open = continuous::is_monitored(catalog, release) && rollout.stage_opened_at.is_some_and(|opened| opened <= at);
        is_open.then_some(rollout.stage_index)
    }
}

/// The release named by the event, or else one of its bundle: active or paused ones first, then the newest.
fn release_of<'c>(catalog: &'c Catalog, event: &Event) -> Option<&'c Release> {
    if let Some(id) = &event.release {
        let named = catalog.releases().get(id).map(|stored| &stored.body);
        return named.filter(|release| release.product == event.product);
    }
    let bundle = event.bundle.as_ref()?;
    let of_bundle = catalog.releases().values().filter(|stored| {
        let release = &stored.body;
        release.bundle == *bundle && release.product == event.product && release.linked
    });
    of_bundle
        .max_by_key(|stored| {
            let is_open = matches!(stored.body.rollout.state, RolloutState::Active | RolloutState::Paused);
            (is_open, stored.created, stored.body.id.clone())
        })
        .map(|stored| &stored.body)
}
