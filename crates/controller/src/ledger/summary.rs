//! Sums a ledger's entries into the counts that a gate evaluates.

use std::borrow::Cow;
use std::collections::BTreeMap;

use tidegate_fleet::Ending;
use tidegate_fleet::totals::add_outcomes;
use tidegate_model::{Catalog, Exposure, Held, Release, RolloutState, Signal, withdrawal};

use super::entry::{EarlierCrash, Entry, Label, Labels, Presence, Slices, State};
use super::{Rules, Summary};
use crate::engine::control::{Arms, Counted, Overdue};
use crate::engine::{Membership, Regularity, Scope, Standing, WeakProof};
use crate::gate_counts::GateCounts;
use crate::limits::{MODEL_ATTRIBUTE, PREVIOUS_RELEASE, PREVIOUS_VERSION, SITE_FAILURES_MAX, UPDATED_PER_CONTROL_MAX};
use crate::sequential::fraction;
use crate::{proven, silence};

pub(super) fn of(
    catalog: &Catalog,
    rules: &Rules,
    labels: &Labels,
    entries: impl Iterator<Item = (Entry, u64)> + Clone,
    is_complete: bool,
) -> Summary {
    let mut sums = Sums { rules, labels, summary: Summary { is_complete, hold: hold(catalog, rules), ..Summary::default() } };
    let (counted_crashes, counted_silence) = if rules.timing.is_none() {
        (Counted::All, Counted::All)
    } else if is_complete {
        (sums.compare_crashes(catalog, entries.clone()), sums.compare_silence(catalog, entries.clone()))
    } else {
        (Counted::None, Counted::None)
    };
    (sums.summary.counted_crashes, sums.summary.counted_silence) = (counted_crashes, counted_silence);
    let weak_proof = if is_complete { weak_proof(labels, entries.clone()) } else { WeakProof::default() };
    sums.summary.weak_proof = weak_proof;
    let mut site_failures = BTreeMap::new();
    let mut within_site_limit = |site_hour: Option<_>, devices: u64| {
        site_hour.map_or(devices, |site_hour| {
            let left = site_failures.entry(site_hour).or_insert(u64::from(SITE_FAILURES_MAX));
            let counted = devices.min(*left);
            *left -= counted;
            counted
        })
    };
    let mut comparison: BTreeMap<_, Arms> = BTreeMap::new();
    let (mut registered_members, mut members) = (0, 0);
    for (entry, devices) in entries {
        match entry {
            Entry::Registered => sums.summary.has_registered = true,
            Entry::RosterMember { is_registered, is_in_share } => {
                sums.summary.beyond_share += devices * u64::from(!is_in_share);
                members += devices;
                registered_members += devices * u64::from(is_registered);
            }
            Entry::Member { cell } => sums.each_target(cell, |counts| counts.known += devices),
            Entry::HasCrashed => sums.summary.counts.stage.crashed = devices,
            Entry::Standing { cell, slices, scope, began_in, state, site_hour } => {
                let crashes = sums.counted_crashes_of(catalog, state);
                let standing = weak_proof.apply(state.standing(crashes, counted_silence));
                let may_recur = crashes == Counted::Unexcused && state.is_crashing && state.has_crashed_once();
                sums.summary.unsettled.crashed += devices * u64::from(may_recur && scope != Scope::Outside);
                let site_hour = site_hour.filter(|_| standing.ending().is_some_and(Ending::is_failure));
                let has_deferred = standing == Standing::Deferred && scope != Scope::Outside;
                let tried = devices * u64::from(!standing.is_uncounted() || has_deferred);
                add_outcomes(sums.summary.by_stage.entry(began_in).or_default(), standing.ending(), tried);
                add_outcomes(
                    sums.summary.by_stage_with_strikes.entry(began_in).or_default(),
                    standing.ending_with_strikes(),
                    tried,
                );
                sums.standing(cell, slices.resolve(labels), scope, standing, within_site_limit(site_hour, devices));
            }
            Entry::InSlice { slice, state } => {
                let standing = weak_proof.apply(state.standing(sums.counted_crashes_of(catalog, state), counted_silence));
                sums.summary.population.add_trait(labels.text(slice), standing, devices);
                sums.name_slice(slice);
            }
            Entry::UnstartedInSlice(slice) => sums.summary.unstarted.add_trait(labels.text(slice), Standing::Waiting, devices),
            Entry::NotUpdated { .. }
            | Entry::Updated { .. }
            | Entry::Idle { .. }
            | Entry::Ahead { .. }
            | Entry::Sampled { .. }
            | Entry::FromWaitlist(_) => {}
            Entry::Earlier { stage, ending } => sums.summary.counts.earlier.entry(stage).or_default().add(ending, devices),
            Entry::Unfinished { cell } => sums.each_target(cell, |counts| counts.unfinished += devices),
            Entry::Blocked { cell, is_awaited, is_admitted, is_stranded } => sums.each_target(cell, |counts| {
                counts.blocked += devices;
                counts.stranded += devices * u64::from(is_stranded);
                counts.blocked_awaited += devices * u64::from(is_awaited);
                counts.blocked_admitted += devices * u64::from(is_awaited && is_admitted);
            }),
            Entry::Unstarted(slices) => {
                sums.summary.unstarted.add(Scope::Current, slices.resolve(labels), Standing::Waiting, devices);
            }
            Entry::Absent(slices) => sums.summary.absent.add(Scope::Current, slices.resolve(labels), Standing::Waiting, devices),
            Entry::AbsentInSlice(slice) => sums.summary.absent.add_trait(labels.text(slice), Standing::Waiting, devices),
            Entry::JustUpdated => sums.summary.contact.just_updated = devices,
            Entry::Unchecked => sums.summary.population.outside.unchecked += devices,
            Entry::Young => sums.summary.unsettled.young = devices,
            Entry::LateCrash { excused_by } => {
                let is_counted = counted_crashes != Counted::None && !sums.is_usual(catalog, excused_by);
                sums.summary.unsettled.crashed += devices * u64::from(is_counted);
            }
            Entry::Present => sums.summary.present = devices,
            Entry::MissedSlot => sums.summary.missed_slots = devices,
            Entry::Proven => sums.summary.proven = devices,
            Entry::Contact { group, was_offered, is_silent } => {
                comparison.entry(group).or_default().add(was_offered, devices, is_silent);
            }
        }
    }
    let mut summary = sums.summary;
    summary.roster_members = if summary.has_registered { registered_members } else { members };
    summary.barred = members - summary.roster_members;
    summary.counts.stage.is_silent = silence::is_worse(comparison.into_values());
    if rules.timing.is_some() {
        summary.proven = summary.population.admitted.proven;
    }
    if let Exposure::Proven(exposure) = rules.stage.exposure
        && !rules.stage.reassigns_slots()
        && !rules.has_passed
    {
        let is_growing = proven::is_growing(exposure, summary.counts.stage.known, summary.proven);
        summary.counts.targets().for_each(|(_, counts)| counts.is_growing = is_growing);
    }
    summary
}

impl Summary {
    pub(super) fn with_metrics(mut self, catalog: &Catalog, rules: &Rules, sums: &crate::metrics::Sums) -> Self {
        let is_baseline = |id: &str| !*self.baseline.entry(id.to_owned()).or_insert_with(|| is_stopped(catalog, rules, id));
        self.metrics = sums.findings(&rules.metrics, rules.timing.map(|timing| timing.soak).unwrap_or_default(), is_baseline);
        self.unreported_metric = crate::metrics::Finding::unreported(&rules.metrics, &self.metrics).map(str::to_owned);
        self.counts.stage.metrics = self.metrics.iter().map(|finding| finding.comparison.verdict).max().unwrap_or_default();
        self
    }
}

fn weak_proof(labels: &Labels, entries: impl Iterator<Item = (Entry, u64)> + Clone) -> WeakProof {
    let (mut all, mut waitlist) = (Regularity::default(), Regularity::default());
    for (entry, devices) in entries.clone() {
        match entry {
            Entry::Standing { state, .. } => all.add_updated(state.without_crashes, devices),
            Entry::FromWaitlist(standing) => waitlist.add_updated(standing, devices),
            Entry::Sampled { slice: None, habit } => {
                [&mut all, &mut waitlist].into_iter().for_each(|it| it.add_sampled(habit, devices))
            }
            _ => {} // No other entry is about the proof or the habits of all devices.
        }
    }
    if !all.has_unmeasured() {
        return WeakProof::Accepted;
    }
    let mut slices: BTreeMap<Cow<'_, str>, Regularity> = BTreeMap::new();
    for (entry, devices) in entries {
        match entry {
            Entry::Standing { slices: Slices { model: Some(model), .. }, state, .. } => {
                let name = format!("{MODEL_ATTRIBUTE} {}", labels.text(model));
                slices.entry(name.into()).or_default().add_updated(state.without_crashes, devices);
            }
            Entry::InSlice { slice, state } => {
                slices.entry(labels.text(slice).into()).or_default().add_updated(state.without_crashes, devices)
            }
            Entry::Sampled { slice: Some(slice), habit } => {
                slices.entry(labels.text(slice).into()).or_default().add_sampled(habit, devices)
            }
            _ => {} // No other entry is about those of a slice.
        }
    }
    WeakProof::of(&all, &waitlist, &Vec::from_iter(slices.into_values()))
}

/// Whether a release was stopped for a fault, or may have been. The rollout's own devices still show an outage while it is held.
pub(super) fn is_stopped(catalog: &Catalog, rules: &Rules, release: &str) -> bool {
    let loses_devices = |it: &Release| it.id != rules.release && it.rollout.is_held_for_silence();
    catalog.releases().get(release).is_some_and(|stored| match stored.body.rollout.state {
        RolloutState::Paused => true,
        RolloutState::RolledBack => !withdrawal::is_superseded_healthy(&stored.body),
        // Most devices run it, also if its waitlist is held, so a later release has no other control group.
        RolloutState::Completed => stored.body.disabled || stored.body.rollout.is_closed() && loses_devices(&stored.body),
        RolloutState::Draft | RolloutState::Active => stored.body.disabled || loses_devices(&stored.body),
    })
}

pub(super) fn hold(catalog: &Catalog, rules: &Rules) -> Option<Held> {
    catalog.releases().get(&rules.release)?.body.rollout.held().filter(|held| held.signal == Signal::ProvenContact)
}

fn tolerated(rules: &Rules) -> f64 {
    rules.gate().and_then(|gate| gate.sequential_test).map_or(0.0, |test| fraction(test.tolerate))
}

struct Sums<'a> {
    rules: &'a Rules,
    labels: &'a Labels,
    summary: Summary,
}

impl Sums<'_> {
    /// Whether a device crashed on a release that belongs to the baseline.
    fn is_usual(&mut self, catalog: &Catalog, crashed_on: Option<Label>) -> bool {
        let release = crashed_on.map(|release| self.labels.text(release));
        release
            .is_some_and(|id| !*self.summary.baseline.entry(id.to_owned()).or_insert_with(|| is_stopped(catalog, self.rules, id)))
    }

    /// Whether the crash belongs to the baseline. If it is also a repeat, counts that for so many devices.
    fn add_earlier_crash(&mut self, catalog: &Catalog, crash: Option<EarlierCrash>, devices: u64) -> bool {
        let is_usual = self.is_usual(catalog, crash.map(|crash| crash.release));
        self.summary.crashes.repeats += devices * u64::from(is_usual && crash.is_some_and(|crash| crash.is_repeat));
        is_usual
    }

    /// Which of a device's crashes count.
    fn counted_crashes_of(&mut self, catalog: &Catalog, state: State) -> Counted {
        let counted = self.summary.counted_crashes;
        let is_excusable = state.are_crashes_late || counted == Counted::Unexcused;
        if is_excusable && self.is_usual(catalog, state.excused_by) { Counted::None } else { counted }
    }

    fn compare_crashes(&mut self, catalog: &Catalog, entries: impl Iterator<Item = (Entry, u64)>) -> Counted {
        for (entry, devices) in entries {
            if let Entry::NotUpdated { slice, crash } = entry {
                let is_usual = self.add_earlier_crash(catalog, crash, devices * u64::from(slice.is_none()));
                match slice {
                    Some(slice) => {
                        self.summary.crashes.slice(self.labels.text(slice)).not_updated += devices * u64::from(is_usual)
                    }
                    None => self.summary.crashes.not_updated.add(devices, is_usual),
                }
            } else if let Entry::Updated { slice, crash, is_crashing, is_once } = entry {
                let is_usual = self.add_earlier_crash(catalog, crash, devices * u64::from(slice.is_none()));
                let counts = match slice {
                    Some(slice) => self.summary.crashes.slice(self.labels.text(slice)),
                    None => &mut self.summary.crashes.updated,
                };
                counts.before.add(devices, is_usual);
                counts.now.add(devices, is_crashing);
                counts.once += devices * u64::from(is_once);
            }
        }
        let crashes = &mut self.summary.crashes;
        crashes.lacks_control = crashes.not_updated.devices * UPDATED_PER_CONTROL_MAX < crashes.updated.now.devices;
        match crashes.counted(tolerated(self.rules), self.rules.is_completed() && !self.rules.has_failed_late) {
            Counted::None if crashes.is_anecdotal() => Counted::Unexcused,
            counted => counted,
        }
    }

    fn compare_silence(&mut self, catalog: &Catalog, entries: impl Iterator<Item = (Entry, u64)>) -> Counted {
        let Summary { silence, contact, lost_proven, baseline, hold, .. } = &mut self.summary;
        let (labels, held) = (self.labels, hold.as_ref().map(|held| held.slice.as_deref()));
        let mut is_usual = |runs: &str| {
            // Nodes forward the unchanged checks only of the rollout's own cohort.
            catalog.releases().get(runs).is_some_and(|stored| stored.body.cohort == self.rules.cohort)
                && !*baseline.entry(runs.to_owned()).or_insert_with(|| is_stopped(catalog, self.rules, runs))
        };
        let has_started = |state: State| state.without_crashes != Standing::Waiting;
        let is_silent = |state: State| state.without_crashes == Standing::Silent;
        let (mut overdue, mut ahead) = (Overdue::default(), Vec::new());
        for (entry, devices) in entries.take_while(|_| self.rules.control.is_some()) {
            match entry {
                Entry::Idle { slice, runs, is_compared, seniority, presence } => {
                    let (slice, runs) = (slice.map(|slice| labels.text(slice)), labels.text(runs));
                    let (is_updated, is_overdue) = (runs == self.rules.release.as_str(), presence != Presence::Punctual);
                    let usual = devices * u64::from(is_usual(runs));
                    contact.proven.add(devices * u64::from(is_updated && slice.is_none()), is_overdue);
                    if is_compared {
                        overdue.arms(slice).add(is_updated, if is_updated { devices } else { usual }, is_overdue);
                        overdue.canaries[..seniority.into()].iter_mut().for_each(|group| group.add(devices, is_overdue));
                    }
                    match slice {
                        _ if usual == 0 => {}
                        Some(slice) => silence.slice(slice).before.add(devices, is_overdue),
                        None => {
                            silence.not_updated.add(devices, is_overdue);
                            contact.gone.add(devices * u64::from(!is_updated), presence == Presence::Gone);
                        }
                    }
                }
                Entry::Ahead { slice, runs, is_overdue } if is_usual(labels.text(runs)) => {
                    ahead.push((slice, devices, is_overdue))
                }
                Entry::Standing { slices, state, .. } if has_started(state) => {
                    silence.updated.now.add(devices, is_silent(state));
                    let model = slices.model.map(|model| format!("{MODEL_ATTRIBUTE} {}", labels.text(model)));
                    model.into_iter().for_each(|model| silence.slice(&model).now.add(devices, is_silent(state)));
                }
                Entry::InSlice { slice, state } if has_started(state) => {
                    silence.slice(labels.text(slice)).now.add(devices, is_silent(state));
                }
                _ => {} // No other entry says whether a device is in contact.
            }
        }
        let worst = |it: &Overdue| it.worst(tolerated(self.rules), held).map(|(slice, arms)| (slice.map(str::to_owned), arms));
        (*lost_proven, contact.overdue) = (worst(&overdue), overdue.control());
        // A later release uses up the control group, so its devices stand in. It may have the same fault, so they excuse nothing.
        if lost_proven.is_none() && !ahead.is_empty() {
            for (slice, devices, is_overdue) in ahead {
                overdue.arms(slice.map(|slice| labels.text(slice))).add(false, devices, is_overdue);
            }
            *lost_proven = worst(&overdue);
        }
        contact.loses_proven = lost_proven.is_some();
        silence.counted(tolerated(self.rules), false)
    }

    fn name_slice(&mut self, slice: Label) {
        let (Summary { sliced_by, attribute_values, .. }, text) = (&mut self.summary, self.labels.text(slice));
        let Some((name, value)) = self.labels.pair(slice).filter(|_| !attribute_values.contains_key(text)) else { return };
        sliced_by.insert(name.to_owned());
        if ![PREVIOUS_RELEASE, PREVIOUS_VERSION].contains(&name) {
            attribute_values.insert(text.to_owned(), (name.to_owned(), value.to_owned()));
        }
    }

    fn standing(&mut self, cell: Option<Label>, slices: Membership<'_>, scope: Scope, standing: Standing, devices: u64) {
        self.summary.population.add(scope, slices, standing, devices);
        if let Some(cell) = cell {
            let population = self.summary.cell_populations.entry(self.labels.text(cell).to_owned()).or_default();
            population.add(scope, slices, standing, devices);
        }
        let (ending, own) = (standing.ending(), devices * u64::from(scope != Scope::Outside));
        self.each_target(cell, |counts| {
            counts.awaited += own * u64::from(ending.is_none());
            counts.deferred += own * u64::from(standing == Standing::Deferred);
            if standing.is_uncounted() {
                counts.all.silent += own;
                counts.own.silent += own;
            } else {
                add_outcomes(&mut counts.all, ending, devices);
                add_outcomes(&mut counts.own, ending, own);
                add_outcomes(&mut counts.with_strikes, standing.ending_with_strikes(), devices);
                counts.acknowledged += devices * u64::from(matches!(standing, Standing::Acknowledged { .. }));
            }
        });
    }

    /// The stage, and the cell.
    fn each_target(&mut self, cell: Option<Label>, count: impl FnMut(&mut GateCounts)) {
        self.summary.counts.each(cell.map(|cell| self.labels.text(cell)), count);
    }
}
