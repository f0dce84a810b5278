//! Commands, one module each. They read and write through an [`Edit`].

mod apply;
mod cascade_delete;
mod control;
mod controller_step;
mod delete;
mod held;
mod late_pacing;
mod overtaken;
mod product_trust;
mod retention;
mod rollback;
mod stage_change;
mod target_copy;
mod tokens;
mod transition;
mod waitlist;

use tidegate_model::{Command, Entry, Invalid, TrustChange};

pub(crate) use self::late_pacing::follow_restrictions;
pub(crate) use self::retention::drop_rosters;
pub(crate) use self::rollback::needs_no_review;
pub(crate) use self::transition::progress::halt;
pub(crate) use self::transition::withdraw::roll_back;
use crate::edit::Edit;
use crate::rejection::{Cause, Code};
use crate::state::State;
use crate::{environments, known_failure, limits, promotion_source, readiness, review, version_order};

/// Executes a command. After an error, the edit must be discarded.
pub(crate) fn execute(edit: &mut Edit, command: &Command) -> Result<(), Cause> {
    write(edit, command)?;
    promotion_source::check(edit, command)?;
    version_order::check(edit)?;
    known_failure::check(edit, command)?;
    environments::check_supersede(edit, command)
}

fn write(edit: &mut Edit, command: &Command) -> Result<(), Cause> {
    match command {
        Command::Batch(commands) => {
            let is_small = commands.len() <= limits::BATCH_MAX;
            rule(is_small, "batch", commands.len(), || format!("must have at most {} commands", limits::BATCH_MAX))?;
            for command in commands {
                let is_nested = matches!(command, Command::Batch(_));
                rule(!is_nested, "batch", "batch", || "must not contain batches".to_owned())?;
                rule(command.as_trust().is_none(), "batch", "trust", || "must not contain trust changes".to_owned())?;
                let is_rollback = matches!(command, Command::Rollback(_) | Command::RollbackSettings(_));
                rule(!is_rollback, "batch", "rollback", || "must not contain rollbacks".to_owned())?;
                let is_retention = matches!(command, Command::PruneReleases(_) | Command::Retention(_));
                rule(!is_retention, "batch", "retention", || "must not prune releases".to_owned())?;
                // Other commands could reuse the deleted ids, which followers would take for updates of the old objects.
                let is_allowed = commands.len() == 1 || !matches!(command, Command::CascadeDelete(_));
                rule(is_allowed, "batch", commands.len(), || "must have no other command beside cascade_delete".to_owned())?;
                write(edit, command)?;
            }
            Ok(())
        }
        Command::Acknowledge => Ok(()),
        Command::Apply(documents) => apply::execute(edit, documents),
        Command::Merge(manifests) => apply::merge::execute(edit, manifests),
        Command::Transition(transition) => transition::execute(edit, transition),
        Command::Delete(delete) => delete::execute(edit, delete),
        Command::Settings(change) => control::change_settings(edit, change),
        Command::Token(change) => tokens::change(edit, change),
        Command::ControllerStep(command) => controller_step::execute(edit, command),
        Command::Trust(change) => change_trust(edit, change),
        Command::CascadeDelete(delete) => cascade_delete::execute(edit, delete),
        Command::Rollback(command) => rollback::execute(edit, command),
        Command::RollbackSettings(change) => rollback::change_settings(edit, change),
        Command::PruneReleases(prune) => retention::prune(edit, prune),
        Command::Retention(change) => retention::change_rule(edit, change),
        Command::Ambiguous(change) => {
            let (field, value) =
                change.cascade_delete.as_ref().map_or(("trust", ""), |delete| ("cascade_delete", delete.product.as_str()));
            Err(Cause::field(None, Invalid::new(field, value, "must not be combined with other settings")))
        }
    }
}

fn change_trust(edit: &mut Edit, change: &TrustChange) -> Result<(), Cause> {
    match change {
        TrustChange::Token(grant) => tokens::grant(edit, grant)?,
        TrustChange::PutRule(rule) => tokens::put_rule(edit, rule)?,
        TrustChange::DeleteRule(name) => {
            if !tokens::delete_rule(edit, name) {
                return Err(Cause::Trust(Code::NotFound, format!("login rule {name} does not exist")));
            }
        }
        TrustChange::Login(login) => tokens::login(edit, login)?,
        TrustChange::Logout => tokens::logout(edit),
        TrustChange::RequireEdgeRole(is_on) => {
            if std::mem::replace(&mut edit.trust_mut().requires_edge_role, *is_on) != *is_on {
                // Open streams are authorized again.
                edit.auth_epoch = edit.auth_epoch.saturating_add(1);
            }
        }
        TrustChange::Product { product, change } => product_trust::execute(edit, product, change)?,
        TrustChange::Permit(permit) => review::use_permit(edit, permit),
        TrustChange::Approve(id) => review::approve(edit, *id, execute)?,
        TrustChange::Reject(id) => review::reject(edit, *id)?,
    }
    Ok(())
}

/// Validates a value that belongs to no document.
fn rule(holds: bool, field: &str, value: impl ToString, rule: impl FnOnce() -> String) -> Result<(), Cause> {
    if holds { Ok(()) } else { Err(Cause::field(None, Invalid::new(field, value.to_string(), rule()))) }
}

/// Executes the command without committing it.
pub(crate) fn attempt(state: &State, index: u64, entry: &Entry) -> (Edit, Result<(), Cause>) {
    let mut edit = Edit::new(state, state.genesis.version_base.saturating_add(index), entry);
    let result = execute(&mut edit, &entry.command).and_then(|()| readiness::check_new_uses(&edit));
    (edit, result)
}

fn first_error(errors: Vec<Invalid>) -> Result<(), Cause> {
    errors.into_iter().next().map_or(Ok(()), |invalid| Err(Cause::field(None, invalid)))
}
