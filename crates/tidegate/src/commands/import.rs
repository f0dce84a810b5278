//! `import`: applies release data of other systems as one log entry, or several if it is large.

mod updaters;

use tidegate_client::{Client, Consistency, Run, Written};
use tidegate_manifest::appcast::{self, Target};
use tidegate_manifest::fcos::{self, Known};
use tidegate_manifest::stream;
use tidegate_manifest::updaters::Updater;
use tidegate_model::{CohortId, Command, Digest, Document, Entry, Object, Principal, ProductId, RequestId, Seed, Timestamp};
use tidegate_planning::release::FIRST_COHORT;

use super::apply::report;
use crate::cli::Output;
use crate::cli::import::Import;
use crate::connect::request_id;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{files, time};

/// Bytes of an entry reserved for everything but its documents.
const ENTRY_BYTES_SPARE: usize = 16 * 1024;

/// Runs an import.
pub async fn import(client: &Client, output: Output, command: &Import) -> Outcome {
    let (file, product, cohort, allow_empty, dry_run, request) = match command {
        Import::Fcos { file, product, cohort, allow_empty, dry_run, request }
        | Import::Appcast { file, product, cohort, allow_empty, dry_run, request, .. } => {
            (file, product, cohort, *allow_empty, *dry_run, request)
        }
        Import::Electron(files) => return updaters::import(client, output, &Updater::Electron, files).await,
        Import::Tauri(files) => return updaters::import(client, output, &Updater::Tauri, files).await,
        Import::Hawkbit(files) => return updaters::import(client, output, &Updater::Hawkbit, files).await,
        Import::Nebraska { files, channel } => {
            let channel = channel.as_ref().or(files.cohort.as_ref()).map_or(FIRST_COHORT, String::as_str).to_owned();
            return updaters::import(client, output, &Updater::Nebraska { channel }, files).await;
        }
    };
    let source = files::read(file)?;
    let product = ProductId::new(product).map_err(Failure::flag("product"))?;
    let cohort = CohortId::new(cohort).map_err(Failure::flag("cohort"))?;
    let state = client.export(None, Consistency::Linearizable).await?;
    let plan = match command {
        Import::Fcos { .. } => {
            let known = Known::from_objects(&state.value, &product, &cohort);
            fcos::import(&source.name, &source.text, &product, &cohort, &known)?
        }
        Import::Appcast { channels, beta, feed_url, .. } => {
            let channels = cohorts(channels, beta)?;
            let target = Target { product, cohort: cohort.clone(), channels, feed_url: feed_url.clone() };
            let now = time::now();
            appcast::import(&source, &target, &state.value, now)?
        }
        _ => return Ok(()), // The other formats returned above.
    };
    for line in &plan.summary {
        note(line);
    }
    for warning in &plan.warnings {
        note(format!("warning: {warning}"));
    }
    if plan.has_no_items && !allow_empty {
        let name = &source.name;
        return Err(Failure::usage(format!(
            "INVALID_OBJECT: nothing was applied\n{name}: must have an item for cohort {cohort}: an empty import stops all its \
             releases (confirm with --allow-empty)"
        )));
    }
    if plan.commands.is_empty() {
        note(format!("nothing to change at config version {}", state.config_version));
        return Ok(());
    }
    let entries = entries(plan.commands, &state.value)?;
    let id = request_id(client, request)?;
    if dry_run {
        let written = client.batch(&entries[0], &id, Run::Dry).await?;
        report(output, &written, true);
        if entries.len() > 1 {
            note(format!("validated only the first of {} log entries, because the others depend on it", entries.len()));
        }
        return Ok(());
    }
    report(output, &commit_all(client, &entries, &id).await?, false);
    Ok(())
}

/// The commands of each log entry.
fn entries(commands: Vec<Command>, objects: &[Object]) -> Outcome<Vec<Vec<Command>>> {
    let size = |documents| encoded(Command::Apply(documents)).len();
    let overhead = size(Vec::new());
    let bounds = stream::Bounds {
        bytes: tidegate_proto::limits::ENTRY_BYTES_MAX - ENTRY_BYTES_SPARE,
        documents: tidegate_machine::limits::DOCUMENTS_MAX,
        size_of: &|document| size(vec![document.clone()]) - overhead,
    };
    stream::entries(commands, objects, &bounds).map_err(Failure::usage)
}

/// Whether these documents can be applied in one log entry.
fn fits_one_entry(documents: &[Document]) -> bool {
    encoded(Command::Apply(documents.to_vec())).len() <= tidegate_proto::limits::ENTRY_BYTES_MAX - ENTRY_BYTES_SPARE
}

/// The bytes of a command in the log.
fn encoded(command: Command) -> Vec<u8> {
    let entry = Entry {
        proposed_at: Timestamp::from_millis(0),
        principal: Principal::new("import").expect("a name"),
        auth_epoch: 0,
        request_id: RequestId::new("import").expect("an id"),
        seed: Seed([0; 32]),
        command,
    };
    tidegate_proto::encode_entry(0, &entry)
}

/// Commits the entries in order and merges their results.
async fn commit_all(client: &Client, entries: &[Vec<Command>], id: &RequestId) -> Outcome<Written> {
    let mut all = Written { config_version: 0, objects: Vec::new(), warnings: Vec::new() };
    for (i, commands) in entries.iter().enumerate() {
        let id = if entries.len() == 1 { id.clone() } else { id_of_part(id, commands)? };
        let written = client.batch(commands, &id, Run::Commit).await.inspect_err(|_| {
            if i > 0 {
                note(format!("{i} of {} log entries were committed; run the import again to resume", entries.len()));
            }
        })?;
        all.config_version = written.config_version;
        all.warnings.extend(written.warnings);
        all.objects.extend(written.objects);
    }
    Ok(all)
}

/// Derives an entry's request ID from its content, not its index: a resumed import splits the remaining work differently.
fn id_of_part(id: &RequestId, commands: &[Command]) -> Outcome<RequestId> {
    let content = Digest::of("import entry", &encoded(Command::Batch(commands.to_vec()))).to_string();
    let prefix: String = id.as_str().chars().take(64).collect();
    RequestId::new(&format!("{prefix}-{}", &content[..16])).map_err(Failure::usage)
}

/// Parses `--channel` and `--beta` into `(channel, cohort)` pairs.
fn cohorts(channels: &[String], beta: &[String]) -> Outcome<Vec<(String, CohortId)>> {
    let written = channels.iter().map(|pair| match pair.split_once('=') {
        Some((channel, cohort)) if !channel.is_empty() => Ok((channel, cohort)),
        _ => Err(Failure::usage(format!("channel: {pair:?} must be CHANNEL=COHORT"))),
    });
    let pairs = written.chain(beta.iter().map(|cohort| Ok(("beta", cohort.as_str()))));
    pairs
        .map(|pair| {
            let (channel, cohort) = pair?;
            let cohort = CohortId::new(cohort).map_err(Failure::flag("channel"))?;
            Ok((channel.to_owned(), cohort))
        })
        .collect()
}
