//! `serve` and `config`.

use std::path::PathBuf;

use tidegate_platform::Platform;
use tidegate_process::{Signals, StopWith, logging, run};
use tidegate_server::config::{Fragment, Tls, example, print_merged};
use tidegate_server::{Node, StartError, StartFailure};

use crate::cli::{Config, Serve};
use crate::exit::{Failure, Outcome};
use crate::settings::NodeSettings;

/// Runs a node until it is stopped or fails.
pub async fn serve(arguments: &Serve) -> Outcome {
    let (config, merged) = arguments.settings.load()?;
    let signals = Signals::listen(stop_with(arguments.stop_with_stdin)).map_err(anyhow::Error::new)?;
    logging::start(&config.log_level, config.log_format);
    let (webhooks_file, prometheus_file) = (config.webhooks_file.clone(), config.prometheus_file.clone());
    let mut reloadable = Reloadable { tls: config.tls.clone(), webhooks_file, prometheus_file, merged };
    let node = Node::start(config, Platform::system()).await.map_err(startup_failure)?;
    if arguments.tell_start {
        println!("started");
    }
    let ended = run(node, signals, |node| {
        reloadable.reload(&arguments.settings);
        node.reload_certificates(&reloadable.tls);
        node.reload_webhooks(reloadable.webhooks_file.as_deref());
        node.reload_prometheus(reloadable.prometheus_file.as_deref());
    });
    ended.await.map_err(|failure| Failure::Local(failure.into()))
}

/// Maps `--stop-with-stdin` to the shutdown trigger.
pub fn stop_with(stdin: bool) -> StopWith {
    if stdin { StopWith::StandardInput } else { StopWith::Signals }
}

/// The settings that a running node can reload.
struct Reloadable {
    tls: Tls,
    webhooks_file: Option<PathBuf>,
    prometheus_file: Option<PathBuf>,
    /// The settings at startup.
    merged: Fragment,
}

impl Reloadable {
    /// Applies the log level, TLS, webhooks and Prometheus files, and logs changes that need a restart. Invalid settings change nothing.
    fn reload(&mut self, settings: &NodeSettings) {
        let (config, merged) = match settings.load() {
            Ok(loaded) => loaded,
            Err(error) => return tracing::error!(%error, "cannot reload the configuration; keeping the previous one"),
        };
        logging::set_level(&config.log_level);
        // A listener can change its TLS files at runtime, but cannot turn TLS on or off.
        let has_tls = |merged: &Fragment, listener: &str| merged.get(&format!("tls.{listener}.cert")).is_some();
        let is_reloadable = |key: &&str| match key.split('.').collect::<Vec<_>>()[..] {
            ["log", "level"] | ["webhooks" | "prometheus", "file"] => true,
            ["tls", listener, _] => has_tls(&self.merged, listener) && has_tls(&merged, listener),
            _ => false,
        };
        let later: Vec<&str> = self.merged.changed(&merged).into_iter().filter(|key| !is_reloadable(key)).collect();
        if !later.is_empty() {
            tracing::warn!(settings = later.join(", "), "changed settings require a restart");
        }
        (self.tls, self.webhooks_file, self.prometheus_file) = (config.tls, config.webhooks_file, config.prometheus_file);
        tracing::info!(log_level = config.log_level, "configuration reloaded");
    }
}

/// Adds an error code to startup failures that have a reference page.
fn startup_failure(error: StartFailure) -> Failure {
    let code = match &error {
        StartFailure::Consensus(StartError::Damaged { .. }) => Some("STORE_DAMAGED"),
        StartFailure::Consensus(StartError::Epoch { .. }) => Some("WRONG_EPOCH"),
        StartFailure::Unfinished(_) => Some("FOLDER_NOT_MADE"),
        _ => None, // The other failures have no page.
    };
    let error = anyhow::Error::new(error);
    match code {
        Some(code) => Failure::Refused(format!("{code}: {error:#}")),
        None => Failure::Local(error),
    }
}

/// Checks or prints the configuration of a node.
pub fn config(command: &Config) -> Outcome {
    match command {
        Config::Check(settings) => {
            let (config, merged) = settings.load()?;
            let problems = tidegate_server::check_files(&config, &merged, &Platform::system());
            if !problems.is_empty() {
                return Err(problems.into());
            }
            println!("valid");
        }
        Config::Example => print!("{}", example(&[("node.id", "1"), ("node.data_dir", "\"/var/lib/tidegate\"")])),
        Config::Print(settings) => {
            let (_, merged) = settings.load()?;
            print!("{}", print_merged(&merged));
        }
    }
    Ok(())
}
