//! Moves uploaded files between a running cluster and the file store of a backup.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, anyhow};
use futures_util::{StreamExt as _, stream};
use tidegate_client::Client;
use tidegate_client::admin::v1 as admin;
use tidegate_model::{Bundle, ObjectKind};
use tidegate_platform::Platform;
use tidegate_server::backup::{self, ContentId, FILES_DIR, PieceList, PieceStore, RequiredFile};
use tidegate_server::new_epoch::PAYLOADS_DIR;

use super::{incomplete, local};
use crate::commands::hosted::fetch_piece;
use crate::commands::upload::{Upload, upload_pieces};
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{lookup, progress};

/// Pieces downloaded concurrently.
const DOWNLOADS_MAX: usize = 4;

/// Downloads whatever `store` lacks of `files`, corrupt pieces included. Returns the files that the cluster could not supply.
///
/// # Errors
/// The local disk failed. Stored pieces stay, and the next run continues from them.
pub async fn download(client: &Client, store: &PieceStore, files: &[RequiredFile]) -> Outcome<Vec<RequiredFile>> {
    let wanted = absent(store, files)?;
    let (mut progress, mut transferred) = (progress::counter("copying files", &wanted), 0);
    let mut missing = Vec::new();
    for file in &wanted {
        match download_file(client, store, file.id, &mut progress, &mut transferred).await {
            Ok(()) => {}
            Err(failure @ Failure::Local(_)) => return Err(failure),
            // One lost file must not keep the others out of the backup.
            Err(failure) => {
                note(format!("warning: cannot copy {file}: {failure}"));
                missing.push(file.clone());
                ensure_reachable(client).await?;
            }
        }
    }
    let (copied, unchanged) = (wanted.len() - missing.len(), files.len() - wanted.len());
    note(format!("files: {copied} copied ({} KiB transferred), {unchanged} unchanged", transferred >> 10));
    Ok(missing)
}

/// Fails if no node responds, so that a run does not wait out the timeout once per file. A rejection counts as a response.
async fn ensure_reachable(client: &Client) -> Outcome {
    match client.cluster_status().await.map_err(Failure::from) {
        Err(failure @ Failure::Unreachable(_)) => Err(failure),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Reads `files` in full and returns those that are missing or corrupt.
pub fn absent(store: &PieceStore, files: &[RequiredFile]) -> Outcome<Vec<RequiredFile>> {
    let mut progress = progress::counter("verifying files", files);
    let mut absent = Vec::new();
    for file in files {
        if store.verified_list(file.id, &mut progress).map_err(local)?.is_none() {
            absent.push(file.clone());
        }
    }
    Ok(absent)
}

/// Adds the bytes that it fetches to `transferred`, even if it fails later.
async fn download_file(
    client: &Client,
    store: &PieceStore,
    file: ContentId,
    progress: &mut impl FnMut(u64),
    transferred: &mut u64,
) -> Outcome {
    let corrupt = || Failure::Refused("the cluster's copy does not match its SHA-256".to_owned());
    let list = client.piece_list(file.0).await?;
    let list = PieceList::from_ids(file, list.size, list.piece_bytes, &list.pieces).ok_or_else(corrupt)?;
    let (mut wanted, mut seen) = (Vec::new(), BTreeSet::new());
    for (number, &piece) in (0..).zip(list.pieces()) {
        if seen.insert(piece) && !store.has_intact(piece).map_err(local)? {
            wanted.push((piece, list.piece_len(number)));
        } else {
            progress(list.piece_len(number));
        }
    }
    let client = &client.for_files();
    let fetches = stream::iter(wanted).map(|(piece, len)| async move { (piece, fetch_piece(client, piece.0, len).await) });
    let mut fetches = fetches.buffer_unordered(DOWNLOADS_MAX);
    while let Some((piece, bytes)) = fetches.next().await {
        let bytes = bytes?;
        if !store.put_as(piece, &bytes).map_err(local)? {
            return Err(corrupt());
        }
        *transferred += bytes.len() as u64;
        progress(bytes.len() as u64);
    }
    store.put_list(&list).map_err(local)?;
    // Reading it back adds no bytes, but keeps the progress line alive.
    store.verified_list(file, &mut |_| progress(0)).map_err(local)?.map(drop).ok_or_else(corrupt)
}

/// `cluster restore-files`: uploads what the cluster lacks from a backup, a backup directory or a node's data directory.
pub async fn restore_files(client: &Client, from: &Path) -> Outcome {
    let candidates = if from.is_file() {
        vec![backup::files_of(from)]
    } else {
        vec![from.join(FILES_DIR), from.join(PAYLOADS_DIR), from.to_owned()]
    };
    let directory = candidates.iter().find(|directory| directory.join("lists").is_dir()).ok_or_else(|| {
        Failure::usage(format!("{} contains no readable files: specify a backup or a data directory", from.display()))
    })?;
    let store = PieceStore::for_reading(Platform::system().vfs, directory);
    let bundles = lookup::list::<Bundle>(client, ObjectKind::Bundle, None).await?;
    let files = RequiredFile::of_bundles(bundles.iter());
    let (mut restored, mut missing) = (0, Vec::new());
    let mut progress = progress::counter("checking files", &files);
    for file in &files {
        if is_in_cluster(client, file.id).await? {
            progress(file.size);
        } else if let Some(list) = store.verified_list(file.id, &mut progress).map_err(local)? {
            let read = |number| store.piece_of(&list, number)?.with_context(|| anyhow!("{file} was removed during the upload"));
            let list = admin::PieceList { sha256: file.id.0.to_vec().into(), size: list.size(), pieces: list.ids().into() };
            upload_pieces(client, &Upload { name: file.to_string(), list, read: &read }).await?;
            restored += 1;
        } else {
            missing.push(file.clone());
        }
    }
    note(format!("files: {restored} restored, {} already in the cluster", files.len() - restored - missing.len()));
    if missing.is_empty() { Ok(()) } else { Err(incomplete(from, &missing)) }
}

async fn is_in_cluster(client: &Client, file: ContentId) -> Outcome<bool> {
    let found = lookup::optional(client.for_files().payload(&file.to_string()).await)?;
    Ok(found.is_some_and(|found| found.nodes.len() >= found.needed as usize))
}
