//! The device user's commands. They write a small file and signal the agent to reload it.

use std::time::Duration;

use clap::Subcommand;
use rustix::process::{Pid, Signal, kill_process};

use crate::data_dir::DataDir;
use crate::error::Error;
use crate::state::{Phase, UserChoices};

/// A command of the device's user.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum UserCommand {
    /// Confirm that the installed update works
    Confirm,
    /// Install the pending release, or else the one on offer now, even if it asks, has failed, or the window is closed
    Approve,
    /// Disable updates until `opt-in`
    OptOut,
    /// Enable updates again
    OptIn,
    /// Postpone installation
    Defer {
        /// Duration, e.g. 30m, 2h or 1d; 0s cancels the deferral
        #[arg(value_parser = crate::flags::duration)]
        time: Duration,
    },
}

impl UserCommand {
    /// Checks that the command applies in the current state.
    ///
    /// # Errors
    /// It would have no effect.
    pub fn check(&self, dir: &DataDir) -> Result<(), Error> {
        match self {
            Self::Confirm => {
                let state = dir.read_state()?.ok_or_else(|| crate::data_dir::DataDirError::Empty(dir.path().to_owned()))?;
                let waits = state.update.is_some_and(|update| matches!(update.phase, Phase::Confirming { .. }));
                if waits { Ok(()) } else { Err(Error::Refused("no installation awaits confirmation")) }
            }
            Self::Approve if dir.choices().is_opted_out => {
                Err(Error::Refused("this device is opted out of updates: opt in first"))
            }
            Self::Approve | Self::OptOut | Self::OptIn | Self::Defer { .. } => Ok(()),
        }
    }

    fn add_to(&self, choices: &mut UserChoices, now: i64) {
        // The timestamp must change even within one millisecond, or the agent would miss the command.
        let after = |before: Option<i64>| Some(before.map_or(now, |before| if before == now { now + 1 } else { now }));
        match self {
            Self::Confirm => choices.confirmed_at_ms = after(choices.confirmed_at_ms),
            Self::Approve => choices.approved_at_ms = after(choices.approved_at_ms),
            Self::OptOut => choices.is_opted_out = true,
            Self::OptIn => choices.is_opted_out = false,
            Self::Defer { time } => {
                choices.deferred_at_ms = after(choices.deferred_at_ms);
                choices.deferred_for_ms = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
            }
        }
    }
}

/// Stores a command for the agent.
///
/// # Errors
/// The write failed.
pub fn write(dir: &DataDir, user_command: &UserCommand, now: i64) -> Result<(), Error> {
    let mut choices = dir.choices();
    user_command.add_to(&mut choices, now);
    Ok(dir.save_choices(&choices)?)
}

/// [Stores](write()) a command and signals the agent. Returns `false` if none is running.
///
/// # Errors
/// The write failed, or no agent has ever run in the directory.
pub fn submit(dir: &DataDir, user_command: &UserCommand, now: i64) -> Result<bool, Error> {
    if !dir.vfs().exists(&dir.path().join("lock"))? {
        return Err(crate::data_dir::DataDirError::Empty(dir.path().to_owned()).into());
    }
    write(dir, user_command, now)?;
    Ok(notify(dir))
}

/// Makes the agent reload and check. Returns `false` if none is running.
#[must_use]
pub fn notify(dir: &DataDir) -> bool {
    dir.lock_holder().and_then(Pid::from_raw).is_some_and(|agent| kill_process(agent, Signal::HUP).is_ok())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use tidegate_platform::StdVfs;

    use super::*;
    use crate::state::State;

    #[test]
    fn inapplicable_commands_are_rejected() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::new(Arc::new(StdVfs), temp.path().to_owned());
        assert!(submit(&dir, &UserCommand::OptOut, 1).unwrap_err().to_string().starts_with("no agent has run in"));
        drop(dir.lock().unwrap());
        dir.save(&State::new("id".to_owned())).unwrap();
        assert_eq!(UserCommand::Confirm.check(&dir).unwrap_err().to_string(), "no installation awaits confirmation");
        assert!(!submit(&dir, &UserCommand::OptOut, 1).unwrap(), "nobody is there to hear it");
        assert!(UserCommand::Approve.check(&dir).is_err());
        write(&dir, &UserCommand::OptIn, 1).unwrap();
        UserCommand::Approve.check(&dir).unwrap();
    }

    #[test]
    fn repeated_commands_are_distinguishable() {
        let mut choices = UserChoices::default();
        let mut seen = Vec::new();
        for now in [5, 5, 5, 3] {
            UserCommand::Approve.add_to(&mut choices, now);
            assert_ne!(seen.last(), Some(&choices));
            seen.push(choices.clone());
        }
        UserCommand::Defer { time: Duration::from_secs(7_200) }.add_to(&mut choices, 9);
        assert_eq!((choices.deferred_at_ms, choices.deferred_for_ms), (Some(9), 7_200_000));
    }
}
