//! Polls a request body once before the handler runs.
//!
//! An HTTP/1.1 body usually arrives with the head, but hyper delivers it only after the first poll. Polling early saves one
//! wakeup of the connection per request.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use http::header::EXPECT;
use http::{Request, Version};
use http_body::{Body as HttpBody, Frame, SizeHint};

type FirstFrame<B> = Option<Result<Frame<<B as HttpBody>::Data>, <B as HttpBody>::Error>>;

/// A body and the result of its first poll.
pub(crate) struct PrefetchedBody<B: HttpBody> {
    body: B,
    first: Poll<FirstFrame<B>>,
}

/// Polls the body of an HTTP/1 request, unless the client waits for `100 Continue`.
pub(crate) fn prefetch<B: HttpBody + Unpin>(request: Request<B>) -> Request<PrefetchedBody<B>> {
    let (head, mut body) = request.into_parts();
    let is_early = head.version <= Version::HTTP_11 && !body.is_end_stream() && !head.headers.contains_key(EXPECT);
    let first = if is_early {
        // No waker is needed: the handler polls again.
        Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop()))
    } else {
        Poll::Pending
    };
    Request::from_parts(head, PrefetchedBody { body, first })
}

impl<B: HttpBody + Unpin> HttpBody for PrefetchedBody<B>
where
    B::Data: Unpin,
    B::Error: Unpin,
{
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<FirstFrame<B>> {
        let this = self.get_mut();
        match std::mem::replace(&mut this.first, Poll::Pending) {
            Poll::Pending => Pin::new(&mut this.body).poll_frame(cx),
            first @ Poll::Ready(_) => first,
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.first {
            Poll::Pending => self.body.is_end_stream(),
            Poll::Ready(first) => first.is_none(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.first {
            Poll::Pending => self.body.size_hint(),
            // The inner hint excludes the prefetched frame.
            Poll::Ready(_) => SizeHint::default(),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use bytes::Bytes;
    use futures_util::FutureExt as _;
    use http_body_util::{BodyExt as _, Empty, Full};

    use super::*;

    /// Yields one frame at the second poll, and counts polls.
    #[derive(Default)]
    struct Slow {
        polls: usize,
    }

    impl HttpBody for Slow {
        type Data = Bytes;
        type Error = std::convert::Infallible;

        fn poll_frame(mut self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
            self.polls += 1;
            match self.polls {
                1 => Poll::Pending,
                2 => Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(b"late"))))),
                _ => Poll::Ready(None),
            }
        }
    }

    fn full(text: &'static str) -> Full<Bytes> {
        Full::from(text)
    }

    fn collected<B: HttpBody<Error: std::fmt::Debug>>(request: Request<B>) -> Option<Bytes> {
        request.into_body().collect().now_or_never().map(|body| body.unwrap().to_bytes())
    }

    #[test]
    fn every_frame_is_delivered_once() {
        assert_eq!(collected(prefetch(Request::new(full("there")))).unwrap(), "there");
        assert_eq!(collected(prefetch(Request::new(Empty::<Bytes>::new()))).unwrap(), "");
        assert_eq!(collected(prefetch(Request::new(Slow::default()))).unwrap(), "late");
        let prefetched = prefetch(Request::new(full("there"))).into_body();
        assert!(!prefetched.is_end_stream() && prefetched.size_hint().exact().is_none());
    }

    #[test]
    fn expect_continue_and_http2_are_not_prefetched() {
        let expecting = Request::builder().header(EXPECT, "100-continue").body(Slow::default()).unwrap();
        assert_eq!(prefetch(expecting).into_body().body.polls, 0);
        let http2 = Request::builder().version(Version::HTTP_2).body(Slow::default()).unwrap();
        assert_eq!(prefetch(http2).into_body().body.polls, 0);
        assert_eq!(prefetch(Request::new(Slow::default())).into_body().body.polls, 1);
        assert_eq!(collected(Request::new(Slow::default())), None);
    }
}
