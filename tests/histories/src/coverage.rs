//! Counts what the histories have exercised.

use std::collections::BTreeMap;
use std::fmt;

use crate::history::{Feature, History};
use crate::world::Record;

#[derive(Default)]
pub struct Coverage {
    pub histories: u64,
    checks: u64,
    installs: u64,
    /// Histories in which both features were on and a device installed a release.
    pairs: [[u64; Feature::ALL.len()]; Feature::ALL.len()],
    /// Histories in which each operation took effect.
    pub operations: BTreeMap<&'static str, u64>,
}

impl Coverage {
    pub fn add(&mut self, history: &History, record: &Record) {
        self.histories += 1;
        self.checks += record.checks;
        self.installs += record.installs;
        for one in history.features.iter().filter(|_| record.installs > 0) {
            history.features.iter().for_each(|other| self.pairs[*one as usize][*other as usize] += 1);
        }
        record.operations.iter().for_each(|operation| *self.operations.entry(operation).or_default() += 1);
    }

    pub fn rarest_pair(&self) -> u64 {
        self.pairs.iter().flatten().copied().min().unwrap_or(0)
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} histories, {} checks, {} installations", self.histories, self.checks, self.installs)?;
        writeln!(f, "\nhistories with an installation, by pair of features (at least {}):", self.rarest_pair())?;
        for (index, feature) in Feature::ALL.into_iter().enumerate() {
            self.pairs[index][..index].iter().try_for_each(|count| write!(f, "{count:<7}"))?;
            writeln!(f, "{feature:?}")?;
        }
        writeln!(f, "\nhistories by operation:")?;
        self.operations.iter().try_for_each(|(operation, count)| writeln!(f, "{count:>7} {operation}"))
    }
}
