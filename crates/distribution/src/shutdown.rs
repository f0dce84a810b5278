//! Ends long-lived streams at shutdown, so that they do not delay the drain and clients fail over promptly.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context as TaskContext, Poll};

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;
use tower::{ServiceExt as _, service_fn};

/// The service behind an admin listener.
pub type AdminCalls = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// Wraps `inner`, so that the response streams at the paths in `endless` end with `status` once `closing` turns true.
pub fn end_at_shutdown(
    inner: AdminCalls,
    endless: &'static [&'static str],
    closing: watch::Receiver<bool>,
    status: fn() -> Status,
) -> AdminCalls {
    AdminCalls::new(service_fn(move |request: Request<Body>| {
        let is_endless = endless.contains(&request.uri().path());
        let (response, mut closing) = (inner.clone().oneshot(request), closing.clone());
        let closed = async move {
            is_true(&mut closing).await;
            status()
        };
        async move { response.await.map(|response| if is_endless { end_stream_when(response, closed) } else { response }) }
    }))
}

/// Resolves when shutdown is signaled, or the sender is dropped.
pub(crate) async fn is_true(shutdown: &mut watch::Receiver<bool>) {
    drop(shutdown.wait_for(|is_set| *is_set).await);
}

/// Ends a gRPC response stream between two messages, with the status that `end` resolves to.
pub fn end_stream_when(response: Response<Body>, end: impl Future<Output = Status> + Send + 'static) -> Response<Body> {
    response.map(|body| Body::new(InterruptibleBody { body, closed: Some(Box::pin(end)) }))
}

struct InterruptibleBody {
    body: Body,
    /// Resolves when the stream must end; absent once it has.
    closed: Option<Pin<Box<dyn Future<Output = Status> + Send>>>,
}

impl http_body::Body for InterruptibleBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut TaskContext<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(closed) = &mut self.closed else { return Poll::Ready(None) };
        // Polled first, or a busy stream would never end.
        let Poll::Ready(status) = closed.as_mut().poll(context) else {
            return Pin::new(&mut self.body).poll_frame(context);
        };
        self.closed = None;
        let mut trailers = HeaderMap::new();
        let encoded = status.add_header(&mut trailers);
        Poll::Ready(Some(encoded.map(|()| Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.closed.is_none() || self.body.is_end_stream()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use http_body::Body as _;
    use tower::Service as _;

    use super::*;

    /// An infinite body that is always ready.
    struct InfiniteBody;

    impl http_body::Body for InfiniteBody {
        type Data = Bytes;
        type Error = Status;

        fn poll_frame(self: Pin<&mut Self>, _: &mut TaskContext<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
            Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(b"more")))))
        }
    }

    async fn next(body: &mut Body) -> Option<Frame<Bytes>> {
        std::future::poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await.map(Result::unwrap)
    }

    #[tokio::test]
    async fn only_long_lived_streams_end_at_shutdown() {
        let (close, closing) = watch::channel(false);
        let inner = AdminCalls::new(service_fn(|_| async { Ok(Response::new(Body::new(InfiniteBody))) }));
        let mut service = end_at_shutdown(inner, &["/a/Watch"], closing, || Status::unavailable("stops"));
        let mut open = async |path: &str| {
            let request = Request::builder().uri(path).body(Body::empty()).unwrap();
            service.call(request).await.unwrap().into_body()
        };
        let (mut endless, mut finite) = (open("/a/Watch").await, open("/a/Export").await);
        assert!(next(&mut endless).await.unwrap().is_data());
        assert!(next(&mut finite).await.unwrap().is_data());
        close.send_replace(true);
        let trailers = next(&mut endless).await.unwrap().into_trailers().unwrap();
        assert_eq!(trailers["grpc-status"], (tonic::Code::Unavailable as i32).to_string());
        assert!(next(&mut endless).await.is_none() && endless.is_end_stream());
        assert!(next(&mut finite).await.unwrap().is_data());
        let mut late = open("/a/Watch").await;
        assert!(next(&mut late).await.unwrap().is_trailers(), "a stream opened after shutdown ends at once");
    }
}
