//! `login` and `logout`.

use anyhow::Context as _;
use tidegate_client::Client;
use tidegate_client::admin::v1::LoginRequest;
use tidegate_model::{TokenGrant, TrustChange};
use tidegate_oidc::Error;
use tidegate_platform::tls::host_of;

use crate::cli::Global;
use crate::cli::callers::Login;
use crate::contexts::{self, Context};
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{connect, files};

/// Obtains a token, and saves it in a file, or in a context that becomes the current one.
pub async fn login(flags: &Global, arguments: &Login) -> Outcome {
    // `--context` may name a new context.
    let (mut global, is_new) = (flags.clone(), |name: &String| Context::find(name).is_err() && !flags.endpoint.is_empty());
    let new_name = global.context.take_if(|name| is_new(name));
    contexts::resolve(&mut global)?;
    let client = connect::client_with(&global, None)?;
    let jwt = match &arguments.jwt_file {
        Some(path) => files::secret_text(path)?,
        None => ask_provider(&client, arguments).await?,
    };
    let response = client.login(&LoginRequest { jwt, rule: arguments.rule.clone() }).await?;
    let grant = TokenGrant::try_from(response.grant.unwrap_or_default()).map_err(anyhow::Error::new)?;
    if let Some(path) = &arguments.secret_file {
        return files::write_private(path, &format!("{}\n", response.token)).map(|()| note(format!("logged in as {grant}")));
    }
    let host = client.options().endpoints.first().map_or("cluster", |endpoint| host_of(endpoint.authority()));
    let name = new_name.or(global.context.clone()).unwrap_or_else(|| contexts::unused_name(host));
    let mut context = Context::open(&name)?;
    if context.endpoints().is_empty() || !context.has_endpoints(&global.endpoint) {
        context.save(&global)?;
    }
    context.write("login", &format!("{}\n", response.token))?;
    contexts::make_current(&name)?;
    note(format!("logged in as {grant}; the current context is {name}"));
    if flags.token_file.is_some() {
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
    let show = |url: &str, code: &str| note(format!("open {url} in a browser, and confirm the code {code}"));
    let send = |form: Vec<u8>| async move {
        match client.forward_device_flow(&provider.issuer, form).await {
            Err(tidegate_client::Error::Refused(refusal)) if refusal.code == "LOGIN_REFUSED" => {
                Err(Error::Refused(refusal.message))
            }
            result => result.map_err(|error| Error::Unavailable(error.to_string())),
        }
    };
    Ok(tidegate_oidc::device_flow(send, (&provider.client_id, &provider.scopes), show).await.map_err(anyhow::Error::new)?)
}

/// Revokes and deletes the saved token, or else the login's token in `--token-file`.
pub async fn logout(global: &Global) -> Outcome {
    let context = global.context.as_deref().map(Context::find).transpose()?;
    let saved = context.map(|context| context.file("login")).filter(|path| path.exists());
    let client = connect::client(&Global { token_file: saved.clone().or(global.token_file.clone()), ..global.clone() })?;
    let is_login = match client.trust(None, false).await {
        Err(error) if error.code() == "UNAUTHENTICATED" => false,
        response => response?.caller.and_then(|grant| grant.terms?.rule).is_some(),
    };
    if is_login {
        client.change_trust(&TrustChange::Logout, &client.request_id()).await?;
    }
    note(if is_login { "logged out" } else { "not logged in" });
    Ok(saved.map_or(Ok(()), std::fs::remove_file).context("cannot delete the saved token")?)
}
