//! The admin listener of an edge: the snapshot service for downstream edges, and health.
//!
//! API tokens are not replicated to edges. A follower must present this edge's own upstream token, and a client certificate if
//! one is required. So only callers that could read the salts upstream can read them here.

use std::convert::Infallible;
use std::sync::Arc;

use futures_util::FutureExt as _;
use http::{Request, Response};
use subtle::ConstantTimeEq as _;
use tidegate_distribution::incoming::Protocols;
use tidegate_distribution::{AdminCalls, Authorization, Snapshots, end_at_shutdown, end_stream_when, incoming};
use tidegate_platform::Listener;
use tidegate_proto::edge::v1::snapshot_service_server::SnapshotServiceServer;
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};
use tower::ServiceExt as _;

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
pub(crate) async fn serve(
    listener: Box<dyn Listener>,
    shared: Arc<Shared>,
    health: HealthReporter,
    stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let spawner = Arc::clone(&shared.platform.spawner);
    let expected = shared.authorization.clone();
    let origin = EdgeOrigin { shared, closing: stop.clone() };
    let health = HealthServer::new(HealthService::from_health_reporter(health));
    let routes = Routes::new(SnapshotServiceServer::new(Snapshots(Arc::new(origin)))).add_service(health).prepare();
    let inner =
        end_at_shutdown(AdminCalls::new(routes), ENDLESS, stop.clone(), || Status::unavailable("this edge is shutting down"));
    let calls = tower::service_fn(move |request| authorize(expected.clone(), inner.clone(), request));
    incoming::serve(listener, AdminCalls::new(calls), Protocols::Grpc, ADMIN_CONNECTIONS_MAX, spawner, stop).await
}

/// Calls `inner` if the request has the `expected` header. If that is unset, every caller is admitted.
async fn authorize(expected: Authorization, inner: AdminCalls, request: Request<Body>) -> Result<Response<Body>, Infallible> {
    if request.uri().path().starts_with(HEALTH) {
        return inner.oneshot(request).await;
    }
    let refusal = || Status::unauthenticated("this edge requires the same token that it sends upstream");
    // Subscribed before the check, so that no replacement is missed.
    let replaced = expected.replaced();
    let presented = request.headers().get(http::header::AUTHORIZATION).map(http::HeaderValue::as_bytes).unwrap_or_default();
    if expected.get().is_some_and(|expected| !bool::from(presented.ct_eq(expected.as_encoded_bytes()))) {
        return Ok(refusal().into_http());
    }
    Ok(end_stream_when(inner.oneshot(request).await?, replaced.map(move |()| refusal())))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// Whether a call with the `presented` header is admitted.
    async fn is_admitted(expected: Option<&str>, path: &str, presented: Option<&str>) -> bool {
        let inner = tower::service_fn(|_: Request<Body>| async { Ok::<_, Infallible>(Response::new(Body::empty())) });
        let authorization = Authorization::default();
        let at_startup = authorization.clone();
        // The current token applies, not the one at startup.
        authorization.set(expected.map(|text| text.parse().unwrap()));
        let mut request = Request::builder().uri(path);
        if let Some(presented) = presented {
            request = request.header("authorization", presented);
        }
        let response = authorize(at_startup, AdminCalls::new(inner), request.body(Body::empty()).unwrap()).await.unwrap();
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
