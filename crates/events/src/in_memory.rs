//! What the leader and every node make of reports, without a log between them. Simulations use it.

use tidegate_controller::ingest;
use tidegate_fleet::FleetState;
use tidegate_model::{Catalog, Invalid, Timestamp};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_proto::edge::v1::Sighting;

use crate::admission::without_token;
use crate::convert::{read_event, sightings_in};
use crate::news::NewsFilter;
use crate::unnamed::UnnamedReleases;

/// Records events, then the sightings that are news with the outcomes that they imply. It checks neither credentials nor quotas.
///
/// # Errors
/// An event is malformed.
pub fn record_in_memory(
    fleet_state: &mut FleetState,
    catalog: &Catalog,
    (events, sightings): (Vec<InstallEvent>, Vec<Sighting>),
    at: Timestamp,
) -> Result<(), Invalid> {
    let mut unnamed = UnnamedReleases::default();
    for event in events {
        let mut event = read_event(event, at)?;
        if let Some(release) = unnamed.resolve(catalog, fleet_state, &event) {
            (event.release, event.bundle) = (Some(release), None);
        }
        ingest(fleet_state, catalog, &event, at);
    }
    for mut timed in sightings_in(sightings.into_iter().map(without_token).collect(), catalog, at) {
        let Some(news) = NewsFilter::new(catalog, fleet_state, at).assess(&mut timed) else { continue };
        fleet_state.record_sighting(&timed.sighting, at);
        if let Some(event) = news.inferred {
            ingest(fleet_state, catalog, &event, at);
        }
    }
    Ok(())
}
