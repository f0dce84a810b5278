//! `cluster grant-admin`.

use std::time::Duration;

use tidegate_keyring::AdminRequest;
use tidegate_machine::settings::{ANONYMOUS, CONTROLLER};
use tidegate_model::Principal;
use tidegate_signing::secret_hash;
use tokio::time::Instant;

use super::machine::write_data_file;
use super::node;
use crate::cli::setup::GrantAdmin;
use crate::commands::token;
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_line};
use crate::{files, time};

const WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Writes this node's request, and waits briefly to see whether it completes a majority.
pub async fn grant_admin(GrantAdmin { name, secret_file, sha256, config, node_data_dir }: &GrantAdmin) -> Outcome {
    check_name(name)?;
    let dir = node_data_dir.clone().map_or_else(|| node::load(config).map(|config| config.data_dir), Ok)?;
    if !dir.join("identity").exists() {
        return Err(anyhow::anyhow!("cannot read a node's data in {}; run this as root on a running node", dir.display()).into());
    }
    let hash = match (secret_file, sha256.as_deref()) {
        (Some(path), _) if path.exists() => secret_hash(files::secret_text(path)?.trim().as_bytes()),
        (Some(path), _) => token::write_secret("--secret-file", path)?,
        (None, text) => token::parse_hash(text.unwrap_or_default())?,
    };
    write_data_file(&dir, AdminRequest::FILE, &AdminRequest::new(name, hash, time::now()).to_json())?;
    let deadline = Instant::now() + WAIT;
    while dir.join(AdminRequest::FILE).exists() {
        if Instant::now() >= deadline {
            note(format!(
                "token {name} exists once a majority of the nodes runs and agrees. Within an hour, run as root on another node:"
            ));
            print_line(format!("tidegate cluster grant-admin {name} --sha256 {hash}"));
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    note(format!("created admin token {name}"));
    Ok(())
}

/// Fails unless a token can have this name.
pub(super) fn check_name(name: &str) -> Outcome {
    Principal::new(name).map_err(Failure::flag("the admin's name"))?;
    if [ANONYMOUS, CONTROLLER].contains(&name) { Err(Failure::usage(format!("the name {name} is reserved"))) } else { Ok(()) }
}
