//! Catalog writes: apply, batch, delete and rollout transitions.

use tidegate_model::{Command, Document, ObjectRef, RequestId, RolloutState, Transition};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::apply_service_client::ApplyServiceClient;
use tidegate_proto::admin::v1::rollout_service_client::RolloutServiceClient;
use tidegate_proto::types::v1 as types;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;

/// Whether a write is a dry run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Run {
    /// Apply the write.
    Commit,
    /// Validate it against the leader's state, and change nothing.
    Dry,
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// Config version at which it took effect, or against which a dry run was validated.
    pub config_version: u64,
    /// The objects of the request in its order, then others that changed with them.
    pub objects: Vec<ObjectOutcome>,
    /// Warnings for the author.
    pub warnings: Vec<Warning>,
}

/// The effect of a write on one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectOutcome {
    /// Its name.
    pub object: ObjectRef,
    /// What happened to it.
    pub effect: Effect,
    /// Its new revision, or its last one if it was deleted.
    pub version: u64,
}

/// What happened to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant is what its name says")]
pub enum Effect {
    Created,
    Changed,
    Unchanged,
    Deleted,
}

/// A likely mistake that does not prevent the write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// A stable code.
    pub code: String,
    /// The object that it is about.
    pub object: Option<ObjectRef>,
    /// For humans.
    pub message: String,
}

/// The result of a rollout transition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moved {
    /// The release's new revision.
    pub version: u64,
    /// State afterwards; `None` if the release is gone (discard).
    pub state: Option<RolloutState>,
    /// The changed objects and warnings.
    pub written: Written,
}

impl Client {
    /// Creates and changes objects: all documents in one log entry, or none.
    ///
    /// # Errors
    /// [`Error::Refused`] with one field violation per broken rule; nothing is stored then.
    pub async fn apply(&self, documents: &[Document], request_id: &RequestId, run: Run) -> Result<Written, Error> {
        let message = admin::ApplyRequest {
            documents: documents.iter().map(types::Document::from).collect(),
            request_id: request_id.to_string(),
            dry_run: run == Run::Dry,
        };
        let response = self.call(Kind::Write(request_id), &message, rpc!(ApplyServiceClient::apply)).await?;
        written(response.config_version, response.objects, response.warnings)
    }

    /// Applies several commands atomically, in order.
    ///
    /// # Errors
    /// As for [`apply`](Self::apply).
    pub async fn batch(&self, commands: &[Command], request_id: &RequestId, run: Run) -> Result<Written, Error> {
        let message = admin::BatchRequest {
            commands: commands.iter().map(types::Command::from).collect(),
            request_id: request_id.to_string(),
            dry_run: run == Run::Dry,
        };
        let response = self.call(Kind::Write(request_id), &message, rpc!(ApplyServiceClient::batch)).await?;
        written(response.config_version, response.objects, response.warnings)
    }

    /// A dry run of a batch with a [`Command::Merge`]. It also returns each object that would be written, as a whole.
    ///
    /// # Errors
    /// As for [`apply`](Self::apply).
    pub async fn preview_merge(&self, commands: &[Command], request_id: &RequestId) -> Result<(Written, Vec<Document>), Error> {
        let commands = commands.iter().map(types::Command::from).collect();
        let message = admin::BatchRequest { commands, request_id: request_id.to_string(), dry_run: true };
        let response = self.call(Kind::Write(request_id), &message, rpc!(ApplyServiceClient::batch)).await?;
        let merged =
            response.merged.into_iter().map(Document::try_from).collect::<Result<_, _>>().map_err(Error::bad_response)?;
        Ok((written(response.config_version, response.objects, response.warnings)?, merged))
    }

    /// Removes one object.
    ///
    /// # Errors
    /// [`Error::Refused`]: `NOT_FOUND`, `CONFLICT`, or because something still refers to it.
    pub async fn delete(
        &self,
        object: &ObjectRef,
        expected_version: Option<u64>,
        request_id: &RequestId,
    ) -> Result<Written, Error> {
        let message = admin::DeleteObjectRequest {
            object: Some(types::ObjectRef::from(object)),
            expected_version,
            request_id: request_id.to_string(),
        };
        let response = self.call(Kind::Write(request_id), &message, rpc!(ApplyServiceClient::delete_object)).await?;
        written(response.config_version, Vec::new(), response.warnings)
    }

    /// Applies a transition, such as publish or pause, to a rollout.
    ///
    /// # Errors
    /// [`Error::Refused`] with the code of the rule, such as `ILLEGAL_TRANSITION` or `CONFLICT`.
    pub async fn transition(&self, transition: &Transition, request_id: &RequestId) -> Result<Moved, Error> {
        let message = admin::TransitionRolloutStateRequest {
            transition: Some(types::Transition::from(transition)),
            request_id: request_id.to_string(),
        };
        let response = self.call(Kind::Write(request_id), &message, rpc!(RolloutServiceClient::transition_rollout_state)).await?;
        let state = RolloutState::ALL.into_iter().find(|state| types::RolloutState::from(*state) == response.state());
        Ok(Moved {
            version: response.version,
            state,
            written: written(response.config_version, response.objects, response.warnings)?,
        })
    }
}

pub(crate) fn written(
    config_version: u64,
    objects: Vec<types::ObjectOutcome>,
    warnings: Vec<types::Warning>,
) -> Result<Written, Error> {
    Ok(Written {
        config_version,
        objects: objects.into_iter().map(outcome).collect::<Result<_, _>>()?,
        warnings: warnings.into_iter().map(warning).collect::<Result<_, _>>()?,
    })
}

fn outcome(outcome: types::ObjectOutcome) -> Result<ObjectOutcome, Error> {
    let effect = match outcome.effect() {
        types::Effect::Created => Effect::Created,
        types::Effect::Changed => Effect::Changed,
        types::Effect::Unchanged => Effect::Unchanged,
        types::Effect::Deleted => Effect::Deleted,
        types::Effect::Unspecified => return Err(Error::bad_response("an object outcome without effect")),
    };
    let object = outcome.object.ok_or_else(|| Error::bad_response("an object outcome without object"))?;
    let object = ObjectRef::try_from(object).map_err(Error::bad_response)?;
    Ok(ObjectOutcome { object, effect, version: outcome.version })
}

pub(crate) fn warning(warning: types::Warning) -> Result<Warning, Error> {
    let object = warning.object.map(ObjectRef::try_from).transpose().map_err(Error::bad_response)?;
    Ok(Warning { code: warning.code, object, message: warning.message })
}
