//! `login-rule`.

use std::collections::BTreeMap;

use tidegate_client::Client;
use tidegate_manifest::print::Value;
use tidegate_model::{LoginRule, Span, TrustChange};

use super::change::commit;
use super::token::{parse_role, principal};
use crate::cli::{Output, callers};
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, print_documents, text};
use crate::{flags, time};

const PERSON_LIFETIME: Span = Span::from_secs(8 * 3_600);
const MACHINE_LIFETIME: Span = Span::from_secs(15 * 60);

/// Runs a login rule command.
pub async fn login_rule(client: &Client, output: Output, command: &callers::LoginRule) -> Outcome {
    match command {
        callers::LoginRule::Set(flags) => commit(client, &TrustChange::PutRule(rule(flags)?)).await,
        callers::LoginRule::Delete { name } => commit(client, &TrustChange::DeleteRule(principal(name)?)).await,
        callers::LoginRule::List => {
            // It needs the same right, and is refused where the list would only be empty.
            client.tokens().await?;
            let rows = client.trust(None, false).await?.rules.into_iter().map(|rule| {
                map([
                    ("name", text(rule.name)),
                    ("issuer", text(rule.issuer)),
                    ("audience", text(rule.audience)),
                    ("claims", Value::List(rule.claims.iter().map(|(name, value)| text(format!("{name}={value}"))).collect())),
                    ("role", text(rule.role)),
                    ("products", Value::List(rule.products.iter().map(text).collect())),
                    ("for", text(if rule.is_person { "people" } else { "machines" })),
                    ("lifetime", Value::text(Span::from_millis(rule.lifetime_ms))),
                ])
            });
            print_documents(output, rows.collect(), &columns("name, issuer, audience, claims, role, products, for, lifetime"));
            Ok(())
        }
    }
}

fn rule(flags: &callers::SetLoginRule) -> Outcome<LoginRule> {
    let mut claims = BTreeMap::new();
    for claim in &flags.claims {
        let pair = claim.split_once('=').filter(|(name, value)| !value.contains('*') && !claims.contains_key(name.trim()));
        let (name, value) = pair
            .ok_or_else(|| Failure::usage(format!("--claim: {claim:?} must be NAME=VALUE without wildcards, once per name")))?;
        claims.insert(name.trim().to_owned(), value.trim().to_owned());
    }
    let ((role, false), is_person) = (parse_role(&flags.role)?, flags.owners == "people") else {
        return Err(Failure::usage("--role: must be read, operate or admin"));
    };
    let lifetime = flags.lifetime.as_deref().map(|text| time::duration("--lifetime", text)).transpose()?;
    let rule = LoginRule {
        name: principal(&flags.name)?,
        issuer: flags.issuer.clone(),
        audience: flags.audience.clone(),
        claims,
        role,
        products: flags::products("--product", &flags.products)?,
        is_person,
        lifetime: lifetime.unwrap_or(if is_person { PERSON_LIFETIME } else { MACHINE_LIFETIME }),
    };
    rule.validate().into_iter().next().map_or(Ok(rule), |invalid| Err(Failure::usage(invalid)))
}
