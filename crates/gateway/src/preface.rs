//! Detects the protocol of a new connection.
//!
//! Distinguishing HTTP/1.1 from HTTP/2 takes up to 24 bytes. Until then a graceful shutdown is impossible, and the idle timeout
//! must apply.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use tidegate_platform::Io;
use tokio::io::{AsyncRead, ReadBuf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// First byte of a TLS handshake. No request begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http1,
    Http2,
    /// A TLS handshake on a plaintext listener.
    Tls,
}

/// The detected protocol.
type SeenProtocol = Arc<OnceLock<Protocol>>;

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
            self.protocol.get_or_init(|| match bytes.first() {
                _ if is_complete => Protocol::Http2,
                Some(&TLS_HANDSHAKE) if matched == 0 => Protocol::Tls,
                _ => Protocol::Http1,
            });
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
        protocol_after(pieces).get().is_some()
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
        assert_eq!(protocol_after(&[b"PRI * HTTP/2.0\r\n\r\n", b"SM\r\n\r\n"]).get(), Some(&Protocol::Http2));
        assert_eq!(protocol_after(&[b"PRI * HTTP/2.0\r\n\r\nSN"]).get(), Some(&Protocol::Http1));
        assert_eq!(protocol_after(&[b"\x16\x03\x01\x02"]).get(), Some(&Protocol::Tls));
        assert_eq!(protocol_after(&[b"P", b"\x16\x03"]).get(), Some(&Protocol::Http1));
        assert_eq!(protocol_after(&[b"GET"]).get(), Some(&Protocol::Http1));
    }
}
