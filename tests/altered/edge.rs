//! An edge for tests. Accepts the flags of `tidegate edge` except those for TLS and tokens, plus `--sabotage NAME`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tidegate_client::{Endpoint, Options};
use tidegate_edge::{Config, Edge};
use tidegate_model::ProductId;
use tidegate_platform::{Platform, TcpNetwork};
use tidegate_process::{LogFormat, Process as _, logging};
use tidegate_server::config::duration;
use tokio::sync::oneshot;

/// The defaults of `tidegate edge`.
fn defaults() -> Config {
    Config {
        name: "edge".to_owned(),
        upstreams: Vec::new(),
        authorization: None,
        products: BTreeSet::new(),
        data_dir: ".tidegate-edge".into(),
        listen_device: ([127, 0, 0, 1], 7400).into(),
        listen_admin: ([127, 0, 0, 1], 7500).into(),
        listen_status: None,
        tls_device: None,
        tls_admin: None,
        tls_status: None,
        is_insecure: false,
        serves_all_protocols: false,
        cup_keys: None,
        public_url: None,
        payload_bytes: 1 << 30,
        max_staleness: Duration::from_secs(5),
        probe_interval: Duration::from_millis(200),
        drain: Duration::from_secs(10),
    }
}

/// Parses the arguments. Also returns whether the edge skips verification of deltas.
fn read(mut words: impl Iterator<Item = String>) -> anyhow::Result<(Config, bool)> {
    let (mut config, mut skips_verification) = (defaults(), false);
    while let Some(word) = words.next() {
        match word.as_str() {
            // This binary always stops when standard input closes.
            "--stop-with-stdin" => continue,
            "--insecure" => {
                config.is_insecure = true;
                continue;
            }
            _ => {}
        }
        let value = words.next().with_context(|| format!("{word} needs a value"))?;
        let time = || duration(&value).map_err(|rule| anyhow::anyhow!("{word} {value}: {rule}"));
        match word.as_str() {
            "--sabotage" if value == "delta-on-wrong-base" => skips_verification = true,
            "--sabotage" => bail!("unknown edge sabotage {value}"),
            "--name" => config.name = value,
            "--upstream" => {
                let upstreams = Options::new(&value.split(',').collect::<Vec<_>>())?;
                config.upstreams = upstreams.endpoints.iter().map(Endpoint::authority).map(str::to_owned).collect();
            }
            "--product" => config.products = value.split(',').map(ProductId::new).collect::<Result<_, _>>()?,
            "--data-dir" => config.data_dir = value.into(),
            "--listen-device" => config.listen_device = value.parse()?,
            "--listen-admin" => config.listen_admin = value.parse()?,
            "--listen-status" => config.listen_status = Some(value.parse()?),
            "--token-file" => config.authorization = Some(format!("Bearer {}", std::fs::read_to_string(&value)?.trim())),
            "--max-staleness" => config.max_staleness = time()?,
            "--probe" => config.probe_interval = time()?,
            "--drain" => config.drain = time()?,
            _ => bail!("unknown argument {word}"),
        }
    }
    Ok((config, skips_verification))
}

/// Runs the edge until `end`.
pub async fn run(words: impl Iterator<Item = String>, platform: Platform, end: oneshot::Receiver<()>) -> anyhow::Result<()> {
    let (config, skips_verification) = read(words)?;
    logging::start("info", LogFormat::Text);
    let upstream = std::sync::Arc::new(TcpNetwork);
    let mut edge = if skips_verification {
        Edge::start_without_verification(config, platform, upstream).await?
    } else {
        Edge::start(config, platform, upstream).await?
    };
    tokio::select! {
        failure = edge.failed() => bail!(failure),
        _ = end => edge.shutdown().await,
    }
    Ok(())
}
