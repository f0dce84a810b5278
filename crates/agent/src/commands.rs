//! The device user's commands. They write a small file and signal the agent to reload it.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::error::Error;
use crate::folder::Folder;
use crate::state::{Phase, Wishes};

/// A command of the device's user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wish {
    /// Confirm that the installation works.
    Confirm,
    /// Install the pending release.
    Approve,
    /// Disable updates.
    OptOut,
    /// Enable updates.
    OptIn,
    /// Postpone installation for this long.
    Defer(Duration),
}

impl Wish {
    /// Checks that the command applies in the current state.
    ///
    /// # Errors
    /// It would have no effect.
    pub fn check(&self, folder: &Folder) -> Result<(), Error> {
        match self {
            Self::Confirm => {
                let state = folder.known()?.ok_or_else(|| crate::folder::FolderError::Empty(folder.path().to_owned()))?;
                let waits = state.update.is_some_and(|update| matches!(update.phase, Phase::Confirming { .. }));
                if waits { Ok(()) } else { Err(Error::Refused("nothing waits for a confirmation")) }
            }
            Self::Approve if folder.wishes().is_opted_out => {
                Err(Error::Refused("this device is opted out of updates: opt in first"))
            }
            Self::Approve | Self::OptOut | Self::OptIn | Self::Defer(_) => Ok(()),
        }
    }

    fn add_to(&self, wishes: &mut Wishes, now: i64) {
        // The timestamp must change even within one millisecond, or the agent would miss the command.
        let after = |before: Option<i64>| Some(before.map_or(now, |before| if before == now { now + 1 } else { now }));
        match self {
            Self::Confirm => wishes.confirmed_at_ms = after(wishes.confirmed_at_ms),
            Self::Approve => wishes.approved_at_ms = after(wishes.approved_at_ms),
            Self::OptOut => wishes.is_opted_out = true,
            Self::OptIn => wishes.is_opted_out = false,
            Self::Defer(time) => {
                wishes.deferred_at_ms = after(wishes.deferred_at_ms);
                wishes.deferred_for_ms = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
            }
        }
    }
}

/// Stores a command for the agent.
///
/// # Errors
/// The write failed.
pub fn write(folder: &Folder, wish: &Wish, now: i64) -> Result<(), Error> {
    let mut wishes = folder.wishes();
    wish.add_to(&mut wishes, now);
    Ok(folder.wish(&wishes)?)
}

/// [Stores](write()) a command and signals the agent. Returns `false` if none is running.
///
/// # Errors
/// The write failed, or no agent has ever run in the directory.
pub fn tell(folder: &Folder, wish: &Wish, now: i64) -> Result<bool, Error> {
    if !folder.vfs().exists(&folder.path().join("lock"))? {
        return Err(crate::folder::FolderError::Empty(folder.path().to_owned()).into());
    }
    write(folder, wish, now)?;
    match folder.holder().and_then(Pid::from_raw) {
        Some(agent) => Ok(kill_process(agent, Signal::HUP).is_ok()),
        None => Ok(false),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use tidegate_platform::StdVfs;

    use super::*;
    use crate::state::State;

    #[test]
    fn wishes_that_make_no_sense_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(Arc::new(StdVfs), dir.path().to_owned());
        assert!(tell(&folder, &Wish::OptOut, 1).unwrap_err().to_string().starts_with("no agent has run in"));
        drop(folder.take().unwrap());
        folder.save(&State::new("id".to_owned())).unwrap();
        assert_eq!(Wish::Confirm.check(&folder).unwrap_err().to_string(), "nothing waits for a confirmation");
        assert!(!tell(&folder, &Wish::OptOut, 1).unwrap(), "nobody is there to hear it");
        assert!(Wish::Approve.check(&folder).is_err());
        write(&folder, &Wish::OptIn, 1).unwrap();
        Wish::Approve.check(&folder).unwrap();
    }

    #[test]
    fn each_wish_is_a_new_one() {
        let mut wishes = Wishes::default();
        let mut seen = Vec::new();
        for now in [5, 5, 5, 3] {
            Wish::Approve.add_to(&mut wishes, now);
            assert_ne!(seen.last(), Some(&wishes));
            seen.push(wishes.clone());
        }
        Wish::Defer(Duration::from_secs(7_200)).add_to(&mut wishes, 9);
        assert_eq!((wishes.deferred_at_ms, wishes.deferred_for_ms), (Some(9), 7_200_000));
    }
}
