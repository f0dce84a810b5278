//! Requests between the nodes of a cluster (`proto/tidegate/peer/v1/ask.proto`), carried by the connections of a Raft group.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use prost::Message as _;
use tidegate_consensus::{Handle, RpcHandler, RpcRejection, Target};
use tidegate_platform::Spawner;
use tidegate_proto::peer::v1::{Answer, Question, answer, question};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::codec;
use crate::error::Result;

/// What a service returns for a peer request.
pub type Handled = Result<answer::Kind, Unhandled>;

/// Why a service has no response.
pub enum Unhandled {
    /// The service refused the request.
    Refused(RpcRejection),
    /// The request belongs to another service.
    Foreign(Box<question::Kind>),
}

impl From<RpcRejection> for Unhandled {
    fn from(refused: RpcRejection) -> Self {
        Self::Refused(refused)
    }
}

impl From<question::Kind> for Unhandled {
    fn from(request: question::Kind) -> Self {
        Self::Foreign(Box::new(request))
    }
}

type Handler = Arc<dyn Fn(question::Kind) -> BoxFuture<'static, Handled> + Send + Sync>;

/// Passes each request of one Raft group to the service that owns it. Services join as they start.
pub struct Router {
    handlers: arc_swap::ArcSwap<Vec<Handler>>,
    /// Handlers run here, because nothing may delay the thread of a Raft group.
    spawner: Arc<dyn Spawner>,
}

impl Router {
    /// A router without services.
    #[must_use]
    pub fn new(spawner: Arc<dyn Spawner>) -> Arc<Self> {
        Arc::new(Self { handlers: arc_swap::ArcSwap::default(), spawner })
    }

    /// Adds a service. It is held weakly, because it holds the Raft group that holds the router.
    pub fn add<S: Send + Sync + 'static, F: Future<Output = Handled> + Send + 'static>(
        &self,
        service: &Arc<S>,
        handle: fn(Arc<S>, question::Kind) -> F,
    ) {
        let service = Arc::downgrade(service);
        let handler: Handler = Arc::new(move |request| match service.upgrade() {
            Some(service) => Box::pin(handle(service, request)),
            None => Box::pin(std::future::ready(Err(request.into()))),
        });
        self.handlers.rcu(|handlers| handlers.iter().chain([&handler]).cloned().collect::<Vec<_>>());
    }
}

impl RpcHandler for Router {
    fn handle(&self, _from: u64, request: Bytes) -> BoxFuture<'static, Result<Bytes, RpcRejection>> {
        let (handlers, (done, response)) = (self.handlers.load_full(), oneshot::channel());
        self.spawner.spawn("peer request", Box::pin(async move { drop(done.send(dispatch(&handlers, request).await)) }));
        // The response is lost if the handler panicked, which is logged, or if the node is shutting down.
        Box::pin(async move { response.await.unwrap_or(Err(RpcRejection::Busy)) })
    }
}

async fn dispatch(handlers: &[Handler], request: Bytes) -> Result<Bytes, RpcRejection> {
    let mut request =
        Question::decode(request).map_err(invalid)?.kind.ok_or_else(|| invalid("this build does not know the request"))?;
    for handler in handlers {
        match handler(request).await {
            Ok(kind) => return Ok(Answer { kind: Some(kind) }.encode_to_vec().into()),
            Err(Unhandled::Refused(refused)) => return Err(refused),
            Err(Unhandled::Foreign(foreign)) => request = *foreign,
        }
    }
    // Its service has not started yet, or has stopped. Nothing was executed, so the sender may retry.
    Err(RpcRejection::NotLeader { leader: None })
}

/// Refuses a malformed request.
pub fn invalid(reason: impl ToString) -> RpcRejection {
    RpcRejection::Invalid { reason: reason.to_string() }
}

/// Sends a request; `None` on any failure, including a timeout.
pub async fn request(group: &Handle, target: Target, request: question::Kind, deadline: Instant) -> Option<answer::Kind> {
    let response = group.call(target, codec::encode_request(request), deadline).await;
    codec::decode_response(&response.inspect_err(|error| tracing::debug!(?target, %error, "peer request failed")).ok()?)
}
