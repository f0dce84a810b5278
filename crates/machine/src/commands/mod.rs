//! Commands, one module each. They read and write through an [`Edit`].

mod apply;
mod cascade_delete;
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
    if let Some(delete) = command.as_cascade_delete() {
        return cascade_delete::execute(edit, delete);
    }
    match command {
        Command::Batch(commands) => {
            let is_small = commands.len() <= limits::BATCH_MAX;
            rule(is_small, "batch", commands.len(), || format!("must have at most {} commands", limits::BATCH_MAX))?;
            for command in commands {
                let is_nested = matches!(command, Command::Batch(_));
                rule(!is_nested, "batch", "batch", || "must not contain batches".to_owned())?;
                // Other commands could reuse the deleted ids, which followers would take for updates of the old objects.
                let is_allowed = commands.len() == 1 || command.as_cascade_delete().is_none();
                rule(is_allowed, "batch", commands.len(), || "must have no other command beside cascade_delete".to_owned())?;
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
