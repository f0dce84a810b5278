//! Logging in, over gRPC and as `POST /v1/login`.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::{MethodRouter, post};
use bytes::Bytes;
use tidegate_admin::Admin;
use tidegate_model::{Timestamp, TokenGrant};
use tidegate_proto::admin::v1::LoginRequest;
use tidegate_replica::{RequestError, Result, codec};
use tonic::body::Body;
use tonic::server::Grpc;

use crate::grpc::{BytesCodec, decode, encode};
use crate::http_response::json;
use crate::limits::LOGIN_BYTES_MAX;
use crate::metrics::ApiMetrics;
use crate::status::to_status;

pub(crate) const PATH: &str = "/v1/login";

#[derive(Clone, Copy, Debug)]
pub(crate) enum LoginRpc {
    ListProviders,
    Login,
    ForwardDeviceFlow,
    JoinNode,
    JoinEdge,
}

impl LoginRpc {
    pub(crate) async fn serve(self, admin: &Admin, metrics: &ApiMetrics, request: http::Request<Body>) -> http::Response<Body> {
        let call = |request: tonic::Request<Bytes>| async move {
            let response = self.execute(admin, request.into_inner()).await;
            response.inspect_err(|error| metrics.count_denied(error)).map(tonic::Response::new).map_err(to_status)
        };
        Grpc::new(BytesCodec).max_decoding_message_size(LOGIN_BYTES_MAX).unary(tower::service_fn(call), request).await
    }

    async fn execute(self, admin: &Admin, request: Bytes) -> Result<Bytes> {
        Ok(match self {
            Self::ListProviders => encode(admin.list_providers()),
            Self::Login => encode(admin.login(decode(request)?).await?),
            Self::ForwardDeviceFlow => encode(admin.forward_device_flow(decode(request)?).await?),
            Self::JoinNode => encode(admin.join_node(decode(request)?).await?),
            Self::JoinEdge => encode(admin.join_edge(decode(request)?).await?),
        })
    }
}

pub(crate) fn route(metrics: ApiMetrics) -> MethodRouter<Arc<Admin>> {
    post(|State(admin): State<Arc<Admin>>, body: axum::body::Body| async move {
        json(login(&admin, body).await.inspect_err(|error| metrics.count_denied(error)))
    })
}

async fn login(admin: &Admin, body: axum::body::Body) -> Result<String> {
    let body = axum::body::to_bytes(body, LOGIN_BYTES_MAX).await.unwrap_or_default();
    let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let [jwt, rule] = ["jwt", "rule"].map(|name| body[name].as_str().map(str::to_owned));
    let jwt = jwt.ok_or_else(|| {
        RequestError::field("jwt", "", format!("must be a string in a JSON object of at most {LOGIN_BYTES_MAX} bytes"))
    })?;
    let response = admin.login(LoginRequest { jwt, rule }).await?;
    let TokenGrant { name, role, terms, .. } = response.grant.unwrap_or_default().try_into().map_err(codec::malformed)?;
    let (products, expires_at) =
        (Vec::from_iter(terms.products.iter().map(ToString::to_string)), terms.expires_at.as_ref().map(Timestamp::to_string));
    Ok(serde_json::json!({"token": response.token, "name": name.as_str(), "role": role.as_str(), "products": products, "expires_at": expires_at}).to_string())
}
