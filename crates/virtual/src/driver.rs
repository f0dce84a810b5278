//! Runs the controller of a virtual cluster, as the control loop of a leader does.

use thiserror::Error;
use tidegate_machine::settings::CONTROLLER;
use tidegate_machine::{Code, Rejection};
use tidegate_model::{Command, Entry, Principal, Timestamp};

use crate::Cluster;
use crate::limits::{INSTANTS_MAX, ROUNDS_MAX};

/// The controller does not come to rest.
#[derive(Debug, Error)]
pub enum NoConvergence {
    /// It keeps proposing commands.
    #[error("the controller does not converge at {0}")]
    Rounds(Timestamp),
    /// The state machine refuses one of them.
    #[error("a command of the controller was rejected at {0}: {1}")]
    Rejected(Timestamp, #[source] Box<Rejection>),
    /// It keeps asking to be woken.
    #[error("the controller had to act at {1} instants and it is only {0}")]
    Instants(Timestamp, usize),
}

/// The owner of a virtual cluster. It can watch or alter what the controller does.
pub trait Driver {
    /// The rounds that the controller may need at one instant.
    const ROUNDS_MAX: usize = ROUNDS_MAX;

    /// Its cluster.
    fn cluster(&mut self) -> &mut Cluster;

    /// The commands of the controller's next round.
    fn round(&mut self) -> Vec<Command> {
        self.cluster().due()
    }

    /// Applies one of them.
    ///
    /// # Errors
    /// The state machine refuses it.
    fn apply_step(&mut self, entry: Entry) -> Result<(), Box<Rejection>> {
        self.cluster().apply(&entry).result.map(drop).map_err(Box::new)
    }

    /// Runs the controller until nothing is due.
    ///
    /// # Errors
    /// That does not happen.
    fn converge(&mut self) -> Result<(), NoConvergence> {
        let now = self.cluster().now;
        for _ in 0..Self::ROUNDS_MAX {
            let commands = self.round();
            if commands.is_empty() {
                return Ok(());
            }
            for command in commands {
                let entry = self.cluster().entry(Principal::new(CONTROLLER).expect("a plain word is a name"), command);
                match self.apply_step(entry) {
                    // After a conflict with an earlier command, the next round tries again.
                    Err(rejection) if rejection.code != Code::Conflict => return Err(NoConvergence::Rejected(now, rejection)),
                    Ok(()) | Err(_) => {}
                }
            }
        }
        Err(NoConvergence::Rounds(now))
    }

    /// Moves the clock to `until`, and runs the controller whenever it has asked to be woken on the way.
    ///
    /// # Errors
    /// It does not come to rest.
    fn advance_to(&mut self, until: Timestamp) -> Result<(), NoConvergence> {
        let mut instants = 0;
        while let Some(next) = self.cluster().next_due().filter(|next| *next <= until) {
            let now = std::mem::replace(&mut self.cluster().now, next);
            if next <= now || instants >= INSTANTS_MAX {
                return Err(NoConvergence::Instants(now, instants));
            }
            instants += 1;
            self.converge()?;
        }
        let cluster = self.cluster();
        cluster.now = cluster.now.max(until);
        Ok(())
    }
}

impl Driver for Cluster {
    fn cluster(&mut self) -> &mut Cluster {
        self
    }
}
