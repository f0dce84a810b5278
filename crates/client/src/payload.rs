//! Uploads and downloads of hosted files, in pieces that can be retried individually.

use std::time::Duration;

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::payload_service_client::PayloadServiceClient;
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::snapshot_service_client::SnapshotServiceClient;

use crate::client::{Client, Kind, rpc};
use crate::error::Error;
use crate::limits;

/// Bytes of each piece of a file but the last one.
pub const PIECE_BYTES: u32 = 4 * 1024 * 1024;

impl Client {
    /// A client whose deadline allows piece transfers over a slow link.
    #[must_use]
    pub fn for_files(&self) -> Self {
        let mut options = self.options().clone();
        options.deadline = options.deadline.max(Duration::from_secs(limits::PIECE_WAIT_S));
        self.with_options(options)
    }

    /// Starts an upload. Returns the indexes of the missing pieces.
    ///
    /// # Errors
    /// [`Error::Refused`] if the list is invalid or disk space is low.
    pub async fn begin_upload(&self, list: &admin::PieceList) -> Result<Vec<u32>, Error> {
        let message = admin::BeginUploadRequest { list: Some(list.clone()) };
        let response = self.call(Kind::Read, &message, rpc!(PayloadServiceClient::begin_upload));
        Ok(response.await?.missing)
    }

    /// Uploads one piece. Safe to retry.
    ///
    /// # Errors
    /// [`Error::Refused`] if the data does not match its hash or disk space is low.
    pub async fn put_piece(&self, piece: &admin::PutPieceRequest) -> Result<(), Error> {
        // An attempt may take long, so retries are left to the caller.
        let sent = self.call(Kind::Once, piece, rpc!(PayloadServiceClient::put_piece));
        sent.await.map(drop)
    }

    /// Verifies and replicates an uploaded file. Poll until the response is `ready`.
    ///
    /// # Errors
    /// [`Error::Refused`] if a piece is missing or the file does not match its hash.
    pub async fn finish_upload(&self, list: &admin::PieceList) -> Result<admin::FinishUploadResponse, Error> {
        let message = admin::FinishUploadRequest { list: Some(list.clone()) };
        self.call(Kind::Once, &message, rpc!(PayloadServiceClient::finish_upload)).await
    }

    /// Lists the nodes that store a file.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND`.
    pub async fn payload(&self, sha256: &str) -> Result<admin::GetPayloadResponse, Error> {
        self.get_payload(&admin::GetPayloadRequest { sha256: sha256.to_owned(), quick: false }).await
    }

    /// As [`payload`](Self::payload), with all options of the request.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND`.
    pub async fn get_payload(&self, request: &admin::GetPayloadRequest) -> Result<admin::GetPayloadResponse, Error> {
        self.call(Kind::Read, request, rpc!(PayloadServiceClient::get_payload)).await
    }

    /// Tests one node's access to the bucket, and lists missing files.
    pub async fn storage_status(&self) -> Result<admin::GetStorageStatusResponse, Error> {
        self.call(Kind::Once, &admin::GetStorageStatusRequest {}, rpc!(PayloadServiceClient::get_storage_status)).await
    }

    /// Makes the cluster the only owner of its bucket prefix. Can be repeated.
    ///
    /// # Errors
    /// [`Error::Refused`] if the nodes have no bucket, or the caller is no admin.
    pub async fn adopt_bucket(&self, request: &admin::AdoptBucketRequest) -> Result<admin::AdoptBucketResponse, Error> {
        self.call(Kind::Once, request, rpc!(PayloadServiceClient::adopt_bucket)).await
    }

    /// The pieces of a file that a bundle names.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND`.
    pub async fn piece_list(&self, sha256: [u8; 32]) -> Result<edge::FetchPieceListResponse, Error> {
        let message = edge::FetchPieceListRequest { sha256: sha256.to_vec().into() };
        self.call(Kind::Read, &message, rpc!(SnapshotServiceClient::fetch_piece_list)).await
    }

    /// Downloads part of a piece from an offset: at least one byte.
    pub async fn piece(&self, request: &edge::FetchPieceRequest) -> Result<edge::FetchPieceResponse, Error> {
        self.call(Kind::Read, request, rpc!(SnapshotServiceClient::fetch_piece)).await
    }
}
