//! The daily backup that `init` schedules: its token, its settings, and the packaged timer.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use anyhow::Context as _;
use tidegate_client::Client;
use tidegate_model::{Principal, Role};
use tidegate_platform::systemd;
use tidegate_server::Config;

use super::machine::{Machine, write_data_file};
use super::node;
use crate::commands::token;
use crate::contexts::Context;
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::note;

const TIMER: &str = "tidegate-backup.timer";
/// As in `tidegate-backup.service`.
const KEEP: u32 = 14;

/// Sets the backup up, unless this machine has settings for one. They are written last, so a repetition finishes the rest.
pub async fn schedule(machine: &Machine<'_>, config: &Config, context: &Context, client: &Client) -> Outcome {
    let [settings_file, token_file] = ["backup.env", "backup.token"].map(|name| machine.config_dir().join(name));
    if settings_file.exists() {
        return Ok(());
    }
    let mut directory = machine.data_dir.clone();
    directory.as_mut_os_string().push("-backups");
    // There the timer can replace the file when the root changes.
    write_data_file(&directory, "ca.pem", &files::secret_text(&context.file("ca.pem"))?)?;
    let (secret, hash) = token::generate_secret();
    write_for_service(&token_file, &format!("{secret}\n"))?;
    let name = Principal::new(&format!("backup:node-{}", config.node)).expect("letters, digits, a colon and a dash");
    match client.put_token(&name, Role::Backup, &hash, &client.request_id()).await.map_err(Failure::from) {
        Err(Failure::AwaitsReview(..)) => {
            note(format!("the daily backup works once token {name} is approved: tidegate change list"))
        }
        result => drop(result?),
    }
    let is_scheduled = machine.has_packaged(TIMER);
    if is_scheduled {
        systemd::systemctl(&["enable", "--now", TIMER]).context("cannot schedule the backup; repeat this command")?;
    }
    let (endpoint, directory, token_file) = (node::admin_url(config), directory.display(), token_file.display());
    let settings = format!("TIDEGATE_ENDPOINT={endpoint}\nTIDEGATE_CA={directory}/ca.pem\nTIDEGATE_TOKEN_FILE={token_file}\n");
    write_for_service(&settings_file, &settings)?;
    note(match is_scheduled {
        true => format!("a daily backup goes to {directory}; copy that directory to another machine"),
        false => {
            format!("run this daily: env $(cat {}) tidegate cluster backup {directory} --keep {KEEP}", settings_file.display())
        }
    });
    Ok(())
}

/// Writes a file that the group of its directory can read. The package gives `/etc/tidegate` the group of the units.
fn write_for_service(path: &Path, content: &str) -> Outcome {
    files::write_private(path, content)?;
    let share = || {
        std::os::unix::fs::lchown(path, None, Some(path.with_file_name(".").metadata()?.gid()))?;
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o640))
    };
    Ok(share().with_context(|| format!("cannot write {}; run this as root", path.display()))?)
}
