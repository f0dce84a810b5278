//! The response body: a buffer, a gRPC stream or a file download.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::Full;

use crate::connection_tracker::RequestGuard;
use crate::payload::Download;

/// A request body that the gateway can read.
pub trait RequestBody: HttpBody<Data = Bytes, Error: Into<tower::BoxError> + Send> + Unpin + Send + 'static {}

impl<B: HttpBody<Data = Bytes, Error: Into<tower::BoxError> + Send> + Unpin + Send + 'static> RequestBody for B {}

/// The body of every response.
pub enum Body {
    /// A buffer in memory.
    Full(Full<Bytes>),
    /// Messages and trailers of a gRPC call.
    Grpc(tonic::body::Body),
    /// A file, or a part of it.
    Download(Box<Download>),
}

impl Body {
    pub(crate) fn full(bytes: impl Into<Bytes>) -> Self {
        Self::Full(Full::new(bytes.into()))
    }

    /// Keeps the connection from counting as idle during a download.
    pub(crate) fn track_download(&mut self, guard: RequestGuard) {
        if let Self::Download(download) = self {
            download.track_download(guard);
        }
    }
}

impl Default for Body {
    fn default() -> Self {
        Self::full(Bytes::new())
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, tonic::Status>>> {
        match self.get_mut() {
            Self::Full(body) => Pin::new(body).poll_frame(cx).map_err(|never| match never {}),
            Self::Grpc(body) => Pin::new(body).poll_frame(cx),
            Self::Download(body) => body.poll_bytes(cx).map(|bytes| Some(bytes?.map(Frame::data))),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Full(body) => body.is_end_stream(),
            Self::Grpc(body) => body.is_end_stream(),
            Self::Download(body) => body.remaining() == 0,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Full(body) => body.size_hint(),
            Self::Grpc(body) => body.size_hint(),
            Self::Download(body) => SizeHint::with_exact(body.remaining()),
        }
    }
}
