//! The search for a linearization: depth-first over a linked list of invocations and completions, with memoization.
//!
//! Linearizing an operation removes both of its entries, so the candidates are the operations invoked before the first completion
//! in the list. Three rules prune the search. A read or conflict that matches the current value is linearized at once and is no
//! backtracking point, because delaying it never helps. A value is not overwritten until all its observers are linearized,
//! because values never recur. Each state (value and set of linearized operations) is visited once.

use std::collections::{BTreeMap, HashMap};

use super::{Action, Step};

/// Limits of the search for one key. Exceeding them gives the verdict `Unknown`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    /// Operations tried.
    pub steps_max: u64,
    /// States memoized.
    pub states_max: usize,
}

impl Default for Bounds {
    /// About ten seconds and 512 MiB.
    fn default() -> Self {
        Self { steps_max: 200_000_000, states_max: 7_000_000 }
    }
}

/// The result of a search.
pub(super) enum SearchResult {
    /// A linearization exists.
    Order,
    /// None exists. The longest prefix has `placed` operations and leaves `current`. Operation `stuck` must come next.
    None { placed: usize, current: Current, stuck: usize },
    /// The search exceeded its bounds.
    Inconclusive(&'static str),
}

/// The register's current value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Current {
    /// A known value, or `None` if the object does not exist.
    Value(Option<i64>),
    /// The value of any spare. No operation observes or expects it.
    Other,
}

/// The search for an order of the operations on one object.
pub(super) struct Search<'a> {
    /// Operations that must be linearized.
    certain: &'a [Step],
    /// Operations that may be linearized to explain a conflict. They are numbered after the certain ones.
    spares: Spares<'a>,
    list: List,
    /// Hash of the set of linearized certain operations; a bit set would use too much memory for long histories. A collision can
    /// hide a valid order but never produce an invalid one. Its probability per search is below 2^-80.
    fingerprint: u128,
    current: Current,
    /// Per value, the number of its observers that are not linearized yet.
    observers: HashMap<Current, usize>,
    /// The linearized operations in order, each with the previous value if it changed the register.
    path: Vec<(usize, Option<Current>)>,
    /// Number of certain operations that are not linearized yet.
    left: usize,
    /// Visited states, each with the fewest spare writes used to reach it. Reaching it with more cannot lead to a new order.
    visited: HashMap<(Current, u128), usize>,
}

impl<'a> Search<'a> {
    /// Both slices are sorted by invocation time. No operation may observe or expect a value that a spare writes.
    pub fn new(certain: &'a [Step], spares: &'a [Step]) -> Self {
        let mut observers = HashMap::new();
        for seen in certain.iter().filter_map(|step| seen(step.action)) {
            *observers.entry(seen).or_default() += 1;
        }
        Self {
            certain,
            observers,
            spares: Spares::new(spares, certain.len()),
            list: List::new(certain),
            fingerprint: 0,
            current: Current::Value(None),
            path: Vec::new(),
            left: certain.len(),
            visited: HashMap::new(),
        }
    }

    pub fn run(mut self, bounds: Bounds) -> SearchResult {
        let mut steps = 0;
        let mut furthest = (usize::MAX, self.current, 0);
        let mut last = None;
        self.place_all_that_fit();
        while self.left > 0 {
            steps += 1;
            if steps > bounds.steps_max {
                return SearchResult::Inconclusive("takes too long");
            }
            if self.visited.len() > bounds.states_max {
                return SearchResult::Inconclusive("needs too much memory");
            }
            if let Some((number, current)) = self.change_after(last) {
                self.place(number, current);
                self.place_all_that_fit();
                if self.is_new() {
                    last = None;
                    continue;
                }
            } else if self.left < furthest.0 {
                furthest = (self.left, self.current, self.list.first_end());
            }
            last = self.backtrack();
            if last.is_none() {
                let (left, current, stuck) = furthest;
                return SearchResult::None { placed: self.certain.len() - left, current, stuck };
            }
        }
        SearchResult::Order
    }

    /// The next candidate after `last` that changes the register, and the value that it writes.
    fn change_after(&self, last: Option<usize>) -> Option<(usize, Current)> {
        let observers = self.observers.get(&self.current).copied().unwrap_or_default();
        let last_spare = last.filter(|last| *last >= self.certain.len());
        if last_spare.is_none() {
            let change = self.list.candidates_after(last).find_map(|number| {
                let action = self.certain[number].action;
                let fits = match action {
                    Action::Cas(old, _) => Current::Value(old) == self.current && observers == 1,
                    _ => observers == 0,
                };
                action.written().filter(|_| fits).map(|new| (number, Current::Value(Some(new))))
            });
            if change.is_some() {
                return change;
            }
        }
        if observers > 0 {
            return None;
        }
        // Use a spare only when a conflict needs it: using it earlier never helps.
        let Current::Value(value) = self.current else { return None };
        if !self.list.candidates_after(None).any(|number| self.certain[number].action == Action::Conflict(value)) {
            return None;
        }
        let time = self.certain[self.list.first_end()].ended;
        self.spares.usable_after(last_spare, value, time).map(|number| (number, Current::Other))
    }

    /// Records the current state. True if it is unvisited, or was only visited with fewer spares left.
    fn is_new(&mut self) -> bool {
        let used = self.spares.used;
        let fewest = self.visited.entry((self.current, self.fingerprint)).or_insert(usize::MAX);
        let is_new = used < *fewest;
        *fewest = used.min(*fewest);
        is_new
    }

    /// Linearizes all reads and conflicts that match the current value.
    fn place_all_that_fit(&mut self) {
        // Each step removes a completion from the list, which may add candidates.
        while let Some(number) = self.fitting() {
            self.lift(number);
            self.path.push((number, None));
        }
    }

    fn lift(&mut self, number: usize) {
        self.list.lift(number);
        self.fingerprint ^= fingerprint(number);
        self.left -= 1;
        if let Some(left) = seen(self.certain[number].action).and_then(|seen| self.observers.get_mut(&seen)) {
            *left -= 1;
        }
    }

    fn unlift(&mut self, number: usize) {
        self.list.unlift(number);
        self.fingerprint ^= fingerprint(number);
        self.left += 1;
        if let Some(left) = seen(self.certain[number].action).and_then(|seen| self.observers.get_mut(&seen)) {
            *left += 1;
        }
    }

    fn fitting(&self) -> Option<usize> {
        self.list.candidates_after(None).find(|number| match self.certain[*number].action {
            Action::Read(seen) => Current::Value(seen) == self.current,
            Action::Conflict(old) => Current::Value(old) != self.current,
            Action::Write(_) | Action::Cas(..) => false,
        })
    }

    fn place(&mut self, number: usize, current: Current) {
        if number < self.certain.len() {
            self.lift(number);
        } else if self.spares.is_write(number) {
            self.spares.used += 1;
        }
        self.path.push((number, Some(self.current)));
        self.current = current;
    }

    /// Undoes the last write and everything linearized after it. Returns that write.
    fn backtrack(&mut self) -> Option<usize> {
        while let Some((number, before)) = self.path.pop() {
            if number < self.certain.len() {
                self.unlift(number);
            } else if self.spares.is_write(number) {
                self.spares.used -= 1;
            }
            if let Some(before) = before {
                self.current = before;
                return Some(number);
            }
        }
        None
    }
}

/// The value that an operation must observe.
const fn seen(action: Action) -> Option<Current> {
    match action {
        Action::Read(seen) | Action::Cas(seen, _) => Some(Current::Value(seen)),
        Action::Write(_) | Action::Conflict(_) => None,
    }
}

/// Indeterminate operations whose values no operation observes or expects.
struct Spares<'a> {
    steps: &'a [Step],
    /// The number of the first spare.
    first: usize,
    /// Writes. They are interchangeable, so they are used in invocation order.
    writes: Vec<usize>,
    /// Number of `writes` in use.
    used: usize,
    /// Compare-and-sets by expected value. Values never recur, so their use need not be tracked.
    changes: BTreeMap<Option<i64>, Vec<usize>>,
}

impl<'a> Spares<'a> {
    fn new(steps: &'a [Step], first: usize) -> Self {
        let mut spares = Self { steps, first, writes: Vec::new(), used: 0, changes: BTreeMap::new() };
        for (number, step) in (first..).zip(steps) {
            match step.action {
                Action::Cas(old, _) => spares.changes.entry(old).or_default().push(number),
                Action::Write(_) => spares.writes.push(number),
                Action::Read(_) | Action::Conflict(_) => {}
            }
        }
        spares
    }

    /// The next spare after `last` that applies to `value` and was invoked by `time`.
    fn usable_after(&self, last: Option<usize>, value: Option<i64>, time: u64) -> Option<usize> {
        let write = self.writes.get(self.used).into_iter();
        let mut all = write.chain(self.changes.get(&value).into_iter().flatten()).copied();
        if let Some(last) = last {
            all.find(|number| *number == last);
        }
        all.find(|number| self.steps[number - self.first].began <= time)
    }

    fn is_write(&self, number: usize) -> bool {
        matches!(self.steps[number - self.first].action, Action::Write(_))
    }
}

/// Hashes an operation number with two rounds of SplitMix64. The hash of a set is the XOR of its members' hashes.
fn fingerprint(number: usize) -> u128 {
    let mixed = |number: u64| {
        let z = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        u128::from(z ^ (z >> 31))
    };
    let number = 2 * number as u64;
    mixed(number + 1) << 64 | mixed(number + 2)
}

/// An invocation or a completion.
#[derive(Clone, Copy)]
enum Entry {
    /// The sentinel of the list.
    Head,
    Begin(usize),
    End(usize),
}

/// Circular doubly linked list of the invocations and completions of unlinearized operations, in time order. Operations must be
/// restored in reverse order of removal.
struct List {
    entries: Vec<Entry>,
    next: Vec<usize>,
    previous: Vec<usize>,
    /// Positions of each operation's invocation and completion.
    ends: Vec<[usize; 2]>,
}

impl List {
    fn new(steps: &[Step]) -> Self {
        // On equal timestamps invocations sort first, so that the two operations count as concurrent.
        let begins = steps.iter().enumerate().map(|(number, step)| ((step.began, false, number), Entry::Begin(number)));
        let ends = steps.iter().enumerate().map(|(number, step)| ((step.ended, true, number), Entry::End(number)));
        let mut sorted: Vec<_> = begins.chain(ends).collect();
        sorted.sort_by_key(|(when, _)| *when);
        let entries: Vec<Entry> = [Entry::Head].into_iter().chain(sorted.into_iter().map(|(_, entry)| entry)).collect();
        let count = entries.len();
        let mut ends = vec![[0; 2]; steps.len()];
        for (place, entry) in entries.iter().enumerate() {
            match *entry {
                Entry::Head => {}
                Entry::Begin(number) => ends[number][0] = place,
                Entry::End(number) => ends[number][1] = place,
            }
        }
        let next = (1..=count).map(|place| place % count).collect();
        let previous = (0..count).map(|place| (place + count - 1) % count).collect();
        Self { entries, next, previous, ends }
    }

    /// The candidates for the next step, starting after `last` if given.
    fn candidates_after(&self, last: Option<usize>) -> impl Iterator<Item = usize> {
        let mut at = last.map_or(0, |last| self.ends[last][0]);
        std::iter::from_fn(move || {
            at = self.next[at];
            if let Entry::Begin(number) = self.entries[at] { Some(number) } else { None }
        })
    }

    /// The operation that ends first. The list must not be empty.
    fn first_end(&self) -> usize {
        let mut at = self.next[0];
        loop {
            match self.entries[at] {
                Entry::Begin(_) => at = self.next[at],
                Entry::End(number) => return number,
                Entry::Head => unreachable!("an operation is in the list with both ends"),
            }
        }
    }

    fn lift(&mut self, number: usize) {
        for place in self.ends[number] {
            let (previous, next) = (self.previous[place], self.next[place]);
            self.next[previous] = next;
            self.previous[next] = previous;
        }
    }

    fn unlift(&mut self, number: usize) {
        for place in self.ends[number].into_iter().rev() {
            let (previous, next) = (self.previous[place], self.next[place]);
            self.next[previous] = place;
            self.previous[next] = place;
        }
    }
}
