//! A minimal gRPC load generator: each connection makes unary calls in a closed loop. It writes and parses HTTP/2 frames itself
//! ([RFC 9113](https://www.rfc-editor.org/rfc/rfc9113)) and ignores response headers, because it shares the CPUs with the server.
//! A library client passes each call through three tasks and costs as much as a fast server.

use anyhow::{Context as _, bail, ensure};
use bytes::{BufMut as _, BytesMut};
use prost::Message;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD: usize = 9;
const DATA: u8 = 0x0;
const HEADERS: u8 = 0x1;
const RST_STREAM: u8 = 0x3;
const SETTINGS: u8 = 0x4;
const PING: u8 = 0x6;
const GOAWAY: u8 = 0x7;
const WINDOW_UPDATE: u8 = 0x8;
const END_STREAM: u8 = 0x1;
const ACK: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
/// The maximum flow-control window.
const WINDOW_MAX: u32 = (1 << 31) - 1;
/// The initial connection window.
const WINDOW_INITIAL: u32 = 65_535;
/// The compression flag and length that precede a gRPC message.
const MESSAGE_HEAD: usize = 5;

/// A persistent connection.
pub struct Connection {
    address: String,
    stream: TcpStream,
    /// The next stream id.
    next: u32,
    /// The remaining receive window.
    window: u32,
    outgoing: BytesMut,
    incoming: BytesMut,
    message: BytesMut,
}

/// The HPACK-encoded headers of a method.
#[derive(Clone)]
pub struct Method(Vec<u8>);

impl Method {
    /// `/package.Service/Method`.
    pub fn new(path: &str) -> Self {
        // POST and http are indexed. The others are literals that are not added to the dynamic table.
        let mut head = vec![0x83, 0x86];
        let mut literal = |name: &[u8], value: &str| {
            head.extend_from_slice(name);
            head.push(u8::try_from(value.len()).expect("paths and names are shorter than 127 bytes"));
            head.extend_from_slice(value.as_bytes());
        };
        literal(&[0x04], path);
        literal(&[0x01], "localhost");
        literal(&[0x0f, 0x10], "application/grpc");
        literal(b"\x00\x02te", "trailers");
        Self(head)
    }
}

impl Connection {
    /// Connects.
    pub async fn open(address: &str) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        let mut outgoing = BytesMut::from(PREFACE);
        // No dynamic table, no server push, and the largest stream window.
        let settings = [(1_u16, 0_u32), (2, 0), (4, WINDOW_MAX)];
        frame(&mut outgoing, SETTINGS, 0, 0, settings.len() * 6);
        settings.iter().for_each(|(name, value)| {
            outgoing.put_u16(*name);
            outgoing.put_u32(*value);
        });
        let (address, incoming, message) = (address.to_owned(), BytesMut::new(), BytesMut::new());
        let mut this = Self { address, stream, next: 1, window: WINDOW_INITIAL, outgoing, incoming, message };
        this.refill_window();
        Ok(this)
    }

    /// Opens a new connection to the same server.
    pub async fn reconnect(&mut self) -> anyhow::Result<()> {
        *self = Self::open(&self.address).await?;
        Ok(())
    }

    /// Makes one call and returns the response message. A call that fails has none, which is an error.
    pub async fn call<A: Message + Default>(&mut self, method: &Method, message: &impl Message) -> anyhow::Result<A> {
        let id = self.next;
        self.next += 2;
        frame(&mut self.outgoing, HEADERS, END_HEADERS, id, method.0.len());
        self.outgoing.extend_from_slice(&method.0);
        let length = message.encoded_len();
        frame(&mut self.outgoing, DATA, END_STREAM, id, MESSAGE_HEAD + length);
        self.outgoing.put_u8(0);
        self.outgoing.put_u32(u32::try_from(length)?);
        message.encode(&mut self.outgoing)?;
        self.message.clear();
        self.stream.write_all_buf(&mut self.outgoing).await?;
        while !self.process_frames(id)? {
            if self.stream.read_buf(&mut self.incoming).await? == 0 {
                bail!("the server has closed the connection");
            }
        }
        let response = self.message.get(MESSAGE_HEAD..).context("the call failed")?;
        Ok(A::decode(response)?)
    }

    /// Processes the buffered frames, and returns whether the response on this stream is complete.
    fn process_frames(&mut self, id: u32) -> anyhow::Result<bool> {
        while let Some(head) = self.incoming.first_chunk::<FRAME_HEAD>() {
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
            let (kind, flags) = (head[3], head[4]);
            let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]) & WINDOW_MAX;
            if self.incoming.len() < FRAME_HEAD + length {
                break;
            }
            let frame = self.incoming.split_to(FRAME_HEAD + length);
            let body = &frame[FRAME_HEAD..];
            match kind {
                DATA => {
                    self.message.extend_from_slice(body);
                    self.window = self.window.saturating_sub(u32::try_from(length)?);
                    if self.window < WINDOW_MAX / 2 {
                        self.refill_window();
                    }
                }
                RST_STREAM | GOAWAY => bail!("the server reset the stream or closed the connection: {body:?}"),
                SETTINGS | PING if flags & ACK == 0 => self.acknowledge(kind, body),
                _ => {}
            }
            if matches!(kind, DATA | HEADERS) {
                ensure!(stream == id, "received a response on another stream");
                if flags & END_STREAM != 0 {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Queues the ACK of a SETTINGS or PING frame. It is sent with the next call.
    fn acknowledge(&mut self, kind: u8, body: &[u8]) {
        let body = if kind == PING { body } else { &[] };
        frame(&mut self.outgoing, kind, ACK, 0, body.len());
        self.outgoing.extend_from_slice(body);
    }

    /// Restores the receive window to its maximum.
    fn refill_window(&mut self) {
        frame(&mut self.outgoing, WINDOW_UPDATE, 0, 0, 4);
        self.outgoing.put_u32(WINDOW_MAX - self.window);
        self.window = WINDOW_MAX;
    }
}

fn frame(out: &mut BytesMut, kind: u8, flags: u8, stream: u32, length: usize) {
    let length = u32::try_from(length).expect("benchmark messages are small");
    out.put_slice(&length.to_be_bytes()[1..]);
    out.put_u8(kind);
    out.put_u8(flags);
    out.put_u32(stream);
}
