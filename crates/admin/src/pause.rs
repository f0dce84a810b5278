//! The pause operation.

use tidegate_machine::Code;
use tidegate_model::{Command, ObjectRef, Release};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::limits::PAUSE_ATTEMPTS_MAX;
use crate::rollback::selection;

impl Admin {
    /// Stops everything that is still rolling out in the scope of the request. Repeating it changes nothing.
    pub async fn pause(&self, caller: &Caller, request: admin::PauseRequest) -> Result<admin::PauseResponse> {
        let node = self.authorize_for(caller, Action::WriteCatalog, Some(&request.product))?;
        let scope = selection(&request.product, request.environment, request.cohort.as_deref(), request.version)?;
        let (mut response, mut request_id, mut attempts) = (admin::PauseResponse::default(), request.request_id, 0);
        loop {
            let published = node.replica.read_linearizable().await?;
            let catalog = published.state.catalog();
            if !catalog.products().contains_key(&scope.product) {
                return Err(RequestError::not_found(&ObjectRef::Product(scope.product)));
            }
            let plan = scope.to_pause(catalog, request.board.as_deref())?;
            response.releases = plan.releases.iter().map(|Release { id, .. }| id.to_string()).collect();
            response.notices = plan.notices(catalog, &scope);
            response.outcome.get_or_insert_default().config_version = published.state.config_version();
            attempts += 1;
            match self.write_all(caller, &mut request_id, plan.commands(request.reason.as_deref()), &mut response).await {
                Err(error) if is_outdated(&error) && attempts < PAUSE_ATTEMPTS_MAX => {}
                result => return result.map(|()| response),
            }
        }
    }

    /// Only the first write has the caller's request id. The others are planned from what it leaves.
    async fn write_all(
        &self,
        caller: &Caller,
        request_id: &mut String,
        commands: Vec<Command>,
        response: &mut admin::PauseResponse,
    ) -> Result<()> {
        for command in commands {
            let paused = Vec::from_iter(command.parts().iter().filter_map(|part| match part {
                Command::Transition(transition) => Some(transition.release.to_string()),
                _ => None, // A pause has no others.
            }));
            let types::Outcome { config_version, objects, warnings, .. } =
                self.execute(caller, &std::mem::take(request_id), command).await?;
            let total = response.outcome.get_or_insert_default();
            total.config_version = config_version;
            total.objects.extend(objects);
            total.warnings.extend(warnings);
            response.paused.extend(paused);
        }
        Ok(())
    }
}

/// Whether a gate or another operator has stopped one of the releases first, or an earlier try of this request has.
fn is_outdated(error: &RequestError) -> bool {
    matches!(Code::parse(error.code()), Some(Code::IllegalTransition | Code::RequestIdReused))
}
