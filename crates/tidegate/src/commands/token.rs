//! `cluster token`: manages API tokens.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context as _;
use tidegate_client::admin::v1 as admin;
use tidegate_client::{Client, Error};
use tidegate_manifest::print::Value;
use tidegate_manifest::suggestion;
use tidegate_model::{Digest, Owner, Principal, Role, TokenGrant, TokenTerms, TrustChange, identity};
use tidegate_planning::diagnosis::{Severity, of_reviewers};
use tidegate_platform::{OpenMode, OsRandom, Platform, Random as _};
use tidegate_signing::secret_hash;

use super::change::commit;
use super::trust::warn_if_unknown;
use crate::cli::callers::{CreateToken, Terms};
use crate::cli::{Output, Token};
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print_documents, text};
use crate::{confirm, flags, time};

/// Runs a token command.
pub async fn token(client: &Client, output: Output, command: &Token) -> Outcome {
    match command {
        Token::Create(flags) => create(client, flags).await,
        Token::Secret { file } => secret(file),
        Token::Update { name, role, terms } => {
            let stored = client.tokens().await?.tokens.into_iter().find(|token| token.name == *name);
            let stored = stored.ok_or_else(|| Failure::Refused(format!("NOT_FOUND: token {name} does not exist")))?;
            commit(client, &TrustChange::Token(grant(name, role.as_ref().unwrap_or(&role_of(&stored)), terms, Some(&stored))?))
                .await
        }
        Token::Revoke { name: Some(name), .. } => revoke(client, name).await,
        Token::Revoke { name: None, owner } => revoke_owner(client, owner.as_deref().unwrap_or_default()).await,
        Token::List => {
            let tokens = client.tokens().await?.tokens;
            let row = |token: &admin::TokenInfo| {
                let terms = token.terms.clone().unwrap_or_default();
                map([
                    ("name", text(&token.name)),
                    ("role", text(role_of(token))),
                    ("version", number(token.version)),
                    ("products", Value::List(terms.products.iter().map(text).collect())),
                    ("owner", terms.owner.as_ref().map_or(Value::Null, |owner| text(&owner.name))),
                    (
                        "owner_kind",
                        terms.owner.map_or(Value::Null, |owner| text(if owner.is_person { "person" } else { "machine" })),
                    ),
                    ("expires_at", terms.expires_at_ms.map_or(Value::Null, time::instant)),
                ])
            };
            let columns = columns("name, role, rev=version, products, kind=owner_kind, owner, expires=expires_at");
            let shown = if tokens.iter().any(|token| token.terms.is_some()) { &columns[..] } else { &columns[..3] };
            print_documents(output, tokens.iter().map(row).collect(), shown);
            Ok(())
        }
    }
}

async fn revoke(client: &Client, name: &str) -> Outcome {
    confirm_lockout(client, name).await?;
    let mut result = client.revoke_token(&principal(name)?, &client.request_id()).await;
    // The state machine reports an unknown token as an invalid `name`, and the last admin token as an invalid `role`.
    if let Err(Error::Refused(refusal)) = &mut result
        && let Some(violation) = refusal.fields.pop()
    {
        refusal.message = match violation.field.as_str() {
            "role" => format!("{name} is the last admin token: create another one first, with all products and no expiry"),
            _ => format!("token {name} does not exist or is already revoked; see `tidegate cluster token list`"),
        };
    }
    result?;
    note(format!("revoked token {name}"));
    Ok(())
}

/// Revokes as many as it can, and fails with the first refusal.
async fn revoke_owner(client: &Client, wanted: &str) -> Outcome {
    let is_wanted = |token: &admin::TokenInfo| {
        let owner = token.terms.as_ref().and_then(|terms| terms.owner.as_ref());
        owner.is_some_and(|it| {
            it.name == wanted || identity::of_owner(&Owner { name: it.name.clone(), is_person: true }).as_str() == wanted
        })
    };
    let (tokens, others): (Vec<_>, Vec<_>) = client.tokens().await?.tokens.into_iter().partition(is_wanted);
    if tokens.is_empty() {
        // The owner of a login is ISSUER#SUBJECT, and the name of its token has the address that people know.
        let similar = BTreeSet::from_iter(others.iter().filter_map(|token| {
            let owner = &token.terms.as_ref()?.owner.as_ref()?.name;
            [owner, &token.name].iter().any(|name| name.to_lowercase().contains(&wanted.to_lowercase())).then(|| owner.clone())
        }));
        let advice = match similar.is_empty() {
            true => "see `tidegate cluster token list`".to_owned(),
            false => format!("did you mean {}?", super::backup::abridged(&Vec::from_iter(similar))),
        };
        return Err(Failure::Refused(format!("NOT_FOUND: no token belongs to {wanted}; {advice}")));
    }
    let mut outcome = Ok(());
    for token in &tokens {
        outcome = outcome.and(revoke(client, &token.name).await);
    }
    if tokens.iter().flat_map(|token| &token.terms).any(|terms| terms.rule.is_some()) {
        note(format!("warning: {wanted} can log in again until you disable the account at its provider"));
    }
    outcome
}

/// A stolen token must be revocable, so this only warns, and asks in a terminal.
async fn confirm_lockout(client: &Client, name: &str) -> Outcome {
    let mut tokens = client.tokens().await?.tokens;
    if tokens.extract_if(.., |token| token.name == name).count() == 0 {
        return Ok(());
    }
    let Some(lockout) = of_reviewers(&client.trust(None, false).await?, &tokens, time::now()) else { return Ok(()) };
    note(format!("warning: without {name}, {}", lockout.found));
    if lockout.severity < Severity::Problem { Ok(()) } else { confirm::ask("Revoke it anyway?") }
}

pub(super) fn principal(name: &str) -> Outcome<Principal> {
    Principal::new(name).map_err(Failure::flag("NAME"))
}

/// The role, and whether it is `edge`.
pub(super) fn parse_role(role: &str) -> Outcome<(Role, bool)> {
    Role::parse(role).map(|role| (role, false)).or((role == "edge").then_some((Role::Read, true))).ok_or_else(|| {
        let nearest = suggestion(role, &Role::ALL.map(Role::as_str)).map(|near| format!("; did you mean {near}?"));
        Failure::usage(format!("--role: {role:?} must be read, operate, admin, edge or backup{}", nearest.unwrap_or_default()))
    })
}

fn role_of(token: &admin::TokenInfo) -> String {
    if token.terms.as_ref().is_some_and(|terms| terms.is_edge) {
        "edge".to_owned()
    } else {
        format!("{:?}", token.role()).to_lowercase()
    }
}

/// The token that the flags describe, with the stored terms where they say nothing.
fn grant(name: &str, role: &str, flags: &Terms, stored: Option<&admin::TokenInfo>) -> Outcome<TokenGrant> {
    let stored =
        TokenTerms::try_from(stored.and_then(|token| token.terms.clone()).unwrap_or_default()).map_err(anyhow::Error::new)?;
    let (role, is_edge) = parse_role(role)?;
    let owner = flags
        .person
        .as_ref()
        .or(flags.machine.as_ref())
        .map(|name| Owner { name: name.trim().to_owned(), is_person: flags.person.is_some() });
    let terms = TokenTerms {
        products: if flags.products.is_empty() && !flags.all_products {
            stored.products
        } else {
            flags::products("--product", &flags.products)?
        },
        owner: owner.or(stored.owner),
        expires_at: flags
            .expires
            .as_deref()
            .map_or(Ok(stored.expires_at), |text| (text != "never").then(|| time::expiry(text)).transpose())?,
        is_edge,
        rule: stored.rule,
    };
    Ok(TokenGrant { name: principal(name)?, hash: None, role, terms })
}

/// Replacing a token invalidates its secret, so a terminal prompts first. Scripts that rotate tokens through standard output only
/// get a warning.
async fn create(client: &Client, CreateToken { name, role, secret_file, sha256, replace, terms }: &CreateToken) -> Outcome {
    // Invalid flags fail without a cluster too.
    grant(name, role, terms, None)?;
    let stored = client.tokens().await?.tokens.into_iter().find(|token| token.name == *name);
    let (grant, existing) = (grant(name, role, terms, stored.as_ref())?, stored.as_ref().filter(|_| !replace));
    if let Some(existing) = existing {
        let exists = format!("token {name} already exists with role {}", role_of(existing));
        if secret_file.is_some() || sha256.is_some() {
            return Err(Failure::Refused(format!("ALREADY_EXISTS: {exists}; --replace invalidates its secret")));
        }
        confirm::ask(&format!("{exists}; its secret will stop working immediately. Replace it?"))?;
    }
    for product in &grant.terms.products {
        warn_if_unknown(client, product).await?;
    }
    let put = async |hash: Digest| -> Outcome {
        Ok(client
            .change_trust(&TrustChange::Token(TokenGrant { hash: Some(hash), ..grant.clone() }), &client.request_id())
            .await
            .map(drop)?)
    };
    if let Some(text) = sha256 {
        return put(parse_hash(text)?).await.map(|()| note(format!("created token {name}")));
    }
    if let Some(path) = secret_file {
        return with_secret_file(path, put)
            .await
            .map(|()| note(format!("created token {name}; its secret is in {}", path.display())));
    }
    let (secret, hash) = generate_secret();
    let result = put(hash).await;
    if result.is_ok() && existing.is_some() {
        note(format!("warning: replaced token {name}; its old secret no longer works (--replace suppresses this warning)"));
    }
    if matches!(result, Ok(()) | Err(Failure::AwaitsReview(..))) {
        note("save this secret to a file for --token-file; it is not shown again");
        println!("{secret}");
    }
    result
}

/// Writes a new secret, and lets `register` send its hash. The secret is durable before the cluster requires it, and is kept if the
/// outcome is unknown or awaits review.
pub(super) async fn with_secret_file(path: &Path, register: impl AsyncFnOnce(Digest) -> Outcome) -> Outcome {
    let result = register(write_secret("--secret-file", path)?).await;
    match result {
        Err(Failure::Refused(_) | Failure::Unreachable(_)) => drop(std::fs::remove_file(path)),
        Err(Failure::AwaitsReview(..)) => note(format!("the secret in {} works once the change is approved", path.display())),
        Ok(()) | Err(_) => {}
    }
    result
}

/// Parses `--sha256`.
pub fn parse_hash(text: &str) -> Outcome<Digest> {
    hex::FromHex::from_hex(text.trim()).map(Digest).map_err(|_| Failure::usage("--sha256: must be 64 hex digits"))
}

/// Creates a secret for `--sha256`.
pub fn secret(path: &Path) -> Outcome {
    println!("{}", write_secret("FILE", path)?);
    Ok(())
}

/// Writes a new secret to a new private file, and returns its hash.
pub fn write_secret(flag: &str, path: &Path) -> Outcome<Digest> {
    let (secret, hash) = generate_secret();
    let vfs = Platform::system().vfs;
    let write = || {
        let file = vfs.open(path, OpenMode::CreateNew)?;
        file.write_at(0, format!("{secret}\n").as_bytes())?;
        file.sync_data()?;
        vfs.sync_dir(path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new(".")))
    };
    if path.exists() {
        return Err(anyhow::anyhow!(
            "{flag}: cannot create {}: it exists. If an earlier run awaits review, `tidegate change list` shows it",
            path.display()
        )
        .into());
    }
    write().with_context(|| format!("{flag}: cannot create {}", path.display()))?;
    Ok(hash)
}

/// 256 random bits behind a prefix that secret scanners recognize, and the hash that the cluster stores.
pub fn generate_secret() -> (String, Digest) {
    let mut bytes = [0; 32];
    OsRandom.fill(&mut bytes);
    let secret = format!("tidegate_{}", hex::encode(bytes));
    let hash = secret_hash(secret.as_bytes());
    (secret, hash)
}
