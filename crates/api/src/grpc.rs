//! Serves operations over gRPC.
//!
//! tonic frames encoded messages, and each route only decodes and encodes. Generated servers would instantiate tonic's machinery once per
//! method, which dominates the build time.

use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use prost::Message;
use tidegate_admin::{Admin, Caller, ResponseStream};
use tidegate_proto::types::v1::Warning;
use tidegate_replica::{RequestError, Result};
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use crate::limits::METADATA_WARNINGS_MAX;
use crate::metrics::ApiMetrics;
use crate::status::to_status;

/// A stream of encoded messages.
pub(crate) type Messages = ResponseStream<Bytes>;
type Handler<In, Out> = fn(Arc<Admin>, Caller, In) -> BoxFuture<'static, Result<Out>>;

/// An operation on encoded messages.
#[derive(Clone, Copy)]
pub(crate) enum Rpc {
    Unary(Handler<Bytes, Response<Bytes>>),
    ServerStreaming(Handler<Bytes, Messages>),
    ClientStreaming(Handler<Messages, Bytes>),
}

impl Rpc {
    pub(crate) async fn serve(
        self,
        admin: &Arc<Admin>,
        metrics: &ApiMetrics,
        caller: Caller,
        bytes_max: usize,
        request: http::Request<Body>,
    ) -> http::Response<Body> {
        let mut grpc = Grpc::new(BytesCodec).max_decoding_message_size(bytes_max);
        let failed = |error| {
            metrics.count_denied(&error);
            to_status(error)
        };
        match self {
            Self::Unary(handler) => {
                let call =
                    |request: Request<Bytes>| handler(Arc::clone(admin), caller.clone(), request.into_inner()).map_err(failed);
                grpc.unary(service_fn(call), request).await
            }
            Self::ServerStreaming(handler) => {
                let call = |request: Request<Bytes>| {
                    handler(Arc::clone(admin), caller.clone(), request.into_inner()).map_ok(streamed).map_err(failed).boxed()
                };
                grpc.server_streaming(service_fn(call), request).await
            }
            Self::ClientStreaming(handler) => {
                let call = |request: Request<Streaming<Bytes>>| {
                    let messages = request.into_inner().map_err(|status| transport_error(&status)).boxed();
                    handler(Arc::clone(admin), caller.clone(), messages).map_ok(Response::new).map_err(failed)
                };
                grpc.client_streaming(service_fn(call), request).await
            }
        }
    }
}

/// Sends warnings as metadata, for a response that has no field for them. A message that is no valid header value is reduced
/// to its code.
pub(crate) fn with_warnings((message, warnings): (impl Message, Vec<Warning>)) -> Response<Bytes> {
    let mut response = Response::new(encode(message));
    for Warning { code, message, .. } in warnings.iter().take(METADATA_WARNINGS_MAX) {
        if let Ok(value) = format!("{code}: {message}").parse().or_else(|_| code.parse()) {
            response.metadata_mut().append("tidegate-warning", value);
        }
    }
    response
}

fn streamed(messages: Messages) -> Response<tonic::codegen::BoxStream<Bytes>> {
    Response::new(messages.map_err(to_status).boxed())
}

pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M> {
    M::decode(bytes).map_err(|error| transport_error(&Status::internal(error.to_string())))
}

pub(crate) fn encode(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// An unreadable request, with the status code that gRPC prescribes for it.
fn transport_error(status: &Status) -> RequestError {
    let class = i32::from(status.code()).try_into().unwrap_or_default();
    RequestError::Relayed { code: "INVALID_REQUEST".to_owned(), message: status.message().to_owned(), class }
}

pub(crate) struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
