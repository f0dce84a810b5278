//! Uploads, and the state of hosted files.

use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::repairs;

impl Admin {
    /// Returns the pieces of a file that have to be uploaded.
    pub async fn begin_upload(&self, caller: &Caller, request: admin::BeginUploadRequest) -> Result<admin::BeginUploadResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        let sha256 = sha256_of(request.list.as_ref());
        let missing = node.payloads.begin_upload(request.list).await?;
        let repair = repairs::describe(node.replica.snapshots.load().state.catalog(), &sha256, !missing.is_empty());
        if let Some(action) = repair {
            let started = node.replica.audit_start(&caller.principal, &action).await;
            node.repairs.insert(sha256, started);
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
        let sha256 = sha256_of(request.list.as_ref());
        let result = node.payloads.finish_upload(request.list).await;
        // The client retries after any other error.
        let is_final = result.as_ref().map_or_else(|error| matches!(error, RequestError::Invalid(_)), |response| response.ready);
        if is_final && let Some(started) = node.repairs.remove(&sha256) {
            node.replica.audit_result(started, result.as_ref().err()).await;
        }
        result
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

fn sha256_of(list: Option<&admin::PieceList>) -> String {
    list.map(|list| hex::encode(&list.sha256)).unwrap_or_default()
}
