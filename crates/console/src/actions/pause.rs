//! Pause: one step, with no preview and no precondition.

use tidegate_admin::{Admin, Caller};
use tidegate_machine::Code;
use tidegate_model::{Command, ReleaseId, RolloutState, Transition, Verb};
use tidegate_proto::admin::v1::PauseRequest;
use tidegate_replica::Result;

use crate::pages::summary::rollout_link;
use crate::params::{Params, invalid};
use crate::response::Reply;
use crate::text;

/// Stops the offers of a product, of a version on all its boards, or of a release, whatever has happened since the button was shown.
pub async fn pause(admin: &Admin, caller: &Caller, params: &Params) -> Result<Reply> {
    let mut request = PauseRequest::default();
    if let Some(id) = params.optional("boards") {
        let id = ReleaseId::new(id).map_err(invalid("boards"))?;
        request = super::boards::pause_request(&admin.catalog(caller).await?, &id)?;
    } else if let Some(product) = params.optional("product") {
        product.clone_into(&mut request.product);
    } else {
        return pause_release(admin, caller, ReleaseId::new(params.get("release")).map_err(invalid("release"))?).await;
    }
    let (to, noun) = (format!("/releases/{}", request.product), if request.version.is_some() { "board" } else { "rollout" });
    let response = admin.pause(caller, request).await?;
    let result = match response.paused.len() as u64 {
        0 => format!("All {noun}s were already stopped."),
        count => format!("Paused {}. No more devices are offered them.", text::count(count, noun)),
    };
    let notices = response.notices.iter().map(|notice| text::sentence(notice));
    Ok(Reply::Redirect { to, notice: Vec::from_iter([result].into_iter().chain(notices)).join(" "), session: None })
}

async fn pause_release(admin: &Admin, caller: &Caller, id: ReleaseId) -> Result<Reply> {
    let notice = match admin.execute(caller, "", Command::Transition(Transition::new(id.clone(), Verb::Pause))).await {
        Ok(_) => format!("Paused {id}. No more devices are offered it."),
        Err(error) if error.code() == Code::IllegalTransition.as_str() => {
            match admin.catalog(caller).await?.releases().get(&id).map(|stored| stored.body.rollout.state) {
                Some(RolloutState::Paused | RolloutState::RolledBack) => format!("{id} was already stopped."),
                Some(RolloutState::Draft | RolloutState::Active | RolloutState::Completed) | None => return Err(error),
            }
        }
        Err(error) => return Err(error),
    };
    Ok(Reply::Redirect { to: rollout_link(&id), notice, session: None })
}
