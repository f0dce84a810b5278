//! The response body: a buffer, a gRPC stream or a file download.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::Full;

use crate::connection_tracker::Busy;
use crate::payload::Download;

/// The body of every response.
pub enum Body {
    /// A buffer in memory.
    Whole(Full<Bytes>),
    /// Messages and trailers of a gRPC call.
    Grpc(tonic::body::Body),
    /// A file, or a part of it.
    Download(Box<Download>),
}

impl Body {
    pub(crate) fn whole(bytes: impl Into<Bytes>) -> Self {
        Self::Whole(Full::new(bytes.into()))
    }

    /// Keeps the connection from counting as idle during a download.
    pub(crate) fn keep_busy(&mut self, busy: Busy) {
        if let Self::Download(download) = self {
            download.keep_busy(busy);
        }
    }
}

impl Default for Body {
    fn default() -> Self {
        Self::whole(Bytes::new())
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, tonic::Status>>> {
        match self.get_mut() {
            Self::Whole(body) => Pin::new(body).poll_frame(cx).map_err(|never| match never {}),
            Self::Grpc(body) => Pin::new(body).poll_frame(cx),
            Self::Download(body) => body.poll_bytes(cx).map(|bytes| Some(bytes?.map(Frame::data))),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(body) => body.is_end_stream(),
            Self::Grpc(body) => body.is_end_stream(),
            Self::Download(body) => body.left() == 0,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(body) => body.size_hint(),
            Self::Grpc(body) => body.size_hint(),
            Self::Download(body) => SizeHint::with_exact(body.left()),
        }
    }
}
