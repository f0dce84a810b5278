//! The colours that have a meaning.

use std::fmt;

/// A colour with a meaning, most urgent first. It always comes with a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    Bad,
    Warn,
    Info,
    Good,
    Neutral,
}

impl fmt::Display for Tone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(["bad", "warn", "info", "good", "neutral"][*self as usize])
    }
}
