//! `cluster token`: who may call the cluster.
#![allow(clippy::print_stdout, reason = "the secret is the data of `token create`")]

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

/// Runs a command about tokens.
pub async fn token(client: &Client, output: Output, command: &Token) -> Outcome {
    match command {
        Token::Create { name, role, replace } => create(client, &principal(name)?, read_role(role)?, *replace).await,
        Token::Revoke { name } => {
            client.revoke_token(&principal(name)?, &client.request_id()).await?;
            note(format!("token {name} is of no use any more"));
            Ok(())
        }
        Token::List => {
            let tokens = client.tokens().await?.tokens;
            let values = tokens
                .iter()
                .map(|token| {
                    map([("name", text(&token.name)), ("role", text(role_of(token))), ("version", number(Some(token.version)))])
                })
                .collect();
            print_documents(output, values, &[("name", "name"), ("role", "role"), ("rev", "version")]);
            Ok(())
        }
    }
}

fn principal(name: &str) -> Outcome<Principal> {
    Principal::new(name).map_err(|error| Failure::usage(error.at("NAME")))
}

fn read_role(role: &str) -> Outcome<Role> {
    match role {
        "backup" => Ok(Role::Backup),
        "read" => Ok(Role::Read),
        "operate" => Ok(Role::Operate),
        "admin" => Ok(Role::Admin),
        other => {
            let nearest =
                suggestion(other, &["read", "operate", "admin", "backup"]).map(|near| format!("; did you mean {near}?"));
            let nearest = nearest.unwrap_or_default();
            Err(Failure::usage(format!("--role: {other:?} must be read, operate, admin or backup{nearest}")))
        }
    }
}

fn role_of(token: &admin::TokenInfo) -> String {
    format!("{:?}", token.role()).to_lowercase()
}

/// Makes a token. One of that name shuts out whoever bears the former secret: a person is asked first. Without a terminal it goes
/// on and warns, because scripts rely on `create` to give a token anew.
async fn create(client: &Client, name: &Principal, role: Role, replace: bool) -> Outcome {
    let tokens = client.tokens().await?.tokens;
    let former = tokens.iter().find(|token| token.name == name.as_str()).filter(|_| !replace);
    if let Some(former) = former {
        let role = role_of(former);
        confirm::ask(&format!(
            "token {name} exists, with role {role}: whoever bears its secret is shut out at once. Replace it?"
        ))?;
    }
    let (secret, hash) = draw_secret();
    client.put_token(name, role, &hash, &client.request_id()).await?;
    if former.is_some() {
        note(format!("warning: token {name} existed: its former secret is of no use any more (--replace says that it is meant)"));
    }
    note("keep it in a file and name that with --token-file; it is not shown again");
    println!("{secret}");
    Ok(())
}

/// 256 random bits behind a prefix that secret scanners recognize, and the hash that the cluster stores.
pub(super) fn draw_secret() -> (String, Digest) {
    let mut bytes = [0; 32];
    OsRandom.fill(&mut bytes);
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let secret = format!("tidegate_{hex}");
    let hash = Digest(Sha256::digest(secret.as_bytes()).into());
    (secret, hash)
}
