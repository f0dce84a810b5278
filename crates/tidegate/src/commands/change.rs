//! `change`: shows, approves and awaits proposals.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_client::Client;
use tidegate_manifest::print::Value;
use tidegate_model::{Object, ProposalState, Timestamp, TrustChange};
use tidegate_planning::diff;
use tidegate_proto::types::v1::Proposal;

use super::apply;
use super::backup::abridged;
use crate::cli::Output;
use crate::cli::trust::Change;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, print_documents, print_line, text};
use crate::{confirm, time};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Before an approval: the objects of each kind whose differences are shown. A version for 50 boards has hundreds.
const DIFFS_PER_KIND: usize = 3;
/// Of several changes, only the first ones are shown with differences, and the others on one line each.
const CHANGES_WITH_DIFFS: usize = 3;
const OPEN: &str = ProposalState::Open.as_str();

/// Runs a change command.
pub async fn change(client: &Client, output: Output, command: &Change) -> Outcome {
    match *command {
        Change::List { all } => {
            let rows = client.proposals().await?.iter().filter(|proposal| all || proposal.state == OPEN).map(value).collect();
            print_documents(output, rows, &columns("id, state, proposed by=owner, agreed=approvals, action, note"));
            Ok(())
        }
        Change::Show { id } => show(client, output, id, usize::MAX).await.map(drop),
        Change::Reject { id } => {
            commit(client, &TrustChange::Reject(id)).await?;
            note("any pause, withdrawal, recall or hold that it applied at once stays in effect");
            Ok(())
        }
        Change::Approve { ref ids, yes } => {
            let mut open = Vec::new();
            for (index, id) in ids.iter().enumerate() {
                let per_kind = if index < CHANGES_WITH_DIFFS { DIFFS_PER_KIND } else { 0 };
                open.extend((show(client, output, *id, per_kind).await?.state == OPEN).then_some(id));
            }
            confirm::unless(yes || open.is_empty(), &format!("Approve change {}?", abridged(&open)))?;
            // A repeated command passes over the changes that an interrupted one has executed.
            for id in if open.is_empty() { Vec::from_iter(ids) } else { open } {
                approve(client, *id).await?;
            }
            Ok(())
        }
    }
}

async fn approve(client: &Client, id: u64) -> Outcome {
    apply::warn(&client.change_trust(&TrustChange::Approve(id), &client.request_id()).await?);
    // The change may have replaced the caller's token.
    note(match find(client, id).await {
        Ok(now) if now.state == OPEN => format!("recorded your approval; change {id} needs one more person"),
        // Only a permit keeps its command.
        Ok(now) if now.command.is_some() => format!("approved change {id}; {} can now repeat the command", now.owner),
        Ok(_) | Err(_) => format!("approved and executed change {id}"),
    });
    Ok(())
}

/// Executes a trust change and says so.
pub async fn commit(client: &Client, change: &TrustChange) -> Outcome {
    client.change_trust(change, &client.request_id()).await?;
    note(format!("done: {change}"));
    Ok(())
}

/// Waits until a proposal is approved, also through an outage. Fails if it closes otherwise.
pub async fn approved(client: &Client, id: u64) -> Outcome {
    loop {
        match find(client, id).await {
            Ok(now) if now.state == ProposalState::Approved.as_str() => return Ok(()),
            Ok(now) if now.state == ProposalState::Lapsed.as_str() => {
                let cause = format!("change {id} lapsed {}", now.note);
                return Err(Failure::Refused(format!("{}; repeat the command to propose it again", cause.trim_end())));
            }
            Ok(now) if now.state != OPEN => return Err(Failure::Refused(format!("change {id} is {} {}", now.state, now.note))),
            Ok(_) | Err(Failure::Unreachable(_)) => tokio::time::sleep(POLL_INTERVAL).await,
            Err(failure) => return Err(failure),
        }
    }
}

async fn find(client: &Client, id: u64) -> Outcome<Proposal> {
    let found = client.proposals().await?.into_iter().find(|proposal| proposal.id == id);
    found.ok_or_else(|| Failure::Refused(format!("NOT_FOUND: change {id} no longer exists")))
}

/// Prints a proposal with all of its effects, and in a table the differences of at most `per_kind` objects of each kind.
async fn show(client: &Client, output: Output, id: u64, per_kind: usize) -> Outcome<Proposal> {
    let mut response = client.proposal(id).await?;
    while !response.is_counted {
        note("counting the devices that it reaches");
        tokio::time::sleep(POLL_INTERVAL).await;
        response = client.proposal(id).await?;
    }
    let (proposal, mut objects) = (response.proposal.unwrap_or_default(), Vec::new());
    for pair in response.objects {
        let [before, after] =
            [pair.before, pair.after].map(|object| object.map(Object::try_from).transpose().map_err(anyhow::Error::new));
        let (before, after) = (before?, after?);
        objects.extend(
            after.as_ref().or(before.as_ref()).map(|object| (object.reference(), diff::between(before.as_ref(), after.as_ref()))),
        );
    }
    if output != Output::Table {
        let objects = objects.iter().map(|(name, fields)| {
            map([("object", Value::text(name)), ("fields", Value::List(fields.iter().map(diff::Field::to_value).collect()))])
        });
        let effects = Value::List(response.effects.iter().map(text).collect());
        print(
            output,
            &map([("change", value(&proposal)), ("objects", Value::List(objects.collect())), ("effects", effects)]),
            &[],
        );
        return Ok(proposal);
    }
    let Proposal { action, owner, proposer, state, approvals, .. } = &proposal;
    let detail = if state == OPEN {
        format!("until {}", Timestamp::from_secs(proposal.expires_at_ms / 1_000))
    } else {
        proposal.note.clone()
    };
    let token = format!("token {proposer}");
    let author = if *owner == token { token } else { format!("{owner} ({token})") };
    if per_kind == 0 {
        let effects = String::from_iter(response.effects.iter().map(|effect| format!("; {effect}")));
        print_line(format!("change {id}: {action}; by {author}; {state}{effects}"));
        return Ok(proposal);
    }
    print_line(format!("change {id}: {action}"));
    print_line(format!("proposed by {author}; {} of 2 people agree; {state} {detail}", approvals.len()));
    // The copies of earlier releases say less than the one that is rolled out.
    objects.sort_by_key(|(name, _)| (name.kind(), !action.contains(&name.id())));
    let mut counts = BTreeMap::<_, usize>::new();
    let (objects, others): (Vec<_>, Vec<_>) = objects
        .into_iter()
        .partition(|(name, _)| *counts.entry(name.kind()).and_modify(|count| *count += 1).or_default() < per_kind);
    for (name, fields) in objects {
        print_line(name);
        for (sign, hunk) in fields.iter().flat_map(diff::Field::hunks) {
            hunk.lines().for_each(|line| print_line(format!("  {sign} {line}")));
        }
    }
    if !others.is_empty() {
        let counts = super::objects::counts(others.iter().map(|(name, _)| name));
        print_line(format!("further objects: {counts}; `tidegate change show {id}` prints all"));
    }
    response.effects.iter().for_each(print_line);
    Ok(proposal)
}

fn value(proposal: &Proposal) -> Value {
    map([
        ("id", number(proposal.id)),
        ("state", text(&proposal.state)),
        ("action", text(&proposal.action)),
        ("owner", text(&proposal.owner)),
        ("token", text(&proposal.proposer)),
        ("products", Value::List(proposal.products.iter().map(text).collect())),
        ("approvals", Value::List(proposal.approvals.keys().map(text).collect())),
        ("expires_at", time::instant(proposal.expires_at_ms)),
        ("note", text(&proposal.note)),
    ])
}
