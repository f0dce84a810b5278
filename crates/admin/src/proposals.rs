//! Shows proposals to their reviewers, and puts operations that are not commands under review.

use std::collections::BTreeSet;

use tidegate_eligibility::Reason;
use tidegate_machine::State;
use tidegate_model::{
    Catalog, Command, Exposure, JoinRole, Object, ObjectRef, Permit, ProductChange, ProductId, Proposal, ProposalState,
    ReleaseId, Role, Timestamp, TokenGrant, TokenTerms, TrustChange, Verb,
};
use tidegate_planning::comparison::FleetComparison;
use tidegate_planning::plural;
use tidegate_planning::publication::Publications;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{DryRun, Replica, RequestError, Result};
use tidegate_tuf::Root;

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::preview::Confirmation;
use crate::scans::Demand;
use crate::warnings;

impl Admin {
    /// The open and recent proposals within the caller's scope.
    pub async fn list_proposals(&self, caller: &Caller, _: admin::ListProposalsRequest) -> Result<admin::ListProposalsResponse> {
        self.authorize(caller, Action::ReadCatalog)?.replica.read_linearizable().await?;
        Ok(admin::ListProposalsResponse { proposals: self.known_proposals(caller)? })
    }

    /// Likewise from this node's state. It needs no quorum.
    pub fn known_proposals(&self, caller: &Caller) -> Result<Vec<types::Proposal>> {
        let replica = &self.authorize(caller, Action::ReadCatalog)?.replica;
        let published = replica.published()?;
        let own = published.state.trust().proposals.values().filter(|proposal| proposal.is_within(&caller.terms));
        Ok(own.map(|proposal| summary(proposal, replica.now())).collect())
    }

    /// A proposal, with what it would change now and whom that reaches.
    pub async fn get_proposal(&self, caller: &Caller, request: admin::GetProposalRequest) -> Result<admin::GetProposalResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let replica = &node.replica;
        let (published, now) = (replica.read_linearizable().await?, replica.now());
        let proposal = published.state.trust().proposals.get(&request.id).filter(|proposal| proposal.is_within(&caller.terms));
        let proposal = proposal.ok_or_else(|| RequestError::NotFound(format!("change {}", request.id), None))?;
        let mut response =
            admin::GetProposalResponse { proposal: Some(summary(proposal, now)), is_counted: true, ..Default::default() };
        let Some(command) = proposal.command.as_ref().filter(|_| proposal.state_at(now) == ProposalState::Open) else {
            return Ok(response);
        };
        response.effects = command.parts().iter().flat_map(|part| caveats(&published.state, part, caller.role)).collect();
        response.effects.extend(recorded_reason(replica, proposal).await);
        response.effects.extend(crate::pruning::preview_rule(replica, &node.events, command).await);
        let is_unneeded = crate::pruning::require_unneeded(replica, &node.events, command).await;
        match is_unneeded.and_then(|()| replica.preview_proposal(&published, proposal.proposer.clone(), command.clone())) {
            Ok(run) if run.changes.is_empty() => {}
            Ok(mut run) => {
                warnings::add(
                    node,
                    &mut run.outcome,
                    &Publications::of(command, published.state.catalog()),
                    &run.after,
                    &published.state,
                );
                response.objects = objects(&run);
                response.effects.extend(run.outcome.warnings.iter().map(|warning| warning.message.clone()));
                let counted = self.impact(caller, command, &run, Demand::Refresh).await;
                if draws_a_share(&run) {
                    let caveat =
                        "the numbers for a percentage stage are an estimate, because its devices are drawn at the approval";
                    response.effects.push(caveat.to_owned());
                }
                response.is_counted = counted.as_ref().map_or(true, |counted| counted.percent.is_none());
                response.effects.extend(
                    counted
                        .map_or_else(|error| vec![format!("cannot count the devices: {error}")], |counted| reach(&counted.value)),
                );
            }
            Err(error) => response.effects.push(format!("it cannot be approved now: {error}")),
        }
        Ok(response)
    }

    /// Fails with REVIEW_REQUIRED if the product, or the cluster, is under review and no second person has approved `action`.
    pub(crate) async fn require_permit(
        &self,
        caller: &Caller,
        role: Role,
        product: Option<&ProductId>,
        action: String,
    ) -> Result<()> {
        if !self.authorize(caller, Action::WriteCatalog)?.replica.snapshots.peek().state.trust().reviews(product) {
            return Ok(());
        }
        self.execute_trust(caller, "", TrustChange::Permit(Permit { action, product: product.cloned(), role })).await.map(drop)
    }

    /// Fails unless the caller may report in the name of a product's devices. Under review, that would let one person pass a gate.
    pub(crate) fn require_reporter(&self, caller: &Caller, product: &str) -> Result<()> {
        let replica = &self.authorize_for(caller, Action::WriteFleet, Some(product))?.replica;
        if replica.snapshots.peek().state.trust().products.get(product).is_some_and(|trust| trust.review) {
            return Err(RequestError::Denied(format!(
                "product {product} is under review, so only its devices may report, on the device port"
            )));
        }
        Ok(())
    }
}

/// The proposer's reason, if the command has no field for it.
async fn recorded_reason(replica: &Replica, proposal: &Proposal) -> Option<String> {
    let (journal, id, distance) = (replica.journal.clone(), proposal.id, Confirmation::REASON_DISTANCE);
    journal.wait_for(replica.published().ok()?.state.applied_index(), replica.config.read_timeout).await.ok()?;
    let read = move || journal.audit(Some(id + u64::from(distance)), distance as usize);
    let rows = replica.blocking("audit read", read).await.ok()?.ok()?;
    let own = rows.iter().find(|row| row.index == id)?;
    let mut same = rows.iter().filter(|row| (&row.request_id, &row.principal) == (&own.request_id, &own.principal));
    same.find(|row| row.action.starts_with(Confirmation::REASON_PREFIX)).map(|row| row.action.clone())
}

fn summary(proposal: &Proposal, now: Timestamp) -> types::Proposal {
    let Proposal { id, action, proposer, owner, role, products, approvals, expires_at, note, .. } = proposal;
    types::Proposal {
        id: *id,
        command: proposal.command.as_ref().filter(|_| proposal.permit().is_some()).map(Into::into),
        action: action.clone(),
        proposer: proposer.to_string(),
        owner: owner.clone(),
        role: role.as_str().to_owned(),
        products: products.iter().map(ToString::to_string).collect(),
        approvals: approvals.iter().map(|(owner, token)| (owner.clone(), token.to_string())).collect(),
        expires_at_ms: expires_at.as_millis(),
        state: proposal.state_at(now).as_str().to_owned(),
        note: note.clone(),
        objects: proposal
            .objects
            .iter()
            .filter(|name| matches!(name, tidegate_model::ObjectRef::Release(_)))
            .map(Into::into)
            .collect(),
    }
}

/// The changed objects. One person may have written a draft with its bundle and policy, so those appear in full when they take effect.
fn objects(run: &DryRun) -> Vec<admin::ObjectDiff> {
    let (before, changed) = (run.before.catalog(), BTreeSet::from_iter(run.changes.iter().map(|change| change.reference())));
    let mut unreviewed = BTreeSet::new();
    for name in &changed {
        match (name, run.after.get(name)) {
            (ObjectRef::Release(id) | ObjectRef::Policy(id), _)
                if before.releases().get(id).is_none_or(|release| !release.body.linked) =>
            {
                let bundle = run.after.releases().get(id).map(|release| ObjectRef::Bundle(release.body.bundle.clone()));
                unreviewed.extend(bundle.into_iter().chain([ObjectRef::Release(id.clone()), ObjectRef::Policy(id.clone())]));
            }
            (_, Some(Object::Override(stored))) => unreviewed.extend([ObjectRef::Bundle(stored.body.bundle.clone())]),
            _ => {} // Nothing else makes a bundle available.
        }
    }
    let diff = |name: &ObjectRef| admin::ObjectDiff {
        before: before.get(name).filter(|_| !unreviewed.contains(name) || run.after.get(name).is_none()).as_ref().map(Into::into),
        after: run.after.get(name).as_ref().map(Into::into),
    };
    changed.union(&unreviewed).map(diff).filter(|diff| diff.before.is_some() || diff.after.is_some()).collect()
}

fn draws_a_share(run: &DryRun) -> bool {
    let is_published = |catalog: &Catalog, id: &ReleaseId| catalog.releases().get(id).is_some_and(|release| release.body.linked);
    let is_new = |id: &ReleaseId| is_published(&run.after, id) && !is_published(run.before.catalog(), id);
    let has_share = |id: &ReleaseId| {
        let first = run.after.policies().get(id).and_then(|policy| policy.body.stages.first());
        first.is_some_and(|stage| matches!(stage.exposure, Exposure::Percent { .. } | Exposure::Ramp(_)))
    };
    run.changes.iter().any(|change| matches!(&change.reference(), ObjectRef::Release(id) if is_new(id) && has_share(id)))
}

fn reach(counts: &FleetComparison) -> Vec<String> {
    let later =
        if counts.later > 0 { format!("; {} more may follow as the rollout advances", counts.later) } else { String::new() };
    let total =
        format!("the offer changes at once for {} of {}{later}", counts.changed(), plural(counts.devices, "known device"));
    let moves = counts.moves.iter().filter(|((before, after), _)| before != after).map(|((before, after), devices)| {
        let [before, after] = [before, after].map(|(offer, code)| {
            let why = Reason::parse(code).map_or(*code, Reason::meaning);
            format!("{} ({why})", offer.as_deref().unwrap_or("no update"))
        });
        format!("{}: from {before} to {after}", plural(*devices, "device"))
    });
    [total].into_iter().chain(moves).collect()
}

/// What no diff of objects shows.
fn caveats(state: &State, command: &Command, role: Role) -> Vec<String> {
    let grant = |name, role| TokenGrant {
        name: Clone::clone(name),
        hash: None,
        role,
        terms: TokenTerms::clone(&state.trust().terms_of(name)),
    };
    let secret = |grant: &TokenGrant, hash| {
        vec![format!(
            "whoever has the secret with SHA-256 {hash} will act as {grant}. If that is a person, confirm this hash with them"
        )]
    };
    match (command, command.as_trust()) {
        (Command::Transition(transition), _) => {
            let revert_to = if let Verb::Withdraw { revert_to, .. } = &transition.verb { revert_to.as_ref() } else { None };
            let revert = revert_to.map(|to| format!("it reverts the devices of {} to {to}", transition.release));
            revert.into_iter().chain(transition.reason.as_ref().map(|reason| format!("reason: {reason}"))).collect()
        }
        (Command::Rollback(rollback), _) => Vec::from_iter(rollback.reason.as_ref().map(|reason| format!("reason: {reason}"))),
        (Command::Retention(change), _) => Vec::from_iter(state.trust().retention.get(&change.product).map(|old| {
            format!("it replaces the rule that keeps the {} newest releases and those of the last {}", old.keep, old.min_age)
        })),
        _ if role != Role::Admin => Vec::new(),
        (Command::Token(change), _) => {
            change.grant.map(|(hash, role)| secret(&grant(&change.name, role), hash)).unwrap_or_default()
        }
        (_, Some(TrustChange::Token(new @ TokenGrant { hash: Some(hash), .. }))) => secret(new, *hash),
        (_, Some(TrustChange::Token(TokenGrant { name, .. }))) => {
            Vec::from_iter(state.tokens().get(name).map(|token| format!("it keeps the secret of {}", grant(name, token.role))))
        }
        (_, Some(TrustChange::PutRule(rule))) => {
            Vec::from_iter(state.trust().rules.get(&rule.name).map(|old| format!("it ends the current logins of rule {old}")))
        }
        (_, Some(TrustChange::Product { change: ProductChange::ReinstateDevices(keys), .. })) => {
            keys.iter().map(|key| format!("device {key}")).collect()
        }
        (_, Some(TrustChange::Product { change: ProductChange::Metadata(update), .. })) => {
            let keys = |root: &Root, role: &'static str| {
                let tidegate_tuf::Role { keys, threshold } = root.role(role);
                keys.into_iter().map(move |key| format!("confirm {role} key {} with its holder ({threshold} must sign)", key.id))
            };
            Root::verify(&update.roots).iter().flat_map(|root| keys(root, "root").chain(keys(root, "targets"))).collect()
        }
        (_, Some(TrustChange::Product { change: ProductChange::Review(true), .. })) => {
            let tokens =
                state.tokens().iter().map(|(name, token)| grant(name, token.role)).filter(|grant| grant.terms.rule.is_none());
            let rules = state.trust().rules.values().map(|rule| format!("login rule {rule}"));
            let request = "confirm that no person appears under two names, and that each holds only their own tokens:".to_owned();
            [request].into_iter().chain(tokens.map(|grant| format!("token {grant}"))).chain(rules).collect()
        }
        (_, Some(TrustChange::Product { product, change: ProductChange::OpenEnrolment { .. } }))
            if let Some(role) = JoinRole::of_product(product.as_str()) =>
        {
            let power = match role {
                JoinRole::Node => "gets the cluster's private keys, and can then bypass review",
                JoinRole::Edge => "can follow all products, and forward the reports of devices",
                JoinRole::Agent => "can invent devices, whose reports pass gates",
            };
            vec![format!("the holder of this {} join token {power}", role.as_str())]
        }
        (_, Some(TrustChange::Product { change: ProductChange::AddIssuer(_) | ProductChange::OpenEnrolment { .. }, .. })) => {
            vec!["the holder of this key or token can invent devices, whose reports pass gates".to_owned()]
        }
        _ => Vec::new(),
    }
}
