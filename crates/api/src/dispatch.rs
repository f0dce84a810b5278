//! The path of every request: concurrency limit, authentication, route.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;
use std::time::Instant;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use http::{HeaderValue, Request, Response, Version};
use tidegate_admin::{Action, Admin, Caller};
use tidegate_distribution::{Scope, end_stream_when};
use tidegate_replica::{RequestError, Result};
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tower::ServiceExt as _;

use crate::grpc::Rpc;
use crate::http_response::problem;
use crate::limits::{DISCARD_TIMEOUT, LOGIN_TIMEOUT};
use crate::metrics::ApiMetrics;
use crate::routes::Route;
use crate::status::to_status;
use crate::{login, routes};

pub(crate) struct Dispatch {
    pub(crate) admin: Arc<Admin>,
    pub(crate) metrics: ApiMetrics,
    pub(crate) table: BTreeMap<String, Route>,
    /// The generated gRPC servers and the HTTP endpoints.
    pub(crate) services: Routes,
    /// One permit per request in flight. Further requests are refused, not queued.
    pub(crate) slots: Semaphore,
    /// Logins have their own slots, so that neither strangers nor a hanging provider can use up those of a pause.
    pub(crate) logins: Semaphore,
}

impl Dispatch {
    pub(crate) async fn respond(self: Arc<Self>, mut request: Request<Body>) -> Response<Body> {
        let route = self.table.get(request.uri().path()).copied();
        let is_http = route.map_or_else(|| !is_grpc(&request), |route| matches!(route, Route::Http(_)));
        match self.admit(route, &mut request).await {
            Ok(response) => response,
            Err(error) if is_http => {
                discard_body(request).await;
                problem(&error)
            }
            Err(error) => to_status(error).into_http(),
        }
    }

    async fn admit(&self, route: Option<Route>, request: &mut Request<Body>) -> Result<Response<Body>> {
        if matches!(route, Some(Route::Login(_))) || request.uri().path() == login::PATH {
            let _slot = self.logins.try_acquire().map_err(|_| RequestError::Busy)?;
            return tokio::time::timeout(LOGIN_TIMEOUT, self.serve(route, request)).await.map_err(|_| RequestError::Busy)?;
        }
        let Ok(_slot) = self.slots.try_acquire() else {
            self.metrics.count_refused("BUSY");
            return Err(RequestError::Busy);
        };
        let started = Instant::now();
        let response = self.serve(route, request).await.inspect_err(|error| self.metrics.count_denied(error))?;
        self.metrics.seconds.observe(started.elapsed().as_secs_f64());
        Ok(response)
    }

    /// Takes the request only to pass it to a handler.
    async fn serve(&self, route: Option<Route>, request: &mut Request<Body>) -> Result<Response<Body>> {
        let authorization = request.headers().get(http::header::AUTHORIZATION).cloned();
        let caller = self.admin.authenticate_fresh(authorization.as_ref().map(HeaderValue::as_bytes)).await;
        if let Some(terms) = caller.as_ref().ok().map(Caller::terms).filter(|terms| !terms.covers(None)) {
            request.extensions_mut().insert(Scope::of(terms.products.clone()));
        }
        match route {
            Some(Route::Public) => Ok(self.service(take(request)).await),
            Some(Route::Login(rpc)) => Ok(Box::pin(rpc.serve(&self.admin, &self.metrics, take(request))).await),
            Some(Route::Operation(rpc)) => Ok(self.operation(rpc, caller?, take(request)).await),
            Some(Route::Stream(rpc, action)) => {
                self.while_permitted(authorization, action, self.operation(rpc, caller?, take(request))).await
            }
            Some(Route::ServiceStream(action)) => {
                caller?;
                self.while_permitted(authorization, action, self.service(take(request))).await
            }
            Some(Route::Service(action) | Route::Http(action)) => {
                let caller = caller?;
                self.admin.permit(&caller, action)?;
                request.extensions_mut().insert(caller);
                Ok(self.service(take(request)).await)
            }
            // Newer clients detect an older server by this status.
            None if is_grpc(request) => caller.map(|_| Status::unimplemented("").into_http()),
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

/// An HTTP/2 server resets a stream whose body it has not read, and curl then drops the response.
async fn discard_body(request: Request<Body>) {
    if request.version() == Version::HTTP_2 {
        let mut chunks = axum::body::Body::new(request.into_body()).into_data_stream();
        let discard = async { while let Some(Ok(_)) = chunks.next().await {} };
        let _is_complete = tokio::time::timeout(DISCARD_TIMEOUT, discard).await.is_ok();
    }
}

fn is_grpc(request: &Request<Body>) -> bool {
    request.headers().get(http::header::CONTENT_TYPE).is_some_and(|media| media.as_bytes().starts_with(b"application/grpc"))
}
