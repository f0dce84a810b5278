//! Guards that are off, and keys and tokens that are about to expire.

use std::collections::BTreeSet;

use tidegate_model::{
    IdentityMode, LoginRule, Product, ProductId, ProductTrust, Protocol, PublicKey, Repository, Span, Timestamp, TrustTable,
};
use tidegate_proto::admin::v1::{GetTrustResponse, TokenInfo};
use tidegate_proto::types::v1::Role;

use super::Finding;

const NAMES_MAX: usize = 5;
const KEY_NOTICE: Span = Span::from_days(30);
const TOKEN_NOTICE: Span = Span::from_days(7);
/// A timestamp lasts 7 days, and is renewed after one.
const TIMESTAMP_NOTICE: Span = Span::from_days(5);

/// `table` holds the products of `response`. `tokens` is empty if the caller may not list them.
pub fn of_trust(
    response: &GetTrustResponse,
    table: &TrustTable,
    (products, tokens): (&[Product], &[TokenInfo]),
    now: Timestamp,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut warn = |about, found, advice, names: Vec<&str>| findings.extend(naming(&names, about, found, advice));
    let with =
        |is_it: fn(&ProductTrust) -> bool| table.iter().filter(|(_, trust)| is_it(trust)).map(|(id, _)| id.as_str()).collect();
    warn(
        "signing",
        "off, so agents install whatever a node offers",
        "tidegate trust init --help",
        with(|trust| trust.repository.is_none()),
    );
    warn(
        "device identity",
        "not required, so invented devices can pass or fail a gate",
        "tidegate credential --help",
        with(|trust| trust.identity < IdentityMode::Reports),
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
        "require device identity",
        with(|trust| trust.review && trust.identity < IdentityMode::Reports),
    );
    let anonymous = products.iter().filter(|product| {
        product.protocols.contains(&Protocol::Cincinnati)
            && table.get(&product.id).is_some_and(|trust| trust.identity > IdentityMode::Off)
    });
    warn(
        "device identity",
        "Zincati sends no credential, and FleetLock stays anonymous",
        "restrict the device port by network",
        anonymous.map(|product| product.id.as_str()).collect(),
    );
    let is_node = |key: &PublicKey| response.node_keys.values().any(|own| own[..] == key.0);
    let stuck = table
        .iter()
        .filter(|(_, trust)| trust.enrolments.iter().any(|token| token.expires_at > now) && !trust.issuers.iter().any(is_node));
    warn(
        "enrolment",
        "no node is an issuer",
        "create a new token with `tidegate credential enrol`",
        stuck.map(|(id, _)| id.as_str()).collect(),
    );
    findings.extend(of_tokens(tokens, now).chain(of_reviewers(response, tokens, now)));
    if !response.requires_edge_role && !table.is_empty() {
        let advice = "give edges tokens of role edge, then: tidegate trust set --require-edge-role on";
        findings.push(Finding::warning("edge role", "not required, so a read token can forward device reports", advice));
    }
    for (product, trust) in table {
        findings.extend(trust.repository.iter().flat_map(|repository| of_repository(product, repository, response, now)));
    }
    if findings.is_empty() && !table.is_empty() {
        findings.push(Finding::ok("trust", "signing, device identity and review are on for all products"));
    }
    findings
}

/// A problem if review is on, and no two people could approve a new token.
pub fn of_reviewers(response: &GetTrustResponse, tokens: &[TokenInfo], now: Timestamp) -> Option<Finding> {
    let admins = tokens.iter().filter(|token| token.role() == Role::Admin).filter_map(|token| token.terms.as_ref());
    let usable = admins.filter(|terms| terms.products.is_empty() && terms.expires_at_ms.is_none_or(|at| at > now.as_millis()));
    let people = BTreeSet::from_iter(
        usable.filter_map(|terms| terms.owner.as_ref()).filter(|owner| owner.is_person).map(|owner| &owner.name),
    );
    let mut rules = response.rules.iter().filter_map(|rule| LoginRule::try_from(rule.clone()).ok());
    let can_log_in = rules.any(|rule| rule.is_person && Role::from(rule.role) == Role::Admin && rule.products.is_empty());
    let is_on = response.products.iter().flat_map(|row| &row.trust).any(|trust| trust.review);
    (is_on && !tokens.is_empty() && people.len() < 2 && !can_log_in).then(|| {
        Finding::problem(
            "review",
            "fewer than two admins are people, so nobody can approve a new token or turn review off",
            "stop the nodes, and run `tidegate cluster recover --new-admin-token FILE`",
        )
    })
}

/// A warning about these products or tokens, if there are any.
fn naming(names: &[&str], about: &str, found: &str, advice: &str) -> Option<Finding> {
    let more = if names.len() > NAMES_MAX { format!(" and {} more", names.len() - NAMES_MAX) } else { String::new() };
    (!names.is_empty())
        .then(|| Finding::warning(about, format!("{found}: {}{more}", names[..names.len().min(NAMES_MAX)].join(", ")), advice))
}

fn of_tokens(tokens: &[TokenInfo], now: Timestamp) -> impl Iterator<Item = Finding> {
    let with = |is_it: &dyn Fn(Option<i64>) -> bool| -> Vec<&str> {
        let terms = tokens.iter().map(|token| (token.name.as_str(), token.terms.clone().unwrap_or_default()));
        terms.filter(|(_, terms)| terms.rule.is_none() && is_it(terms.expires_at_ms)).map(|(name, _)| name).collect()
    };
    let (lasting, ending) = (with(&|at| at.is_none()), with(&|at| at.is_some_and(|at| at < now.plus(TOKEN_NOTICE).as_millis())));
    let warn = |names, found| naming(names, "token expiry", found, "tidegate cluster token update NAME --expires 90d");
    let lasting = warn(&lasting, "no expiry, which only one admin token needs").filter(|_| lasting.len() > 1);
    lasting.into_iter().chain(warn(&ending, "expired, or expiring within 7 days"))
}

fn of_repository(product: &ProductId, repository: &Repository, response: &GetTrustResponse, now: Timestamp) -> Vec<Finding> {
    let finding = |is_problem, found: String, verb: &str| {
        let advice = format!("tidegate trust {verb} --product {product} --keys DIR");
        if is_problem { Finding::problem("signing", found, advice) } else { Finding::warning("signing", found, advice) }
    };
    let ending = repository
        .expiries()
        .into_iter()
        .filter(|(role, at)| *at < now.plus(if *role == "timestamp" { TIMESTAMP_NOTICE } else { KEY_NOTICE }));
    let mut findings: Vec<_> = ending
        .map(|(role, at)| {
            finding(
                at <= now,
                format!("{role}.json of {product} is valid until {at}; after that, agents install nothing"),
                if role == "targets" { "renew" } else { "rotate" },
            )
        })
        .collect();
    let keys = response.node_keys.iter().filter_map(|(node, key)| Some((node, PublicKey(key[..].try_into().ok()?).to_string())));
    let unlisted: Vec<_> = keys
        .filter(|(_, key)| repository.roots.last().is_none_or(|root| !root.contains(key)))
        .map(|(node, _)| node.to_string())
        .collect();
    if !unlisted.is_empty() {
        findings.push(finding(
            unlisted.len() == response.node_keys.len(),
            format!("the root of {product} lacks the key of node {}", unlisted.join(", ")),
            "rotate",
        ));
    }
    findings
}
