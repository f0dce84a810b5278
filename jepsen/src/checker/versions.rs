//! Second register checker, for histories of any length: versions give the order of the writes, so no search is needed.
//!
//! Every response claims that a version has a value. The claims must agree: versions and values map one to one, and the version
//! before a compare-and-set has the value that it expected. Each version then gets an interval in which it can have been
//! committed: after its writer and the observers of the previous version were invoked, and before any observer of it or of a
//! later version completed. An empty interval violates real-time order.
//!
//! Unobserved versions are checked only loosely: enough indeterminate operations must have been invoked in time to have written
//! them. The checker does not verify that such compare-and-sets are consistent with each other, or that an operation which
//! expected such a value should have succeeded.

use std::collections::{BTreeMap, BTreeSet};

use super::Verdict;
use super::register::{Action, Object, Step, check_each_key, format_value};
use crate::history::Operation;

/// Checks the operations of the `register` workload.
///
/// `Invalid` names the operations that contradict each other. `Unknown` means that an operation is malformed or has no version.
#[must_use]
pub fn check(operations: &[Operation]) -> Verdict {
    check_each_key(operations, |object| {
        let lacks_version = |step: &&Step| step.is_certain && step.version.is_none() && needs_version(step.action);
        if let Some(step) = object.steps.iter().find(lacks_version) {
            return Verdict::Unknown(format!("{step} came without a version"));
        }
        let mut claims = Claims::new(object);
        claims.collect_claims();
        let late = Times::new(object, &claims).check();
        let broken = [claims.broken, late].concat();
        if broken.is_empty() { Verdict::Valid } else { Verdict::Invalid(broken) }
    })
}

fn needs_version(action: Action) -> bool {
    !matches!(action, Action::Read(None) | Action::Conflict(_))
}

/// What is known of a version.
struct Version {
    value: Option<i64>,
    /// The first step that reported this version. `None` for version 0, in which the object does not exist.
    by: Option<usize>,
    /// Its writer and readers.
    steps: BTreeSet<usize>,
}

/// The mapping between versions and values that the responses imply.
struct Claims<'a> {
    object: &'a Object,
    versions: BTreeMap<u64, Version>,
    of: BTreeMap<Option<i64>, u64>,
    broken: Vec<String>,
}

impl<'a> Claims<'a> {
    fn new(object: &'a Object) -> Self {
        let nothing = Version { value: None, by: None, steps: BTreeSet::new() };
        Self { object, versions: BTreeMap::from([(0, nothing)]), of: BTreeMap::from([(None, 0)]), broken: Vec::new() }
    }

    /// Processes writes first, so that a mismatch is attributed to the read.
    fn collect_claims(&mut self) {
        let certain = || self.object.steps.iter().enumerate().filter(|(_, step)| step.is_certain);
        let is_writer = |step: &Step| step.action.written().is_some();
        let (writers, others): (Vec<_>, Vec<_>) = certain().partition(|(_, step)| is_writer(step));
        for (place, step) in writers {
            self.claim(step.version.unwrap_or_default(), step.action.written(), place, true);
        }
        for (place, step) in others {
            if let Action::Read(seen) = step.action {
                self.claim(step.version.unwrap_or_default(), seen, place, true);
            }
        }
        // A compare-and-set also reveals the previous version's value. Follow that chain backwards.
        let mut ask: Vec<u64> = self.versions.keys().copied().collect();
        while let Some(version) = ask.pop() {
            let Version { value: Some(value), by: Some(by), .. } = self.versions[&version] else { continue };
            let Some(&writer) = self.object.writers.get(&value) else {
                self.broken.push(format!("{} observed {value}, which was never written", self.object.steps[by]));
                continue;
            };
            self.versions.entry(version).and_modify(|version| _ = version.steps.insert(writer));
            if let Action::Cas(old, _) = self.object.steps[writer].action
                && let Some(before) = version.checked_sub(1)
                && self.claim(before, old, writer, false)
            {
                ask.push(before);
            }
        }
    }

    /// Records that version `number` has `value`, and returns whether that is new. `is_at_version` is false if the step produced
    /// the following version.
    fn claim(&mut self, number: u64, value: Option<i64>, place: usize, is_at_version: bool) -> bool {
        let step = &self.object.steps[place];
        let reported_by =
            |version: &Version| version.by.map_or("the initial state".to_owned(), |by| self.object.steps[by].to_string());
        if let Some(version) = self.versions.get_mut(&number) {
            if version.value == value {
                if is_at_version {
                    version.steps.insert(place);
                }
                return false;
            }
            let (other, by) = (format_value(version.value), reported_by(version));
            self.broken.push(format!("version {number} is {} for {step} and {other} for {by}", format_value(value)));
            return false;
        }
        if let Some(other) = self.of.get(&value) {
            let by = reported_by(&self.versions[other]);
            self.broken.push(format!("{} is version {number} for {step} and version {other} for {by}", format_value(value)));
            return false;
        }
        let steps = if is_at_version { BTreeSet::from([place]) } else { BTreeSet::new() };
        self.versions.insert(number, Version { value, by: Some(place), steps });
        self.of.insert(value, number);
        true
    }
}

/// A bound on a version's commit time, and the step that imposes it.
#[derive(Clone, Copy)]
struct Bound {
    time: u64,
    by: Option<usize>,
}

impl Bound {
    const NEVER: Self = Self { time: u64::MAX, by: None };

    fn earlier(self, other: Self) -> Self {
        if other.time < self.time { other } else { self }
    }

    fn later(self, other: Self) -> Self {
        if other.time > self.time { other } else { self }
    }
}

/// Consecutive versions that must have been committed by `until`.
struct Span {
    first: u64,
    /// Number of them that no operation observed.
    unseen: u64,
    until: Bound,
}

/// Checks the commit intervals of the versions.
struct Times<'a> {
    object: &'a Object,
    versions: &'a BTreeMap<u64, Version>,
    of: &'a BTreeMap<Option<i64>, u64>,
    /// Per version, the compare-and-sets that expected its value and failed with a conflict.
    conflicts: BTreeMap<u64, Vec<usize>>,
}

impl<'a> Times<'a> {
    fn new(object: &'a Object, claims: &'a Claims<'_>) -> Self {
        let mut conflicts: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (place, step) in object.steps.iter().enumerate() {
            if let Action::Conflict(old) = step.action
                && let Some(version) = claims.of.get(&old)
            {
                conflicts.entry(*version).or_default().push(place);
            }
        }
        Self { object, versions: &claims.versions, of: &claims.of, conflicts }
    }

    fn check(&self) -> Vec<String> {
        let mut broken = Vec::new();
        let mut spans: Vec<Span> = Vec::new();
        // Lower and upper bound on the next version's commit time.
        let (mut after, mut before) = (Bound { time: 0, by: None }, Bound::NEVER);
        let mut next = 0;
        for (&number, version) in self.versions {
            let mut until = self.first_end(version);
            if number > next {
                self.compare(next, &mut after, before, &mut broken);
                spans.push(Span { first: next, unseen: 1, until: before });
                spans.push(Span { first: next + 1, unseen: number - next - 1, until: Bound::NEVER });
            } else {
                until = until.earlier(before);
            }
            if let Some(writer) = version.value.and_then(|value| self.object.writers.get(&value)) {
                after = after.later(self.beginning(*writer));
            }
            if number > 0 {
                self.compare(number, &mut after, until, &mut broken);
            }
            spans.push(Span { first: number, unseen: 0, until });
            after = version.steps.iter().fold(after, |after, place| after.later(self.beginning(*place)));
            before = self.conflict_bound(number, until);
            next = number.saturating_add(1);
        }
        if before.time < u64::MAX {
            self.compare(next, &mut after, before, &mut broken);
            spans.push(Span { first: next, unseen: 1, until: before });
        }
        broken.extend(self.without_writer(&mut spans));
        broken
    }

    fn beginning(&self, place: usize) -> Bound {
        Bound { time: self.object.steps[place].began, by: Some(place) }
    }

    fn end(&self, place: usize) -> Bound {
        Bound { time: self.object.steps[place].ended, by: Some(place) }
    }

    /// The earliest completion among the steps of this version.
    fn first_end(&self, version: &Version) -> Bound {
        version.steps.iter().fold(Bound::NEVER, |first, place| first.earlier(self.end(*place)))
    }

    /// Upper bound on the next version's commit time, from conflicts on this version's value.
    ///
    /// A conflict invoked before `until` imposes no bound: it can be linearized before this version.
    fn conflict_bound(&self, number: u64, until: Bound) -> Bound {
        let conflicts = self.conflicts.get(&number).into_iter().flatten();
        let late = conflicts.filter(|place| number == 0 || self.object.steps[**place].began > until.time);
        late.fold(Bound::NEVER, |first, place| first.earlier(self.end(*place)))
    }

    /// Reports a version whose interval is empty, and lowers `after` so that the check can continue.
    fn compare(&self, number: u64, after: &mut Bound, until: Bound, broken: &mut Vec<String>) {
        if let (Some(late), Some(early)) = (after.by, until.by)
            && after.time > until.time
        {
            let value =
                self.versions.get(&number).map(|version| format!(" (value {})", format_value(version.value))).unwrap_or_default();
            let (late, early) = (&self.object.steps[late], &self.object.steps[early]);
            broken.push(format!(
                "version {number}{value} violates real-time order: committed before {early} ended, but after {late} began"
            ));
            *after = until;
        }
    }

    /// Reports the first unobserved version that no indeterminate operation can have written.
    fn without_writer(&self, spans: &mut [Span]) -> Option<String> {
        let mut until = Bound::NEVER;
        for span in spans.iter_mut().rev() {
            until = until.earlier(span.until);
            span.until = until;
        }
        // Assign greedily: the earliest spare can have written any version that a later one can.
        let mut spares = self.spares().into_iter();
        for span in spans {
            for place in 0..span.unseen {
                if spares.next().is_none_or(|spare| spare.began > span.until.time) {
                    let when = span.until.by.map(|by| format!(" when {} ended", self.object.steps[by])).unwrap_or_default();
                    let number = span.first + place;
                    return Some(format!("version {number} must have existed{when}, but no operation can have written it"));
                }
            }
        }
        None
    }

    /// Indeterminate operations that can have written an unobserved version, in invocation order.
    fn spares(&self) -> Vec<&'a Step> {
        let known: BTreeSet<usize> = self.versions.values().flat_map(|version| version.steps.iter().copied()).collect();
        let mut changed = BTreeSet::new();
        let steps = self.object.steps.iter().enumerate();
        let unknown = steps.filter(|(place, step)| !step.is_certain && !known.contains(place)).map(|(_, step)| step);
        unknown
            .filter(|step| match step.action {
                // At most one compare-and-set succeeds per value, and none of these if the next version is known.
                Action::Cas(old, _) => {
                    let is_taken = self.of.get(&old).is_some_and(|number| self.versions.contains_key(&number.saturating_add(1)));
                    !is_taken && changed.insert(old)
                }
                _ => true,
            })
            .collect()
    }
}
