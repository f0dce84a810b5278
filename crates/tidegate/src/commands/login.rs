//! `login` and `logout`.

use std::time::Duration;

use tidegate_client::Client;
use tidegate_client::admin::v1::LoginRequest;
use tidegate_model::{TokenGrant, TrustChange};
use tidegate_platform::Platform;

use crate::cli::Global;
use crate::cli::callers::Login;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{connect, files, saved_login};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Obtains a token and saves it.
pub async fn login(global: &Global, arguments: &Login) -> Outcome {
    let client = connect::client_with(global, None)?;
    let jwt = match &arguments.jwt_file {
        Some(path) => files::secret_text(path)?,
        None => ask_provider(&client, arguments).await?,
    };
    let response = client.login(&LoginRequest { jwt, rule: arguments.rule.clone() }).await?;
    match &arguments.secret_file {
        Some(path) => files::write_private(path, &format!("{}\n", response.token))?,
        None => saved_login::write(&global.endpoint, &response.token)?,
    }
    note(format!("logged in as {}", TokenGrant::try_from(response.grant.unwrap_or_default()).map_err(anyhow::Error::new)?));
    if global.token_file.is_some() && arguments.secret_file.is_none() {
        note("warning: commands use --token-file or TIDEGATE_TOKEN_FILE instead of this login, as long as that is set");
    }
    Ok(())
}

async fn ask_provider(client: &Client, arguments: &Login) -> Outcome<String> {
    let all = client.providers().await?;
    let wanted: Vec<_> =
        all.iter().filter(|provider| arguments.issuer.as_ref().is_none_or(|issuer| *issuer == provider.issuer)).collect();
    let provider = match wanted[..] {
        [only] => only,
        _ if all.is_empty() => {
            return Err(Failure::Refused(
                "LOGIN_REFUSED: the node's auth.providers file lists no provider with a client_id".to_owned(),
            ));
        }
        _ => {
            return Err(Failure::usage(format!(
                "--issuer: must be one of {}",
                Vec::from_iter(all.iter().map(|provider| &*provider.issuer)).join(", ")
            )));
        }
    };
    let config = tidegate_http::Config { ca: arguments.provider_ca.clone(), ..tidegate_http::Config::new(CONNECT_TIMEOUT) };
    let http = tidegate_http::Client::new(config, &Platform::system()).map_err(anyhow::Error::new)?;
    let hint = |error: &tidegate_oidc::Error| {
        if error.to_string().contains("UnknownIssuer") {
            note("if the provider has a private CA, pass it with --provider-ca");
        }
    };
    let show = |url: &str, code: &str| note(format!("open {url} in a browser, and confirm the code {code}"));
    Ok(tidegate_oidc::device_flow(&http, &provider.issuer, (&provider.client_id, &provider.scopes), show)
        .await
        .inspect_err(hint)
        .map_err(anyhow::Error::new)?)
}

/// Revokes and deletes the saved token, or else the login's token in `--token-file`.
pub async fn logout(global: &Global) -> Outcome {
    let client = connect::client_with(
        global,
        saved_login::read(&global.endpoint).map_or_else(|| connect::token(global), |token| Ok(Some(token)))?,
    )?;
    let is_login = match client.trust(None, false).await {
        Err(error) if error.code() == "UNAUTHENTICATED" => false,
        response => response?.caller.and_then(|grant| grant.terms?.rule).is_some(),
    };
    if is_login {
        client.change_trust(&TrustChange::Logout, &client.request_id()).await?;
    }
    note(if is_login { "logged out" } else { "not logged in" });
    saved_login::remove(&global.endpoint)
}
