//! Guards that are off, or that could lock their owners out.

use std::collections::BTreeMap;

use tidegate_model::{
    IdentityMode, LoginRule, Product, ProductId, ProductTrust, PublicKey, Repository, Timestamp, TrustTable, abridged,
};
use tidegate_proto::admin::v1::{GetTrustResponse, TokenInfo};
use tidegate_proto::types::v1::Role;

use super::Finding;

const NAMES_MAX: usize = 5;

/// `table` holds the products of `response`. `tokens` is empty if the caller may not list them.
pub fn of_trust(
    response: &GetTrustResponse,
    table: &TrustTable,
    (products, tokens): (&[Product], &[TokenInfo]),
    now: Timestamp,
) -> Vec<Finding> {
    let mut findings = Vec::from_iter(of_access(products, table));
    let mut warn = |about, found, advice, names: Vec<&str>| findings.extend(naming(&names, about, found, advice));
    let with =
        |is_it: fn(&ProductTrust) -> bool| table.iter().filter(|(_, trust)| is_it(trust)).map(|(id, _)| id.as_str()).collect();
    warn(
        "signing",
        "off, so agents install whatever a node offers",
        "tidegate trust init --product P --keys DIR",
        with(|trust| trust.repository.is_none()),
    );
    let unproven = products.iter().filter(|it| it.access.is_some() && IdentityMode::in_force(it, table) < IdentityMode::Reports);
    warn(
        "device identity",
        "not required, so invented devices can pass or fail a gate",
        "once devices have credentials: tidegate trust set --product P --device-identity reports",
        unproven.map(|product| product.id.as_str()).collect(),
    );
    warn(
        "review",
        "off, so one token can ship a release",
        "tidegate trust set --product P --review on",
        with(|trust| !trust.review),
    );
    warn(
        "review",
        "gates pass only by `rollout advance`, because devices are unproven",
        "tidegate trust set --product P --device-identity reports",
        with(|trust| trust.review && trust.identity < IdentityMode::Reports),
    );
    let is_node = |key: &PublicKey| response.node_keys.values().any(|own| own[..] == key.0);
    let stuck = table
        .iter()
        .filter(|(_, trust)| trust.enrolments.iter().any(|token| token.expires_at > now) && !trust.issuers.iter().any(is_node));
    warn(
        "enrolment",
        "no node is an issuer",
        "tidegate credential add-issuer --nodes --product P",
        stuck.map(|(id, _)| id.as_str()).collect(),
    );
    findings.extend(of_tokens(tokens).into_iter().chain(of_reviewers(response, tokens, now)));
    if !response.requires_edge_role && !table.is_empty() {
        let advice = "give edges tokens of role edge, then: tidegate trust set --require-edge-role on";
        findings.push(Finding::warning("edge role", "not required, so a read token can forward device reports", advice));
    }
    for (product, trust) in table {
        findings.extend(trust.repository.iter().flat_map(|repository| of_repository(product, repository, response)));
    }
    if findings.is_empty() && !table.is_empty() {
        findings.push(Finding::ok("trust", "signing, device identity and review are on for all products"));
    }
    findings
}

/// A problem if products are open only because they predate the choice. Requiring device identity is a choice too.
fn of_access(products: &[Product], table: &TrustTable) -> Option<Finding> {
    let open = products.iter().filter(|it| it.access.is_none() && IdentityMode::in_force(it, table) < IdentityMode::Reports);
    let names = Vec::from_iter(open.map(|product| product.id.as_str()));
    let found = format!("not chosen, so anybody can download the builds of: {}", abridged(names.iter(), NAMES_MAX));
    let advice = "set `public: true` in the product's manifest, or `public: false` once its devices have credentials";
    (!names.is_empty()).then(|| Finding::problem("access", found, advice))
}

/// What [`of_review_quorum`] finds, if review is on.
pub fn of_reviewers(response: &GetTrustResponse, tokens: &[TokenInfo], now: Timestamp) -> Option<Finding> {
    let is_on = response.products.iter().flat_map(|row| &row.trust).any(|trust| trust.review);
    of_review_quorum(response, tokens, now).filter(|_| is_on)
}

/// A problem if no two people could approve a new token, and a warning if one expiry would lead to that.
pub fn of_review_quorum(response: &GetTrustResponse, tokens: &[TokenInfo], now: Timestamp) -> Option<Finding> {
    let admins = tokens.iter().filter(|token| token.role() == Role::Admin).filter_map(|token| token.terms.as_ref());
    let usable = admins.filter(|terms| terms.products.is_empty() && terms.expires_at_ms.is_none_or(|at| at > now.as_millis()));
    let mut people = BTreeMap::new();
    for (owner, terms) in usable.filter_map(|terms| Some((terms.owner.as_ref().filter(|owner| owner.is_person)?, terms))) {
        let until_ms = people.entry(&owner.name).or_insert(0);
        *until_ms = terms.expires_at_ms.unwrap_or(i64::MAX).max(*until_ms);
    }
    let mut rules = response.rules.iter().filter_map(|rule| LoginRule::try_from(rule.clone()).ok());
    if tokens.is_empty() || rules.any(|rule| rule.is_person && Role::from(rule.role) == Role::Admin && rule.products.is_empty()) {
        return None;
    }
    if people.len() < 2 {
        let found = "fewer than two admins are people, so nobody can approve a new token or turn review off";
        return Some(Finding::problem("review", found, "as root on a majority of the nodes: tidegate cluster grant-admin NAME"));
    }
    let (name, until_ms) = people.iter().min_by_key(|(_, until_ms)| **until_ms)?;
    (people.len() == 2 && *until_ms != i64::MAX).then(|| {
        let at = Timestamp::from_secs(until_ms.div_euclid(1_000));
        let found = format!("only two admins are people, so review blocks all changes when the token of {name} expires at {at}");
        Finding::warning("review", found, "add a third admin: tidegate cluster token create NAME --role admin --person NAME")
    })
}

/// A warning about these products or tokens, if there are any.
fn naming(names: &[&str], about: &str, found: &str, advice: &str) -> Option<Finding> {
    (!names.is_empty()).then(|| Finding::warning(about, format!("{found}: {}", abridged(names.iter(), NAMES_MAX)), advice))
}

fn of_tokens(tokens: &[TokenInfo]) -> Option<Finding> {
    // An edge that joined has no way to renew its token.
    let is_lasting =
        |token: &&TokenInfo| token.terms.as_ref().is_none_or(|terms| terms.expires_at_ms.is_none() && !terms.is_edge);
    let lasting = Vec::from_iter(tokens.iter().filter(is_lasting).map(|token| token.name.as_str()));
    let advice = "tidegate cluster token update NAME --expires 90d";
    naming(&lasting, "token expiry", "no expiry, which only one admin token needs", advice).filter(|_| lasting.len() > 1)
}

fn of_repository(product: &ProductId, repository: &Repository, response: &GetTrustResponse) -> Option<Finding> {
    let mut keys = response.node_keys.values().filter_map(PublicKey::from_bytes);
    keys.any(|key| repository.roots.last().is_none_or(|root| !root.contains(&key.to_string()))).then(|| {
        let found = format!("the root of {product} lacks the nodes' current key, so its timestamps depend on an earlier one");
        Finding::warning("signing", found, format!("tidegate trust rotate --product {product} --keys DIR"))
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::Access;

    use super::*;
    use crate::diagnosis::Severity;

    #[test]
    fn an_open_product_is_a_problem_until_somebody_chooses() {
        let id = ProductId::new("os").unwrap();
        for (access, identity, is_problem) in [
            (None, IdentityMode::Off, true),
            (None, IdentityMode::Observe, true),
            (None, IdentityMode::Reports, false),
            (None, IdentityMode::All, false),
            (Some(Access::Private), IdentityMode::Off, false),
            (Some(Access::Public), IdentityMode::Off, false),
            (Some(Access::PublicByDefault), IdentityMode::Off, false),
        ] {
            let table = TrustTable::unit(id.clone(), ProductTrust { identity, ..ProductTrust::default() }.into());
            let products = [Product { access, ..Product::new(id.clone()) }];
            let findings = of_trust(&GetTrustResponse::default(), &table, (&products, &[]), Timestamp::from_secs(0));
            assert_eq!(findings.iter().any(|it| it.severity == Severity::Problem), is_problem, "{access:?} {identity:?}");
        }
    }
}
