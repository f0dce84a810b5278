//! Commands, one module each. They read and write through an [`Edit`].

mod apply;
mod control;
mod controller_step;
mod delete;
mod stage_change;
mod transition;

use tidegate_model::{Command, Invalid};

use crate::edit::Edit;
use crate::limits;
use crate::rejection::Cause;

/// Executes a command. After an error, the edit must be discarded.
pub(crate) fn execute(edit: &mut Edit, command: &Command) -> Result<(), Cause> {
    match command {
        Command::Batch(commands) => {
            let is_small = commands.len() <= limits::BATCH_MAX;
            rule(is_small, "batch", commands.len(), || format!("must have at most {} commands", limits::BATCH_MAX))?;
            for command in commands {
                let is_nested = matches!(command, Command::Batch(_));
                rule(!is_nested, "batch", "batch", || "must not contain batches".to_owned())?;
                execute(edit, command)?;
            }
            Ok(())
        }
        Command::Apply(documents) => apply::execute(edit, documents),
        Command::Transition(transition) => transition::execute(edit, transition),
        Command::Delete(delete) => delete::execute(edit, delete),
        Command::Settings(change) => control::change_settings(edit, change),
        Command::Token(change) => control::change_token(edit, change),
        Command::ControllerStep(command) => controller_step::execute(edit, command),
    }
}

/// Validates a value that belongs to no document.
fn rule(holds: bool, field: &str, value: impl ToString, rule: impl FnOnce() -> String) -> Result<(), Cause> {
    if holds { Ok(()) } else { Err(Cause::field(None, Invalid::new(field, value.to_string(), rule()))) }
}
