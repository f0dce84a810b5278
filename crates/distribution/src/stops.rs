//! The stop list: releases and bundles that must not be offered, sent ahead of the catalog changes.
//!
//! An entry can only deny, and expires once the snapshot includes the stop. So the snapshot remains that of one config version,
//! and a superfluous entry at worst delays an offer.

use std::collections::BTreeMap;

use tidegate_model::{BundleState, Catalog, CatalogChange, Object, Release, RolloutState};
use tidegate_proto::edge::v1 as edge;

use crate::batch::Batch;
use crate::limits::STOPS_MAX;

/// What is stopped.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// A release, by id.
    Release(String),
    /// A bundle, by id.
    Bundle(String),
}

/// Why it is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopCode {
    /// Paused or disabled.
    Paused,
    /// It was withdrawn, or its bundle recalled.
    Withdrawn,
}

/// One entry of a stop list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stop {
    /// What is stopped.
    pub subject: Subject,
    /// Why.
    pub code: StopCode,
    /// Epoch of the stop.
    pub epoch: u64,
    /// The stop is part of the snapshot from this config version on.
    pub config_version: u64,
}

/// The stops that remain in force after `batches`. `catalog` must include the batches.
pub(crate) fn ahead_of(batches: &[Batch], catalog: &Catalog, epoch: u64) -> Vec<Stop> {
    let mut stops: BTreeMap<Subject, (StopCode, u64)> = BTreeMap::new();
    for batch in batches {
        for change in batch.changes.iter() {
            let CatalogChange::Put(object) = change else { continue };
            let Some((subject, code)) = stop_state(object) else { continue };
            match code {
                None => {
                    stops.remove(&subject);
                }
                // Keep the first config version: from there on the snapshot includes the stop.
                Some(code) => {
                    stops.entry(subject).and_modify(|stop| stop.0 = code).or_insert((code, batch.config_version));
                }
            }
        }
    }
    with_copies(&mut stops, catalog);
    listed(stops, epoch)
}

/// A pause also stops a release's copies, which have no change of their own.
fn with_copies(stops: &mut BTreeMap<Subject, (StopCode, u64)>, catalog: &Catalog) {
    if !stops.values().any(|(code, _)| *code == StopCode::Paused) {
        return;
    }
    for (origin, copies) in tidegate_eligibility::copies_of_paused(catalog) {
        let Some(stop) = stops.get(&Subject::Release(origin.to_string())).copied() else { continue };
        for copy in copies {
            stops.entry(Subject::Release(copy.to_string())).or_insert(stop);
        }
    }
}

/// All stops in `catalog`, to send ahead of a full snapshot.
pub(crate) fn in_catalog(catalog: &Catalog, epoch: u64, config_version: u64) -> Vec<Stop> {
    let releases = catalog.releases().values().cloned().map(Object::Release);
    let bundles = catalog.bundles().values().cloned().map(Object::Bundle);
    let stops = releases.chain(bundles).filter_map(|object| {
        let (subject, code) = stop_state(&object)?;
        Some((subject, (code?, config_version)))
    });
    let mut stops = stops.collect();
    with_copies(&mut stops, catalog);
    listed(stops, epoch)
}

fn listed(stops: BTreeMap<Subject, (StopCode, u64)>, epoch: u64) -> Vec<Stop> {
    let entry = |(subject, (code, config_version))| Stop { subject, code, epoch, config_version };
    stops.into_iter().map(entry).take(STOPS_MAX).collect()
}

/// The subject for a release or bundle, with a code if it is stopped.
fn stop_state(object: &Object) -> Option<(Subject, Option<StopCode>)> {
    match object {
        Object::Release(release) => Some((Subject::Release(release.body.id.to_string()), of_release(&release.body))),
        Object::Bundle(bundle) => {
            let code = (bundle.body.state == BundleState::Recalled).then_some(StopCode::Withdrawn);
            Some((Subject::Bundle(bundle.body.id.to_string()), code))
        }
        _ => None, // Nothing else is offered.
    }
}

fn of_release(release: &Release) -> Option<StopCode> {
    match release.rollout.state {
        RolloutState::RolledBack => Some(StopCode::Withdrawn),
        RolloutState::Paused => Some(StopCode::Paused),
        RolloutState::Draft | RolloutState::Active | RolloutState::Completed => release.disabled.then_some(StopCode::Paused),
    }
}

impl From<&Stop> for edge::Stop {
    fn from(stop: &Stop) -> Self {
        let subject = match &stop.subject {
            Subject::Release(id) => edge::stop::Subject::Release(id.clone()),
            Subject::Bundle(id) => edge::stop::Subject::Bundle(id.clone()),
        };
        let code = match stop.code {
            StopCode::Paused => "PAUSED",
            StopCode::Withdrawn => "WITHDRAWN",
        };
        let (epoch, config_version) = (stop.epoch, stop.config_version);
        Self { subject: Some(subject), code: code.to_owned(), epoch, config_version }
    }
}

impl Stop {
    /// Decodes an entry; `None` without a subject. An unknown code still denies.
    pub(crate) fn read(stop: edge::Stop) -> Option<Self> {
        let subject = match stop.subject? {
            edge::stop::Subject::Release(id) => Subject::Release(id),
            edge::stop::Subject::Bundle(id) => Subject::Bundle(id),
        };
        let code = if stop.code == "WITHDRAWN" { StopCode::Withdrawn } else { StopCode::Paused };
        Some(Self { subject, code, epoch: stop.epoch, config_version: stop.config_version })
    }
}
