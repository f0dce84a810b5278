//! The changes that await a second person.

use askama::Template;
use tidegate_model::{Object, ProposalState, Role, Timestamp, TrustChange};
use tidegate_proto::admin::v1::{ChangeTrustRequest, GetProposalRequest};
use tidegate_proto::types::v1::Proposal;
use tidegate_replica::{RequestError, Result};

use super::rollouts::List;
use crate::context::Context;
use crate::response::{Page, Reply};
use crate::text;
use crate::widgets::{Badge, Cell, Diff, Form, Table, Tone};

#[derive(Template)]
#[template(path = "change.html")]
struct ChangePage<'a> {
    cx: &'a Context<'a>,
    change: &'a Proposal,
    badge: Badge,
    agreed: String,
    /// When it lapses, if it is open.
    lapses: Option<String>,
    effects: Vec<String>,
    is_counted: bool,
    diffs: Vec<Diff>,
    may_decide: bool,
    /// Why the caller cannot approve it.
    obstacle: Option<&'static str>,
}

pub fn is_open(change: &Proposal) -> bool {
    change.state == ProposalState::Open.as_str()
}

pub fn badge(change: &Proposal) -> Badge {
    match ProposalState::parse(&change.state) {
        Some(ProposalState::Open) => Badge::new(Tone::Warn, "Needs review"),
        Some(ProposalState::Approved) => Badge::new(Tone::Good, "Approved"),
        Some(ProposalState::Rejected | ProposalState::Lapsed) | None => {
            Badge::new(Tone::Neutral, text::capitalized(&change.state))
        }
    }
}

pub fn list(cx: &Context<'_>) -> Result<Page> {
    let mut filter = Form::new(cx.params);
    let shows_all = !filter.select("all", "State", &[("", "Open"), ("on", "Open and recent")]).is_empty();
    let mut table = Table::new("Changes", &["Change", "State", "Proposed by", "Agreed"], "No change awaits review.");
    for change in cx.admin.known_proposals(cx.caller)?.iter().rev().filter(|change| shows_all || is_open(change)) {
        let name = Cell::text(format!("Change {}", change.id)).link(format!("/changes/{}", change.id)).note(&change.action);
        table.row(
            change.id,
            [
                name,
                Cell::badge(&badge(change)).note(&change.note),
                Cell::text(&change.owner),
                Cell::short(format!("{} of 2", change.approvals.len())),
            ],
        );
    }
    Ok(Page::new("Changes", "/changes", &List { title: "Changes", buttons: Vec::new(), filter, table }, "tidegate change list"))
}

pub async fn page(cx: &Context<'_>, id: &str) -> Result<Page> {
    let response = cx.admin.get_proposal(cx.caller, GetProposalRequest { id: parse(id)? }).await?;
    let change = &response.proposal.unwrap_or_default();
    // A reviewer must see everything, so nothing is cut.
    let diffs = response.objects.into_iter().filter_map(|pair| {
        let [before, after] = [pair.before, pair.after].map(|object| Object::try_from(object?).ok());
        Some(Diff::cut_at(usize::MAX, &after.as_ref().or(before.as_ref())?.reference(), before.as_ref(), after.as_ref()))
    });
    let page = ChangePage {
        cx,
        change,
        badge: badge(change),
        agreed: Vec::from_iter(change.approvals.keys().cloned()).join(", "),
        lapses: is_open(change).then(|| cx.when(Timestamp::from_millis(change.expires_at_ms))),
        effects: response.effects.iter().map(|line| text::capitalized(line)).collect(),
        is_counted: response.is_counted,
        diffs: diffs.collect(),
        may_decide: is_open(change) && Role::parse(&change.role).is_some_and(|role| cx.caller.role().includes(role)),
        obstacle: match cx.caller.terms().owner.as_ref().filter(|owner| owner.is_person) {
            None => Some("Only people approve changes, and your token does not belong to one."),
            Some(own) => (own.name == change.owner || change.approvals.contains_key(&own.name))
                .then_some("Another person must approve this change."),
        },
    };
    Ok(Page::new(format!("Change {id}"), "/changes", &page, format!("tidegate change show {id}\ntidegate change approve {id}")))
}

/// A proposal lapses when what it shows changes, so its id is all the precondition that this needs.
pub async fn decide(cx: &Context<'_>, id: &str, is_approval: bool) -> Result<Reply> {
    let change = if is_approval { TrustChange::Approve(parse(id)?) } else { TrustChange::Reject(parse(id)?) };
    cx.admin.change_trust(cx.caller, ChangeTrustRequest { change: Some((&change).into()), request_id: String::new() }).await?;
    Ok(Reply::Redirect { to: format!("/changes/{id}"), notice: format!("Done: {change}."), session: None })
}

fn parse(id: &str) -> Result<u64> {
    id.parse().map_err(|_| RequestError::NotFound("this change".to_owned(), None))
}
