//! Detects the server's protocol from its first byte, so that a wrong port or scheme gets a useful error.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};

use tidegate_platform::Io;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The first byte received on the newest connection to an endpoint, if any.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sniffer(Arc<Mutex<Option<u8>>>);

impl Sniffer {
    pub(crate) fn first_byte(&self) -> MutexGuard<'_, Option<u8>> {
        self.0.lock().expect("no panic happens under this lock")
    }

    /// Starts detection on a new connection.
    pub(crate) fn wrap(&self, io: Box<dyn Io>) -> SniffedStream {
        *self.first_byte() = None;
        SniffedStream { io, sniffer: Some(self.clone()) }
    }
}

/// A stream that records its first received byte.
pub(crate) struct SniffedStream {
    io: Box<dyn Io>,
    /// `None` after the first byte.
    sniffer: Option<Sniffer>,
}

impl SniffedStream {
    /// A server often sends an error before it closes, but HTTP/2 stops reading after a failed write. Read that byte now.
    fn read_after_error<T>(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if matches!(polled, Poll::Ready(Err(_))) && self.sniffer.is_some() {
            let mut byte = [0];
            let _is_read = Pin::new(self).poll_read(cx, &mut ReadBuf::new(&mut byte)).is_ready();
        }
        polled
    }
}

impl AsyncRead for SniffedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.io).poll_read(cx, buffer);
        if let Some(first) = buffer.filled().get(before)
            && let Some(sniffer) = self.sniffer.take()
        {
            *sniffer.first_byte() = Some(*first);
        }
        polled
    }
}

impl AsyncWrite for SniffedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write(cx, bytes);
        self.read_after_error(cx, polled)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.io).poll_flush(cx);
        self.read_after_error(cx, polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write_vectored(cx, buffers);
        self.read_after_error(cx, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}
