//! Locates and downloads the files that the cluster hosts.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use anyhow::Context as _;
use sha2::{Digest as _, Sha256};
use tidegate_client::Client;
use tidegate_client::admin::v1::GetPayloadRequest;
use tidegate_client::edge::v1::FetchPieceRequest;
use tidegate_model::Artifact;

use crate::exit::{Failure, Outcome};
use crate::lookup;

/// The bytes of a piece, unverified.
pub async fn fetch_piece(client: &Client, piece: [u8; 32], len: u64) -> Outcome<Vec<u8>> {
    let piece_bytes = u32::try_from(len).expect("the length of a piece fits 32 bits");
    let mut request = FetchPieceRequest { piece: piece.to_vec().into(), from: 0, piece_bytes, bytes_max: 0 };
    let mut bytes = Vec::new();
    while request.from < len {
        let data = client.piece(&request).await?.data;
        if data.is_empty() {
            break;
        }
        bytes.extend_from_slice(&data);
        request.from = bytes.len() as u64;
    }
    Ok(bytes)
}

/// How closely a file in a bucket is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    Quick,
    EveryPiece,
}

/// The nodes that store a file, and how many must; `None` for an externally hosted file.
pub(super) async fn nodes(client: &Client, artifact: &Artifact, check: Check) -> Outcome<Option<(Vec<u64>, u32)>> {
    if !artifact.is_hosted() {
        return Ok(None);
    }
    let request = GetPayloadRequest { sha256: artifact.sha256.clone(), quick: check == Check::Quick };
    let state = lookup::optional(client.get_payload(&request).await)?;
    Ok(Some(state.map_or((Vec::new(), 1), |state| (state.nodes, state.needed))))
}

/// Downloads a hosted file to `path` and verifies its SHA-256.
pub(super) async fn fetch(client: &Client, artifact: &Artifact, path: &Path) -> Outcome {
    let client = client.for_files();
    let mut wanted = [0; 32];
    hex::decode_to_slice(&artifact.sha256, &mut wanted).context("the artifact has an invalid SHA-256")?;
    let list = client.piece_list(wanted).await?;
    let name = path.display();
    let mut file = File::create(path).with_context(|| format!("cannot write {name}"))?;
    let (mut hash, mut left) = (Sha256::new(), list.size);
    for piece in list.pieces.as_chunks::<32>().0 {
        let len = left.min(list.piece_bytes.into());
        let data = fetch_piece(&client, *piece, len).await?;
        if (data.len() as u64) < len {
            return Err(Failure::Local(anyhow::anyhow!("the download of {} is truncated", artifact.name)));
        }
        hash.update(&data);
        file.write_all(&data).with_context(|| format!("cannot write {name}"))?;
        left -= len;
    }
    let found = hex::encode(hash.finalize());
    if found != artifact.sha256 {
        return Err(Failure::Local(anyhow::anyhow!("the download has SHA-256 {found}, expected {}", artifact.sha256)));
    }
    file.sync_all().with_context(|| format!("cannot write {name}")).map_err(Failure::Local)
}
