//! Changes the guards of a product.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_model::{JoinRole, MetadataUpdate, ProductChange, ProductId, ProductTrust, Repository, Role};

use super::rule;
use crate::edit::Edit;
use crate::limits::{GUARDED_PRODUCTS_MAX, REVOCATIONS_MAX, ROOTS_MAX, TRUST_ENTRIES_MAX};
use crate::rejection::{Cause, Code};
use crate::settings::JOINING;

pub(super) fn execute(edit: &mut Edit, product: &ProductId, change: &ProductChange) -> Result<(), Cause> {
    let before = edit.trust.products.get(product).cloned().unwrap_or_default();
    let mut trust = ProductTrust::clone(&before);
    modify(edit, &mut trust, change)?;
    if trust == *before {
        return Ok(());
    }
    let revocations = trust.revoked_devices.len() + trust.revoked_batches.len() + trust.revoked_issuers.len();
    // Devices cannot use up the room that their batch or issuer needs.
    let reserve = if matches!(change, ProductChange::RevokeDevices(_)) { 0 } else { TRUST_ENTRIES_MAX };
    rule(revocations <= REVOCATIONS_MAX + reserve, "revocations", revocations, || {
        format!(
            "must be at most {REVOCATIONS_MAX}: revoke a batch or an issuer, then free the entries of its devices with `tidegate credential reinstate`"
        )
    })?;
    for (field, count, max) in [
        ("issuers", trust.issuers.len(), TRUST_ENTRIES_MAX),
        ("enrolments", trust.enrolments.len(), TRUST_ENTRIES_MAX),
        ("roots", trust.repository.as_ref().map_or(0, |repository| repository.roots.len()), ROOTS_MAX),
        ("products", edit.trust.products.len() + usize::from(before.revision == 0), GUARDED_PRODUCTS_MAX),
    ] {
        rule(count <= max, field, count, || format!("must be at most {max}"))?;
    }
    if trust.review && !edit.trust.reviews(None) && edit.settings.cluster_version >= JOINING {
        revoke_node_tokens(edit);
    }
    trust.revision = edit.config_version;
    edit.trust_mut().products.insert(product.clone(), Arc::new(trust));
    Ok(())
}

/// With a token from before review, one person could still obtain all private keys.
fn revoke_node_tokens(edit: &mut Edit) {
    let nodes = JoinRole::Node.product();
    if let Some(before) = edit.trust.products.get(&nodes).filter(|trust| !trust.enrolments.is_empty()) {
        let trust = ProductTrust { revision: edit.config_version, enrolments: Vec::new(), ..ProductTrust::clone(before) };
        edit.trust_mut().products.insert(nodes, Arc::new(trust));
    }
}

fn modify(edit: &Edit, trust: &mut ProductTrust, change: &ProductChange) -> Result<(), Cause> {
    match change {
        ProductChange::Review(is_on) => {
            let advice = "needs two admins who are people: set the owners of their tokens with `tidegate cluster token update NAME --person WHO`";
            rule(!is_on || has_two_admins(edit), "review", "on", || advice.to_owned())?;
            trust.review = *is_on;
        }
        ProductChange::Identity(mode) => trust.identity = *mode,
        ProductChange::AddIssuer(key) => {
            rule(!trust.revoked_issuers.contains(key), "issuer", key, || "was revoked: create a new key".to_owned())?;
            trust.issuers.insert(*key);
        }
        ProductChange::RevokeIssuer(key) => {
            let is_known = trust.issuers.remove(key) | !trust.revoked_issuers.insert(*key);
            rule(is_known, "issuer", key, || "must be an issuer of the product".to_owned())?;
        }
        ProductChange::RevokeBatch(batch) => {
            trust.revoked_batches.insert(batch.clone());
            trust.enrolments.retain(|other| other.batch != *batch);
        }
        ProductChange::RevokeDevices(keys) => trust.revoked_devices.extend(keys.iter().map(|key| (key.to_string(), edit.now))),
        ProductChange::ReinstateDevices(keys) => trust.revoked_devices.retain(|key, _| !keys.contains(key.as_str())),
        ProductChange::OpenEnrolment { enrolment, issuers } => {
            let batch = &enrolment.batch;
            rule(!trust.revoked_batches.contains(batch), "batch", batch, || "was revoked: choose another name".to_owned())?;
            rule(enrolment.expires_at > edit.now, "expires_at", enrolment.expires_at, || "must be in the future".to_owned())?;
            rule(enrolment.count > 0, "count", 0, || "must be at least 1".to_owned())?;
            trust.enrolments.retain(|other| other.batch != *batch && other.expires_at > edit.now);
            trust.enrolments.push(enrolment.clone());
            trust.issuers.extend(issuers.difference(&trust.revoked_issuers));
        }
        ProductChange::CloseEnrolment(batch) => trust.enrolments.retain(|other| other.batch != *batch),
        ProductChange::Metadata(update) => {
            let conflict = || Cause::Trust(Code::Conflict, "the TUF repository has changed; repeat the command".to_owned());
            trust.repository = Some(updated(trust.repository.take(), update.clone()).ok_or_else(conflict)?);
        }
        ProductChange::StopSigning => trust.repository = None,
    }
    Ok(())
}

fn updated(
    stored: Option<Repository>,
    MetadataUpdate { expected_version, roots, targets, online }: MetadataUpdate,
) -> Option<Repository> {
    match stored {
        None if expected_version == 0 => Some(Repository { roots, targets: targets?, online }),
        Some(stored) if expected_version == stored.online.version => {
            Some(Repository { roots: [stored.roots, roots].concat(), targets: targets.unwrap_or(stored.targets), online })
        }
        None | Some(_) => None,
    }
}

/// Whether a proposal to turn review on could be approved.
fn has_two_admins(edit: &Edit) -> bool {
    let is_valid = |name| edit.settings.cluster_version < JOINING || edit.trust.terms_of(name).expired_at(edit.now).is_none();
    let admins = edit.tokens.iter().filter(|(name, token)| token.role == Role::Admin && is_valid(name));
    let admins = admins.map(|(name, _)| edit.trust.owner_of(name));
    let people: BTreeSet<_> = admins.filter(|owner| owner.is_person).map(|owner| owner.name).collect();
    people.len() >= 2 || edit.trust.rules.values().any(|rule| rule.is_person && rule.role == Role::Admin)
}
