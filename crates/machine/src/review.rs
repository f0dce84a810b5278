//! Two-person review: holds a command back as a proposal, and executes it in the entry of its second approval.

pub(crate) mod split;

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{
    Command, Document, Entry, Object, ObjectRef, Permit, Principal, ProductChange, Proposal, ProposalState, Release, Role,
    RolloutState, Spec, TrustChange,
};

use crate::audit::{Description, action_on_guards};
use crate::edit::Edit;
use crate::limits::{PERMIT_RETRY_TIME, PROPOSAL_LIFETIME, PROPOSALS_MAX, PROPOSALS_PER_OWNER_MAX};
use crate::rejection::{Cause, Code};
use crate::scope;
use crate::settings::{CONTROLLER, EXPOSURE_RULES};
use crate::state::State;

/// Stores the entry as a proposal, unless its owner has an equal one open. `edit` has its effects. Returns the caller's response.
pub(crate) fn propose(state: &mut State, edit: &Edit, entry: &Entry, role: Role) -> Cause {
    let action = action_on_guards(state, &entry.command);
    let (owner, trust) = (state.trust.owner_of(&entry.principal), Arc::make_mut(&mut state.trust));
    let own: Vec<_> = trust.open_proposals(edit.now).filter(|other| other.owner == owner.name).collect();
    if let Some(same) =
        own.iter().find(|other| other.command.as_ref().is_some_and(|command| is_repetition(command, &entry.command)))
    {
        return awaits_approval(same);
    }
    let oldest = trust.proposals.values().find(|other| other.state_at(edit.now) != ProposalState::Open).map(|other| other.id);
    let is_full = trust.proposals.len() >= PROPOSALS_MAX;
    // Each board of a version needs a rollback of its own.
    let counted = own.iter().filter(|other| !matches!(other.command, Some(Command::Rollback(_)))).count();
    let is_over_quota = counted >= PROPOSALS_PER_OWNER_MAX && !matches!(entry.command, Command::Rollback(_));
    if is_over_quota || is_full && oldest.and_then(|id| trust.proposals.remove(&id)).is_none() {
        let limits = format!("{PROPOSALS_PER_OWNER_MAX} per owner, {PROPOSALS_MAX} in all");
        return Cause::Trust(Code::Forbidden, format!("too many changes await review ({limits}); approve or reject some first"));
    }
    let proposal = Proposal {
        id: state.applied_index,
        command: Some(entry.command.clone()),
        action: action.unwrap_or_else(|| Description::of(entry, [], edit.settings.cluster_version).action),
        proposer: entry.principal.clone(),
        role,
        products: scope::reached(edit, &entry.command).into_iter().collect::<Option<_>>().unwrap_or_default(),
        objects: dependencies(edit),
        approvals: owner.is_person.then(|| (owner.name.clone(), entry.principal.clone())).into_iter().collect(),
        owner: owner.name,
        expires_at: edit.now.plus(PROPOSAL_LIFETIME),
        state: ProposalState::Open,
        note: String::new(),
    };
    let response = awaits_approval(&proposal);
    trust.proposals.insert(proposal.id, Arc::new(proposal));
    response
}

/// A new TUF repository is identified by its roots, because the rest is signed again for each attempt.
fn is_repetition(first: &Command, second: &Command) -> bool {
    let roots = |command: &Command| match command.as_trust()? {
        TrustChange::Product { product, change: ProductChange::Metadata(update) } => {
            Some((product.clone(), update.roots.clone()))
        }
        _ => None,
    };
    first == second || roots(first).is_some() && roots(first) == roots(second)
}

fn awaits_approval(proposal: &Proposal) -> Cause {
    let (id, who) = (proposal.id, if proposal.approvals.is_empty() { "two people" } else { "a second person" });
    let then = if proposal.permit().is_some() { ", then repeat this command" } else { "" };
    let message = format!("change {id} awaits review: ask {who} to run `tidegate change approve {id}`{then}");
    Cause::AwaitsReview { id, message }
}

/// What the command changes, what those objects use, and the policies of the releases among them.
fn dependencies(edit: &Edit) -> BTreeSet<ObjectRef> {
    let mut objects: BTreeSet<ObjectRef> = edit.touched().cloned().collect();
    for object in edit.touched().filter_map(|name| edit.get(name)) {
        objects.extend(object.uses());
        match &object {
            Object::Release(release) => drop(objects.insert(ObjectRef::Policy(release.body.id.clone()))),
            // A policy's trigger publishes its release, with that release's bundle.
            Object::Policy(_) => objects.extend(object.owner()),
            _ => {}
        }
    }
    objects
}

/// Adds the caller's approval, and executes the proposal if that is the last one.
pub(crate) fn approve(edit: &mut Edit, id: u64, execute: fn(&mut Edit, &Command) -> Result<(), Cause>) -> Result<(), Cause> {
    let (mut proposal, caller, owner) = (find(edit, id)?, edit.principal.clone(), edit.trust.owner_of(&edit.principal));
    if proposal.state == ProposalState::Approved {
        return Ok(());
    }
    require_open(edit, &proposal)?;
    if !owner.is_person {
        return Err(Cause::Trust(
            Code::Forbidden,
            format!("token {caller} does not belong to a person, and only people approve changes"),
        ));
    }
    if owner.name == proposal.owner || proposal.approvals.contains_key(&owner.name) {
        return Err(Cause::Trust(
            Code::Forbidden,
            format!("{} has already proposed or approved change {id}, so another person must approve it", owner.name),
        ));
    }
    proposal.approvals.insert(owner.name, caller.clone());
    let is_approved = proposal.approvals.len() >= Proposal::APPROVALS;
    proposal.state = if is_approved { ProposalState::Approved } else { ProposalState::Open };
    edit.trust_mut().proposals.insert(id, Arc::new(proposal.clone()));
    let Some(command) = proposal.command.as_ref().filter(|_| is_approved && proposal.permit().is_none()) else {
        return Ok(());
    };
    edit.trust_mut().close_proposal(id, ProposalState::Approved, String::new());
    edit.principal = proposal.proposer;
    execute(edit, command)?;
    edit.principal = caller;
    match edit.changed().find(|(name, ..)| !proposal.objects.contains(name)) {
        Some((name, ..)) => {
            Err(Cause::Trust(Code::Conflict, format!("change {id} would now also change {name}; reject it and propose it again")))
        }
        None => Ok(()),
    }
}

pub(crate) fn reject(edit: &mut Edit, id: u64) -> Result<(), Cause> {
    let (proposal, note) = (find(edit, id)?, format!("by {}", edit.principal));
    if proposal.state != ProposalState::Rejected {
        require_open(edit, &proposal)?;
        edit.trust_mut().close_proposal(id, ProposalState::Rejected, note);
    }
    Ok(())
}

/// A proposal that the caller could have made.
fn find(edit: &Edit, id: u64) -> Result<Proposal, Cause> {
    let proposal =
        edit.trust.proposals.get(&id).ok_or_else(|| Cause::Trust(Code::NotFound, format!("change {id} does not exist")))?;
    let (has, terms) = (edit.tokens.get(&edit.principal).map(|token| token.role), edit.trust.terms_of(&edit.principal));
    if !proposal.is_within(&terms) {
        return Err(Cause::Trust(Code::Forbidden, terms.out_of_scope(&edit.principal)));
    }
    if !has.is_some_and(|has| has.includes(proposal.role)) {
        return Err(Cause::Forbidden { principal: edit.principal.clone(), has, needs: proposal.role });
    }
    Ok(Proposal::clone(proposal))
}

fn require_open(edit: &Edit, Proposal { id, note, expires_at, state, .. }: &Proposal) -> Result<(), Cause> {
    let message = match state {
        ProposalState::Open if edit.now < *expires_at => return Ok(()),
        ProposalState::Open => format!("change {id} lapsed at {expires_at}; propose it again"),
        ProposalState::Lapsed => format!("change {id} lapsed {note}; propose it again"),
        ProposalState::Rejected => format!("change {id} was rejected {note}"),
        ProposalState::Approved => format!("change {id} is already approved"),
    };
    Err(Cause::Trust(Code::Conflict, message))
}

pub(crate) fn approved_permit(edit: &Edit, permit: &Permit) -> Option<u64> {
    let owner = edit.trust.owner_of(&edit.principal).name;
    let mut approved =
        edit.trust.proposals.values().filter(|other| other.state == ProposalState::Approved && edit.now < other.expires_at);
    approved.find(|other| other.owner == owner && other.permit() == Some(permit)).map(|other| other.id)
}

/// Starts the time in which an approved operation can be retried.
pub(crate) fn use_permit(edit: &mut Edit, permit: &Permit) {
    let until = edit.now.plus(PERMIT_RETRY_TIME);
    if let Some(proposal) = approved_permit(edit, permit).and_then(|id| edit.trust_mut().proposals.get_mut(&id)) {
        Arc::make_mut(proposal).expires_at = proposal.expires_at.min(until);
    }
}

/// Closes the proposals that depend on an object which the edit has changed.
pub(crate) fn lapse_with_objects(edit: &mut Edit) {
    // The controller admits devices all the time. Only another state or stage changes what a proposal means.
    let position = |object: Option<&Object>| match object {
        Some(Object::Release(release)) => Some((release.body.rollout.state, release.body.rollout.stage_index)),
        _ => None,
    };
    lapse(edit, |edit, proposal| {
        let is_progress = |before, after| {
            edit.principal.as_str() == CONTROLLER && position(before).is_some() && position(before) == position(after)
        };
        let matters = |before, after| {
            !is_progress(before, after)
                && !is_followed_by_fix(edit, proposal, before, after)
                && !precedes_added_stages(edit, proposal, before, after)
        };
        let changed = edit.changed().find(|(name, before, after)| proposal.objects.contains(name) && matters(*before, *after));
        // Which fields a merge resets depends on those that `apply` has set.
        let merges = proposal.command.iter().flat_map(Command::parts).any(|part| matches!(part, Command::Merge(_)));
        let claimed =
            || edit.touched().find(|name| merges && proposal.objects.contains(name) && edit.changes_applied_fields(name));
        let name = changed.map(|(name, ..)| name).or_else(claimed)?;
        Some(format!("because {} changed {name}", edit.principal))
    });
}

/// Whether the controller has advanced a rollout to which the proposal only appends stages. Those follow all others either way, and a
/// reviewer may well wait for the result of the earlier ones.
fn precedes_added_stages(edit: &Edit, proposal: &Proposal, before: Option<&Object>, after: Option<&Object>) -> bool {
    let (Some(Object::Release(before)), Some(Object::Release(after))) = (before, after) else { return false };
    let Some(command) = &proposal.command else { return false };
    // The CLI sends its merge in a batch.
    let command = if let [merge @ Command::Merge(_)] = command.parts() { merge } else { command };
    let [Document { spec: Spec::Policy(wanted), .. }] = Vec::from_iter(command.documents())[..] else { return false };
    edit.principal.as_str() == CONTROLLER
        && edit.settings.cluster_version >= EXPOSURE_RULES
        && [before, after].iter().all(|release| release.body.rollout.state == RolloutState::Active)
        && wanted.release == after.body.id
        && wanted.stages.starts_with(&edit.policy_of(&after.body).body.stages)
}

/// Whether a withdrawn release has only got a successor. Its devices still need the rollback, because the fix reaches them in stages.
fn is_followed_by_fix(edit: &Edit, proposal: &Proposal, before: Option<&Object>, after: Option<&Object>) -> bool {
    let (Some(Object::Release(before)), Some(Object::Release(after))) = (before, after) else { return false };
    matches!(proposal.command, Some(Command::Rollback(_)))
        && edit.settings.cluster_version >= EXPOSURE_RULES
        && before.body.rollout.state == RolloutState::RolledBack
        && before.body == Release { next: None, ..after.body.clone() }
}

/// Closes the proposals that a changed token made, approved or is the subject of. A proposal to turn review on confirms all tokens
/// and login rules (`None`), so it always lapses.
pub(crate) fn lapse_with_caller(edit: &mut Edit, token: Option<&Principal>) {
    lapse(edit, |_, proposal| {
        let subject = match proposal.command.as_ref().map(|command| (command, command.as_trust()))? {
            (_, Some(TrustChange::Product { change: ProductChange::Review(true), .. })) => {
                return Some("because a token or login rule changed".to_owned());
            }
            (_, Some(TrustChange::Token(grant))) => Some(&grant.name),
            (Command::Token(change), _) => Some(&change.name),
            _ => None,
        };
        let name = proposal.approvals.values().chain([&proposal.proposer]).chain(subject).find(|name| Some(*name) == token)?;
        Some(format!("because token {name} changed"))
    });
}

fn lapse(edit: &mut Edit, cause: impl Fn(&Edit, &Proposal) -> Option<String>) {
    let lapsed: Vec<_> =
        edit.trust.open_proposals(edit.now).filter_map(|proposal| Some((proposal.id, cause(edit, proposal)?))).collect();
    for (id, note) in lapsed {
        edit.trust_mut().close_proposal(id, ProposalState::Lapsed, note);
    }
}
