//! The path of every request: concurrency limit, authentication, route.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;
use http::{HeaderValue, Request, Response};
use tidegate_admin::{Action, Admin, Caller};
use tidegate_distribution::end_stream_when;
use tidegate_replica::{RequestError, Result};
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tower::ServiceExt as _;

use crate::grpc::Rpc;
use crate::http_response::problem;
use crate::metrics::ApiMetrics;
use crate::routes;
use crate::routes::Route;
use crate::status::to_status;

pub(crate) struct Dispatch {
    pub(crate) admin: Arc<Admin>,
    pub(crate) metrics: ApiMetrics,
    pub(crate) table: BTreeMap<String, Route>,
    /// The generated gRPC servers and the HTTP endpoints.
    pub(crate) services: Routes,
    /// One permit per request in flight. Further requests are refused, not queued.
    pub(crate) slots: Semaphore,
}

impl Dispatch {
    pub(crate) async fn respond(self: Arc<Self>, request: Request<Body>) -> Response<Body> {
        let route = self.table.get(request.uri().path()).copied();
        let is_http = route.map_or_else(|| !is_grpc(&request), |route| matches!(route, Route::Http(_)));
        let refuse = |error| if is_http { problem(&error) } else { to_status(error).into_http() };
        let Ok(_slot) = self.slots.try_acquire() else {
            self.metrics.count_refused("BUSY");
            return refuse(RequestError::Busy);
        };
        let started = Instant::now();
        let response = self.serve(route, request).await.inspect_err(|error| self.metrics.count_denied(error));
        response.inspect(|_| self.metrics.seconds.observe(started.elapsed().as_secs_f64())).unwrap_or_else(refuse)
    }

    async fn serve(&self, route: Option<Route>, mut request: Request<Body>) -> Result<Response<Body>> {
        let authorization = request.headers().get(http::header::AUTHORIZATION).cloned();
        let caller = self.admin.authenticate(authorization.as_ref().map(HeaderValue::as_bytes));
        match route {
            Some(Route::Public) => Ok(self.service(request).await),
            Some(Route::Operation(rpc)) => Ok(self.operation(rpc, caller?, request).await),
            Some(Route::Stream(rpc, action)) => {
                self.while_permitted(authorization, action, self.operation(rpc, caller?, request)).await
            }
            Some(Route::ServiceStream(action)) => self.while_permitted(authorization, action, self.service(request)).await,
            Some(Route::Service(action) | Route::Http(action)) => {
                let caller = caller?;
                self.admin.permit(&caller, action)?;
                request.extensions_mut().insert(caller);
                Ok(self.service(request).await)
            }
            // Newer clients detect an older server by this status.
            None if is_grpc(&request) => caller.map(|_| Status::unimplemented("").into_http()),
            None => caller.and(Err(RequestError::NotFound(format!("path {}", request.uri().path()), None))),
        }
    }

    fn operation(&self, rpc: Rpc, caller: Caller, request: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        let bytes_max = routes::message_bytes_max(request.uri().path());
        Box::pin(rpc.serve(&self.admin, &self.metrics, caller, bytes_max, request))
    }

    async fn service(&self, request: Request<Body>) -> Response<Body> {
        let Ok(response) = self.services.clone().oneshot(request).await;
        response
    }

    /// Runs `call` and streams its response only for as long as the credentials permit `action`.
    async fn while_permitted(
        &self,
        authorization: Option<HeaderValue>,
        action: Action<'static>,
        call: impl Future<Output = Response<Body>>,
    ) -> Result<Response<Body>> {
        let admin = Arc::clone(&self.admin);
        let mut revoked = Box::pin(async move { admin.revoked(authorization.as_ref().map(HeaderValue::as_bytes), action).await });
        tokio::select! {
            // The credentials are checked before `call` is polled.
            biased;
            error = &mut revoked => Err(error),
            response = call => Ok(end_stream_when(response, async { to_status(revoked.await) })),
        }
    }
}

fn is_grpc(request: &Request<Body>) -> bool {
    request.headers().get(http::header::CONTENT_TYPE).is_some_and(|media| media.as_bytes().starts_with(b"application/grpc"))
}
