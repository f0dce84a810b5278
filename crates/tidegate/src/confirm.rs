//! Confirmation prompts for irreversible actions. Without a terminal they are skipped, so that scripts do not block.

use std::io::{IsTerminal as _, stderr, stdin};

use crate::exit::{Failure, Outcome};
use crate::stdio;

/// Whether a user can be prompted. Standard output may be redirected, e.g. to store a secret.
pub fn is_interactive() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Prompts if interactive, and fails unless the user confirms.
pub fn ask(question: &str) -> Outcome {
    if !is_interactive() {
        return Ok(());
    }
    stdio::err(format_args!("{question} [y/N] "));
    let mut answer = String::new();
    stdin().read_line(&mut answer).map_err(anyhow::Error::new)?;
    if is_yes(&answer) { Ok(()) } else { Err(Failure::Local(anyhow::anyhow!("not confirmed: nothing was changed"))) }
}

/// Like [`ask`], unless `--yes` has answered already.
pub fn unless(is_confirmed: bool, question: &str) -> Outcome {
    if is_confirmed { Ok(()) } else { ask(question) }
}

fn is_yes(answer: &str) -> bool {
    ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::is_yes;

    #[test]
    fn only_yes_is_yes() {
        for answer in ["y\n", "Yes\r\n", " YES "] {
            assert!(is_yes(answer), "{answer:?}");
        }
        for answer in ["", "\n", "n\n", "yes please\n", "j\n"] {
            assert!(!is_yes(answer), "{answer:?}");
        }
    }
}
