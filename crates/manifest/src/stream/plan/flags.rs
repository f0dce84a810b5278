//! Derives a release's flags and notes from its stream entry.

use tidegate_model::{Ramp, Release, ReleaseSpec};

use super::super::entry::{Entry, Stream};
use super::policy;

/// Stored prefix of the notes of a release disabled by an import. Without it, the release was disabled manually and stays so.
const MARK: &str = "not offered by the stream";

/// Why an earlier attempt without notes of its own is disabled.
const SUPERSEDED: &str = "another attempt follows";

/// Wanted fields of a release.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Flags {
    /// No device may skip it.
    pub required: bool,
    /// Its devices get no further updates.
    pub dead_end: bool,
    /// Currently not offered.
    pub is_disabled: bool,
    /// The stream's reason, or why it is disabled.
    pub notes: String,
    /// True if it is offered to at least some devices.
    pub is_offered: bool,
    /// True if the stream offers it to all devices.
    pub is_full: bool,
    /// Set if the entry cannot be represented.
    pub warning: Option<String>,
}

impl Flags {
    /// For a version's representative. `is_limited` is true if it is the latest release and its ramp applies.
    pub fn of_entry(stream: &Stream, entry: Option<&Entry>, is_limited: bool) -> Self {
        let Some(entry) = entry else { return Self::disabled("", None) };
        if let Some(reason) = &entry.dead_end {
            return Self { dead_end: true, notes: reason.clone(), ..Self::default() };
        }
        if !entry.is_offered() {
            return Self::disabled("", None);
        }
        let required = entry.barrier.is_some();
        let reason = entry.notes();
        let is_full = !is_limited && stream.is_full(entry);
        if is_limited || is_full {
            return Self { required, is_offered: true, is_full, notes: reason.to_owned(), ..Self::default() };
        }
        let whom = if required { "nobody passes" } else { "nobody gets" };
        let warning = format!("is throttled but not the newest: {whom} it until the stream offers it to everybody");
        Self { required, ..Self::disabled(reason, Some(warning)) }
    }

    /// For a superseded attempt.
    pub fn of_earlier_attempt(entry: Option<&Entry>) -> Self {
        let dead_end = entry.is_some_and(|entry| entry.dead_end.is_some());
        Self { dead_end, ..Self::disabled(SUPERSEDED, None) }
    }

    /// For the stop of a current or former dead end.
    pub fn of_stop(is_dead_end: bool) -> Self {
        let flags = Self::disabled("keeps devices on the dead end that report nothing but their version", None);
        Self { required: is_dead_end, ..flags }
    }

    fn disabled(reason: &str, warning: Option<String>) -> Self {
        let notes = if reason.is_empty() { MARK.to_owned() } else { format!("{MARK}: {reason}") };
        Self { is_disabled: true, notes, warning, ..Self::default() }
    }

    /// These flags, with the stored value wherever the stream carries none.
    pub fn merged(mut self, stream: &Stream, release: &Release) -> Self {
        if !stream.has_barriers {
            (self.required, self.dead_end) = (release.required, release.dead_end);
        }
        // Lifting a barrier or dead end also removes its reason.
        let is_lifted = release.required && !self.required || release.dead_end && !self.dead_end;
        let stored = unmarked(&release.notes);
        if matches!(unmarked(&self.notes), "" | SUPERSEDED) && !matches!(stored, "" | SUPERSEDED) {
            if self.is_disabled {
                self.notes = format!("{MARK}: {stored}");
            } else if !is_lifted {
                stored.clone_into(&mut self.notes);
            }
        }
        self
    }

    /// Writes the fields into `spec` and describes the changes.
    pub fn write(&self, release: &Release, spec: &mut ReleaseSpec) -> Vec<String> {
        let mut changes = Vec::new();
        let mut note = |differs: bool, words: &str| {
            if differs {
                changes.push(words.to_owned());
            }
        };
        note(release.required != self.required, if self.required { "is a barrier" } else { "is no longer a barrier" });
        note(release.dead_end != self.dead_end, if self.dead_end { "is a dead end" } else { "is no longer a dead end" });
        spec.required = self.required;
        spec.dead_end = self.dead_end;
        let notes = if is_disabled_manually(release) {
            unmarked(&self.notes)
        } else {
            note(release.disabled != self.is_disabled, if self.is_disabled { "is not offered" } else { "is offered" });
            spec.disabled = Some(self.is_disabled);
            &self.notes
        };
        // The import's own marker is not listed as a separate change.
        note(release.notes != notes && !notes.starts_with(MARK) && !release.notes.starts_with(MARK), "notes");
        spec.notes = notes.to_owned();
        if changes.is_empty() && release.notes != notes {
            changes.push("notes".to_owned());
        }
        changes
    }

    /// The summary of a new release.
    pub fn describe(&self, ramp: Option<&Ramp>) -> String {
        let what = match (self.dead_end, self.required, self.is_disabled) {
            (true, ..) => "dead end",
            (_, true, true) => "barrier that nobody passes",
            (_, true, false) => "barrier",
            (_, false, true) => "not offered",
            (_, false, false) => "offered",
        };
        match ramp {
            Some(ramp) => format!("{what}, {}", policy::describe(ramp)),
            None => what.to_owned(),
        }
    }
}

pub fn is_disabled_manually(release: &Release) -> bool {
    release.disabled && !release.notes.starts_with(MARK)
}

fn unmarked(notes: &str) -> &str {
    notes.strip_prefix(MARK).map_or(notes, |rest| rest.trim_start_matches(": "))
}
