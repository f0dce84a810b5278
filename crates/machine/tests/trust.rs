//! Scope, expiry and logins.

use proptest::prelude::*;
use tidegate_machine::Code;
use tidegate_model::{Command, Digest, Login, LoginRule, ProductId, Role, Span, Timestamp, TokenChange, TokenTerms, TrustChange};

use crate::team::{Team, grant};
use crate::world::{PUBLISH, START, moves, os, principal, transition};

pub fn rule() -> LoginRule {
    let (issuer, audience, claims) =
        ("https://login.example".to_owned(), "tidegate".to_owned(), [("sub".to_owned(), "carol".to_owned())].into());
    LoginRule {
        name: principal("staff"),
        issuer,
        audience,
        claims,
        role: Role::Operate,
        products: [os()].into(),
        is_person: true,
        lifetime: Span::from_secs(60),
    }
}

fn limited(product: &str) -> TokenTerms {
    TokenTerms { products: [ProductId::new(product).unwrap()].into(), ..TokenTerms::default() }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_admin_of_another_product_changes_nothing(history in moves(30), attempts in moves(60)) {
        let mut team = Team::after(history);
        team.send("alice", grant("tv", Role::Admin, limited("tv"))).unwrap();
        let before = team.state.clone();
        for attempt in attempts {
            team.send("tv", attempt.command).ok();
        }
        prop_assert_eq!((team.state.catalog(), team.state.tokens(), team.state.settings()), (before.catalog(), before.tokens(), before.settings()));
    }
}

#[test]
fn a_token_keeps_its_terms_when_an_old_client_replaces_it_and_ends_by_log_time() {
    let mut team = Team::after(Vec::new());
    team.send(
        "alice",
        grant("ci", Role::Operate, TokenTerms { expires_at: Some(Timestamp::from_secs(START + 60)), ..limited("os") }),
    )
    .unwrap();
    team.send("alice", Command::Token(TokenChange { name: principal("ci"), grant: Some((Digest([1; 32]), Role::Operate)) }))
        .unwrap();
    assert_eq!(team.send("ci", transition(2, PUBLISH)), Ok(()));
    team.secs += 60;
    assert_eq!(team.send("ci", transition(3, PUBLISH)), Err(Code::Forbidden));
}

#[test]
fn one_admin_token_stays_without_limits() {
    let mut team = Team::after(Vec::new());
    assert_eq!(
        ["bob", "alice-2", "alice"].map(|name| team.send("alice", grant(name, Role::Admin, limited("os")))),
        [Ok(()), Ok(()), Err(Code::InvalidObject)]
    );
}

#[test]
fn only_a_node_logs_in_once_per_jwt_and_while_the_rule_stands() {
    let mut team = Team::after(Vec::new());
    let login = |name: &str, jwt| {
        let (hash, jwt_expires_at) = (Digest::of("secret", name.as_bytes()), Timestamp::from_secs(START + 600));
        TrustChange::Login(Login {
            rule: rule(),
            name: principal(name),
            hash,
            subject: "carol".to_owned(),
            jwt: Digest([jwt; 32]),
            jwt_expires_at,
        })
    };
    let by_email = LoginRule { claims: [("email".to_owned(), "carol@example.com".to_owned())].into(), ..rule() };
    assert_eq!([by_email, rule()].map(|rule| team.send("alice", TrustChange::PutRule(rule))), [Err(Code::InvalidObject), Ok(())]);
    assert_eq!(team.send("alice", login("one", 1)), Err(Code::Forbidden));
    assert_eq!(["one", "two"].map(|name| team.send("controller", login(name, 1))), [Ok(()), Err(Code::Forbidden)]);
    team.send("one", transition(2, PUBLISH)).unwrap();
    team.send("alice", TrustChange::DeleteRule(rule().name)).unwrap();
    assert_eq!([team.send("one", transition(3, PUBLISH)), team.send("controller", login("two", 2))], [Err(Code::Forbidden); 2]);
}
