//! `cluster restore` and `cluster recover`: offline operations on data directories.

mod inventory;

use std::collections::BTreeSet;
use std::path::Path;

use tidegate_machine::{EpochError, Precautions};
use tidegate_manifest::print::Value;
use tidegate_model::Principal;
use tidegate_planning::Inventory;
use tidegate_platform::{Platform, causes};
use tidegate_server::Config;
use tidegate_server::new_epoch::{self, NewCluster, NewEpochError, Options, Progress, StoppedEventLog, StoppedNode};

use super::backup::{self, abridged, directory};
use super::token;
use crate::cli::Output;
use crate::cli::backup::{EpochOptions, Recover, Restore};
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, number, print, text};
use crate::{progress, time};

/// Creates a data directory from a backup.
pub fn restore(output: Output, arguments: &Restore) -> Outcome {
    let path = directory::resolve(&arguments.backup)?;
    if arguments.dry_run {
        return preview(output, &path);
    }
    let (config, _) = arguments.settings.load()?;
    let cluster = restore_into(&config, &path, arguments.recovery_key_file.as_deref(), &arguments.epoch)?;
    report(output, &config, &arguments.epoch, &cluster);
    note_next_steps(&config);
    Ok(())
}

/// Creates the data directory of `config`, with the keys beside the backup if there is a recovery key.
pub fn restore_into(config: &Config, path: &Path, recovery_key: Option<&Path>, flags: &EpochOptions) -> Outcome<NewCluster> {
    let keyring = recovery_key.map(|file| backup::keys::read(path, file)).transpose()?.unwrap_or_default();
    if config.tls.auto.is_some() && recovery_key.is_none() {
        return Err(Failure::usage("--recovery-key-file is required with tls.auto: `tidegate init` wrote it as recovery.key"));
    }
    let cluster =
        begin(config, flags, |options| new_epoch::restore(config, &Platform::system(), path, Options { keyring, ..options }))?;
    note(format!("restored {}", path.display()));
    let signed = cluster.source.trust().products.iter().filter(|(_, trust)| trust.repository.is_some());
    for (product, _) in signed.filter(|_| recovery_key.is_none()) {
        note(format!(
            "warning: without the recovery key, agents install nothing until you run: tidegate trust rotate --product {product}"
        ));
    }
    Ok(cluster)
}

/// Shows a stopped node's state or, once data loss is accepted, creates a data directory from it.
pub fn recover(output: Output, arguments: &Recover) -> Outcome {
    let platform = Platform::system();
    if !arguments.i_accept_that_acknowledged_writes_may_be_lost {
        let (stopped, state) =
            new_epoch::inspect(&platform, &arguments.from, &mut reporter()).map_err(|error| failure(&error))?;
        show(output, &stopped, &Inventory::of(&state));
        return Err(Failure::Refused(
            "LOSS_NOT_ACCEPTED: nothing was changed; inspect every surviving data directory, choose the one with the highest \
             last entry, and repeat with --i-accept-that-acknowledged-writes-may-be-lost\n  \
             full procedure: tidegate explain quorum-lost"
                .to_owned(),
        ));
    }
    let (config, _) = arguments.settings.load()?;
    let cluster = begin(&config, &arguments.epoch, |options| new_epoch::recover(&config, &platform, &arguments.from, options))?;
    note("acknowledged writes that had not reached this node are lost; unacknowledged writes may have been applied");
    report(output, &config, &arguments.epoch, &cluster);
    note_next_steps(&config);
    Ok(())
}

/// Turns the flags into options and runs `create` with them.
fn begin(
    config: &Config,
    flags: &EpochOptions,
    create: impl FnOnce(Options<'_>) -> Result<NewCluster, NewEpochError>,
) -> Outcome<NewCluster> {
    let revoked = flags.revoke_token.iter().map(|name| Principal::new(name)).collect::<Result<BTreeSet<_>, _>>();
    let revoked_tokens = revoked.map_err(Failure::flag("--revoke-token"))?.into_iter().collect();
    // Write the secret first, so that a write error cannot lock the operator out.
    let write_secret = |path| token::write_secret("--new-admin-token", path);
    let admin_token = flags.new_admin_token.as_deref().map(write_secret).transpose()?.map(|hash| (admin_name(config), hash));
    let precautions = Precautions { admin_token, revoked_tokens, ..Precautions::default() };
    let mut progress = reporter();
    create(Options {
        precautions,
        skip_files: flags.no_files,
        skip_fleet_state: flags.no_fleet_state,
        keyring: Default::default(),
        progress: Some(&mut progress),
    })
    .map_err(|error| {
        if let Some(path) = &flags.new_admin_token {
            // The secret is unused, and its file would block the next attempt.
            let _is_removed = std::fs::remove_file(path).is_ok();
        }
        failure(&error)
    })
}

fn reporter() -> impl FnMut(Progress) {
    let mut throttle = progress::Throttle::new();
    move |Progress { activity, bytes, bytes_total }| {
        let total = || bytes_total.map(|total| format!(" of {}", total >> 20)).unwrap_or_default();
        throttle.note(|| format!("{activity}: {}{} MiB", bytes >> 20, total()));
    }
}

fn note_fleet_state(has_fleet_state: bool) {
    note(if has_fleet_state {
        "fleet state: included"
    } else {
        "warning: no fleet state: known devices, install outcomes, hawkBit actions and reboot slots start empty, and retention rules are turned off"
    });
}

fn admin_name(config: &Config) -> Principal {
    Principal::new(&format!("epoch-{}-admin", config.epoch)).expect("letters, digits and dashes")
}

fn preview(output: Output, path: &Path) -> Outcome {
    let (header, state) = backup::read(path)?;
    let inventory = Inventory::of(&state);
    let value = map([
        ("file", text(path.display().to_string())),
        ("epoch_before", number(header.epoch)),
        ("taken_at", time::instant(i64::try_from(header.taken_at_ms).unwrap_or(0))),
        ("contents", inventory::value(&inventory)),
        ("fleet_state", Value::Bool(header.has_fleet_state)),
    ]);
    print(output, &value, &columns("backup=file, epoch=epoch_before, taken=taken_at"));
    inventory::lines(&inventory).iter().for_each(note);
    note_fleet_state(header.has_fleet_state);
    note("dry run: nothing was written");
    Ok(())
}

fn show(output: Output, stopped: &StoppedNode, inventory: &Inventory) {
    let log = &stopped.log;
    let (event_log_last_index, fleet_state) = match &stopped.event_log {
        StoppedEventLog::Readable { last_index } => (Some(*last_index), format!("up to entry {last_index} of the event log")),
        StoppedEventLog::Missing => (None, "none".to_owned()),
        StoppedEventLog::Unreadable { reason } => (None, format!("unreadable: {reason}")),
    };
    let value = map([
        ("node", number(stopped.node)),
        ("epoch", number(stopped.epoch)),
        ("last_index", number(log.last_index)),
        ("committed_index", number(log.committed_index)),
        ("snapshot_index", number(log.snapshot_index)),
        ("config_version", number(stopped.config_version)),
        ("objects", number(stopped.objects as u64)),
        ("members", number(log.members.len() as u64)),
        ("contents", inventory::value(inventory)),
        ("event_log_last_index", number(event_log_last_index)),
    ]);
    let columns =
        columns("node, epoch, last entry=last_index, known as committed=committed_index, config_version, objects, members");
    print(output, &value, &columns);
    inventory::lines(inventory).iter().for_each(note);
    note(format!("fleet state: {fleet_state}"));
}

/// Shows what the new epoch begins with.
pub fn report(output: Output, config: &Config, flags: &EpochOptions, cluster: &NewCluster) {
    let inventory = Inventory::of(&cluster.source);
    let value = map([
        ("node", number(cluster.node)),
        ("epoch_before", number(cluster.source.epoch())),
        ("epoch", number(cluster.epoch)),
        ("config_version_before", number(cluster.source.config_version())),
        ("config_version", number(cluster.config_version)),
        ("objects", number(cluster.objects as u64)),
        ("files", number(cluster.files_copied as u64)),
        ("files_missing", number(cluster.files_missing.len() as u64)),
        ("contents", inventory::value(&inventory)),
        ("fleet_state", Value::Bool(cluster.has_fleet_state)),
        ("paused", Value::List(inventory.active_rollouts.iter().map(text).collect())),
        ("freeze_holds", Value::List(cluster.freezes.iter().map(|hold| text(hold.as_str())).collect())),
    ]);
    print(output, &value, &columns("node, epoch, config_version_before, config_version, objects"));
    inventory::lines(&inventory).iter().for_each(note);
    note_fleet_state(cluster.has_fleet_state);
    report_precautions(config, flags, cluster, &inventory);
    if !cluster.files_missing.is_empty() {
        note(format!("warning: files not restored: {}", abridged(&cluster.files_missing)));
        let unless = config.payload_bucket.as_ref().map(|url| format!("unless {url} still has them, ")).unwrap_or_default();
        note(format!("  {unless}run `tidegate cluster restore-files` on a backup that has them, or push them again"));
    }
}

fn note_next_steps(config: &Config) {
    note(format!(
        "start node {} on {}; then start the others on empty directories with cluster.epoch = {}, and join them",
        config.node,
        config.data_dir.display(),
        config.epoch
    ));
}

fn report_precautions(config: &Config, flags: &EpochOptions, cluster: &NewCluster, inventory: &Inventory) {
    note("warning: later pauses, withdrawals, recalls, holds and token revocations are lost; repeat them");
    if !inventory.active_rollouts.is_empty() {
        note("paused the active rollouts; after review, for each: tidegate rollout resume RELEASE");
    }
    for hold in &cluster.freezes {
        note(format!("froze a product; after review: tidegate delete hold {hold}"));
    }
    flags.revoke_token.iter().for_each(|name| note(format!("revoked token {name}")));
    if let Some(path) = &flags.new_admin_token {
        note(format!("created token {}; its secret is in {}", admin_name(config), path.display()));
    }
}

fn failure(error: &NewEpochError) -> Failure {
    let code = match error {
        NewEpochError::Backup(_) => "BACKUP_UNREADABLE",
        NewEpochError::DataDir(_) | NewEpochError::EventLog(_) | NewEpochError::UnsupportedEntry { .. } => "FOLDER_UNREADABLE",
        NewEpochError::NotEmpty { .. } => "FOLDER_NOT_EMPTY",
        NewEpochError::OtherCluster { .. } => "OTHER_CLUSTER",
        NewEpochError::NoPort { .. } => "ADDRESS_WITHOUT_PORT",
        NewEpochError::Epoch(refused @ EpochError::Refused { .. }) => return Failure::usage(refused),
        NewEpochError::Epoch(_) => "EPOCH_NOT_RAISED",
        NewEpochError::Prepare { .. }
        | NewEpochError::Write(_)
        | NewEpochError::Journal(_)
        | NewEpochError::Files(_)
        | NewEpochError::Copy { .. } => "FOLDER_NOT_MADE",
    };
    Failure::Refused(format!("{code}: {}", causes(error)))
}
