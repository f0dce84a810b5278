//! Ends streaming calls when their token is revoked, replaced or loses the role that they need.
//!
//! Unary calls run to their end: a caller that revokes its own token must still get the response.

use std::collections::BTreeSet;
use std::sync::Arc;

use http::{HeaderValue, Response};
use prost::Message as _;
use prost_types::FileDescriptorSet;
use tidegate_distribution::end_stream_when;
use tidegate_model::Role;
use tonic::Status;
use tonic::body::Body;

use crate::caller::Caller;
use crate::published::SnapshotStore;

/// Paths of all streaming methods. They come from the descriptors, so a new method is covered automatically.
pub(super) fn paths() -> BTreeSet<String> {
    let sets = [
        tidegate_proto::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let files = |set| FileDescriptorSet::decode(set).expect("the descriptors come from the code generator").file;
    let mut paths = BTreeSet::new();
    for file in sets.into_iter().flat_map(files) {
        for service in &file.service {
            let streaming = service.method.iter().filter(|method| method.client_streaming() || method.server_streaming());
            paths.extend(streaming.map(|method| format!("/{}.{}/{}", file.package(), service.name(), method.name())));
        }
    }
    paths
}

/// The credentials of one streaming call.
pub(super) struct StreamGuard {
    pub(super) snapshots: Arc<SnapshotStore>,
    pub(super) authorization: Option<HeaderValue>,
    pub(super) role: Role,
}

impl StreamGuard {
    /// Runs `call` and streams its response for as long as the credentials are valid.
    pub(super) async fn run<E>(self, call: impl Future<Output = Result<Response<Body>, E>>) -> Result<Response<Body>, E> {
        let mut revoked = Box::pin(self.revoked());
        tokio::select! {
            biased;
            status = &mut revoked => Ok(status.into_http()),
            response = call => Ok(end_stream_when(response?, revoked)),
        }
    }

    /// Resolves with the error that a new call with the same credentials would get.
    async fn revoked(self) -> Status {
        let mut changes = self.snapshots.auth_epochs();
        let authorization = self.authorization.as_ref().map(HeaderValue::as_bytes);
        loop {
            let caller = Caller::identify(&self.snapshots.peek().state, authorization);
            if let Err(error) = caller.and_then(|caller| caller.need(self.role)) {
                return error.into();
            }
            changes.changed().await.expect("the snapshot store owns the sender");
        }
    }
}
