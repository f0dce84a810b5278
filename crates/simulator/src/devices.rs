//! What each device does: it checks, installs, reports, and shows the release's fault.

use tidegate_fleet::EventKind;
use tidegate_model::presence::Tracking;
use tidegate_model::{DeviceKey, Ppm, Span, Timestamp};

use crate::agenda::{Action, Agenda, Message, Random, percent_of};
use crate::cluster::Cluster;
use crate::fleet::{Fleet, Symptom};
use crate::habits::{CUT_REGION, Wait};
use crate::limits::{ATTEMPTS_MAX, CRASHES_MAX, HISTORY_DEVICES_MAX, QUIET_CHECKS_MAX, SIGHTING_REFRESH};
use crate::network::{self, Inbox};
use crate::offers::{self, Offer};
use crate::population::{Member, Population, index_of};

/// How long before the publication absent devices were last seen.
const ABSENT_FOR: Span = Span::from_days(3);
/// The largest error of a clock that is ahead or behind.
const CLOCK_ERROR_MAX_MS: u64 = 12 * 60 * 60 * 1_000;

/// The simulated devices.
pub(crate) struct Devices<'a> {
    fleet: &'a Fleet,
    population: Population,
    devices: Vec<Device>,
    offers: Vec<Offer>,
    inbox: Inbox,
    random: Random,
    /// Devices whose check has been scheduled since presence tracking began.
    tracked: usize,
    events_sent: u64,
    pub(crate) agenda: Agenda,
    pub(crate) totals: Totals,
}

/// Weighted counts of active devices.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) admitted: u64,
    pub(crate) reached: u64,
    pub(crate) harmed: u64,
    /// Devices that have been created, and those of them that can update.
    pub(crate) created: u64,
    pub(crate) willing: u64,
    /// Devices that have restarted into the release.
    pub(crate) updated: u64,
    /// Broken devices whose failure, crash or rollback the cluster has learned of.
    reported: u64,
    /// `reached` when `reported` became ten.
    pub(crate) reached_at_tenth_failure: Option<u64>,
}

struct Device {
    member: Member,
    state: State,
    defect: Option<Defect>,
    clock: Clock,
    /// It checks at this time and at every multiple of the check interval after it.
    first_check: Timestamp,
    /// The scheduled check; any other in the agenda is obsolete.
    next_check: Option<(Timestamp, Action)>,
    updated_at: Timestamp,
    quiet_checks: u8,
    attempts: u8,
    is_admitted: bool,
    is_reported: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Outdated,
    /// It has begun an attempt, and keeps checking until that goes on.
    Waiting,
    Installing,
    Updated,
    /// Absent or bricked.
    Silent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// The release breaks it.
    Fault,
    /// It cannot install any release.
    Permanent,
    /// It never finishes an installation.
    Unwilling,
    /// It vanishes at its restart.
    Retired,
}

#[derive(Clone, Copy)]
enum Clock {
    /// Ahead by this many milliseconds.
    Offset(i64),
    /// Right until the first reboot, then the time since the last one.
    Volatile(Option<Timestamp>),
}

impl<'a> Devices<'a> {
    pub(crate) fn new(fleet: &'a Fleet, cluster: &Cluster, seed: u64) -> Self {
        Self {
            fleet,
            population: Population::new(fleet, cluster.rollout().rollout().salt.expect("the release is published")),
            devices: Vec::new(),
            offers: vec![Offer::default(); fleet.groups.len()],
            inbox: Inbox::new(fleet, cluster),
            random: Random::new(seed),
            tracked: 0,
            events_sent: 0,
            agenda: Agenda::default(),
            totals: Totals::default(),
        }
    }

    /// Follows a change of the rollout: creates the devices that it needs, and schedules a check for those that it admits.
    /// `joined` have just been put on the roster.
    pub(crate) fn follow(&mut self, cluster: &mut Cluster, joined: &[DeviceKey], now: Timestamp) {
        let existing = self.devices.len();
        for member in self.population.grow(cluster, &self.fleet.groups, now, &mut self.random) {
            self.add(cluster, member, now);
        }
        let is_tracking = Tracking::of(cluster.state.catalog(), cluster.rollout().release()).is_some();
        let tracked = if is_tracking { self.devices.len() } else { 0 };
        (std::mem::replace(&mut self.tracked, tracked)..tracked).for_each(|index| self.schedule_check(index, now, Action::Check));
        let offers = offers::by_group(cluster, &self.fleet.groups, now);
        let first_affected = if offers == self.offers { existing } else { 0 };
        self.offers = offers;
        let rollout = cluster.rollout().rollout();
        for index in joined.iter().map(index_of).chain(first_affected..self.devices.len()) {
            let device = &mut self.devices[index];
            let Member { key, position, group, weight, .. } = &device.member;
            if device.state == State::Outdated && device.attempts == 0 && self.offers[*group].admits(rollout, key, *position) {
                self.totals.admitted += if device.is_admitted { 0 } else { *weight };
                device.is_admitted = true;
                self.schedule_check(index, now, Action::Check);
            }
        }
    }

    /// Performs the actions that are due by `until`.
    pub(crate) fn advance(&mut self, cluster: &mut Cluster, until: Timestamp) {
        while let Some((now, index, action)) = self.agenda.pop(until) {
            match action {
                Action::Arrive(message) => self.arrive(cluster, index, message, now),
                Action::Check | Action::Refresh if let Some(end) = self.power_cut_end(cluster, index, now) => {
                    if self.devices[index].next_check.take_if(|(at, _)| *at == now).is_some() {
                        self.schedule_check(index, end, Action::Check);
                    }
                }
                _ if let Some(end) = self.power_cut_end(cluster, index, now) => self.agenda.push(end, index, action),
                Action::Check | Action::Refresh => self.check(cluster, index, now),
                Action::Progress(kind) => self.report(cluster, index, kind, now),
                Action::Resume => self.install(index, now),
                Action::Fail => self.settle(cluster, index, State::Outdated, Some(EventKind::Failed), now),
                Action::Boot => self.boot(cluster, index, now),
                Action::Break => self.show_fault(cluster, index, now),
                Action::Crash(left) => self.crash(cluster, index, left, now),
            }
        }
    }

    /// When the device gets its power back, if it has none.
    fn power_cut_end(&self, cluster: &Cluster, index: usize, now: Timestamp) -> Option<Timestamp> {
        let (after, length) = self.fleet.habits.power_cut?;
        let start = cluster.rollout().rollout().activated_at?.plus(after);
        let region = self.fleet.groups[self.devices[index].member.group].attributes.get(CUT_REGION.0)?;
        Some(start.plus(length)).filter(|end| region == CUT_REGION.1 && (start..*end).contains(&now))
    }

    /// Counts the admitted devices that have not checked yet as reached. After completion, nothing keeps the release from them.
    pub(crate) fn reach_admitted(&mut self) {
        for device in self.devices.iter().filter(|device| device.is_admitted && device.attempts == 0) {
            self.totals.reach(device);
        }
    }

    fn add(&mut self, cluster: &mut Cluster, member: Member, now: Timestamp) {
        let (fleet, random) = (self.fleet, &mut self.random);
        let published_for = now.since(cluster.rollout().rollout().activated_at.unwrap_or(now));
        let age =
            if member.is_absent { published_for.plus(ABSENT_FOR) } else { random.between(Span::ZERO, fleet.check_interval) };
        let first_check = Timestamp::from_millis(now.as_millis().saturating_sub_unsigned(age.as_millis()));
        let defect = if random.happens(fleet.groups[member.group].failing.unwrap_or(Ppm::NOBODY)) {
            Some(Defect::Fault)
        } else if random.happens(fleet.conditions.permanent_failures) {
            Some(Defect::Permanent)
        } else {
            (fleet.conditions.retired > Ppm::NOBODY && random.happens(fleet.conditions.retired)).then_some(Defect::Retired)
        };
        let is_unwilling = fleet.habits.unwilling.is_some_and(|share| random.happens(share));
        let defect = if is_unwilling { Some(Defect::Unwilling) } else { defect };
        if !member.is_absent {
            self.totals.created += member.weight;
            self.totals.willing += member.weight * u64::from(matches!(defect, None | Some(Defect::Fault)));
        }
        if fleet.habits.has_history
            && !fleet.habits.sends_no_events
            && !member.is_absent
            && self.devices.len() < HISTORY_DEVICES_MAX
        {
            // The previous release did not reach it at the same time of day as this one.
            let offered_at = first_check.plus(random.between(Span::ZERO, Span::from_days(1)));
            let took = fleet.resumes_at(offered_at, random).since(offered_at).plus(fleet.install_in.1);
            let outcome = match defect {
                Some(Defect::Unwilling) => None,
                Some(Defect::Permanent) => Some(EventKind::Failed),
                None | Some(Defect::Fault | Defect::Retired) => Some(EventKind::Succeeded),
            };
            network::report_previous(cluster, &member.key, outcome, took, first_check);
        }
        self.inbox.introduce(cluster, &member.key, member.group, first_check);
        let clock = match random.happens(fleet.conditions.wrong_clocks).then(|| random.below(3)) {
            None => Clock::Offset(0),
            Some(0) => Clock::Volatile(None),
            Some(_) => Clock::Offset(random.below(2 * CLOCK_ERROR_MAX_MS).cast_signed() - CLOCK_ERROR_MAX_MS.cast_signed()),
        };
        self.devices.push(Device {
            state: if member.is_absent { State::Silent } else { State::Outdated },
            member,
            defect,
            clock,
            first_check,
            next_check: None,
            updated_at: now,
            quiet_checks: QUIET_CHECKS_MAX,
            attempts: 0,
            is_admitted: false,
            is_reported: false,
        });
        let index = self.devices.len() - 1;
        let next = self.awaited_check(cluster, index).unwrap_or(first_check.plus(SIGHTING_REFRESH));
        self.schedule_check(index, next.max(now), Action::Refresh);
    }

    /// Schedules the device's first regular check after `after`, unless an earlier one is scheduled.
    fn schedule_check(&mut self, index: usize, after: Timestamp, action: Action) {
        let device = &mut self.devices[index];
        let interval = self.fleet.check_interval.as_millis().max(1);
        let checks = after.since(device.first_check).as_millis() / interval + 1;
        let at = device.first_check.plus(Span::from_millis(interval).times(checks));
        // A check replaces a refresh at the same time, so that the agenda is not idle.
        if device.state != State::Silent && device.next_check.is_none_or(|next| (at, action) < next) {
            device.next_check = Some((at, action));
            self.agenda.push(at, index, action);
        }
    }

    fn check(&mut self, cluster: &mut Cluster, index: usize, now: Timestamp) {
        let device = &mut self.devices[index];
        let Some((_, action)) = device.next_check.take_if(|(at, _)| *at == now) else { return };
        if matches!(device.state, State::Installing | State::Silent) {
            return;
        }
        if self.fleet.misses_check(now, &mut self.random) {
            return self.schedule_check(index, now, Action::Check);
        }
        let Member { key, position, group, .. } = &device.member;
        let is_offered = device.state == State::Outdated
            && self.offers[*group].admits(cluster.rollout().rollout(), key, *position)
            && !(device.attempts > 0 && offers::is_backed_off(cluster, key, now));
        let (is_updated, has_attempts_left) = (device.state == State::Updated, device.attempts < ATTEMPTS_MAX);
        let is_outdated = device.state == State::Outdated;
        device.quiet_checks = device.quiet_checks.saturating_add(1);
        let is_quiet = device.quiet_checks >= QUIET_CHECKS_MAX;
        let age = is_updated.then(|| now.since(device.updated_at));
        let memory = self.fleet.habits.memory.map(|memory| memory.sample(index, age, &mut self.random));
        let is_refresh = action == Action::Refresh && !is_offered;
        self.send(cluster, index, Message::Sighting { is_updated, is_offered, is_refresh, at: now, memory }, now);
        if is_offered && has_attempts_left {
            self.attempt(cluster, index, now);
        } else if !is_quiet {
            self.schedule_check(index, now, Action::Check);
        } else if let Some(from) = self.awaited_check(cluster, index) {
            // The checks of the control group never end, so they must not keep the agenda busy.
            let is_control = memory.is_none() && age.map_or(is_outdated, |age| age > self.fleet.period.times(2));
            let refresh_at = now.plus(SIGHTING_REFRESH);
            let action = if is_control || refresh_at < from { Action::Refresh } else { Action::Check };
            self.schedule_check(index, from.clamp(now, refresh_at), action);
        } else {
            self.schedule_check(index, now.plus(SIGHTING_REFRESH), Action::Refresh);
        }
    }

    fn awaited_check(&self, cluster: &Cluster, index: usize) -> Option<Timestamp> {
        tidegate_controller::awaits_check(
            &cluster.fleet_state,
            cluster.state.catalog(),
            &cluster.product,
            &self.devices[index].member.key,
        )
    }

    fn attempt(&mut self, cluster: &mut Cluster, index: usize, now: Timestamp) {
        let (fleet, random, device) = (self.fleet, &mut self.random, &mut self.devices[index]);
        let is_first = device.attempts == 0;
        if is_first {
            self.totals.reach(device);
        }
        device.attempts += 1;
        let is_slow = device.defect == Some(Defect::Fault) && fleet.fault.symptom == Symptom::SlowFailure;
        let is_unwilling = device.defect == Some(Defect::Unwilling);
        let is_switched_off = is_first && random.happens(fleet.conditions.switched_off);
        let resumed = if is_switched_off { now.plus(random.between(Span::ZERO, fleet.period.times(4))) } else { now };
        let resumed = if is_slow { now.plus(fleet.update_max().times(3)) } else { resumed.max(fleet.resumes_at(now, random)) };
        if fleet.habits.wait == Wait::Nothing && !is_slow && !is_unwilling {
            self.install(index, resumed);
        } else {
            (device.state, device.quiet_checks) = (State::Waiting, 0);
            if is_slow || matches!(fleet.habits.wait, Wait::Restart(_)) {
                self.agenda.push(now.plus(percent_of(fleet.install_in.0, 50)), index, Action::Progress(EventKind::Installing));
            }
            if !is_unwilling {
                self.agenda.push(resumed, index, Action::Resume);
            }
            self.schedule_check(index, now, Action::Check);
        }
        self.report(cluster, index, EventKind::Downloading, now);
    }

    /// Schedules the rest of an attempt from `resumed` on. The device does not check meanwhile.
    fn install(&mut self, index: usize, resumed: Timestamp) {
        let (fleet, random, device) = (self.fleet, &mut self.random, &mut self.devices[index]);
        (device.state, device.next_check) = (State::Installing, None);
        let duration = random.between(fleet.install_in.0, fleet.install_in.1);
        let fails = match device.defect {
            Some(Defect::Permanent) => true,
            Some(Defect::Fault) if fleet.fault.is_failure() && fleet.fault.after.is_none() => true,
            Some(Defect::Fault | Defect::Unwilling | Defect::Retired) | None => {
                device.attempts == 1 && random.happens(fleet.conditions.transient_failures)
            }
        };
        // Failures are reported sooner than successes.
        let steps: &[(u64, Action)] = if fails {
            &[(20, Action::Progress(EventKind::Installing)), (25, Action::Fail)]
        } else {
            &[(50, Action::Progress(EventKind::Installing)), (80, Action::Progress(EventKind::Rebooting)), (100, Action::Boot)]
        };
        for (percent, action) in steps {
            self.agenda.push(resumed.plus(percent_of(duration, *percent)), index, *action);
        }
    }

    fn boot(&mut self, cluster: &mut Cluster, index: usize, now: Timestamp) {
        self.devices[index].clock.reboot(now);
        if self.devices[index].defect == Some(Defect::Retired) {
            self.devices[index].state = State::Silent;
            return;
        }
        if self.devices[index].defect == Some(Defect::Fault) {
            let soon = self.random.between(Span::ZERO, percent_of(self.fleet.period, 33));
            let delay = self.fleet.fault.after.or(match self.fleet.fault.symptom {
                Symptom::Failure | Symptom::SlowFailure | Symptom::Brick => None,
                Symptom::CrashLoop => Some(soon),
                Symptom::Rollback | Symptom::UnreportedRollback => (self.random.below(2) == 0).then_some(soon),
            });
            let Some(delay) = delay else { return self.show_fault(cluster, index, now) };
            self.agenda.push(now.plus(delay), index, Action::Break);
        }
        self.devices[index].updated_at = now;
        self.totals.updated += self.devices[index].member.weight;
        self.settle(cluster, index, State::Updated, Some(EventKind::Succeeded), now);
    }

    fn show_fault(&mut self, cluster: &mut Cluster, index: usize, now: Timestamp) {
        self.devices[index].clock.reboot(now);
        match self.fleet.fault.symptom {
            Symptom::Failure | Symptom::SlowFailure => self.settle(cluster, index, State::Outdated, Some(EventKind::Failed), now),
            Symptom::Brick => self.devices[index].state = State::Silent,
            Symptom::CrashLoop => self.crash(cluster, index, CRASHES_MAX - 1, now),
            Symptom::Rollback => self.settle(cluster, index, State::Outdated, Some(EventKind::RolledBackLocally), now),
            Symptom::UnreportedRollback => self.settle(cluster, index, State::Outdated, None, now),
        }
    }

    fn crash(&mut self, cluster: &mut Cluster, index: usize, left: u8, now: Timestamp) {
        self.report(cluster, index, EventKind::Crashed, now);
        if let Some(left) = left.checked_sub(1) {
            let uptime = self.random.between(percent_of(self.fleet.period, 3), percent_of(self.fleet.period, 20));
            self.agenda.push(now.plus(uptime), index, Action::Crash(left));
        }
    }

    /// The device is on one of the two releases, and checks again.
    fn settle(&mut self, cluster: &mut Cluster, index: usize, state: State, kind: Option<EventKind>, now: Timestamp) {
        (self.devices[index].state, self.devices[index].quiet_checks) = (state, 0);
        if let Some(kind) = kind {
            self.report(cluster, index, kind, now);
        }
        self.schedule_check(index, now, Action::Check);
    }

    fn report(&mut self, cluster: &mut Cluster, index: usize, kind: EventKind, now: Timestamp) {
        if self.fleet.habits.sends_no_events {
            return;
        }
        self.events_sent += 1;
        let message = Message::Event { id: self.events_sent, kind, at: self.devices[index].clock.read(now) };
        self.send(cluster, index, message, now);
    }

    fn send(&mut self, cluster: &mut Cluster, index: usize, message: Message, now: Timestamp) {
        for delay in network::delays(message, self.fleet, &mut self.random).into_iter().flatten() {
            if delay == Span::ZERO {
                self.arrive(cluster, index, message, now);
            } else {
                self.agenda.push(now.plus(delay), index, Action::Arrive(message));
            }
        }
    }

    fn arrive(&mut self, cluster: &mut Cluster, index: usize, message: Message, now: Timestamp) {
        let device = &mut self.devices[index];
        let receipt = self.inbox.receive(cluster, &device.member.key, device.member.group, message, now);
        let is_bad = matches!(receipt.kind, Some(EventKind::Failed | EventKind::RolledBackLocally | EventKind::Crashed));
        let is_fault = is_bad && device.defect == Some(Defect::Fault) && !device.is_reported;
        // A transient failure before a delayed fault is not a report of the fault.
        if is_fault && (receipt.kind != Some(EventKind::Failed) || self.fleet.fault.is_failure()) {
            device.is_reported = true;
            self.totals.count_report(device.member.weight);
        }
        // The next check may contradict what the cluster has just learned.
        if receipt.may_be_outdated && matches!(device.state, State::Outdated | State::Waiting | State::Updated) {
            device.quiet_checks = 0;
            self.schedule_check(index, now, Action::Check);
        }
    }
}

impl Totals {
    fn reach(&mut self, device: &Device) {
        self.reached += device.member.weight;
        self.harmed += if device.defect == Some(Defect::Fault) { device.member.weight } else { 0 };
    }

    fn count_report(&mut self, weight: u64) {
        self.reported += weight;
        if self.reported >= 10 {
            self.reached_at_tenth_failure.get_or_insert(self.reached);
        }
    }
}

impl Clock {
    fn read(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Offset(ahead) => Timestamp::from_millis(now.as_millis() + ahead),
            Self::Volatile(booted_at) => booted_at.map_or(now, |at| Timestamp::from_millis(0).plus(now.since(at))),
        }
    }

    fn reboot(&mut self, now: Timestamp) {
        if let Self::Volatile(booted_at) = self {
            *booted_at = Some(now);
        }
    }
}
