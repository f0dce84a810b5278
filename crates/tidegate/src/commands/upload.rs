//! Resumable upload: sends only the pieces of a file that the cluster lacks.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_client::admin::v1 as admin;
use tidegate_client::{Client, Error, PIECE_BYTES};
use tidegate_planning::plural;
use tokio::time::Instant;

use crate::exit::{Failure, Outcome};
use crate::local_file::LocalFile;
use crate::output::note;
use crate::progress;

/// Pieces uploaded concurrently.
const CONCURRENCY: usize = 4;
/// Attempts per piece, enough to try every endpoint.
const ATTEMPTS_MAX: usize = 10;
/// Delay between attempts, and between polls for replication.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Fail if replication makes no progress for this long, e.g. because nodes are down.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A file to upload, wherever its pieces come from.
pub struct Upload<'r> {
    /// For messages.
    pub name: String,
    pub list: admin::PieceList,
    /// Reads a piece by its number.
    pub read: &'r (dyn Fn(u32) -> anyhow::Result<Vec<u8>> + Sync),
}

/// Uploads a file and waits until it is durable. After a failure, the cluster retains the uploaded pieces for a day.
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
    let total = missing.len() as u64 * u64::from(PIECE_BYTES);
    let mut progress = progress::reporter(format!("uploading {}", file.name));
    let mut sent = stream::iter(missing).map(|number| send(&client, file, number)).buffer_unordered(CONCURRENCY);
    let mut done = 0;
    while sent.try_next().await?.is_some() {
        done += u64::from(PIECE_BYTES);
        progress(done, total);
    }
    drop(sent);
    finish(&client, file).await
}

/// Waits until a majority has the verified file.
async fn finish(client: &Client, file: &Upload<'_>) -> Outcome {
    let (mut throttle, mut failures) = (progress::Throttle::new(), 0);
    let (mut reached, mut progressed_at) = ((0, 0), Instant::now());
    loop {
        match client.finish_upload(&file.list).await {
            Ok(response) if response.ready => {
                note(format!("{} is on {}", file.name, plural(response.nodes.len(), "node")));
                return Ok(());
            }
            // Each request verifies another part of the file, so continue without delay.
            Ok(response) if response.nodes.is_empty() && reached.0 < response.verified_bytes => {
                (reached, progressed_at, failures) = ((response.verified_bytes, 0), Instant::now(), 0);
                let (name, done, size) = (&file.name, response.verified_bytes >> 20, file.list.size >> 20);
                throttle.note(|| format!("verifying {name}: {done} of {size} MiB"));
                continue;
            }
            Ok(response) => {
                failures = 0;
                let now = (response.verified_bytes, response.nodes.len());
                if now != std::mem::replace(&mut reached, now) {
                    progressed_at = Instant::now();
                }
                if progressed_at.elapsed() > STALL_TIMEOUT {
                    let message = "the file has not reached a majority of the nodes; check `tidegate cluster status`, then retry";
                    return Err(Failure::Refused(format!("NOT_AVAILABLE: {message}")));
                }
                throttle.note(|| format!("replicating {}: on {} so far", file.name, plural(response.nodes.len(), "node")));
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            Err(error) if failures >= ATTEMPTS_MAX => return Err(error.into()),
            Err(_) => failures += 1,
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn send(client: &Client, file: &Upload<'_>, number: u32) -> Outcome {
    let sha256 = file.list.pieces.as_chunks::<32>().0[number as usize];
    let data = (file.read)(number)?;
    let piece = admin::PutPieceRequest { sha256: sha256.to_vec().into(), data: data.into() };
    for attempt in 1.. {
        match client.put_piece(&piece).await {
            Ok(()) => break,
            Err(Error::Refused(refusal)) if refusal.code == "INVALID_REQUEST" => {
                return Err(Failure::Refused(format!(
                    "{refusal}\n  {} changed during the upload: piece {number} had SHA-256 {}",
                    file.name,
                    hex::encode(sha256)
                )));
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            Err(error) if attempt >= ATTEMPTS_MAX => return Err(error.into()),
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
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
