//! Decides which changes `rollout wait` prints, so that a long wait does not flood a log.

use std::collections::BTreeSet;
use std::time::Duration;

use tidegate_proto::admin::v1::RolloutHeld;

use super::render;

/// Counts are printed at most this often.
const COUNTS_INTERVAL_MIN: Duration = Duration::from_secs(2);
/// The interval grows to the time waited so far, divided by this.
const COUNTS_INTERVAL_DIVISOR: u32 = 20;

/// The result of one poll. Each text continues a sentence that starts with the release.
pub struct Observation {
    /// Stage and sub-status.
    pub state: String,
    /// What it waits for and what to do, unless it simply runs.
    pub advice: Option<String>,
    /// Device counts, if any device is known.
    pub counts: Option<String>,
    /// Why the rollout cannot progress.
    pub held: Option<RolloutHeld>,
    /// How long it will take, in words and as a duration. The next is printed only once that has passed.
    pub estimate: Option<(String, Duration)>,
}

impl Observation {
    /// A state without details.
    pub fn of(state: String) -> Self {
        Self { state, advice: None, counts: None, held: None, estimate: None }
    }
}

/// Remembers what was printed.
#[derive(Default)]
pub struct Narrator {
    state: String,
    advice: Option<String>,
    /// The last two, because a count can alternate, as when slots pass from one absent device to the next.
    counts: [String; 2],
    counts_due: Duration,
    causes: BTreeSet<String>,
    estimate_due: Duration,
}

impl Narrator {
    /// The lines to print for a poll, `elapsed` after the wait began.
    pub fn lines(&mut self, now: &Observation, elapsed: Duration) -> Vec<String> {
        let mut lines = Vec::new();
        if now.state != self.state || now.advice != self.advice {
            self.advice.clone_from(&now.advice);
            self.state.clone_from(&now.state);
            lines.push(now.advice.as_ref().map_or_else(|| now.state.clone(), |advice| format!("{}. {advice}", now.state)));
        }
        if let Some(counts) = now.counts.as_ref().filter(|counts| !self.counts.contains(counts) && elapsed >= self.counts_due) {
            self.counts = [counts.clone(), std::mem::take(&mut self.counts[0])];
            self.counts_due = elapsed + COUNTS_INTERVAL_MIN.max(elapsed / COUNTS_INTERVAL_DIVISOR);
            lines.push(counts.clone());
        }
        if let Some((estimate, remaining)) = now.estimate.as_ref().filter(|_| elapsed >= self.estimate_due) {
            self.estimate_due = elapsed + *remaining;
            lines.push(format!("is expected to finish in {estimate}"));
        }
        if let Some(held) = &now.held
            && self.causes.insert(held.cause.clone())
        {
            lines.push(format!("is {}", render::held_line(held)));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_printed_once() {
        let mut narrator = Narrator::default();
        let mut lines = |cause: &str, message: &str| {
            let held = Some(RolloutHeld { cause: cause.to_owned(), message: message.to_owned(), ..RolloutHeld::default() });
            narrator.lines(&Observation { held, ..Observation::of("runs".to_owned()) }, Duration::ZERO)
        };
        assert_eq!(lines("NO_OFFERS", "0 of 1"), ["runs", "is held: NO_OFFERS: 0 of 1"]);
        assert!(lines("NO_OFFERS", "0 of 2").is_empty());
        assert_eq!(lines("NO_REPORTS", "0 of 2"), ["is held: NO_REPORTS: 0 of 2"]);
    }

    #[test]
    fn an_estimate_is_printed_again_once_it_has_passed() {
        let mut narrator = Narrator::default();
        let estimate = Some(("a minute".to_owned(), Duration::from_secs(60)));
        let poll = Observation { estimate, ..Observation::of(String::new()) };
        assert_eq!([0, 59, 60, 61].map(|secs| narrator.lines(&poll, Duration::from_secs(secs)).len()), [1, 0, 1, 0]);
    }

    #[test]
    fn counts_are_printed_when_they_change_and_less_often_over_time() {
        let printed = |counts: fn(u64) -> u64| {
            let mut narrator = Narrator::default();
            let poll = |secs| Observation { counts: Some(counts(secs).to_string()), ..Observation::of(String::new()) };
            (0..86_400).flat_map(|secs| narrator.lines(&poll(secs), Duration::from_secs(secs))).count()
        };
        assert_eq!(printed(|secs| secs / 30_000), 3);
        assert_eq!(printed(|secs| secs / 60 % 2), 2);
        assert!((100..200).contains(&printed(|secs| secs)), "a day of constant change");
    }
}
