//! Splits the commands of an import into log entries, and commits them.

use tidegate_client::{Client, Run, Written};
use tidegate_manifest::stream;
use tidegate_model::{Command, Digest, Document, Entry, Object, Principal, RequestId, Seed, Timestamp};

use crate::exit::{Failure, Outcome};
use crate::output::note;

/// The bytes of an entry that remain for its documents.
const DOCUMENT_BYTES_MAX: usize = tidegate_proto::limits::ENTRY_BYTES_MAX - 16 * 1024;

/// Packs groups of commands into entries, without splitting a group.
pub fn pack(groups: impl Iterator<Item = Vec<Command>>) -> Vec<Vec<Command>> {
    let (mut entries, mut bytes): (Vec<Vec<Command>>, _) = (Vec::new(), 0);
    for group in groups.filter(|group| !group.is_empty()) {
        let size = encoded(Command::Batch(group.clone())).len();
        bytes += size;
        match entries.last_mut() {
            Some(last) if bytes <= DOCUMENT_BYTES_MAX && last.len() + group.len() <= tidegate_machine::limits::BATCH_MAX => {
                last.extend(group)
            }
            _ => {
                bytes = size;
                entries.push(group);
            }
        }
    }
    entries
}

/// The commands of each log entry.
pub fn of_stream(commands: Vec<Command>, objects: &[Object]) -> Outcome<Vec<Vec<Command>>> {
    let size = |documents| encoded(Command::Apply(documents)).len();
    let overhead = size(Vec::new());
    let bounds = stream::Bounds {
        bytes: DOCUMENT_BYTES_MAX,
        documents: tidegate_machine::limits::DOCUMENTS_MAX,
        size_of: &|document| size(vec![document.clone()]) - overhead,
    };
    stream::entries(commands, objects, &bounds).map_err(Failure::usage)
}

/// Whether these documents can be applied in one log entry.
pub fn fits_one_entry(documents: &[Document]) -> bool {
    encoded(Command::Apply(documents.to_vec())).len() <= DOCUMENT_BYTES_MAX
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
pub async fn commit_all(client: &Client, entries: &[Vec<Command>], id: &RequestId) -> Outcome<Written> {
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
