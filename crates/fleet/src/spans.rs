//! A histogram of durations.

use imbl::OrdMap;
use tidegate_model::Span;

/// How many durations fall into each class.
#[derive(Clone, Debug, Default)]
pub struct Spans(pub(crate) OrdMap<Span, u64>);

impl Spans {
    /// Replaces one duration with another.
    pub(crate) fn replace(&mut self, old: Option<Span>, new: Option<Span>) {
        let (old, new) = (old.map(class), new.map(class));
        if old == new {
            return;
        }
        old.into_iter().for_each(|old| _ = crate::bucket::count(&mut self.0, old, false));
        new.into_iter().for_each(|new| _ = crate::bucket::count(&mut self.0, new, true));
    }

    /// The class of the duration that this percentage of all do not exceed; `None` if there are none.
    pub fn percentile(&self, percent: u64) -> Option<Span> {
        let (rank, mut passed) = ((self.0.values().sum::<u64>() * percent).div_ceil(100), 0);
        let reaches = |(_, count): &(&Span, &u64)| {
            passed += **count;
            passed >= rank
        };
        self.0.iter().find(reaches).map(|(class, _)| *class)
    }
}

/// Rounds down to three significant bits, which gives four classes per doubling.
pub fn class(span: Span) -> Span {
    let dropped = span.as_millis().checked_ilog2().unwrap_or(0).saturating_sub(2);
    Span::from_millis(span.as_millis() >> dropped << dropped)
}
