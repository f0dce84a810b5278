//! `edge`.

use std::collections::BTreeSet;

use tidegate_client::{Endpoint, Options};
use tidegate_edge::{Config, Edge, StartFailure, TlsFiles};
use tidegate_model::ProductId;
use tidegate_platform::{OsRandom, Platform, Random as _};
use tidegate_process::{LogFormat, Signals, logging, run};

use crate::cli::Global;
use crate::exit::{Failure, Outcome};
use crate::{cli, connect};

/// With `--tls-auto`: chain and key, in the data directory.
const CERTIFICATE_FILE: &str = "edge.pem";

/// Runs an edge until it is stopped or fails.
pub async fn edge(global: &Global, arguments: &cli::edge::Edge) -> Outcome {
    let upstreams = Options::new(&arguments.upstream).map_err(Failure::usage)?;
    let network = connect::network(global, upstreams.is_tls())?;
    let config = config(global, arguments, &upstreams)?;
    let signals = Signals::listen(arguments.stop_with_stdin).map_err(anyhow::Error::new)?;
    logging::start(&arguments.log_level, if arguments.log_format == "json" { LogFormat::Json } else { LogFormat::Text });
    let (own, certificate) =
        (Global { endpoint: arguments.upstream.clone(), ..global.clone() }, arguments.data_dir.join(CERTIFICATE_FILE));
    if arguments.tls_auto {
        super::edge_certificate::obtain(&own, &certificate).await?;
    }
    let started = Edge::start(config, Platform::system(), network).await;
    let edge = started.map_err(|failure| match failure {
        StartFailure::Config(_) => Failure::usage(failure),
        other => Failure::Local(anyhow::Error::new(other)),
    })?;
    if arguments.tls_auto {
        super::edge_certificate::keep_current(own, certificate, edge.upstreams());
    }
    run(edge, signals, |edge| reload(edge, global)).await.map_err(|failure| Failure::Local(failure.into()))
}

/// Reloads the certificates and the token. On an error, logs it and keeps the previous value.
fn reload(edge: &Edge, global: &Global) {
    edge.reload_certificates();
    match authorization(global) {
        Ok(Some(authorization)) => edge.set_authorization(&authorization),
        Ok(None) => {} // No token is configured.
        Err(error) => {
            let file = global.token_file.as_ref().map(|file| tracing::field::display(file.display()));
            tracing::error!(file, %error, "cannot reload the token; keeping the previous one");
        }
    }
}

/// The `Authorization` header for upstreams. `Token` guarantees printable ASCII.
fn authorization(global: &Global) -> Outcome<Option<String>> {
    Ok(connect::token(global)?.and_then(|token| token.header().to_str().map(str::to_owned).ok()))
}

fn config(global: &Global, arguments: &cli::edge::Edge, upstreams: &Options) -> Outcome<Config> {
    let products: Result<BTreeSet<ProductId>, _> = arguments.product.iter().map(|id| ProductId::new(id)).collect();
    let files = |cert: &Option<_>, key: &Option<_>, client_ca: &Option<_>| {
        cert.clone().zip(key.clone()).map(|(cert, key)| TlsFiles { cert, key, client_ca: client_ca.clone(), proxy_ca: None })
    };
    let automatic = arguments.tls_auto.then(|| arguments.data_dir.join(CERTIFICATE_FILE));
    let (cert, key) = (automatic.clone().or(arguments.tls_device_cert.clone()), automatic.or(arguments.tls_device_key.clone()));
    let device = files(&cert, &key, &arguments.tls_device_client_ca);
    if device.is_none() && arguments.tls_device_client_ca.is_some() {
        return Err(Failure::usage("--tls-device-client-ca needs --tls-device-cert or --tls-auto"));
    }
    Ok(Config {
        name: arguments.name.clone().unwrap_or_else(|| format!("edge-{:04x}", OsRandom.u64() & 0xffff)),
        upstreams: upstreams.endpoints.iter().map(Endpoint::authority).map(str::to_owned).collect(),
        authorization: authorization(global)?,
        products: products.map_err(Failure::flag("product"))?,
        data_dir: arguments.data_dir.clone(),
        listen_device: arguments.listen_device,
        listen_admin: arguments.listen_admin,
        listen_status: arguments.listen_status,
        tls_device: device.map(|files| TlsFiles { proxy_ca: arguments.tls_device_proxy_ca.clone(), ..files }),
        tls_admin: files(&arguments.tls_admin_cert, &arguments.tls_admin_key, &arguments.tls_admin_client_ca),
        tls_status: files(&arguments.tls_status_cert, &arguments.tls_status_key, &None),
        is_insecure: arguments.insecure,
        serves_all_protocols: arguments.protocols_all,
        public_url: arguments.protocols_public_url.clone(),
        cup_keys: arguments.protocols_cup_keys.clone(),
        payload_bytes: arguments.payload_bytes,
        max_staleness: arguments.max_staleness,
        probe_interval: arguments.probe,
        drain: arguments.drain,
    })
}
