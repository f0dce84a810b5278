//! Detects plaintext HTTP on a TLS listener, and rejects it with an error that the client can show.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::limits::PLAINTEXT_DRAIN_BYTES_MAX;
use crate::net::Io;
use crate::rewind::Rewind;

/// Enough for most `ClientHello` messages.
const PEEK_BYTES: usize = 1_024;
/// The TLS 1.2 `protocol_version` alert.
const ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 70];

/// Returns the stream unless it starts with plaintext HTTP, in which case it calls `on_plaintext` and responds.
pub(super) async fn reject(mut io: Box<dyn Io>, on_plaintext: impl FnOnce()) -> io::Result<Rewind> {
    let mut prefix = Vec::with_capacity(PEEK_BYTES);
    io.read_buf(&mut prefix).await?;
    // An HTTP method starts with a capital letter; no TLS record does.
    if !prefix.first().is_some_and(u8::is_ascii_uppercase) {
        return Ok(Rewind { prefix, io });
    }
    on_plaintext();
    let text = "this listener requires TLS: use https://\n";
    let head = "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain; charset=utf-8\r\nconnection: close";
    let response = format!("{head}\r\ncontent-length: {}\r\n\r\n{text}", text.len());
    // An HTTP/2 client cannot read an HTTP/1 response.
    io.write_all(if prefix.starts_with(b"PRI * HTTP/2") { &ALERT } else { response.as_bytes() }).await?;
    io.shutdown().await?;
    // Closing with unread data would reset the connection and discard the response.
    tokio::io::copy(&mut io.take(PLAINTEXT_DRAIN_BYTES_MAX as u64), &mut tokio::io::sink()).await?;
    Err(io::Error::new(io::ErrorKind::InvalidData, "plain HTTP"))
}
