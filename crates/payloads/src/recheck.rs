//! A node that notices a lost or repaired file asks the leader to check it at once.
//!
//! A failing download waits for that. So the bundle is held before the device can report a failure, which would count against the release.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_consensus::Target;
use tidegate_proto::peer::v1::{PayloadAnswer, RecheckFile, question};
use tidegate_replica::peer;
use tidegate_store::ContentId;
use tokio::time::Instant;

use crate::limits::RECHECK_TIMEOUT;
use crate::payloads::{Payloads, parse_id, wanted};

impl Payloads {
    /// Reports the losses of the piece cache from now on.
    pub(crate) fn watch_losses(self: &Arc<Self>) {
        let service = Arc::downgrade(self);
        self.pieces.on_loss(move |content| {
            let service = service.upgrade();
            Box::pin(async move {
                if let Some(service) = service {
                    service.report_loss(content).await;
                }
            })
        });
    }

    /// Reports a file or piece that cannot be read.
    pub(crate) async fn report_loss(&self, content: ContentId) {
        self.request_recheck(RecheckFile { content: Bytes::copy_from_slice(&content.0), is_uploaded: false }).await;
    }

    /// Reports a finished upload, which may have repaired a bundle.
    pub(crate) async fn report_upload(&self, file: ContentId) {
        if wanted(self.replica.snapshots.load().state.catalog()).contains(&file) {
            self.request_recheck(RecheckFile { content: Bytes::copy_from_slice(&file.0), is_uploaded: true }).await;
        }
    }

    /// Best effort: the leader may be unreachable, or run a build that does not know the request.
    async fn request_recheck(&self, request: RecheckFile) {
        let deadline = Instant::now() + RECHECK_TIMEOUT;
        let recheck = async {
            if self.leads() {
                self.recheck_file(request).await;
            } else {
                peer::request(&self.replica.consensus, Target::Leader, question::Kind::RecheckFile(request), deadline).await?;
            }
            // Makes the changed hold visible here.
            self.replica.read_linearizable().await.ok()
        };
        drop(tokio::time::timeout_at(deadline, recheck).await);
    }

    /// Handles a report on the leader.
    pub(crate) async fn recheck_file(&self, request: RecheckFile) -> PayloadAnswer {
        let check = async {
            match parse_id(&request.content).filter(|_| self.leads()) {
                Some(file) if request.is_uploaded => self.check_upload(file).await,
                Some(content) => self.check_loss(content).await,
                None => {}
            }
        };
        let _is_done = tokio::time::timeout(RECHECK_TIMEOUT, check).await.is_ok();
        PayloadAnswer::default()
    }
}
