//! Saves and restores the part of the evidence that is always in memory, so that a restart need not derive it from all rows again.
//!
//! The order of the fields is a stored format. A change to it, or to the meaning of a counter, needs a new format of the fleet store.

use std::sync::Arc;

use tidegate_model::{Outcomes, Timestamp};

use crate::attempt::Moment;
use crate::codes::Reports;
use crate::crashes::{CrashComparison, CrashStats};
use crate::event::Ending;
use crate::ids::SeenIds;
use crate::index::Frequencies;
use crate::pack::{Pack, pack_as, pack_fields};
use crate::seen::Phase;
use crate::spans::Spans;
use crate::state::ProductRows;
use crate::sum::Sum;
use crate::tables::{Stored, TableId, Tables};
use crate::tally::{Group, State, Tally};
use crate::totals::Totals;
use crate::version_counts::VersionCounts;
use crate::{FleetState, ReleaseAttempts};

pack_fields!(FleetState {
    ids,
    tables,
    products,
    shared,
    versions,
    crashes,
    by_release,
    roll_backs,
    arrivals,
    failed_gates,
    acknowledged,
    failed_attempts,
    newly_unhealthy;
    recovered
});
pack_fields!(SeenIds { counts, deleted, today; days });
pack_fields!(Tables { last; devices, attempts, registers, index, changes, version, lineage });
pack_fields!(ProductRows { table, totals, frequencies, intervals, offers, queued; device_writes });
pack_fields!(ReleaseAttempts {
    product,
    bundle,
    table,
    rows,
    tally,
    crashing,
    last_report_at,
    durations,
    codes,
    totals,
    forgotten;
    failed_downloads
});
pack_fields!(Sum { devices, attempts, bytes, digest });
pack_fields!(VersionCounts { now, past, swept });
pack_fields!(CrashComparison { running, stats });
pack_fields!(CrashStats { crashes, restarts, run_minutes, compared, hours });
pack_fields!(Reports { count, first, reporters });
pack_fields!(Moment { at, arrival });
pack_fields!(Outcomes { attempted, succeeded, failed, rolled_back, running, silent });
pack_fields!(Group { first_in, before, state });
pack_fields!(TableId { 0 });
pack_fields!(Frequencies { 0 });
pack_fields!(Spans { 0 });
pack_fields!(Tally { 0 });
pack_fields!(Totals { 0 });
pack_as!(State => PackedState, |it| state_out(*it), state_in);

/// The ending or the phase, and the times of an open attempt.
type PackedState = (usize, Option<(Option<Timestamp>, Timestamp)>);

fn state_out(state: State) -> PackedState {
    match state {
        State::Ended(ending) => (ending as usize, None),
        State::Open { phase, since, seen_at } => (phase as usize, Some((since, seen_at))),
    }
}

fn state_in((number, open): PackedState) -> Option<State> {
    Some(match open {
        None => State::Ended(*[Ending::Succeeded, Ending::Failed, Ending::RolledBack].get(number)?),
        Some((since, seen_at)) => {
            State::Open { phase: *[Phase::Offered, Phase::Downloading, Phase::Installing].get(number)?, since, seen_at }
        }
    })
}

impl FleetState {
    /// Everything except the rows of its [tables](crate::tables).
    #[must_use]
    pub fn counters(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.pack(&mut bytes);
        bytes
    }

    /// The evidence with these [counters](Self::counters), and the rows that it had then. `None` if the bytes are invalid.
    #[must_use]
    pub fn reopen(mut counters: &[u8], stored: Arc<impl Stored>) -> Option<Self> {
        let mut fleet_state = Self::unpack(&mut counters).filter(|_| counters.is_empty())?;
        fleet_state.set_stored(stored);
        for (release, device) in fleet_state.failed_attempts.clone().keys() {
            if let Some((attempt, attempts)) = fleet_state.attempt(release, device).zip(fleet_state.by_release.get_mut(release)) {
                attempts.count_failed_download(&attempt, true);
            }
        }
        Some(fleet_state)
    }
}
