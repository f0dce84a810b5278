//! Builds a cluster client from the connection flags.

use std::sync::Arc;
use std::time::Duration;

use tidegate_client::{Client, Options, Token};
use tidegate_model::RequestId;
use tidegate_platform::tls::{ConnectTls, KeyPair, TlsNetwork};
use tidegate_platform::{Network, Platform, TcpNetwork};

use crate::cli::{self, Global};
use crate::exit::{Failure, Outcome};
use crate::files;

/// A larger file is assumed not to be a token.
const TOKEN_FILE_BYTES_MAX: usize = 64 * 1024;

/// Creates a client, which connects lazily.
pub fn client(global: &Global) -> Outcome<Client> {
    client_with(global, token(global)?)
}

/// Creates a client that sends this token.
pub fn client_with(global: &Global, token: Option<Token>) -> Outcome<Client> {
    let mut options = Options::new(&global.endpoint).map_err(Failure::usage)?;
    options.deadline = Duration::from_secs(global.timeout.max(1));
    options.token = token;
    let network = network(global, options.is_tls())?;
    Ok(Client::new(options, &Platform::system(), network))
}

/// Reads `--token-file`.
pub fn token(global: &Global) -> Outcome<Option<Token>> {
    let Some(path) = &global.token_file else { return Ok(None) };
    let (name, text) = (path.display(), files::text(path, TOKEN_FILE_BYTES_MAX)?);
    if text.trim().is_empty() {
        return Err(Failure::usage(format!("{name}: the token file is empty; see `tidegate explain UNAUTHENTICATED`")));
    }
    Token::new(&text).map(Some).map_err(|error| Failure::usage(format!("{name}: {error}")))
}

/// Plain TCP, or TLS with the configured CA and client certificate.
pub fn network(global: &Global, is_tls: bool) -> Outcome<Arc<dyn Network>> {
    if !is_tls {
        if global.ca.is_some() || global.cert.is_some() {
            let endpoints = global.endpoint.join(",");
            return Err(Failure::usage(format!("--endpoint: {endpoints:?} must begin with https:// when --ca or --cert is set")));
        }
        return Ok(Arc::new(TcpNetwork));
    }
    let Some(ca) = &global.ca else {
        return Err(Failure::usage("https:// endpoints need --ca to verify the server certificates"));
    };
    let identity = global.cert.clone().zip(global.key.clone()).map(|(certificate, key)| KeyPair { certificate, key });
    let connect = ConnectTls { authority: ca.clone(), identity, protocols: vec!["h2".to_owned()] };
    let Platform { network, vfs, clock, .. } = Platform::system();
    Ok(Arc::new(TlsNetwork::new(network, vfs, clock, None, Some(connect)).map_err(Failure::usage)?))
}

/// `--request-id`, or a new random ID.
pub fn request_id(client: &Client, given: &cli::RequestId) -> Outcome<RequestId> {
    match &given.request_id {
        Some(text) => RequestId::new(text).map_err(Failure::flag("--request-id")),
        None => Ok(client.request_id()),
    }
}

/// The endpoint for a member's advertised `HOST:PORT`, with the scheme of `--endpoint`.
pub fn endpoint_of(global: &Global, address: &str) -> String {
    let scheme = if global.endpoint.iter().any(|endpoint| endpoint.starts_with("https")) { "https" } else { "http" };
    format!("{scheme}://{address}")
}
