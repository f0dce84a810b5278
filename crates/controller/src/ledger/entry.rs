//! What a ledger counts. Entries contain no device key and no text, so that many devices share each of them.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use tidegate_fleet::Ending;
use tidegate_fleet::limits::COMPARISON_ATTRIBUTES;
use tidegate_model::Timestamp;

use crate::engine::control::Counted;
use crate::engine::{Habit, Membership, Scope, Standing};
use crate::limits::{PREVIOUS_VERSION, SLICE_VALUES_MAX, SLICED_ATTRIBUTES_MAX};

/// One fact about a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Entry {
    /// It belongs to the cohort, and its record limits the roster to registered devices.
    Registered,
    /// It matches the stage and was seen within the active window.
    RosterMember { is_registered: bool, is_in_share: bool },
    /// It is in service, belongs to the cohort and matches the stage.
    Member { cell: Option<Label> },
    /// It started in a stage that has passed and had a sequential test.
    Earlier { stage: u32, ending: Option<Ending> },
    /// It has crashed or restarted on the release.
    HasCrashed,
    /// It is on the roster and has been healthy for the soak, under a gate without a sequential test.
    Proven,
    /// Its standing.
    Standing { cell: Option<Label>, slices: Slices, scope: Scope, began_in: u32, state: State, site_hour: Option<(Label, u64)> },
    /// The same, if it got its slot from the waitlist.
    FromWaitlist(Standing),
    /// The same for one of its [`Traits`], if it is admitted.
    InSlice { slice: Label, state: State },
    /// It is a recently seen target that runs another release, on which it may have crashed within the window.
    /// It counts in its slices only if it has.
    NotUpdated { slice: Option<Label>, crash: Option<EarlierCrash> },
    /// It runs the release: overall, or in a slice. It may have crashed on the previous one within the window before its update.
    Updated { slice: Option<Label>, crash: Option<EarlierCrash>, is_crashing: bool, is_once: bool },
    /// It is sampled and not updating, overall or in a slice, and runs this release. Targets of an earlier stage are not compared with
    /// the others, because test machines may be switched off together.
    Idle { slice: Option<Label>, runs: Label, is_compared: bool, seniority: u8, presence: Presence },
    /// It is sampled and not updating, overall or in a slice, and has skipped the release for this later one.
    Ahead { slice: Option<Label>, runs: Label, is_overdue: bool },
    /// It is sampled and not updated, overall or in a slice.
    Sampled { slice: Option<Label>, habit: Habit },
    /// It got the release without a slot after the last gate, and only time has proven it. This affects no verdict.
    Unchecked,
    /// It has succeeded so recently that it would not be overdue yet if the release had cut it off.
    JustUpdated,
    /// It is admitted, has not crashed, and has run the release for less than the crash window.
    Young,
    /// It is admitted, and has a recent crash that is no strike. See [`State::excused_by`].
    LateCrash { excused_by: Option<Label> },
    /// It is an active target without an offer, and a hold, a closed window or an override keeps it from the release.
    Blocked { cell: Option<Label>, is_awaited: bool, is_admitted: bool, is_stranded: bool },
    /// The stage admits it, and it is updating or queued for an update slot. The stage or cell does not end before it has finished.
    Unfinished { cell: Option<Label> },
    /// It is an active target without an offer, and is blocked or the last stage has passed. Then also one that has yielded its slot.
    Unstarted(Slices),
    /// The same for one of its [`Traits`].
    UnstartedInSlice(Label),
    /// It is a target without an offer that is not blocked, and has checked since the stage opened.
    Present,
    /// It has checked since the stage opened, but not while it had a slot.
    MissedSlot,
    /// It lost its slot, and has not been seen since the stage opened.
    Absent(Slices),
    /// The same for one of its [`Traits`].
    AbsentInSlice(Label),
    /// It takes part in the comparison of silent devices.
    Contact { group: [Option<Label>; COMPARISON_ATTRIBUTES.len()], was_offered: bool, is_silent: bool },
}

/// A device's last crash on an earlier release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct EarlierCrash {
    pub(super) release: Label,
    pub(super) is_repeat: bool,
}

/// Whether a sampled device keeps checking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Presence {
    Punctual,
    Overdue,
    Gone,
}

/// The slices that a device belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Slices {
    pub(super) model: Option<Label>,
    pub(super) board: Option<Label>,
    pub(super) is_windowed: bool,
    pub(super) is_carried: bool,
}

/// Its further slices: its previous release, and attribute values. They are counted one by one, because their
/// combinations could be as many as the devices.
pub(super) type Traits = [Option<Label>; TRAITS_MAX];

pub(crate) const TRAITS_MAX: usize = SLICED_ATTRIBUTES_MAX + 1;

/// A device's standing, with and without its crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct State {
    pub(super) without_crashes: Standing,
    pub(super) by_crashes: Option<Standing>,
    /// Whether its crashes are recent.
    pub(super) is_crashing: bool,
    /// Its previous release, if it crashed on that one too. Unless that was stopped, this excuses late crashes, and others
    /// [if the control group has few](Counted::Unexcused).
    pub(super) excused_by: Option<Label>,
    pub(super) are_crashes_late: bool,
}

impl State {
    /// A standing that no crash changes.
    pub(super) const fn of(standing: Standing) -> Self {
        Self { without_crashes: standing, by_crashes: None, is_crashing: false, excused_by: None, are_crashes_late: false }
    }

    pub(super) fn has_crashed_once(self) -> bool {
        self.by_crashes == Some(Standing::Crashed { is_once: true })
    }

    /// If the control group explains its silence, it may return like the others.
    pub(super) fn standing(self, crashes: Counted, silence: Counted) -> Standing {
        let counts = match crashes {
            Counted::All => true,
            Counted::Recent => self.is_crashing,
            Counted::Unexcused => self.is_crashing && !self.has_crashed_once(),
            Counted::None => false,
        };
        let standing = self.by_crashes.filter(|_| counts).unwrap_or(self.without_crashes);
        if standing == Standing::Silent && silence == Counted::None { Standing::Missing } else { standing }
    }
}

impl Slices {
    pub(super) fn resolve(self, labels: &Labels) -> Membership<'_> {
        let Self { model, board, is_windowed, is_carried } = self;
        let (model, board) = (model.map_or("", |model| labels.text(model)), board.map(|board| labels.text(board)));
        Membership { model, board, is_windowed, is_carried }
    }
}

impl Entry {
    /// The end of the period at which a step may become due.
    pub(super) fn wakeup(self, period: Period) -> Option<Timestamp> {
        match self {
            // A silent device of the control group only makes a failure less likely.
            Self::Contact { was_offered: false, .. } => None,
            // This one can also end a hold.
            Self::Idle { slice, .. } | Self::Ahead { slice, .. } | Self::Sampled { slice, .. } => {
                period.from.filter(|_| slice.is_none())
            }
            // These change together with another entry, or only matter at the next crash.
            Self::InSlice { .. }
            | Self::FromWaitlist(_)
            | Self::Unchecked
            | Self::UnstartedInSlice(_)
            | Self::AbsentInSlice(_)
            | Self::NotUpdated { .. }
            | Self::Updated { .. } => None,
            Self::Blocked { .. }
            | Self::Unfinished { .. }
            | Self::Unstarted(_)
            | Self::Present
            | Self::JustUpdated
            | Self::Young
            | Self::LateCrash { .. } => period.until,
            Self::Registered
            | Self::RosterMember { .. }
            | Self::Member { .. }
            | Self::HasCrashed
            | Self::Earlier { .. }
            | Self::Proven
            | Self::MissedSlot
            | Self::Absent(_)
            | Self::Standing { .. }
            | Self::Contact { .. } => period.from,
        }
    }
}

/// When an entry counts: `from` is inclusive, `until` exclusive, and `None` is unbounded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Period {
    pub(super) from: Option<Timestamp>,
    pub(super) until: Option<Timestamp>,
}

impl Period {
    pub(super) const ALWAYS: Self = Self { from: None, until: None };

    pub(super) fn from(at: Timestamp) -> Self {
        Self { from: Some(at), until: None }
    }

    pub(super) fn until(at: Option<Timestamp>) -> Self {
        Self { from: None, until: at }
    }

    /// The parts before `at` and from then on, unless they are empty. The first is marked.
    pub(super) fn split(self, at: Option<Timestamp>) -> impl Iterator<Item = (Self, bool)> {
        let before = at.map(|at| Self { until: Some(self.until.map_or(at, |until| until.min(at))), ..self });
        let parts = before.map(|before| (before, true)).into_iter().chain([(Self { from: self.from.max(at), ..self }, false)]);
        parts.filter(|(part, _)| part.from.zip(part.until).is_none_or(|(from, until)| from < until))
    }
}

/// An interned attribute value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Label(NonZeroU32);

/// The attribute values that a ledger has seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Labels {
    by_text: BTreeMap<String, Label>,
    texts: Vec<String>,
    buffer: String,
    versions: BTreeMap<String, Label>,
    /// The attribute of each slice.
    attributes: BTreeMap<Label, String>,
}

impl Labels {
    pub(super) fn intern(&mut self, text: &str) -> Label {
        if let Some(label) = self.by_text.get(text) {
            return *label;
        }
        let number = u32::try_from(self.texts.len() + 1).ok().and_then(NonZeroU32::new);
        let label = Label(number.expect("devices and their attributes are bounded"));
        self.by_text.insert(text.to_owned(), label);
        self.texts.push(text.to_owned());
        label
    }

    /// Interns the name of a slice.
    pub(super) fn intern_pair(&mut self, name: &str, value: &str) -> Label {
        let mut text = std::mem::take(&mut self.buffer);
        text.clear();
        text.extend([name, " ", value]);
        let (known, label) = (self.texts.len(), self.intern(&text));
        if self.texts.len() > known {
            self.attributes.insert(label, name.to_owned());
        }
        self.buffer = text;
        label
    }

    /// The name and the value of a slice.
    pub(super) fn pair(&self, slice: Label) -> Option<(&str, &str)> {
        self.attributes.get(&slice).map(|name| (name.as_str(), &self.text(slice)[name.len() + 1..]))
    }

    /// Interns the slice of a version that has no release. Devices can report any number of those, so only the first get one.
    pub(super) fn intern_version(&mut self, version: &str) -> Option<Label> {
        if self.versions.len() < SLICE_VALUES_MAX && !self.versions.contains_key(version) {
            let label = self.intern_pair(PREVIOUS_VERSION, version);
            self.versions.insert(version.to_owned(), label);
        }
        self.versions.get(version).copied()
    }

    pub(super) fn texts(&self, traits: &Traits) -> [Option<&str>; TRAITS_MAX] {
        traits.map(|label| Some(self.text(label?)))
    }

    pub(super) fn text(&self, label: Label) -> &str {
        &self.texts[label.0.get() as usize - 1]
    }
}
