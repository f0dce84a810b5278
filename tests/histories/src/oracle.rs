//! The properties. The oracle sees requests, responses and what devices run, and uses no code of the product.

use std::collections::{BTreeMap, BTreeSet};

use crate::device::{Device, Life, Offer, Response, Version};
use crate::history::{BAKE_TICKS, Quality, Ring, Tick};
use crate::journal::{Journal, Released};

/// The promise of the built-in policy: this many devices at first, and this many more for each proven one.
pub const FIRST: usize = 10;
pub const PER_PROVEN: usize = 3;
/// With fewer proven devices, no board is open.
const OPENING_PROOFS: usize = 32;
/// The first devices of a release over an unproven rollout.
const STACKED_FIRST: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    /// Exposure never outgrows the proven devices, unless an operator bypassed the gate.
    Pacing,
    /// No way of publishing exposes more than the canaries, unless the operator asks for that.
    Staging,
    /// A release that has broken most of its devices is offered to no further one, also after completion or a skipped gate.
    LateFailures,
    /// After an acknowledged stop or freeze, no device in its scope is offered the release. A pause of the product stops
    /// every unfinished rollout.
    Stops,
    /// A version whose gate has failed reaches no other release unless that is acknowledged, and only a finished release is promoted.
    KnownFailures,
    /// A deployment to one environment changes no offer in another.
    Scope,
    /// While reports are refused, no rollout in progress is offered.
    FailsClosed,
    /// What one caller may do under review gives no device a new offer, and a refused request changes no offer.
    Permissions,
    /// A revert reaches the devices that got the release, also if their environment has its own cohort by now.
    Reverts,
    /// A rollback offers the announced version to all devices that installed the release or were broken by it, also during a freeze
    /// or after a move.
    Rollbacks,
    /// No more healthy devices update at a time than `max_unavailable` allows, and each gets its turn.
    Capacity,
    /// A good release reaches every active, compatible target, or its status names what it waits for.
    Progress,
    /// Previews and status agree with what devices are offered.
    Agreement,
    /// Deleting all releases that can be deleted changes no offer, and no target of a rollback.
    Retention,
    /// The product does not panic, and its controller converges.
    Termination,
}

#[derive(Clone, Debug)]
pub struct Violation {
    pub property: Property,
    pub message: String,
}

pub type Verdict = Result<(), Violation>;

impl Property {
    pub fn require(self, holds: bool, message: impl FnOnce() -> String) -> Verdict {
        if holds { Ok(()) } else { Err(Violation { property: self, message: message() }) }
    }
}

/// The status of a release, as an operator reads it.
#[derive(Debug)]
pub struct Status {
    pub is_offered: bool,
    /// It is completed, and names no limit.
    pub is_open_to_all: bool,
    pub waits: Vec<Wait>,
    pub text: String,
}

/// What a status can name as the reason why devices lack a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    Stopped,
    Superseded,
    Recalled,
    Freeze,
    Pin,
    /// A stage or domain has no device that could prove the release.
    Devices,
    FailedGate,
    /// Admitted devices report no outcome.
    Reports,
    /// Devices run a higher version, and nobody has sent them back.
    Revert,
}

#[derive(Clone, Default)]
pub struct Oracle {
    pub journal: Journal,
    rollouts: BTreeMap<String, Exposure>,
    /// The devices that have run each version for a bake, with the ring in which they did.
    proven: BTreeMap<Version, BTreeSet<(&'static str, usize)>>,
    /// The same for the devices that have a maintenance window.
    proven_windowed: BTreeMap<Version, BTreeSet<usize>>,
    /// When each device last came into the cluster's view: it was shipped or moved, or its edge first let it through.
    appeared: BTreeMap<usize, Tick>,
    /// The version of each device at its last check that the cluster could record.
    checked_with: BTreeMap<usize, Version>,
    /// When the cluster could first record a check of each device.
    first_checked: BTreeMap<usize, Tick>,
    /// The installations whose outcome is missing from the restored backup.
    lost_outcomes: BTreeSet<(usize, Version)>,
    /// The version that each device ran or was installing at the backup.
    backed_up: BTreeMap<usize, Version>,
    /// The versions from which a device went back after the backup. The restored cluster does not know that it was told to.
    lost_reverts: BTreeSet<Version>,
    /// The announced version of each release that is being rolled back.
    rollbacks: BTreeMap<String, Version>,
}

#[derive(Clone, Default)]
struct Exposure {
    offered: BTreeSet<usize>,
    /// Those of them that have a maintenance window.
    windowed: BTreeSet<usize>,
    sites: BTreeSet<&'static str>,
    /// When its last gate was reported as passed, for each environment.
    finished: [Option<Tick>; 2],
}

impl Oracle {
    pub fn note_appearance(&mut self, device: &Device, now: Tick) {
        self.appeared.insert(device.index, now);
    }

    /// A device that the cluster already knows is only offline.
    pub fn note_cut_off(&mut self, device: &Device, now: Tick) {
        if !self.checked_with.contains_key(&device.index) {
            self.note_appearance(device, now);
        }
    }

    pub fn note_check(&mut self, device: &Device, now: Tick) {
        self.first_checked.entry(device.index).or_insert(now);
        self.checked_with.insert(device.index, device.runs);
    }

    pub fn note_backup(&mut self, device: &Device) {
        if let Life::Installing(offer) = &device.life {
            self.lost_outcomes.insert((device.index, offer.version));
        }
        self.backed_up.insert(device.index, device.next_version());
    }

    pub fn note_restore(&mut self, device: &Device, now: Tick) {
        self.lost_reverts.extend(self.backed_up.get(&device.index).filter(|before| device.next_version() < **before));
        self.note_appearance(device, now);
    }

    pub fn note_running(&mut self, device: &Device, now: Tick) {
        if device.runs != Version::default() && now >= device.runs_since + BAKE_TICKS {
            self.proven.entry(device.runs).or_default().insert((self.journal.ring_of(device).name(), device.index));
            self.proven_windowed.entry(device.runs).or_default().extend(device.has_window.then_some(device.index));
        }
    }

    pub fn note_finished(&mut self, release: &str, by_env: [bool; 2], now: Tick) {
        let exposure = self.rollouts.entry(release.to_owned()).or_default();
        for (at, is_finished) in exposure.finished.iter_mut().zip(by_env) {
            *at = at.or(is_finished.then_some(now));
        }
    }

    /// Judges an offer. A tick is longer than the staleness bound, so every acknowledged request is in effect.
    pub fn judge_offer(&mut self, device: &Device, offer: &Offer, are_reports_refused: bool, now: Tick) -> Verdict {
        let (key, version, journal) = (&device.key, offer.version, &self.journal);
        Property::Stops.require(!journal.recalled.contains(&version), || format!("{key} is offered the recalled {version}"))?;
        let is_rollback = offer.is_revert && self.rollbacks.values().any(|to| *to == version);
        let is_frozen = journal.freezes_on(device, version, now).any(|freeze| freeze.only.is_some() || !is_rollback);
        Property::Stops.require(!is_frozen, || format!("{key} is offered {version} during a freeze"))?;
        let Some(id) = &offer.release else { return Ok(()) };
        let is_stopped = journal.release(id).is_some_and(Released::is_stopped);
        Property::Stops.require(!is_stopped, || format!("{key} is offered {id}, which was stopped"))?;
        if offer.is_revert || version == Version::default() || journal.bypassed.contains(&version) {
            return Ok(());
        }
        let is_unwatched = are_reports_refused && self.finished_at(id, device).is_none();
        Property::FailsClosed.require(!is_unwatched, || format!("{key} is offered {id} while reports are refused"))?;
        self.judge_pace(device, id, version)
    }

    fn judge_pace(&mut self, device: &Device, id: &str, version: Version) -> Verdict {
        let (ring, finished_at) = (self.journal.ring_of(device), self.finished_at(id, device));
        let first = if self.shares_canaries(id) { STACKED_FIRST } else { FIRST };
        let exposure = self.rollouts.entry(id.to_owned()).or_default();
        let proofs = self.proven.get(&version).into_iter().flatten();
        let proven = proofs.filter(|(of, index)| *of == ring.name() || exposure.offered.contains(index));
        let proven = proven.map(|(_, index)| index).collect::<BTreeSet<_>>().len();
        // The copy with which the cohort of an environment starts is open to all. Later arrivals are paced too, except by fixed limits,
        // in an environment that a widening has left behind, or once enough devices have proven the release.
        let is_copy = ring == Ring::Stable && self.journal.release(id).is_none();
        let is_open = ring == Ring::Racks || self.journal.release(id).is_some_and(|it| it.is_widened) || proven >= OPENING_PROOFS;
        let is_late = |at: Tick| is_copy || is_open && self.appeared.get(&device.index).is_some_and(|appeared| *appeared >= at);
        if self.proven.contains_key(&version) && finished_at.is_some_and(is_late) {
            return Ok(());
        }
        exposure.offered.insert(device.index);
        exposure.windowed.extend(device.has_window.then_some(device.index));
        exposure.sites.insert(device.site);
        let (offered, sites) = (exposure.offered.len(), exposure.sites.len());
        if ring == Ring::Racks {
            return Property::Pacing
                .require(sites <= 1 + proven, || format!("{id} is offered in {sites} sites, with {proven} proven"));
        }
        // Each further deployment of a release starts with canaries of its own, once the first has proven it.
        let is_widened = proven > 0 && self.journal.release(id).is_some_and(|release| release.is_widened);
        let allowed = |proven| first * (1 + usize::from(is_widened)) + PER_PROVEN * proven;
        Property::Pacing
            .require(offered <= allowed(proven), || format!("{id} is offered to {offered} devices, with {proven} proven"))?;
        let (offered, proven) = (exposure.windowed.len(), self.proven_windowed.get(&version).map_or(0, BTreeSet::len));
        Property::Pacing.require(offered <= allowed(proven), || {
            format!("{id} is offered to {offered} devices with a window, with {proven} of them proven")
        })
    }

    /// Whether neither the release nor the rollout behind it is proven. Reported failures make way for further devices, so this
    /// is only about good releases.
    fn shares_canaries(&self, id: &str) -> bool {
        let journal = &self.journal;
        let is_unproven = |it: &Released| {
            !(self.proven.contains_key(&it.version)
                || journal.bypassed.contains(&it.version)
                || it.is_undone
                || self.rollbacks.contains_key(&it.id))
        };
        let release = journal.release(id).filter(|it| it.build.quality == Quality::Good && is_unproven(it));
        let earlier = release.and_then(|it| journal.release(it.stacked_on.as_ref()?));
        earlier.is_some_and(|it| it.build.quality == Quality::Good && is_unproven(it))
    }

    fn finished_at(&self, id: &str, device: &Device) -> Option<Tick> {
        self.rollouts.get(id)?.finished[device.env as usize]
    }

    /// Compares a device's response before and after a request that had no second approval.
    pub fn judge_unreviewed(&self, device: &Device, before: &Response, after: &Response) -> Verdict {
        let Some(offer) = after.offer().filter(|_| before != after) else { return Ok(()) };
        // The device was entitled to it all along, and only preferred the stopped release.
        let was_open = |id: &String| {
            offer.is_revert || self.finished_at(id, device).is_some() || self.journal.bypassed.contains(&offer.version)
        };
        // An overtaken rollout has a roster of its own, which `judge_pace` bounds. A follower's copies overtake each other unasked.
        let is_overtaken = |id: &String| self.journal.release(id).map_or(id.ends_with("@mirror"), |release| release.is_overtaken);
        let is_fallback = before.offer().is_some() && offer.release.as_ref().is_some_and(|id| was_open(id) || is_overtaken(id));
        Property::Permissions
            .require(is_fallback, || format!("without approval, {} goes from {before:?} to {offer:?}", device.key))
    }

    /// Requires an offer for a device that runs a release which was just reverted to `to`, unless the operator keeps `to` from it.
    pub fn judge_revert(&self, release: &Released, to: Version, device: &Device, response: &Response) -> Verdict {
        let (journal, cohort) = (&self.journal, self.journal.cohort_of(device));
        let origin = device.installed_from.as_deref().and_then(|id| id.split('@').next());
        let is_split_off = release.cohort == Ring::Stable.name()
            && cohort == device.env.name()
            && !journal.releases.iter().any(|own| own.cohort == cohort && own.version == release.version);
        let can_install = |target: &Released| target.version != to || target.build.has_arm_file || !device.is_arm;
        let is_kept = journal.freezes.iter().any(|freeze| journal.covers(freeze, device))
            || journal.is_pinned(device)
            || journal.recalled.contains(&to)
            || journal.once_disabled.contains(&to)
            || journal.releases.iter().any(|target| target.version == to && (target.is_paused || journal.is_restored))
            || !journal.releases.iter().all(can_install);
        let is_owed = origin == Some(&release.id) && (cohort == release.cohort || is_split_off) && !is_kept;
        Property::Reverts.require(!is_owed || response.offer().is_some(), || {
            format!("{} stays on {} after its revert", device.key, release.id)
        })
    }

    /// The first version is always on offer, so a rollback may be refused only if its earlier target was stopped since, or if the
    /// way back to a version that breaks devices is `halted`.
    pub fn judge_refusal(&self, bad: &Released, halted: Option<Version>) -> Verdict {
        let is_broken = |to| self.journal.releases.iter().any(|it| it.version == to && it.build.quality != Quality::Good);
        let is_halted = halted.is_some_and(|to| is_broken(to) && self.rollbacks.values().any(|earlier| *earlier == to));
        Property::Rollbacks.require(is_halted || self.rollbacks.get(&bad.id).is_some_and(|to| *to != Version::default()), || {
            format!("{} has no way back", bad.id)
        })
    }

    /// The target is lower, not recalled, and the same when the request is repeated.
    pub fn judge_target(&mut self, bad: &Released, to: Version, releases: &[String]) -> Verdict {
        let before = self.rollbacks.get(&bad.id).copied();
        self.rollbacks.extend(releases.iter().map(|id| (id.clone(), to)));
        let is_right = to < bad.version && !self.journal.recalled.contains(&to) && before.is_none_or(|before| before == to);
        Property::Rollbacks.require(is_right, || format!("{} goes back to {to}, and before to {before:?}", bad.id))
    }

    /// A plain revert replaces a rollback to another version.
    pub fn note_undo(&mut self, id: &str, to: Option<Version>) {
        self.rollbacks.retain(|release, own| release != id || Some(*own) == to);
    }

    /// Requires the offer of `to`, or of a later release that is open to the device. A back-off hold on `to` still applies.
    pub fn judge_rollback(&self, bad: &Released, to: Version, device: &Device, response: &Response) -> Verdict {
        let journal = &self.journal;
        let has = device.unhealthy.as_ref().map(|(release, _)| release).or(device.installed_from.as_ref());
        let can_install = |target: &Released| target.version != to || target.build.has_arm_file || !device.is_arm;
        let cohort = journal.cohort_of(device);
        // Every ring has the first version. Only these two never get copies of another's releases.
        let follows_move = to == Version::default()
            && [Ring::Beta, Ring::Stable].iter().any(|ring| ring.name() == cohort)
            && !journal.releases.iter().any(|own| own.cohort == cohort && own.version == bad.version);
        let is_owed = has.is_some_and(|id| id.split('@').next() == Some(&bad.id))
            && (cohort == bad.cohort || follows_move)
            && !device.fell_back_from.contains(&to)
            && !journal.is_pinned(device)
            && !journal.freezes.iter().any(|freeze| freeze.only == Some(to) && journal.covers(freeze, device))
            && journal.releases.iter().all(can_install);
        let is_offered = response.offer().is_some_and(|offer| offer.version == to || !offer.is_revert && offer.version > to);
        Property::Rollbacks
            .require(!is_owed || is_offered, || format!("{} gets {response:?} after the rollback of {}", device.key, bad.id))
    }

    /// Compares the devices that a preview has counted with those that would be offered the release without its stages.
    pub fn judge_preview(&self, id: &str, previewed: Option<u64>, responses: &[(&Device, Response)]) -> Verdict {
        let release = self.journal.release(id).expect("it was acknowledged");
        let (mut least, mut most) = (0, 0);
        for (device, response) in responses.iter().filter(|(device, _)| self.journal.cohort_of(device) == release.cohort) {
            let is_offered = response.offer().is_some_and(|offer| offer.release.as_deref() == Some(id));
            let last_version = self.checked_with.get(&device.index);
            // The cluster cannot be sure about a device that has changed since, or that runs this version or a later one.
            let is_certain = last_version == Some(&device.runs) && device.runs < release.version;
            let is_known = device.life != Life::NotShipped || self.journal.records.contains_key(&device.index);
            least += u64::from(is_certain && is_offered && !self.journal.is_restored);
            most += u64::from(is_known && (is_offered || !is_certain) || self.journal.is_restored);
        }
        let agrees = previewed.is_some_and(|count| (least..=most).contains(&count));
        Property::Agreement.require(agrees, || format!("the preview of {id} counts {previewed:?} devices, not {least} to {most}"))
    }

    /// Compares a status with the responses of the same tick. A new device gets its slot only after its first recorded check.
    pub fn judge_status(&self, release: &Released, status: &Status, responses: &[(&Device, &Response)], now: Tick) -> Verdict {
        let (id, text) = (&release.id, &status.text);
        let is_stopped = release.is_stopped() || self.journal.recalled.contains(&release.version);
        Property::Agreement.require(!(is_stopped && status.is_offered), || format!("{id} is stopped, but listed as on offer"))?;
        responses.iter().try_for_each(|(device, response)| {
            let agrees = match response {
                Response::Offer(offer) => status.is_offered || offer.is_revert || offer.release.as_ref() != Some(id),
                Response::NoUpdate if self.first_checked.get(&device.index).is_none_or(|at| *at == now) => true,
                Response::NoUpdate => !status.is_open_to_all || self.owed_to(device).is_none_or(|owed| owed.id != *id),
                Response::Stale | Response::Queued(_) => true,
            };
            Property::Agreement.require(agrees, || format!("{id} has the status {text}, but {} gets {response:?}", device.key))
        })
    }

    /// The good release that the device should end on and does not run.
    pub fn owed_to(&self, device: &Device) -> Option<&Released> {
        let newest = self.journal.releases.iter().rfind(|release| self.journal.is_meant_for(release, device))?;
        (device.is_online() && newest.build.quality == Quality::Good && device.runs < newest.version).then_some(newest)
    }

    /// Requires that the status names a reason which is true, and which will not end by itself.
    pub fn judge_wait(&self, release: &Released, status: &Status, fleet: &[Device]) -> Verdict {
        let journal = &self.journal;
        let cohort = || fleet.iter().filter(|device| journal.cohort_of(device) == release.cohort);
        let can_prove =
            |device: &&Device| device.is_online() && device.runs <= release.version && journal.is_meant_for(release, device);
        // A device that has moved on can never confirm that the release worked. That fails the gate, or holds one that learns.
        let has_lost_outcome = fleet.iter().any(|device| {
            let has_left = device.runs != release.version || !device.is_online();
            has_left && self.lost_outcomes.contains(&(device.index, release.version))
        });
        let is_true = |wait: &Wait| match wait {
            Wait::Stopped => release.is_stopped() || journal.is_restored,
            Wait::Superseded => {
                journal.releases.iter().rfind(|last| last.cohort == release.cohort).is_some_and(|last| last.id != release.id)
            }
            Wait::Recalled => journal.recalled.contains(&release.version),
            Wait::Freeze => cohort().any(|device| journal.is_frozen(device, release.version, Tick::MAX)),
            Wait::Revert => fleet.iter().any(|device| device.runs > release.version),
            Wait::Pin => cohort().any(|device| journal.is_pinned(device)),
            Wait::FailedGate if self.lost_reverts.contains(&release.version) => true,
            Wait::FailedGate | Wait::Reports => has_lost_outcome,
            Wait::Devices if release.ring == Ring::Racks => {
                cohort().filter(can_prove).map(|device| device.site).collect::<BTreeSet<_>>().len() < 3
            }
            Wait::Devices => {
                release.is_widened && release.envs.iter().any(|env| !cohort().filter(can_prove).any(|device| device.env == *env))
            }
        };
        Property::Progress.require(status.waits.iter().any(is_true), || {
            let owed = fleet.iter().filter(|device| self.owed_to(device).is_some_and(|owed| owed.id == release.id));
            let keys: Vec<_> = owed.map(|device| device.key.as_str()).collect();
            format!("{} never reaches {}, and its status is: {}", release.id, keys.join(" "), status.text)
        })
    }
}
