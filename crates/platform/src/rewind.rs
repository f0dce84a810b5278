//! Puts bytes that were read for protocol detection back in front of a stream.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, ReadBuf};

use crate::net::Io;

/// Yields `prefix`, then reads from `io`.
pub(crate) struct Rewind {
    pub(crate) prefix: Vec<u8>,
    pub(crate) io: Box<dyn Io>,
}

impl AsyncRead for Rewind {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.prefix.is_empty() {
            return Pin::new(&mut self.io).poll_read(context, buffer);
        }
        let count = self.prefix.len().min(buffer.remaining());
        buffer.put_slice(&self.prefix[..count]);
        self.prefix = self.prefix.split_off(count);
        Poll::Ready(Ok(()))
    }
}

crate::forward_async_write!(Rewind);
