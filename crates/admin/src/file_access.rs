//! Keeps a scoped token from taking another product's file by its digest. It may name such a file only after uploading all of it.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tidegate_model::{Catalog, Command, Digest, Spec};
use tidegate_payloads::Payloads;
use tidegate_replica::{Replica, RequestError, Result};

use crate::caller::Caller;
use crate::limits::UPLOADED_PIECES_MAX;

const PIECE_ID_BYTES: usize = 32;

/// The pieces that scoped tokens have uploaded to this node, as hashes of token and piece.
#[derive(Default)]
pub struct UploadedPieces(Mutex<BTreeSet<Digest>>);

impl UploadedPieces {
    /// Records the pieces with these concatenated ids, whose content the caller has sent.
    pub(crate) fn record(&self, caller: &Caller, ids: &[u8]) {
        if caller.terms.covers(None) {
            return;
        }
        let mut pieces = self.lock();
        if pieces.len() >= UPLOADED_PIECES_MAX {
            pieces.clear();
        }
        pieces.extend(ids.chunks(PIECE_ID_BYTES).map(|id| key(caller, id)));
    }

    /// The positions of the pieces among `ids` that the caller has not uploaded.
    pub(crate) fn missing(&self, caller: &Caller, ids: &[u8]) -> Vec<u32> {
        let pieces = self.lock();
        (0..).zip(ids.chunks(PIECE_ID_BYTES)).filter(|(_, id)| !pieces.contains(&key(caller, id))).map(|(at, _)| at).collect()
    }

    /// Fails if the command names a foreign file that the caller has not uploaded.
    pub(crate) async fn check(&self, caller: &Caller, command: &Command, replica: &Replica, payloads: &Payloads) -> Result<()> {
        let named = if caller.terms.covers(None) { BTreeSet::new() } else { named_files(command) };
        if named.is_empty() {
            return Ok(());
        }
        let published = replica.read_linearizable().await?;
        for sha256 in foreign_files(caller, published.state.catalog(), named) {
            let list = payloads.served_payload(&hex::decode(&sha256).unwrap_or_default()).await;
            if !list.is_ok_and(|list| self.missing(caller, &list.ids()).is_empty()) {
                let (name, scope) = (&caller.principal, caller.terms.scope());
                return Err(RequestError::Denied(format!(
                    "token {name} is limited to {scope}, so it must upload the file with SHA-256 {sha256} before it names it"
                )));
            }
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<Digest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Those of `files` that only products outside the caller's scope host.
pub(crate) fn foreign_files(caller: &Caller, catalog: &Catalog, files: BTreeSet<String>) -> BTreeSet<String> {
    if caller.terms.covers(None) || files.is_empty() {
        return BTreeSet::new();
    }
    let (mut own, mut foreign) = (BTreeSet::new(), BTreeSet::new());
    for bundle in catalog.bundles().values().map(|stored| &stored.body) {
        let hosted = bundle.artifacts.iter().filter(|file| file.is_hosted() && files.contains(&file.sha256));
        if caller.sees(Some(&bundle.product)) { &mut own } else { &mut foreign }.extend(hosted.map(|file| file.sha256.clone()));
    }
    &foreign - &own
}

fn named_files(command: &Command) -> BTreeSet<String> {
    let documents = command.parts().iter().flat_map(Command::documents);
    let files =
        documents.flat_map(|document| if let Spec::Bundle(bundle) = &document.spec { &bundle.artifacts[..] } else { &[] });
    files.map(|file| file.sha256.to_ascii_lowercase()).collect()
}

fn key(caller: &Caller, piece: &[u8]) -> Digest {
    Digest::of("uploaded piece", &[piece, caller.principal.as_str().as_bytes()].concat())
}
