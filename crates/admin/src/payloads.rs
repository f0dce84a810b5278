//! Uploads, and the state of hosted files.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use tidegate_model::{Artifact, PAYLOADS, Protocol};
use tidegate_planning::ExtraDigests;
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::file_access::foreign_files;
use crate::repairs;

impl Admin {
    /// Returns the pieces of a file that have to be uploaded.
    pub async fn begin_upload(&self, caller: &Caller, request: admin::BeginUploadRequest) -> Result<admin::BeginUploadResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        let sha256 = sha256_of(request.list.as_ref());
        let pieces = request.list.as_ref().map(|list| list.pieces.clone()).unwrap_or_default();
        let mut missing = node.payloads.begin_upload(request.list).await?;
        let repair = repairs::describe(node.replica.snapshots.load().state.catalog(), &sha256, !missing.is_empty());
        if let Some(action) = repair {
            let started = node.replica.audit_start(&caller.principal, &action).await;
            node.repairs.insert(sha256.clone(), started);
        }
        if !foreign_files(caller, node.replica.snapshots.load().state.catalog(), [sha256].into()).is_empty() {
            missing = Vec::from_iter(BTreeSet::from_iter(missing.into_iter().chain(node.uploaded.missing(caller, &pieces))));
        }
        Ok(admin::BeginUploadResponse { missing })
    }

    /// Stores one piece.
    pub async fn put_piece(&self, caller: &Caller, request: admin::PutPieceRequest) -> Result<admin::PutPieceResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        // Storing a piece that exists need not read the data.
        let id = (!caller.terms.covers(None)).then(|| ring::digest::digest(&ring::digest::SHA256, &request.data));
        node.payloads.put_piece(request).await?;
        id.iter().for_each(|id| node.uploaded.record(caller, id.as_ref()));
        Ok(admin::PutPieceResponse {})
    }

    /// Verifies and replicates a file. The caller repeats it until the file is ready.
    pub async fn finish_upload(
        &self,
        caller: &Caller,
        request: admin::FinishUploadRequest,
    ) -> Result<admin::FinishUploadResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        let sha256 = sha256_of(request.list.as_ref());
        let result = node.payloads.finish_upload(request.list).await;
        // The client retries after any other error.
        let is_final = result.as_ref().map_or_else(|error| matches!(error, RequestError::Invalid(_)), |response| response.ready);
        if is_final && let Some(started) = node.repairs.remove(&sha256) {
            node.replica.audit_result(started, result.as_ref().err()).await;
        }
        result
    }

    /// Stores a whole file from a stream, and describes it with the digests of all protocols.
    pub async fn upload_file(&self, caller: &Caller, name: String, mut parts: BoxStream<'_, Result<Bytes>>) -> Result<Artifact> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        let mut upload = node.payloads.begin_streamed_upload().await?;
        let mut digests = ExtraDigests::new(&Protocol::ALL.into_iter().collect());
        while let Some(part) = parts.try_next().await? {
            let copy = part.clone();
            let hashing = node.replica.blocking("upload digests", move || {
                digests.update(&copy);
                digests
            });
            (digests, ()) = tokio::try_join!(hashing, upload.append(part))?;
        }
        let list = upload.finish().await?;
        node.uploaded.record(caller, &list.ids());
        let (size, sha256, digests) = (list.size(), list.file().to_string(), digests.finish());
        let url = Some(format!("{PAYLOADS}{sha256}"));
        Ok(Artifact { name, size, sha256, base_sha256: None, url, digests, signature: None, platform: None })
    }

    /// Returns the nodes that have a file.
    pub async fn get_payload(&self, caller: &Caller, request: admin::GetPayloadRequest) -> Result<admin::GetPayloadResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        if !caller.terms.covers(None) {
            let catalog = self.catalog(caller).await?;
            if !catalog.bundles().values().flat_map(|bundle| &bundle.body.artifacts).any(|file| file.sha256 == request.sha256) {
                caller.require(None)?;
            }
        }
        node.payloads.payload_state(&request).await
    }

    /// Tests the storage, and lists missing files.
    pub async fn get_storage_status(
        &self,
        caller: &Caller,
        _: admin::GetStorageStatusRequest,
    ) -> Result<admin::GetStorageStatusResponse> {
        let node = self.authorize_for(caller, Action::ReadCluster, None)?;
        Ok(node.payloads.storage_status().await)
    }

    /// Makes this cluster the only owner of its bucket.
    pub async fn adopt_bucket(&self, caller: &Caller, request: admin::AdoptBucketRequest) -> Result<admin::AdoptBucketResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        let adopt = node.payloads.adopt_bucket(request.dry_run);
        let action = format!("adopt bucket {}", node.payloads.config.bucket.as_deref().unwrap_or_default());
        if request.dry_run { adopt.await } else { node.replica.audited(&caller.principal, &action, adopt).await }
    }
}

fn sha256_of(list: Option<&admin::PieceList>) -> String {
    list.map(|list| hex::encode(&list.sha256)).unwrap_or_default()
}
