//! The framed protocol between the clients of a run and the frontend of a node.

use prost::Message;
use tidegate_platform::Io;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::world::Digest;

/// Where the frontend listens.
pub const PORT: u16 = 8000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Execute a command, under a request id.
    Write { request_id: String, command: Vec<u8> },
    /// A linearizable read of the state.
    Read,
    /// An update check. The node suspends for `stopped_ms` between deciding and reading the clock.
    Check { client: u64, device: u64, release: u64, stopped_ms: u64 },
    /// A method with its encoded request.
    Call(Method, Vec<u8>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The command took effect.
    Done { config_version: u64 },
    /// The state machine rejected it.
    Rejected,
    /// Certainly not executed.
    Refused,
    /// Perhaps executed.
    Unknown,
    /// The state.
    State { config_version: u64, catalog: Digest },
    /// The check was answered with this reason, or refused as stale.
    Checked { reason: String },
    /// The encoded response of a method.
    Message(Vec<u8>),
}

/// An operation whose request and response are protobuf messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    RecordEvents,
    ListEvents,
    BeginUpload,
    PutPiece,
    FinishUpload,
    Download,
}

/// In the order of declaration.
const METHODS: [Method; 6] =
    [Method::RecordEvents, Method::ListEvents, Method::BeginUpload, Method::PutPiece, Method::FinishUpload, Method::Download];

pub fn message<M: Message + Default>(bytes: &[u8]) -> M {
    M::decode(bytes).expect("both ends of the connection are the same program")
}

/// Sends one frame.
pub async fn send(io: &mut Box<dyn Io>, body: &[u8]) -> std::io::Result<()> {
    let len = u32::try_from(body.len()).expect("frames of a run are small");
    io.write_all(&[&len.to_be_bytes(), body].concat()).await?;
    io.flush().await
}

/// Receives one frame.
pub async fn receive(io: &mut Box<dyn Io>) -> std::io::Result<Vec<u8>> {
    let len = io.read_u32().await?;
    let mut body = vec![0; len as usize];
    io.read_exact(&mut body).await?;
    Ok(body)
}

fn number(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(*bytes.first_chunk().expect("both ends of the connection are the same program"))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("both ends of the connection are the same program")
}

impl Request {
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Write { request_id, command } => {
                let len = u8::try_from(request_id.len()).expect("request ids of a run are short");
                [&[0, len], request_id.as_bytes(), command].concat()
            }
            Self::Read => vec![1],
            Self::Call(method, body) => [&[3, *method as u8], body.as_slice()].concat(),
            Self::Check { client, device, release, stopped_ms } => {
                let numbers = [client, device, release, stopped_ms].map(|number| number.to_be_bytes());
                [&[2], numbers.as_flattened()].concat()
            }
        }
    }

    pub fn decode(bytes: &[u8]) -> Self {
        match bytes {
            [0, len, rest @ ..] => {
                let (request_id, command) = rest.split_at(usize::from(*len));
                Self::Write { request_id: text(request_id), command: command.to_vec() }
            }
            [2, rest @ ..] => {
                let [client, device, release, stopped_ms] = [0, 8, 16, 24].map(|at| number(&rest[at..]));
                Self::Check { client, device, release, stopped_ms }
            }
            [3, method, body @ ..] => Self::Call(METHODS[usize::from(*method)], body.to_vec()),
            _ => Self::Read,
        }
    }
}

impl Response {
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Done { config_version } => [&[0], config_version.to_be_bytes().as_slice()].concat(),
            Self::Rejected => vec![1],
            Self::Refused => vec![2],
            Self::Unknown => vec![3],
            Self::Message(body) => [&[6], body.as_slice()].concat(),
            Self::State { config_version, catalog } => {
                [&[4], config_version.to_be_bytes().as_slice(), catalog.as_slice()].concat()
            }
            Self::Checked { reason } => [&[5], reason.as_bytes()].concat(),
        }
    }

    pub fn decode(bytes: &[u8]) -> Self {
        match bytes {
            [0, rest @ ..] => Self::Done { config_version: number(rest) },
            [1] => Self::Rejected,
            [2] => Self::Refused,
            [4, rest @ ..] => {
                let catalog = *rest[8..].first_chunk().expect("both ends of the connection are the same program");
                Self::State { config_version: number(rest), catalog }
            }
            [5, rest @ ..] => Self::Checked { reason: text(rest) },
            [6, body @ ..] => Self::Message(body.to_vec()),
            _ => Self::Unknown,
        }
    }
}
