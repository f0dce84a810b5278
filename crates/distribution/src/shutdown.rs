//! Ends long-lived streams at shutdown, so that they do not delay the drain and clients fail over promptly.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context as TaskContext, Poll};

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

/// Ends the response streams of some calls at shutdown.
#[derive(Clone)]
pub struct ShutdownLayer {
    /// Paths of the long-lived calls.
    pub endless: &'static [&'static str],
    /// Turns true at shutdown.
    pub closing: watch::Receiver<bool>,
    /// The final status.
    pub status: fn() -> Status,
}

impl<S> Layer<S> for ShutdownLayer {
    type Service = ShutdownService<S>;

    fn layer(&self, inner: S) -> ShutdownService<S> {
        ShutdownService { layer: self.clone(), inner }
    }
}

/// The service of a [`ShutdownLayer`].
#[derive(Clone)]
pub struct ShutdownService<S> {
    layer: ShutdownLayer,
    inner: S,
}

impl<S, B> Service<Request<B>> for ShutdownService<S>
where
    S: Service<Request<B>, Response = Response<Body>> + Send,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut TaskContext<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let is_endless = self.layer.endless.contains(&request.uri().path());
        let response = self.inner.call(request);
        if !is_endless {
            return Box::pin(response);
        }
        let ShutdownLayer { mut closing, status, .. } = self.layer.clone();
        Box::pin(async move {
            let closed = async move {
                is_true(&mut closing).await;
                status()
            };
            response.await.map(|response| end_stream_when(response, closed))
        })
    }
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
    use std::convert::Infallible;

    use http_body::Body as _;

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
        let layer = ShutdownLayer { endless: &["/a/Watch"], closing, status: || Status::unavailable("stops") };
        let inner = tower::service_fn(|_: Request<()>| async { Ok::<_, Infallible>(Response::new(Body::new(InfiniteBody))) });
        let mut service = layer.layer(inner);
        let mut open = async |path: &str| {
            let request = Request::builder().uri(path).body(()).unwrap();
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
