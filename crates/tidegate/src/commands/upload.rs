//! Sends a file to the cluster, in pieces. What is there already is not sent again: so an upload that was broken off goes on.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_client::admin::v1 as admin;
use tidegate_client::{Client, Error, PIECE_BYTES};
use tokio::time::Instant;

use crate::exit::{Failure, Outcome};
use crate::local_file::{LocalFile, hex};
use crate::output::note;

/// Pieces that are on their way at once.
const AT_ONCE: usize = 4;
/// How often a piece is sent before the upload ends; by then every endpoint has been tried.
const ATTEMPTS_MAX: usize = 10;
/// Pause before a piece is sent again, and between two looks whether the cluster has everything.
const PAUSE: Duration = Duration::from_millis(500);
/// Longest time without any progress, once everything is sent. Other nodes may be away.
const STUCK_MAX: Duration = Duration::from_secs(60);
/// Pause between two lines about how far it is.
const PROGRESS: Duration = Duration::from_secs(1);

/// A file to upload, wherever its pieces come from.
pub struct Upload<'r> {
    /// For messages.
    pub name: String,
    pub list: admin::PieceList,
    /// Reads a piece by its number.
    pub read: &'r (dyn Fn(u32) -> anyhow::Result<Vec<u8>> + Sync),
}

/// Has the cluster keep a file: a majority has it on disk afterwards.
///
/// # Errors
/// What the cluster said. What was sent stays there for a day, and is not sent again.
pub async fn upload(client: &Client, file: &LocalFile) -> Outcome {
    let pieces = file.pieces.iter().flatten().copied().collect();
    let list = admin::PieceList { sha256: file.sha256.to_vec().into(), size: file.size, pieces };
    upload_pieces(client, &Upload { name: file.name(), list, read: &|number| read(&file.path, number) }).await
}

/// As [`upload`], for any source of pieces.
pub async fn upload_pieces(client: &Client, file: &Upload<'_>) -> Outcome {
    super::bucket::diagnosing(client, send_missing(client, file)).await
}

async fn send_missing(client: &Client, file: &Upload<'_>) -> Outcome {
    let client = client.for_files();
    let missing = client.begin_upload(&file.list).await?;
    let (count, began) = (missing.len(), Instant::now());
    let mut told = began;
    let mut sent = stream::iter(missing).map(|number| send(&client, file, number)).buffer_unordered(AT_ONCE);
    let mut done = 0;
    while sent.try_next().await?.is_some() {
        done += 1;
        if told.elapsed() >= PROGRESS {
            told = Instant::now();
            let mib = u64::from(PIECE_BYTES >> 20);
            note(format!("uploading {}: {} of {} MiB", file.name, done * mib, count as u64 * mib));
        }
    }
    drop(sent);
    finish(&client, file).await
}

/// Waits until a majority has the whole file.
async fn finish(client: &Client, file: &Upload<'_>) -> Outcome {
    let (mut told, mut failures) = (Instant::now(), 0);
    let (mut reached, mut moved) = ((0, 0), Instant::now());
    loop {
        match client.finish_upload(&file.list).await {
            Ok(answer) if answer.ready => {
                note(format!("{} is on {} nodes", file.name, answer.nodes.len()));
                return Ok(());
            }
            // The node has compared a part of it.
            Ok(answer) if answer.nodes.is_empty() && reached.0 < answer.verified_bytes => {
                (reached, moved, failures) = ((answer.verified_bytes, 0), Instant::now(), 0);
                if told.elapsed() >= PROGRESS {
                    told = Instant::now();
                    let (name, done, size) = (&file.name, answer.verified_bytes >> 20, file.list.size >> 20);
                    note(format!("{name}: comparing: {done} of {size} MiB"));
                }
                continue;
            }
            Ok(answer) => {
                failures = 0;
                let now = (answer.verified_bytes, answer.nodes.len());
                if now != std::mem::replace(&mut reached, now) {
                    moved = Instant::now();
                }
                if moved.elapsed() > STUCK_MAX {
                    let words = "fewer than a majority of the nodes have the file: see `tidegate cluster status`, then repeat the command";
                    return Err(Failure::Refused(format!("NOT_AVAILABLE: {words}")));
                }
                if told.elapsed() >= PROGRESS {
                    told = Instant::now();
                    note(format!("{}: on {} node, the others fetch it", file.name, answer.nodes.len()));
                }
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            Err(error) if failures >= ATTEMPTS_MAX => return Err(error.into()),
            Err(_) => failures += 1,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn send(client: &Client, file: &Upload<'_>, number: u32) -> Outcome {
    let sha256 = file.list.pieces.as_chunks::<32>().0[number as usize];
    let data = (file.read)(number).map_err(Failure::Local)?;
    let piece = admin::PutPieceRequest { sha256: sha256.to_vec().into(), data: data.into() };
    for attempt in 1.. {
        match client.put_piece(&piece).await {
            Ok(()) => break,
            Err(Error::Refused(refusal)) if refusal.code == "INVALID_REQUEST" => {
                return Err(Failure::Refused(format!(
                    "{refusal}\n  {} has changed while it was sent: piece {number} was {}",
                    file.name,
                    hex(&sha256)
                )));
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            Err(error) if attempt >= ATTEMPTS_MAX => return Err(error.into()),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
    Ok(())
}

fn read(path: &Path, number: u32) -> anyhow::Result<Vec<u8>> {
    let name = path.display();
    let mut file = File::open(path).with_context(|| format!("cannot open {name}"))?;
    file.seek(SeekFrom::Start(u64::from(number) * u64::from(PIECE_BYTES))).with_context(|| format!("cannot read {name}"))?;
    let mut bytes = Vec::with_capacity(PIECE_BYTES as usize);
    file.take(PIECE_BYTES.into()).read_to_end(&mut bytes).with_context(|| format!("cannot read {name}"))?;
    Ok(bytes)
}
