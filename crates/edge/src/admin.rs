//! The admin listener of an edge: the snapshot service for downstream edges, and health.
//!
//! API tokens are not replicated to edges. A follower must present this edge's own upstream token, and a client certificate if
//! one is required. So only callers that could read the salts upstream can read them here.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll};

use http::{Request, Response};
use subtle::ConstantTimeEq as _;
use tidegate_distribution::incoming::{AdminCalls, Protocols};
use tidegate_distribution::{Authorization, ShutdownLayer, Snapshots, end_stream_when, incoming};
use tidegate_platform::Listener;
use tidegate_proto::edge::v1::snapshot_service_server::SnapshotServiceServer;
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::Routes;
use tower::{Layer, Service};

use crate::limits::ADMIN_CONNECTIONS_MAX;
use crate::origin::EdgeOrigin;
use crate::shared::Shared;

/// Unauthenticated, for load balancers.
const HEALTH: &str = "/grpc.health.v1.Health/";

/// Streams to end at shutdown. The snapshot service ends its own.
const ENDLESS: &[&str] = &["/grpc.health.v1.Health/Watch"];

/// Serves until `stop` turns true and running calls have ended.
///
/// # Errors
/// The listener failed permanently.
pub(crate) async fn serve<H>(
    listener: Box<dyn Listener>,
    shared: Arc<Shared>,
    health: H,
    stop: watch::Receiver<bool>,
) -> std::io::Result<()>
where
    H: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + NamedService + Clone + Send + Sync + 'static,
    H::Future: Send + 'static,
{
    let spawner = Arc::clone(&shared.platform.spawner);
    let expected = shared.authorization.clone();
    let ending =
        ShutdownLayer { endless: ENDLESS, closing: stop.clone(), status: || Status::unavailable("this edge is shutting down") };
    let origin = EdgeOrigin { shared, closing: stop.clone() };
    let routes = Routes::new(SnapshotServiceServer::new(Snapshots(Arc::new(origin)))).add_service(health).prepare();
    let calls = AuthService { expected, inner: ending.layer(routes) };
    incoming::serve(listener, AdminCalls::new(calls), Protocols::Grpc, ADMIN_CONNECTIONS_MAX, spawner, stop).await
}

/// Requires the edge's token.
#[derive(Clone)]
struct AuthService<S> {
    /// The expected `authorization` header; if unset, every caller is admitted.
    expected: Authorization,
    inner: S,
}

impl<S> AuthService<S> {
    fn admits<B>(&self, request: &Request<B>) -> bool {
        let Some(expected) = self.expected.get() else { return true };
        let presented = request.headers().get(http::header::AUTHORIZATION).map(http::HeaderValue::as_bytes).unwrap_or_default();
        bool::from(presented.ct_eq(expected.as_encoded_bytes()))
    }
}

impl<S, B> Service<Request<B>> for AuthService<S>
where
    S: Service<Request<B>, Response = Response<Body>> + Send,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = std::pin::Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut TaskContext<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        if request.uri().path().starts_with(HEALTH) {
            return Box::pin(self.inner.call(request));
        }
        let refusal = || Status::unauthenticated("this edge requires the same token that it sends upstream");
        // Subscribed before the check, so that no replacement is missed.
        let replaced = self.expected.replaced();
        if !self.admits(&request) {
            return Box::pin(async move { Ok(refusal().into_http()) });
        }
        let response = self.inner.call(request);
        let end = async move {
            replaced.await;
            refusal()
        };
        Box::pin(async move { Ok(end_stream_when(response.await?, end)) })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// Whether a call with the `presented` header is admitted.
    async fn is_admitted(expected: Option<&str>, path: &str, presented: Option<&str>) -> bool {
        let inner = tower::service_fn(|_: Request<()>| async { Ok::<_, Infallible>(Response::new(Body::empty())) });
        let authorization = Authorization::default();
        let mut service = AuthService { expected: authorization.clone(), inner };
        // The current token applies, not the one at startup.
        authorization.set(expected.map(|text| text.parse().unwrap()));
        let mut request = Request::builder().uri(path);
        if let Some(presented) = presented {
            request = request.header("authorization", presented);
        }
        let response = service.call(request.body(()).unwrap()).await.unwrap();
        response.headers().get("grpc-status").is_none()
    }

    #[tokio::test]
    async fn followers_must_present_the_upstream_token() {
        let follow = "/tidegate.edge.v1.SnapshotService/Follow";
        assert!(is_admitted(Some("Bearer secret"), follow, Some("Bearer secret")).await);
        for bad in [None, Some(""), Some("Bearer"), Some("Bearer secret2"), Some("bearer secret")] {
            assert!(!is_admitted(Some("Bearer secret"), follow, bad).await, "{bad:?}");
        }
        assert!(is_admitted(Some("Bearer secret"), "/grpc.health.v1.Health/Check", None).await);
        assert!(is_admitted(None, follow, None).await, "a cluster without tokens");
    }
}
