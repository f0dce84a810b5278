//! `cluster token`: manages API tokens.

use sha2::{Digest as _, Sha256};
use tidegate_client::Client;
use tidegate_client::admin::v1 as admin;
use tidegate_manifest::suggestion;
use tidegate_model::{Digest, Principal, Role};
use tidegate_platform::{OsRandom, Random as _};

use crate::cli::{Output, Token};
use crate::confirm;
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print_documents, text};

/// Runs a token command.
pub async fn token(client: &Client, output: Output, command: &Token) -> Outcome {
    match command {
        Token::Create { name, role, replace } => create(client, &principal(name)?, parse_role(role)?, *replace).await,
        Token::Revoke { name } => {
            let mut result = client.revoke_token(&principal(name)?, &client.request_id()).await;
            // The state machine reports an unknown token as an invalid `name`, in replicated text that cannot change.
            if let Err(tidegate_client::Error::Refused(refusal)) = &mut result
                && refusal.fields.iter().any(|violation| violation.field == "name")
            {
                refusal.message = format!("token {name} does not exist or is already revoked; see `tidegate cluster token list`");
                refusal.fields.clear();
            }
            result?;
            note(format!("revoked token {name}"));
            Ok(())
        }
        Token::List => {
            let tokens = client.tokens().await?.tokens;
            let values = tokens
                .iter()
                .map(|token| {
                    map([("name", text(&token.name)), ("role", text(role_of(token))), ("version", number(token.version))])
                })
                .collect();
            print_documents(output, values, &[("name", "name"), ("role", "role"), ("rev", "version")]);
            Ok(())
        }
    }
}

fn principal(name: &str) -> Outcome<Principal> {
    Principal::new(name).map_err(Failure::flag("NAME"))
}

fn parse_role(role: &str) -> Outcome<Role> {
    const ROLES: [(&str, Role); 4] =
        [("read", Role::Read), ("operate", Role::Operate), ("admin", Role::Admin), ("backup", Role::Backup)];
    ROLES.into_iter().find(|(name, _)| *name == role).map(|(_, found)| found).ok_or_else(|| {
        let nearest = suggestion(role, &ROLES.map(|(name, _)| name)).map(|near| format!("; did you mean {near}?"));
        Failure::usage(format!("--role: {role:?} must be read, operate, admin or backup{}", nearest.unwrap_or_default()))
    })
}

fn role_of(token: &admin::TokenInfo) -> String {
    format!("{:?}", token.role()).to_lowercase()
}

/// Replacing a token invalidates its secret, so a terminal prompts first. Scripts rotate tokens this way and only get a warning.
async fn create(client: &Client, name: &Principal, role: Role, replace: bool) -> Outcome {
    let tokens = client.tokens().await?.tokens;
    let existing = tokens.iter().find(|token| token.name == name.as_str()).filter(|_| !replace);
    if let Some(existing) = existing {
        let role = role_of(existing);
        confirm::ask(&format!(
            "token {name} already exists with role {role}; its secret will stop working immediately. Replace it?"
        ))?;
    }
    let (secret, hash) = generate_secret();
    client.put_token(name, role, &hash, &client.request_id()).await?;
    if existing.is_some() {
        note(format!("warning: replaced token {name}; its old secret no longer works (--replace suppresses this warning)"));
    }
    note("save this secret to a file for --token-file; it is not shown again");
    println!("{secret}");
    Ok(())
}

/// 256 random bits behind a prefix that secret scanners recognize, and the hash that the cluster stores.
pub(super) fn generate_secret() -> (String, Digest) {
    let mut bytes = [0; 32];
    OsRandom.fill(&mut bytes);
    let secret = format!("tidegate_{}", hex::encode(bytes));
    let hash = Digest(Sha256::digest(secret.as_bytes()).into());
    (secret, hash)
}
