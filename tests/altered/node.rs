//! A node for tests. Takes the configuration file, then `--sabotage NAME` and `--supports next`.

use anyhow::{Context as _, bail};
use tidegate_consensus::freshness::Sabotage as Freshness;
use tidegate_platform::Platform;
use tidegate_process::{Process as _, logging};
use tidegate_replica::sabotage::Sabotage as Application;
use tidegate_server::TestOverrides;
use tidegate_server::{Config, Fragment, Node};
use tidegate_store::Sabotage as Log;
use tokio::sync::oneshot;

fn apply_sabotage(altered: &mut TestOverrides, name: &str) -> anyhow::Result<()> {
    match name {
        "clock-first" => altered.freshness = Some(Freshness::ClockReadFirst),
        "reused-start" => altered.freshness = Some(Freshness::ReusedStart),
        "no-quorum-round" => altered.freshness = Some(Freshness::NoQuorumRound),
        "never-expires" => altered.freshness = Some(Freshness::NeverExpires),
        "ack-before-sync" => altered.log = Some(Log::AckBeforeSync),
        "vote-unsynced" => altered.log = Some(Log::VoteUnsynced),
        "vote-forgotten" => altered.log = Some(Log::VoteForgotten),
        "apply-reads-clock" => altered.application = Some(Application::ApplyReadsClock),
        "request-id-ignored" => altered.application = Some(Application::RequestIdIgnored),
        "events-count-again" => altered.application = Some(Application::EventsCountAgain),
        _ => bail!("unknown node sabotage {name}"),
    }
    Ok(())
}

fn overrides(mut words: impl Iterator<Item = String>) -> anyhow::Result<TestOverrides> {
    let mut altered = TestOverrides::none();
    while let Some(word) = words.next() {
        let value = words.next().with_context(|| format!("{word} needs a value"))?;
        match word.as_str() {
            "--sabotage" => apply_sabotage(&mut altered, &value)?,
            "--supports" if value == "next" => altered.supported_version += 1,
            _ => bail!("unknown argument {word}"),
        }
    }
    Ok(altered)
}

/// Runs the node until `end`.
pub async fn run(mut words: impl Iterator<Item = String>, platform: Platform, end: oneshot::Receiver<()>) -> anyhow::Result<()> {
    let path = words.next().context("the configuration file is missing")?;
    let altered = overrides(words)?;
    let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    let file = Fragment::from_toml(&path, &text).map_err(|problems| anyhow::anyhow!("{problems:?}"))?;
    let (config, _) = Config::load([file])?;
    logging::start(&config.log_level, config.log_format);
    let mut node = Node::start_with_overrides(config, platform, altered).await?;
    tokio::select! {
        failure = node.failed() => bail!(failure),
        _ = end => node.shutdown().await,
    }
    Ok(())
}
