//! `serve` and `config`.

use tidegate_platform::Platform;
use tidegate_process::{Signals, logging, run};
use tidegate_server::config::{Fragment, example, print_merged};
use tidegate_server::{Node, StartError, StartFailure};

use crate::cli::{Config, Serve};
use crate::exit::{Failure, Outcome};
use crate::settings::NodeSettings;

/// Runs a node until it is stopped or fails.
pub async fn serve(arguments: &Serve) -> Outcome {
    let (config, merged) = arguments.settings.load()?;
    let signals = Signals::listen(arguments.stop_with_stdin).map_err(anyhow::Error::new)?;
    logging::start(&config.log_level, config.log_format);
    let mut current = config.clone();
    let node = Node::start(config, Platform::system()).await.map_err(startup_failure)?;
    if arguments.tell_start {
        println!("started");
    }
    let ended = run(node, signals, |node| {
        reload(&arguments.settings, &merged, &mut current);
        node.reload_certificates(&current.tls);
        node.reload_webhooks(current.webhooks_file.as_deref());
        node.reload_prometheus(current.prometheus_file.as_deref());
    });
    ended.await.map_err(|failure| Failure::Local(failure.into()))
}

/// Applies the log level, TLS, webhooks and Prometheus files, and logs changes that need a restart. Invalid settings change nothing.
fn reload(settings: &NodeSettings, at_startup: &Fragment, current: &mut tidegate_server::Config) {
    let (config, merged) = match settings.load() {
        Ok(loaded) => loaded,
        Err(error) => return tracing::error!(%error, "cannot reload the configuration; keeping the previous one"),
    };
    logging::set_level(&config.log_level);
    // A listener can change its TLS files at runtime, but cannot turn TLS on or off.
    let has_tls = |merged: &Fragment, listener: &str| merged.get(&format!("tls.{listener}.cert")).is_some();
    let is_reloadable = |key: &&str| match key.split('.').collect::<Vec<_>>()[..] {
        ["log", "level"] | ["webhooks" | "prometheus", "file"] => true,
        ["tls", listener, _] => has_tls(at_startup, listener) && has_tls(&merged, listener),
        _ => false,
    };
    let later: Vec<&str> = at_startup.changed(&merged).into_iter().filter(|key| !is_reloadable(key)).collect();
    if !later.is_empty() {
        tracing::warn!(settings = later.join(", "), "changed settings require a restart");
    }
    tracing::info!(log_level = config.log_level, "configuration reloaded");
    *current = config;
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
