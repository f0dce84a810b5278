//! Pause: one step, with no preview and no precondition.

use tidegate_admin::{Admin, Caller};
use tidegate_model::{Command, ReleaseId, RolloutState, Transition, Verb};
use tidegate_replica::Result;

use crate::pages::summary::rollout_link;
use crate::params::{Params, invalid};
use crate::response::Reply;

/// Stops the offers of a release, whatever has happened to it since the button was shown.
pub async fn pause(admin: &Admin, caller: &Caller, params: &Params) -> Result<Reply> {
    if let Some(id) = params.optional("boards") {
        return super::boards::pause(admin, caller, ReleaseId::new(id).map_err(invalid("boards"))?).await;
    }
    let id = ReleaseId::new(params.get("release")).map_err(invalid("release"))?;
    let execute = |verb| admin.execute(caller, "", Command::Transition(Transition::new(id.clone(), verb)));
    let notice = match execute(Verb::Pause).await {
        Ok(_) => format!("Paused {id}. No more devices are offered it."),
        Err(error) if error.code() == "ILLEGAL_TRANSITION" => {
            match admin.catalog(caller).await?.releases().get(&id).map(|stored| stored.body.rollout.state) {
                Some(RolloutState::Completed) => {
                    execute(Verb::Disable).await?;
                    format!("{id} had completed, so it was disabled instead. No more devices are offered it.")
                }
                Some(RolloutState::Paused | RolloutState::RolledBack) => format!("{id} was already stopped."),
                Some(RolloutState::Draft | RolloutState::Active) | None => return Err(error),
            }
        }
        Err(error) => return Err(error),
    };
    Ok(Reply::Redirect { to: rollout_link(&id), notice, session: None })
}
