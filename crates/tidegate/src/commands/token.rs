//! `cluster token`: manages API tokens.

use std::path::Path;

use anyhow::Context as _;
use sha2::{Digest as _, Sha256};
use tidegate_client::admin::v1 as admin;
use tidegate_client::{Client, Error};
use tidegate_manifest::suggestion;
use tidegate_model::{Digest, Principal, Role};
use tidegate_platform::{OpenMode, OsRandom, Platform, Random as _};

use crate::cli::{Output, Token};
use crate::confirm;
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print_documents, text};

/// Runs a token command.
pub async fn token(client: &Client, output: Output, command: &Token) -> Outcome {
    match command {
        Token::Create { name, role, replace, secret_file } => {
            create(client, &principal(name)?, parse_role(role)?, *replace, secret_file.as_deref()).await
        }
        Token::Revoke { name } => {
            let mut result = client.revoke_token(&principal(name)?, &client.request_id()).await;
            // The state machine reports an unknown token as an invalid `name`, and the last admin token as an invalid `role`.
            if let Err(Error::Refused(refusal)) = &mut result
                && let Some(violation) = refusal.fields.pop()
            {
                refusal.message = match violation.field.as_str() {
                    "role" => format!("{name} is the last admin token: create another one first"),
                    _ => format!("token {name} does not exist or is already revoked; see `tidegate cluster token list`"),
                };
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
    Role::parse(role).ok_or_else(|| {
        let nearest = suggestion(role, &Role::ALL.map(Role::as_str)).map(|near| format!("; did you mean {near}?"));
        Failure::usage(format!("--role: {role:?} must be read, operate, admin or backup{}", nearest.unwrap_or_default()))
    })
}

fn role_of(token: &admin::TokenInfo) -> String {
    format!("{:?}", token.role()).to_lowercase()
}

/// Replacing a token invalidates its secret, so a terminal prompts first. Scripts that rotate tokens through standard output only
/// get a warning.
async fn create(client: &Client, name: &Principal, role: Role, replace: bool, secret_file: Option<&Path>) -> Outcome {
    let tokens = client.tokens().await?.tokens;
    let existing = tokens.iter().find(|token| token.name == name.as_str()).filter(|_| !replace);
    if let Some(existing) = existing {
        let exists = format!("token {name} already exists with role {}", role_of(existing));
        if secret_file.is_some() {
            return Err(Failure::Refused(format!("ALREADY_EXISTS: {exists}; --replace invalidates its secret")));
        }
        confirm::ask(&format!("{exists}; its secret will stop working immediately. Replace it?"))?;
    }
    if let Some(path) = secret_file {
        // The secret is durable before the cluster requires it, and is kept if the outcome is unknown.
        let result = client.put_token(name, role, &write_secret("--secret-file", path)?, &client.request_id()).await;
        if matches!(result, Err(Error::Refused(_) | Error::Unreachable(_))) {
            let _is_removed = std::fs::remove_file(path).is_ok();
        }
        result?;
        note(format!("created token {name}; its secret is in {}", path.display()));
        return Ok(());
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

/// Writes a new secret to a new private file, and returns its hash.
pub(super) fn write_secret(flag: &str, path: &Path) -> Outcome<Digest> {
    let (secret, hash) = generate_secret();
    let vfs = Platform::system().vfs;
    let write = || {
        let file = vfs.open(path, OpenMode::CreateNew)?;
        file.write_at(0, format!("{secret}\n").as_bytes())?;
        file.sync_data()?;
        vfs.sync_dir(path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new(".")))
    };
    write().with_context(|| format!("{flag}: cannot create {}", path.display()))?;
    Ok(hash)
}

/// 256 random bits behind a prefix that secret scanners recognize, and the hash that the cluster stores.
fn generate_secret() -> (String, Digest) {
    let mut bytes = [0; 32];
    OsRandom.fill(&mut bytes);
    let secret = format!("tidegate_{}", hex::encode(bytes));
    let hash = Digest(Sha256::digest(secret.as_bytes()).into());
    (secret, hash)
}
