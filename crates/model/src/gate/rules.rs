//! The rules under which a gate's stage admits devices.
//!
//! They follow from the gate: one with a sequential test reuses slots and stays on after completion. They are stored all the same,
//! because up to cluster version 8 a policy chose them, and a rollout keeps the rules under which it was published.

use crate::{DefaultPolicy, Gate, Policy, Span, Stage};

/// The fields that no manifest has.
pub const STORED_FIELDS: [&str; 4] = ["adaptive", "learn", "continuous", "isolate"];

/// The shortest deadline of a gate that has a test and names none.
const DEADLINE_MIN: Span = Span::from_secs(15 * 60);

impl Gate {
    /// The least time that its sequential test allows for a download or an installation; `None` without a test.
    #[must_use]
    pub fn test_deadline(&self) -> Option<Span> {
        self.sequential_test.map(|_| self.deadline.unwrap_or(self.bake.max(DEADLINE_MIN)))
    }

    fn set_rules(&mut self, is_on: bool) {
        (self.adaptive, self.learn, self.continuous, self.isolate) = (is_on, is_on, is_on, Vec::new());
        self.deadline = self.deadline.or(self.test_deadline().filter(|_| is_on));
    }
}

impl Stage {
    /// Whether its gate has a sequential test.
    #[must_use]
    pub fn has_test(&self) -> bool {
        self.gate.as_ref().is_some_and(|gate| gate.sequential_test.is_some())
    }

    /// The same with the rules that follow from its gate. Domains open in turn, so their slots cannot be reused.
    #[must_use]
    pub fn with_rules(mut self) -> Self {
        let has_test = self.has_test();
        self.gate.iter_mut().for_each(|gate| gate.set_rules(has_test));
        if self.domains.is_some() && self.reassigns_slots() {
            self.gate.iter_mut().for_each(|gate| gate.set_rules(false));
        }
        self
    }
}

impl DefaultPolicy {
    /// The same with [the rules](Stage::with_rules) of each stage.
    #[must_use]
    pub fn with_rules(self) -> Self {
        Self { stages: self.stages.into_iter().map(Stage::with_rules).collect(), ..self }
    }
}

impl Policy {
    /// The same with [the rules](Stage::with_rules) of each stage, unless it is a stage of the `published` policy.
    #[must_use]
    pub fn with_rules(self, published: Option<&Self>) -> Self {
        let mut earlier = published.into_iter().flat_map(|policy| &policy.stages);
        let keep = |stage: Stage| {
            let stage = stage.with_rules();
            let Some(old) = earlier.next().filter(|old| old.name == stage.name && old.has_test() == stage.has_test()) else {
                return stage;
            };
            if old.clone().with_rules() == stage {
                return old.clone();
            }
            let gate = stage.gate.clone().map(|gate| match &old.gate {
                Some(Gate { adaptive, learn, continuous, .. }) => {
                    Gate { adaptive: *adaptive, learn: *learn, continuous: *continuous, ..gate }
                }
                None => gate,
            });
            Stage { gate, ..stage }
        };
        Self { stages: self.stages.into_iter().map(keep).collect(), ..self }
    }
}
