//! Detects the protocol of a new connection.
//!
//! Distinguishing HTTP/1.1 from HTTP/2 takes up to 24 bytes. Until then a graceful shutdown is impossible, and the idle timeout
//! must apply.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll};

use tidegate_platform::Io;
use tokio::io::{AsyncRead, ReadBuf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const UNKNOWN: u8 = 0;
const HTTP1: u8 = 1;
const HTTP2: u8 = 2;
/// A TLS handshake on a plaintext listener.
const TLS: u8 = 3;

/// First byte of a TLS handshake. No request begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// The detected protocol.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenProtocol(Arc<AtomicU8>);

impl SeenProtocol {
    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Acquire) != UNKNOWN
    }

    pub(crate) fn is_http2(&self) -> bool {
        self.0.load(Ordering::Acquire) == HTTP2
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.0.load(Ordering::Acquire) == TLS
    }
}

/// A stream that inspects its first bytes.
pub(crate) struct SniffedStream {
    io: Box<dyn Io>,
    /// Bytes of the preface seen so far; `None` once decided.
    matched: Option<usize>,
    protocol: SeenProtocol,
}

impl SniffedStream {
    pub(crate) fn new(io: Box<dyn Io>) -> (Self, SeenProtocol) {
        let protocol = SeenProtocol::default();
        (Self { io, matched: Some(0), protocol: protocol.clone() }, protocol)
    }

    fn inspect(&mut self, bytes: &[u8]) {
        let Some(matched) = self.matched else { return };
        let rest = &PREFACE[matched..];
        let same = rest.iter().zip(bytes).take_while(|(a, b)| a == b).count();
        let is_complete = same == rest.len();
        let is_decided = is_complete || same < bytes.len();
        self.matched = (!is_decided).then_some(matched + same);
        if is_decided {
            let protocol = match bytes.first() {
                _ if is_complete => HTTP2,
                Some(&TLS_HANDSHAKE) if matched == 0 => TLS,
                _ => HTTP1,
            };
            self.protocol.0.store(protocol, Ordering::Release);
        }
    }
}

impl AsyncRead for SniffedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let before = buf.filled().len();
        let polled = Pin::new(&mut this.io).poll_read(cx, buf);
        if this.matched.is_some() && buf.filled().len() > before {
            this.inspect(&buf.filled()[before..]);
        }
        polled
    }
}

tidegate_platform::forward_async_write!(SniffedStream);

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds the pieces one read at a time; true if the protocol is decided after them.
    fn is_detected_after(pieces: &[&[u8]]) -> bool {
        protocol_after(pieces).is_set()
    }

    fn protocol_after(pieces: &[&[u8]]) -> SeenProtocol {
        let (mut watched, protocol) = SniffedStream::new(Box::new(tokio::io::empty()));
        for piece in pieces {
            watched.inspect(piece);
        }
        protocol
    }

    #[test]
    fn decided_by_the_first_foreign_byte_or_the_whole_preface() {
        assert!(!is_detected_after(&[]));
        assert!(!is_detected_after(&[b"PRI"]));
        assert!(!is_detected_after(&[b"P", b"RI * HTTP/2.0\r\n"]));
        assert!(is_detected_after(&[b"POST"]));
        assert!(is_detected_after(&[b"P", b"O"]));
        assert!(is_detected_after(&[b"GET / HTTP/1.1\r\n"]));
        assert!(is_detected_after(&[b"PRI * HTTP/2.0\r\n\r\n", b"SM\r\n\r\n"]));
        assert!(is_detected_after(&[&[PREFACE, b"and frames".as_slice()].concat()]));
        assert!(protocol_after(&[b"PRI * HTTP/2.0\r\n\r\n", b"SM\r\n\r\n"]).is_http2());
        assert!(!protocol_after(&[b"PRI * HTTP/2.0\r\n\r\nSN"]).is_http2());
        assert!(protocol_after(&[b"\x16\x03\x01\x02"]).is_tls());
        assert!(!protocol_after(&[b"P", b"\x16\x03"]).is_tls() && !protocol_after(&[b"GET"]).is_tls());
    }
}
