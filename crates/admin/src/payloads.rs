//! Uploads, and the state of hosted files.

use tidegate_model::{Catalog, OperationStatus, missing_files};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::Result;

use crate::access::{Action, Admin};
use crate::caller::Caller;

impl Admin {
    /// Returns the pieces of a file that have to be uploaded.
    pub async fn begin_upload(&self, caller: &Caller, request: admin::BeginUploadRequest) -> Result<admin::BeginUploadResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        let sha256 = request.list.as_ref().map(|list| hex::encode(&list.sha256)).unwrap_or_default();
        let missing = node.payloads.begin_upload(request.list).await?;
        let repair = describe_repair(node.replica.snapshots.load().state.catalog(), &sha256, !missing.is_empty());
        if let Some(action) = repair {
            node.replica.audit(&caller.principal, &action, OperationStatus::Started).await;
        }
        Ok(admin::BeginUploadResponse { missing })
    }

    /// Stores one piece.
    pub async fn put_piece(&self, caller: &Caller, request: admin::PutPieceRequest) -> Result<admin::PutPieceResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        node.payloads.put_piece(request).await?;
        Ok(admin::PutPieceResponse {})
    }

    /// Verifies and replicates a file. The caller repeats it until the file is ready.
    pub async fn finish_upload(
        &self,
        caller: &Caller,
        request: admin::FinishUploadRequest,
    ) -> Result<admin::FinishUploadResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        node.payloads.finish_upload(request.list).await
    }

    /// Returns the nodes that have a file.
    pub async fn get_payload(&self, caller: &Caller, request: admin::GetPayloadRequest) -> Result<admin::GetPayloadResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        node.payloads.payload_state(&request).await
    }

    /// Tests the storage, and lists missing files.
    pub async fn get_storage_status(
        &self,
        caller: &Caller,
        _: admin::GetStorageStatusRequest,
    ) -> Result<admin::GetStorageStatusResponse> {
        let node = self.authorize(caller, Action::ReadCluster)?;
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

/// The audit action of an upload that repairs a ready bundle. Other uploads are recorded by the write that adds their file.
fn describe_repair(catalog: &Catalog, sha256: &str, lacks_pieces: bool) -> Option<String> {
    catalog.bundles().values().map(|stored| &stored.body).find_map(|bundle| {
        let file = missing_files::required(bundle).find(|file| file.sha256 == sha256)?;
        let is_repair = lacks_pieces || missing_files::is_held(catalog, &bundle.id);
        is_repair.then(|| format!("restore file {} of bundle {}", file.name, bundle.id))
    })
}
