//! Files that the cluster keeps: sent in pieces, each of which may be sent again.

use std::time::Duration;

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::payload_service_client::PayloadServiceClient;
use tidegate_proto::edge::v1 as edge;
use tidegate_proto::edge::v1::snapshot_service_client::SnapshotServiceClient;

use crate::client::{Client, Kind};
use crate::error::Error;
use crate::limits;

/// Bytes of each piece of a file but the last one.
pub const PIECE_BYTES: u32 = 4 * 1024 * 1024;

impl Client {
    /// The same client with time to send and fetch pieces over a slow line.
    #[must_use]
    pub fn for_files(&self) -> Self {
        let mut options = self.options().clone();
        options.deadline = options.deadline.max(Duration::from_secs(limits::PIECE_WAIT_S));
        self.with_options(options)
    }

    /// Says which pieces of a file the cluster lacks, by their numbers.
    ///
    /// # Errors
    /// [`Error::Refused`] if the list breaks a rule, or there is no room.
    pub async fn begin_upload(&self, list: &admin::PieceList) -> Result<Vec<u32>, Error> {
        let message = admin::BeginUploadRequest { list: Some(list.clone()) };
        let answer = self.call(Kind::Read, &message, |channel, request| async move {
            PayloadServiceClient::new(channel).begin_upload(request).await
        });
        Ok(answer.await?.missing)
    }

    /// Sends one piece. After a failure it may be sent again.
    ///
    /// # Errors
    /// [`Error::Refused`] if the bytes are not those of the piece, or there is no room.
    pub async fn put_piece(&self, piece: &admin::PutPieceRequest) -> Result<(), Error> {
        // One attempt for each call: it may take long, and the caller knows best what to do next.
        let sent = self.call(Kind::Once, piece, |channel, request| async move {
            PayloadServiceClient::new(channel).put_piece(request).await
        });
        sent.await.map(drop)
    }

    /// Has a file put together. To be asked again until it is ready.
    ///
    /// # Errors
    /// [`Error::Refused`] if a piece has not been sent, or the pieces make up another file.
    pub async fn finish_upload(&self, list: &admin::PieceList) -> Result<admin::FinishUploadResponse, Error> {
        let message = admin::FinishUploadRequest { list: Some(list.clone()) };
        self.call(Kind::Once, &message, |channel, request| async move {
            PayloadServiceClient::new(channel).finish_upload(request).await
        })
        .await
    }

    /// Says which nodes have a file.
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
        self.call(
            Kind::Read,
            request,
            |channel, request| async move { PayloadServiceClient::new(channel).get_payload(request).await },
        )
        .await
    }

    /// Tests one node's access to the bucket, and lists missing files.
    ///
    /// # Errors
    /// As for every read.
    pub async fn storage_status(&self) -> Result<admin::GetStorageStatusResponse, Error> {
        self.call(Kind::Once, &admin::GetStorageStatusRequest {}, |channel, request| async move {
            PayloadServiceClient::new(channel).get_storage_status(request).await
        })
        .await
    }

    /// Makes the cluster the only owner of its bucket prefix. Can be repeated.
    ///
    /// # Errors
    /// [`Error::Refused`] if the nodes have no bucket, or the caller is no admin.
    pub async fn adopt_bucket(&self, request: &admin::AdoptBucketRequest) -> Result<admin::AdoptBucketResponse, Error> {
        self.call(Kind::Once, request, |channel, request| async move {
            PayloadServiceClient::new(channel).adopt_bucket(request).await
        })
        .await
    }

    /// The pieces of a file that a bundle names.
    ///
    /// # Errors
    /// [`Error::Refused`] `NOT_FOUND`.
    pub async fn piece_list(&self, sha256: [u8; 32]) -> Result<edge::FetchPieceListResponse, Error> {
        let message = edge::FetchPieceListRequest { sha256: sha256.to_vec().into() };
        self.call(Kind::Read, &message, |channel, request| async move {
            SnapshotServiceClient::new(channel).fetch_piece_list(request).await
        })
        .await
    }

    /// Some bytes of a piece, from a position on; at least one.
    ///
    /// # Errors
    /// As for every read.
    pub async fn piece(&self, request: &edge::FetchPieceRequest) -> Result<edge::FetchPieceResponse, Error> {
        self.call(Kind::Read, request, |channel, request| async move {
            SnapshotServiceClient::new(channel).fetch_piece(request).await
        })
        .await
    }
}
