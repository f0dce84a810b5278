//! API tokens, login rules and logins.

use std::sync::Arc;

use tidegate_model::{Digest, Login, LoginRule, Principal, Role, TokenChange, TokenGrant, TokenTerms};

use super::{first_error, rule};
use crate::edit::Edit;
use crate::limits::{
    EXPIRED_LOGIN_AGE, EXPIRED_TOKEN_AGE, LOGIN_TOKENS_MAX, LOGIN_TOKENS_PER_OWNER_MAX, TOKENS_MAX, TRUST_ENTRIES_MAX,
    USED_JWTS_MAX,
};
use crate::rejection::{Cause, Code};
use crate::review;
use crate::settings::{self, Token};

/// Creates, replaces or revokes a token. A replaced token keeps its terms, so that an older client cannot widen it.
pub(super) fn change(edit: &mut Edit, TokenChange { name, grant: wanted }: &TokenChange) -> Result<(), Cause> {
    if let Some((hash, role)) = *wanted {
        let terms = TokenTerms::clone(&edit.trust.terms_of(name));
        return grant(edit, &TokenGrant { name: name.clone(), hash: Some(hash), role, terms });
    }
    refuse_reserved(name)?;
    rule(edit.tokens.contains_key(name), "name", name, || "must be the name of a token".to_owned())?;
    revoke(edit, name);
    require_admin(edit, name)
}

pub(super) fn grant(edit: &mut Edit, grant: &TokenGrant) -> Result<(), Cause> {
    let TokenGrant { name, hash, role, terms } = grant;
    refuse_reserved(name)?;
    first_error(grant.validate())?;
    terms.expired_at(edit.now).map_or(Ok(()), |at| rule(false, "expires_at", at, || "must be in the future".to_owned()))?;
    let current = edit.tokens.get(name).map(|token| (token.hash, token.role));
    let hash = hash.or(current.map(|(hash, _)| hash));
    let hash = hash.ok_or_else(|| Cause::Trust(Code::NotFound, format!("token {name} does not exist")))?;
    if current == Some((hash, *role)) && *edit.trust.terms_of(name) == *terms {
        return Ok(());
    }
    sweep(edit);
    put(edit, name, (hash, *role), terms.clone())?;
    review::lapse_with_caller(edit, Some(name));
    require_admin(edit, name)
}

pub(super) fn put_rule(edit: &mut Edit, new: &LoginRule) -> Result<(), Cause> {
    first_error(new.validate())?;
    require_admin(edit, &new.name)?;
    if edit.trust.rules.get(&new.name) != Some(new) {
        delete_rule(edit, &new.name);
        edit.trust_mut().rules.insert(new.name.clone(), new.clone());
        review::lapse_with_caller(edit, None);
    }
    rule(edit.trust.rules.len() <= TRUST_ENTRIES_MAX, "name", &new.name, || {
        format!("would exceed the limit of {TRUST_ENTRIES_MAX} login rules")
    })
}

/// Returns whether there was such a rule.
pub(super) fn delete_rule(edit: &mut Edit, name: &Principal) -> bool {
    tokens_with(edit, |terms| terms.rule.as_ref() == Some(name)).iter().for_each(|token| revoke(edit, token));
    edit.trust_mut().rules.remove(name).is_some()
}

pub(super) fn login(edit: &mut Edit, login: &Login) -> Result<(), Cause> {
    let Login { rule, name, hash, jwt, jwt_expires_at, .. } = login;
    let refuse = |message: String| Err(Cause::Trust(Code::Forbidden, message));
    if edit.trust.rules.get(&rule.name) != Some(rule) || edit.tokens.contains_key(name) {
        return refuse(format!("login rule {} has changed; log in again", rule.name));
    }
    if *jwt_expires_at <= edit.now || edit.trust.used_jwts.contains_key(jwt) {
        return refuse("this JWT has been used; each works once, so request a new one".to_owned());
    }
    sweep(edit);
    let owner = Some(login.owner());
    let own = tokens_with(edit, |terms| terms.rule.is_some() && terms.owner == owner);
    if let Some(oldest) =
        own.iter().min_by_key(|name| edit.trust.terms[*name].expires_at).filter(|_| own.len() >= LOGIN_TOKENS_PER_OWNER_MAX)
    {
        remove(edit, oldest);
    }
    if tokens_with(edit, |terms| terms.rule.is_some()).len() >= LOGIN_TOKENS_MAX || edit.trust.used_jwts.len() >= USED_JWTS_MAX {
        return refuse(format!(
            "the limit of {LOGIN_TOKENS_MAX} logins or {USED_JWTS_MAX} used JWTs is reached; retry when some have expired"
        ));
    }
    edit.trust_mut().used_jwts.insert(*jwt, *jwt_expires_at);
    let expires_at = Some(edit.now.plus(rule.lifetime));
    put(
        edit,
        name,
        (*hash, rule.role),
        TokenTerms { products: rule.products.clone(), owner, expires_at, is_edge: false, rule: Some(rule.name.clone()) },
    )
}

/// The caller's proposals and approvals stay.
pub(super) fn logout(edit: &mut Edit) {
    let name = edit.principal.clone();
    if edit.trust.terms_of(&name).rule.is_some() {
        remove(edit, &name);
    }
}

fn put(edit: &mut Edit, name: &Principal, (hash, role): (Digest, Role), terms: TokenTerms) -> Result<(), Cause> {
    let is_taken = edit.trust.token_name(&hash).is_some_and(|other| other != name);
    rule(!is_taken, "hash", hash, || "must not be the secret of another token".to_owned())?;
    let version = remove(edit, name).map_or(0, |token| token.version).saturating_add(1);
    rule(edit.tokens.len() < TOKENS_MAX, "name", name, || format!("would exceed the limit of {TOKENS_MAX} tokens"))?;
    edit.tokens.insert(name.clone(), Token { hash, role, auth_epoch: edit.auth_epoch, version });
    edit.trust_mut().token_names.insert(hash, name.clone());
    if terms != TokenTerms::default() {
        edit.trust_mut().terms.insert(name.clone(), Arc::new(terms));
    }
    Ok(())
}

/// Starts a new auth epoch, even if there is no such token.
fn remove(edit: &mut Edit, name: &Principal) -> Option<Token> {
    edit.auth_epoch = edit.auth_epoch.saturating_add(1);
    let token = edit.tokens.remove(name)?;
    edit.trust_mut().token_names.remove(&token.hash);
    edit.trust_mut().terms.remove(name);
    Some(token)
}

fn revoke(edit: &mut Edit, name: &Principal) {
    remove(edit, name);
    review::lapse_with_caller(edit, Some(name));
}

/// Removes what has expired.
fn sweep(edit: &mut Edit) {
    let now = edit.now;
    let age = |terms: &TokenTerms| if terms.rule.is_some() { EXPIRED_LOGIN_AGE } else { EXPIRED_TOKEN_AGE };
    for name in tokens_with(edit, |terms| terms.expires_at.is_some_and(|at| at.plus(age(terms)) <= now)) {
        remove(edit, &name);
    }
    for (jwt, _) in edit.trust.used_jwts.clone().iter().filter(|(_, at)| **at <= now) {
        edit.trust_mut().used_jwts.remove(jwt);
    }
}

fn tokens_with(edit: &Edit, matches: impl Fn(&TokenTerms) -> bool) -> Vec<Principal> {
    edit.trust.terms.iter().filter(|(_, terms)| matches(terms)).map(|(name, _)| name.clone()).collect()
}

/// A lasting admin token must remain. It prevents a lockout, an open cluster, and a dependence on the identity provider.
fn require_admin(edit: &Edit, name: &Principal) -> Result<(), Cause> {
    let mut admins =
        edit.tokens.iter().filter(|(_, token)| token.role == Role::Admin).map(|(name, _)| edit.trust.terms_of(name)).peekable();
    let condition = if admins.peek().is_some() { " that has all products and never expires" } else { "" };
    rule(admins.any(|terms| terms.covers(None) && terms.expires_at.is_none()), "role", name, || {
        format!("must leave a token of role admin{condition}")
    })
}

fn refuse_reserved(name: &Principal) -> Result<(), Cause> {
    rule(!settings::is_reserved(name), "name", name, || {
        "must not be controller or anonymous: these names are reserved".to_owned()
    })
}
