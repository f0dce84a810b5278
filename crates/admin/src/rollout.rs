//! Lifecycle transitions and the status of a rollout.

use tidegate_machine::lifecycle;
use tidegate_model::{
    CatalogChange, Command, Object, ObjectRef, Ppm, ReleaseId, RolloutState, Span, Timestamp, Transition, Verb,
};
use tidegate_planning::RolloutView;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{Published, RequestError, Result, codec};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::fields::{id, required};

impl Admin {
    /// Publishes, pauses, resumes or otherwise moves a rollout.
    pub async fn transition_rollout_state(
        &self,
        caller: &Caller,
        request: admin::TransitionRolloutStateRequest,
    ) -> Result<admin::TransitionRolloutStateResponse> {
        let node = self.authorize(caller, Action::WriteCatalog)?;
        let transition = Transition::try_from(required("transition", request.transition)?).map_err(codec::malformed)?;
        let reference = types::ObjectRef::from(&ObjectRef::Release(transition.release.clone()));
        let release = transition.release.clone();
        let (is_pause, action) = (transition.verb == Verb::Pause, lifecycle::Action::of(&transition.verb));
        let command = Command::Transition(transition);
        let mut outcome = self.execute(caller, &request.request_id, command).await?;
        if is_pause {
            outcome.warnings.extend(node.copies_paused(&release));
        }
        let own = outcome.objects.iter().find(|object| object.object.as_ref() == Some(&reference));
        let version = own.map_or(0, |object| object.version);
        Ok(admin::TransitionRolloutStateResponse {
            version,
            config_version: outcome.config_version,
            state: node.state_after(&release, version, action).await.into(),
            objects: outcome.objects,
            warnings: outcome.warnings,
        })
    }

    /// The state and progress of a rollout.
    pub async fn get_rollout_status(
        &self,
        caller: &Caller,
        request: admin::GetRolloutStatusRequest,
    ) -> Result<admin::GetRolloutStatusResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let release = id("release", &request.release, ReleaseId::new)?;
        let published = node.replica.read(request.consistency).await?;
        caller.require_object(published.state.catalog(), &ObjectRef::Release(release.clone()))?;
        let mut status = detail(&published, &release, node.display_time(&published))?;
        status.progress = node.events.progress(&release).await;
        Ok(status)
    }
}

impl Backends {
    /// The decision time can trail the leader's clock slightly. A stage that has just opened must not look scheduled.
    pub(crate) fn display_time(&self, published: &Published) -> Timestamp {
        let now = self.replica.decision_time();
        published.state.log_time().clamp(now, now.plus(Span::from_secs(1)))
    }

    /// Warns that a pause also stops the release's promoted copies.
    fn copies_paused(&self, release: &ReleaseId) -> Option<types::Warning> {
        let copies = tidegate_eligibility::copies(self.replica.snapshots.load().state.catalog(), release);
        let names: Vec<_> = copies.iter().map(ToString::to_string).collect();
        (!names.is_empty()).then(|| types::Warning {
            code: "COPIES_PAUSED".to_owned(),
            object: Some(types::ObjectRef::from(&ObjectRef::Release(release.clone()))),
            message: format!("its copies are not offered either until it is resumed: {}", names.join(", ")),
        })
    }

    /// The state that a transition led to, at revision `version`. It is unspecified if the release is discarded, or if this node
    /// cannot find it out.
    async fn state_after(&self, release: &ReleaseId, version: u64, action: lifecycle::Action) -> types::RolloutState {
        let source = |published: &Published| {
            let stored = published.state.catalog().releases().get(release);
            let local = stored.map(|it| (it.version, it.body.rollout.state, it.body.rollout.was_completed));
            StateSource::of(local, version, action)
        };
        let mut found = source(&self.replica.snapshots.load());
        if found == StateSource::Leader {
            found = self.replica.read_linearizable().await.map_or(found, |published| source(&published));
        }
        let state = match found {
            StateSource::Known(state) => state,
            StateSource::Journal => self.state_at(release, version).await,
            StateSource::Leader => None,
        };
        state.map_or(types::RolloutState::Unspecified, Into::into)
    }

    /// `None` if the journal does not have that revision.
    async fn state_at(&self, release: &ReleaseId, version: u64) -> Option<RolloutState> {
        let (journal, reference) = (self.replica.journal.clone(), ObjectRef::Release(release.clone()));
        let through = self.replica.snapshots.load().state.applied_index();
        journal.wait_for(through, self.replica.config.read_timeout).await.ok()?;
        let rows =
            self.replica.blocking("history read", move || journal.history(&reference, None, usize::MAX)).await.ok()?.ok()?;
        match CatalogChange::try_from(rows.into_iter().find(|row| row.version == version)?.change?).ok()? {
            CatalogChange::Put(Object::Release(release)) => Some(release.body.rollout.state),
            CatalogChange::Put(_) | CatalogChange::Remove(_) => None,
        }
    }
}

/// Where a node finds the state that a transition led to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StateSource {
    Known(Option<RolloutState>),
    /// The rollout has moved on, and only its history tells whether it had completed before a resume.
    Journal,
    /// The node has not applied the transition yet.
    Leader,
}

impl StateSource {
    /// `local` is the node's revision of the rollout, its state, and whether it has ever completed. At any other revision the state
    /// follows from the action, so that a retry gets the same response. Actions that keep the state report the current one.
    fn of(local: Option<(u64, RolloutState, bool)>, version: u64, action: lifecycle::Action) -> Self {
        let (derived, is_resume) = (lifecycle::state_after(action), action == lifecycle::Action::Resume);
        match local {
            _ if action == lifecycle::Action::Discard => Self::Known(None),
            Some((own, state, _)) if own == version => Self::Known(Some(state)),
            Some((own, _, true)) if own > version && is_resume => Self::Journal,
            Some((own, state, _)) if own > version => Self::Known(derived.or(Some(state))),
            _ if is_resume || derived.is_none() => Self::Leader,
            _ => Self::Known(derived),
        }
    }
}

/// A rollout's objects and stage, without its progress.
pub(crate) fn detail(published: &Published, release: &ReleaseId, now: Timestamp) -> Result<admin::GetRolloutStatusResponse> {
    let catalog = published.state.catalog();
    let reference = ObjectRef::Release(release.clone());
    let Some(stored) = catalog.releases().get(release) else {
        return Err(RequestError::not_found(&reference));
    };
    let own_policy = catalog.policies().get(release).cloned();
    let (body, view) = (&stored.body, RolloutView::of(catalog, &stored.body, now));
    let policy = view.policy();
    let stage = policy.stages.get(view.stage_index());
    Ok(admin::GetRolloutStatusResponse {
        release: Some(types::Object::from(&Object::Release(stored.clone()))),
        policy: own_policy.map(|policy| types::Object::from(&Object::Policy(policy))),
        sub_status: tidegate_machine::sub_status(body, now).map_or("", |status| status.as_str()).to_owned(),
        stage: stage.map_or_else(String::new, |stage| stage.name.clone()),
        stage_count: u32::try_from(policy.stages.len()).unwrap_or(u32::MAX),
        share_ppm: view.share.map(Ppm::get),
        next_change_at_ms: view.next_change_at.map(Timestamp::as_millis),
        is_latest: body.linked && body.next.is_none(),
        config_version: published.state.config_version(),
        as_of_ms: now.as_millis(),
        progress: None,
    })
}

#[cfg(test)]
mod tests {
    use lifecycle::Action::{Disable, Pause, Resume};

    use super::*;

    #[test]
    fn a_node_that_is_behind_does_not_guess_whether_a_resumed_rollout_had_completed() {
        let active = |version| Some((version, RolloutState::Active, false));
        let completed = |version| Some((version, RolloutState::Completed, true));
        let known = |state| StateSource::Known(Some(state));
        for (local, action, expected) in [
            (active(6), Resume, StateSource::Leader),
            (None, Resume, StateSource::Leader),
            (active(6), Disable, StateSource::Leader),
            (active(6), Pause, known(RolloutState::Paused)),
            (completed(9), Resume, known(RolloutState::Completed)),
            (active(10), Resume, known(RolloutState::Active)),
            (completed(10), Resume, StateSource::Journal),
        ] {
            assert_eq!(StateSource::of(local, 9, action), expected, "{action:?} at {local:?}");
        }
    }
}
