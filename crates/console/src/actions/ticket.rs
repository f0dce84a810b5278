//! A previewed action as a hidden form field, so that any node can execute it, and a retry takes effect once.
//!
//! It is not signed. A user who edits it gains nothing, because the operation authorizes the command.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message;
use tidegate_admin::Confirmation;
use tidegate_model::{Command, Digest, Document, Spec};
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result, codec};

use super::nodes;
use crate::context::Context;
use crate::params::Params;
use crate::response::{Reply, explain};
use crate::text;

#[derive(Clone, PartialEq, Message)]
pub struct Ticket {
    #[prost(message, optional, tag = "1")]
    pub command: Option<types::Command>,
    #[prost(string, tag = "2")]
    pub request_id: String,
    /// The objects that the preview depended on.
    #[prost(message, repeated, tag = "3")]
    pub revisions: Vec<types::ObjectOutcome>,
    /// The [`fingerprint`] of the previewed fields.
    #[prost(string, tag = "4")]
    pub fields: String,
    #[prost(string, tag = "5")]
    pub next: String,
    #[prost(string, tag = "6")]
    pub title: String,
    /// The leader at the preview of an operation on a node.
    #[prost(uint64, optional, tag = "7")]
    pub leader: Option<u64>,
    /// What devices are counted for, if not `command`.
    #[prost(message, optional, tag = "8")]
    pub consequence: Option<types::Command>,
    /// Instead of `command`.
    #[prost(message, optional, tag = "9")]
    pub core_command: Option<tidegate_proto::storage::v1::CoreCommand>,
    /// Instead of a command: those of several boards, each with its own request id and revisions.
    #[prost(message, repeated, tag = "10")]
    pub parts: Vec<Ticket>,
}

impl Ticket {
    pub fn read(params: &Params) -> Option<Self> {
        decode(params.optional("ticket")?)
    }

    /// Whether the submitted fields are those that were previewed.
    pub fn matches(&self, params: &Params) -> bool {
        self.fields == fingerprint(params)
    }

    /// A session must not be able to create a token, which would outlive it.
    pub fn command(&self) -> Result<Command> {
        fn is_offered(command: &Command) -> bool {
            match command {
                Command::Apply(_) | Command::Transition(_) | Command::Delete(_) | Command::Rollback(_) => true,
                Command::Merge(_) | Command::Acknowledge | Command::Retention(_) | Command::PruneReleases(_) => true,
                Command::Batch(commands) => commands.iter().all(|it| is_offered(it) && !matches!(it, Command::PruneReleases(_))),
                _ => false, // The console only changes objects.
            }
        }
        let command = self.command.clone().map(codec::command_in).transpose()?;
        let command = command.or_else(|| tidegate_proto::convert::command_in((None, self.core_command.clone())).ok());
        command.filter(is_offered).ok_or_else(|| RequestError::field("ticket", "", "the console does not execute this command"))
    }

    pub async fn execute(self, cx: &Context<'_>, action: &str, reason: &str) -> Result<Reply> {
        if !self.parts.is_empty() {
            return self.execute_parts(cx, action, reason).await;
        } else if self.command.is_none() && self.core_command.is_none() {
            nodes::execute(cx, action, self.leader).await?;
            cx.admin.record_reason(cx.caller, &self.request_id, reason).await?;
        } else {
            self.confirm(cx, action, reason).await?;
        }
        Ok(Reply::Redirect { to: self.next, notice: format!("Done: {}.", self.title), session: None })
    }

    /// A part that is rejected does not hold up the others. After any other failure, a retry executes those that are missing.
    async fn execute_parts(self, cx: &Context<'_>, action: &str, reason: &str) -> Result<Reply> {
        let (mut proposed, mut rejections) = (0, Vec::new());
        for part in &self.parts {
            match part.confirm(cx, action, reason).await {
                Err(error) if error.code() == "REVIEW_REQUIRED" => proposed += 1,
                Err(error @ RequestError::Rejected(_)) => rejections.push(error),
                result => result?,
            }
        }
        let (to, notice) = match rejections.first() {
            Some(first) if rejections.len() == self.parts.len() => return Err(first.clone()),
            Some(first) => {
                let (accepted, all) = (self.parts.len() - rejections.len(), self.parts.len());
                let message = format!("only {accepted} of {all} boards accepted this. {} Review it again.", explain(first));
                return Err(RequestError::field("boards", "", message));
            }
            None if proposed > 0 => {
                let changes = text::count(proposed, "change");
                (
                    "/changes".to_owned(),
                    format!("Proposed {changes}. Any stops are already in effect. The rest waits for a reviewer."),
                )
            }
            None => (self.next, format!("Done: {}.", self.title)),
        };
        Ok(Reply::Redirect { to, notice, session: None })
    }

    async fn confirm(&self, cx: &Context<'_>, action: &str, reason: &str) -> Result<()> {
        let mut command = self.command()?;
        if let ("hold" | "freeze" | "window", Command::Apply(documents)) = (action, &mut command) {
            for Document { spec, .. } in documents {
                let Spec::Hold(hold) = spec else { continue };
                hold.reason = reason.to_owned();
            }
        }
        let revisions = self.revisions.iter().map(|seen| Ok((codec::reference_in(seen.object.clone())?, seen.version)));
        let (request_id, revisions) = (self.request_id.clone(), revisions.collect::<Result<_>>()?);
        cx.admin.confirm(cx.caller, Confirmation { command, request_id, revisions, reason: reason.to_owned() }).await.map(drop)
    }
}

/// A digest of the fields that determine an action.
pub fn fingerprint(params: &Params) -> String {
    let is_option =
        |(name, value): &&(String, String)| !value.is_empty() && !["csrf", "ticket", "reason"].contains(&name.as_str());
    let mut fields: Vec<_> = params.0.iter().filter(is_option).collect();
    fields.sort();
    Digest::of("form", form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish().as_bytes()).to_string()
}

pub fn encode(message: &impl Message) -> String {
    URL_SAFE_NO_PAD.encode(message.encode_to_vec())
}

pub fn decode<M: Message + Default>(text: &str) -> Option<M> {
    M::decode(&URL_SAFE_NO_PAD.decode(text).ok()?[..]).ok()
}

#[cfg(test)]
mod tests {
    use tidegate_model::{Principal, TokenChange};

    use super::*;

    #[test]
    fn a_ticket_cannot_change_tokens() {
        let token = Command::Token(TokenChange { name: Principal::new("ops").expect("it is valid"), grant: None });
        let is_accepted = |command: Command| Ticket { command: Some((&command).into()), ..Ticket::default() }.command().is_ok();
        assert!(
            !is_accepted(token.clone()) && !is_accepted(Command::Batch(vec![token])) && is_accepted(Command::Apply(Vec::new()))
        );
    }
}
