//! Devices counted by standing, for each slice of the fleet that is tested.

use std::collections::BTreeMap;
use std::fmt;

use super::{Proof, Stall, Standing};
use crate::limits::{MODEL_ATTRIBUTE, WINDOWED_SLICE};

/// How many devices have each standing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Census {
    pub(crate) waiting: u64,
    pub(crate) deferred: u64,
    pub(crate) in_progress: u64,
    pub(crate) stalled: u64,
    /// Of these, devices that keep checking and have not begun.
    pub(crate) not_begun: u64,
    pub(crate) lost: u64,
    /// Of these, devices that keep checking.
    pub(crate) hanging: u64,
    /// Of the stalled and lost devices, those that reported a download error.
    pub(crate) download_errors: u64,
    pub(crate) retrying: u64,
    /// Of these, devices whose failure was late.
    pub(crate) failed_late: u64,
    pub(crate) soaking: u64,
    pub(crate) proven: u64,
    /// Of these two, devices whose soak has ended, and that have neither a known interval nor checked since.
    pub(crate) unchecked: u64,
    /// Of the proven devices, those that are [not updated, as before](Proof::AsBefore).
    pub(crate) as_before: u64,
    pub(crate) missing: u64,
    pub(crate) crashed: u64,
    /// Of these, devices that have crashed only once.
    pub(crate) crashed_once: u64,
    /// All final failures.
    pub(crate) failed: u64,
    /// Of these, devices that went silent while installing.
    pub(crate) silent: u64,
    /// Of these, devices that rolled back.
    pub(crate) rolled_back: u64,
}

impl Census {
    fn add(&mut self, standing: Standing, devices: u64) {
        let (counter, part) = match standing {
            Standing::Waiting => (&mut self.waiting, None),
            Standing::Deferred => (&mut self.deferred, None),
            Standing::InProgress => (&mut self.in_progress, None),
            Standing::Stalled(Stall::NotBegun) => (&mut self.stalled, Some(&mut self.not_begun)),
            Standing::Stalled(Stall::DownloadError) => (&mut self.stalled, Some(&mut self.download_errors)),
            Standing::Stalled(Stall::Other) => (&mut self.stalled, None),
            Standing::Lost { is_download_error } => (&mut self.lost, is_download_error.then_some(&mut self.download_errors)),
            Standing::Hanging => (&mut self.lost, Some(&mut self.hanging)),
            Standing::Retrying { is_late } => (&mut self.retrying, is_late.then_some(&mut self.failed_late)),
            Standing::Soaking(Proof::Time { is_overdue: true }) => (&mut self.soaking, Some(&mut self.unchecked)),
            Standing::Soaking(_) => (&mut self.soaking, None),
            Standing::Proven(Proof::Time { .. }) => (&mut self.proven, Some(&mut self.unchecked)),
            Standing::Proven(Proof::Check | Proof::Presumed) => (&mut self.proven, None),
            Standing::Proven(Proof::AsBefore) => (&mut self.proven, Some(&mut self.as_before)),
            Standing::Missing => (&mut self.missing, None),
            Standing::Crashed { is_once } => (&mut self.crashed, is_once.then_some(&mut self.crashed_once)),
            Standing::Failed => (&mut self.failed, None),
            Standing::Silent => (&mut self.failed, Some(&mut self.silent)),
            Standing::RolledBack => (&mut self.failed, Some(&mut self.rolled_back)),
            // It is no evidence either way, and its slot is free for a new attempt.
            Standing::Acknowledged { .. } => return,
        };
        std::iter::once(counter).chain(part).for_each(|counter| *counter += devices);
    }

    /// Devices that run the release without a crash.
    pub(crate) const fn healthy(&self) -> u64 {
        self.soaking + self.proven
    }

    /// Devices that have failed or crashed at least once, and not recovered.
    pub(crate) const fn strikes(&self) -> u64 {
        self.failed + self.retrying + self.crashed
    }

    /// The same devices, if the silent ones were only slow.
    pub(crate) const fn without_silent(&self) -> Self {
        Self { failed: self.failed - self.silent, silent: 0, lost: self.lost + self.silent, ..*self }
    }

    /// The same devices, if an outage has caused the single crashes.
    pub(crate) const fn without_single_crashes(&self) -> Self {
        Self { crashed: self.crashed - self.crashed_once, crashed_once: 0, proven: self.proven + self.crashed_once, ..*self }
    }

    /// The same devices, without those of `part` that have not finished in time.
    pub(crate) const fn without_unfinished_of(&self, part: &Self) -> Self {
        Self {
            stalled: self.stalled - part.stalled,
            not_begun: self.not_begun - part.not_begun,
            lost: self.lost - part.lost,
            hanging: self.hanging - part.hanging,
            download_errors: self.download_errors - part.download_errors,
            ..*self
        }
    }

    /// Devices that have not finished in time.
    pub(crate) const fn unfinished(&self) -> u64 {
        self.stalled + self.lost
    }

    /// Devices that are overdue with an outcome or a check, apart from those that keep checking and have not begun.
    pub(crate) const fn overdue(&self) -> u64 {
        self.unfinished() - self.not_begun + self.missing + self.silent
    }

    /// Devices that may succeed much later.
    pub(crate) const fn postponed(&self) -> u64 {
        self.deferred + self.hanging
    }

    /// Devices that will be proven or failed within about one deadline.
    pub(crate) const fn pending(&self) -> u64 {
        self.in_progress + self.retrying + self.soaking
    }

    /// Devices that were offered the release.
    pub(crate) const fn started(&self) -> u64 {
        self.deferred + self.unfinished() + self.pending() + self.proven + self.missing + self.crashed + self.failed
    }

    /// Devices that have an outcome, or are expected to.
    pub(crate) const fn tried(&self) -> u64 {
        self.started() - self.deferred - self.lost - self.missing
    }

    /// Devices that occupy a slot, if they are on a roster.
    pub(crate) const fn total(&self) -> u64 {
        self.waiting + self.started()
    }
}

/// How a device relates to the current stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Scope {
    /// The stage admits it, and it did not begin earlier.
    Current,
    /// The stage admits it, and it began in an earlier stage.
    Earlier,
    /// A passed stage for other targets admits it, so it neither takes nor earns a slot.
    Inherited,
    /// The stage does not admit it. It counts towards failing only.
    Outside,
}

/// The slices that a device belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Membership<'a> {
    /// Empty if it has none.
    pub(crate) model: &'a str,
    /// Its [board](tidegate_model::late_pacing::board_of), if the rollout opens boards.
    pub(crate) board: Option<&'a str>,
    /// Whether it has a maintenance window, under a paced stage.
    pub(crate) is_windowed: bool,
    /// Whether it was on the waitlist when the release was widened.
    pub(crate) is_carried: bool,
}

/// A part of the admitted devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slice<'a> {
    /// Empty for the devices without a model.
    Model(&'a str),
    Windowed,
    Carried,
    /// A previous release or the value of another attribute, by the name of the slice.
    Trait(&'a str),
}

impl fmt::Display for Slice<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Model("") => write!(f, "no {MODEL_ATTRIBUTE}"),
            Self::Model(model) => write!(f, "{MODEL_ATTRIBUTE} {model}"),
            Self::Windowed => f.write_str(WINDOWED_SLICE),
            Self::Carried => f.write_str("waitlist of an earlier stage"),
            Self::Trait(name) => f.write_str(name),
        }
    }
}

/// The devices of a stage or cell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Population {
    /// All that the stage admits.
    pub(crate) admitted: Census,
    /// Of these, those that did not begin in an earlier stage.
    pub(crate) current: Census,
    /// The admitted devices that are [inherited](Scope::Inherited).
    pub(crate) inherited: Census,
    /// The admitted devices of each model. Devices without a model have the empty name.
    pub(crate) models: BTreeMap<String, Census>,
    /// The same for each board. Boards have their own slots, but no tests.
    pub(crate) boards: BTreeMap<String, Census>,
    /// The same for each previous release and value of another attribute, by the name of the slice.
    pub(crate) traits: BTreeMap<String, Census>,
    /// The admitted devices that have a maintenance window. They often come last, and differ from the others.
    pub(crate) windowed: Census,
    /// The admitted devices from the waitlist of an earlier stage. Those of other targets prove nothing about them.
    pub(crate) carried: Census,
    /// Devices that have the release although the stage does not admit them, and those that lost their slot.
    pub(crate) outside: Census,
    /// Admitted devices whose failure is acknowledged. No census counts them.
    pub(crate) acknowledged: u64,
}

impl Population {
    /// The parts of the admitted devices that have their own canaries and tests.
    pub(crate) fn slices(&self) -> impl Iterator<Item = (Slice<'_>, &Census)> {
        let windowed = self.is_partly_windowed().then_some((Slice::Windowed, &self.windowed));
        let carried = (self.carried.total() > 0).then_some((Slice::Carried, &self.carried));
        let traits = self.distinct_traits().map(|(name, census)| (Slice::Trait(name), census));
        self.models.iter().map(|(name, census)| (Slice::Model(name), census)).chain(windowed).chain(carried).chain(traits)
    }

    /// The devices as they would be if at most `offered_max` more with an offer, and `waiting_max` on the roster, were all healthy. A
    /// test that these fail cannot be refuted. The slices are left out, because their number is not known yet.
    pub(crate) fn at_best(&self, offered_max: u64, waiting_max: u64) -> Self {
        let diluted = |it: &Census| Census {
            in_progress: it.in_progress + offered_max,
            waiting: it.waiting + waiting_max,
            lost: it.lost + it.missing,
            missing: 0,
            ..*it
        };
        let [admitted, current, outside] = [&self.admitted, &self.current, &self.outside].map(diluted);
        Self { admitted, current, outside, ..Self::default() }
    }

    /// The traits that not all admitted devices share.
    pub(crate) fn distinct_traits(&self) -> impl Iterator<Item = (&String, &Census)> {
        self.traits.iter().filter(|(_, census)| **census != self.admitted)
    }

    pub(crate) fn add_trait(&mut self, name: &str, standing: Standing, devices: u64) {
        add_to(&mut self.traits, name, standing, devices);
    }

    pub(crate) fn is_partly_windowed(&self) -> bool {
        (1..self.admitted.total()).contains(&self.windowed.total())
    }

    pub(crate) fn add(&mut self, scope: Scope, slices: Membership<'_>, standing: Standing, devices: u64) {
        let Membership { model, board, is_windowed, is_carried } = slices;
        if scope == Scope::Outside {
            return self.outside.add(standing, devices);
        }
        self.admitted.add(standing, devices);
        self.acknowledged += devices * u64::from(matches!(standing, Standing::Acknowledged { .. }));
        self.current.add(standing, devices * u64::from(scope == Scope::Current));
        self.inherited.add(standing, devices * u64::from(scope == Scope::Inherited));
        self.windowed.add(standing, devices * u64::from(is_windowed));
        self.carried.add(standing, devices * u64::from(is_carried));
        add_to(&mut self.models, model, standing, devices);
        board.into_iter().for_each(|board| add_to(&mut self.boards, board, standing, devices));
    }
}

fn add_to(slices: &mut BTreeMap<String, Census>, name: &str, standing: Standing, devices: u64) {
    if !slices.contains_key(name) {
        slices.insert(name.to_owned(), Census::default());
    }
    slices.get_mut(name).into_iter().for_each(|census| census.add(standing, devices));
}
