//! Requests to the NATS server, and which of their failures are permanent.

use std::error::Error as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use anyhow::{Context as _, anyhow};
use async_nats::connection::State;
use async_nats::jetstream::context::{Context, CreateStreamError, CreateStreamErrorKind, PublishError, PublishErrorKind};
use async_nats::jetstream::message::StreamMessage;
use async_nats::jetstream::stream::{Config, RawMessageError, RawMessageErrorKind, Stream};
use async_nats::jetstream::{self, ErrorCode};
use async_nats::{Client, ConnectErrorKind, ConnectOptions, Event, HeaderMap, ServerAddr, ServerError};
use futures_util::future::join_all;
use percent_encoding::percent_decode_str;

use super::message::{self, Label};
use crate::export::error::{Error, Result};

/// The stream's response to a message.
pub enum Ack {
    Stored,
    /// The stream has seen the message ID within its duplicate window.
    Duplicate,
    /// The stream's last message is not the expected one.
    Conflict,
}

/// A lazy connection for one stream.
pub struct Connection {
    url: String,
    stream: String,
    credentials: Option<PathBuf>,
    connected: Option<(Client, Context)>,
    /// The server reports a missing permission out of band; the request itself times out.
    violation: Arc<OnceLock<String>>,
}

impl Connection {
    pub fn new(url: &str, stream: &str, credentials: Option<&Path>) -> Self {
        let credentials = credentials.map(Path::to_owned);
        Self { url: url.to_owned(), stream: stream.to_owned(), credentials, connected: None, violation: Arc::default() }
    }

    /// The stream with its current state. Connects, and creates the stream, if needed.
    pub async fn stream(&mut self) -> Result<Stream> {
        // The client reconnects by itself, also to other servers of a cluster, but does not say why that fails.
        if self.connected.as_ref().is_none_or(|(client, _)| client.connection_state() != State::Connected) {
            let client = self.connect().await?;
            self.connected = Some((client.clone(), jetstream::new(client)));
        }
        let (client, jetstream) = self.connected();
        let open = |prefix: &str| {
            let config = Config { name: self.stream.clone(), subjects: vec![format!("{prefix}.>")], ..Config::default() };
            jetstream.get_or_create_stream(config)
        };
        let opened = match open(message::DEFAULT_PREFIX).await {
            Err(error) if is_overlap(&error) => open(&message::own_prefix(&self.stream)).await,
            opened => opened,
        };
        opened.map_err(|error| {
            let is_permanent = match error.kind() {
                CreateStreamErrorKind::JetStream(error) => is_permanent(&error),
                CreateStreamErrorKind::JetStreamUnavailable => !client.server_info().jetstream,
                CreateStreamErrorKind::TimedOut | CreateStreamErrorKind::Response | CreateStreamErrorKind::NotFound => false,
                CreateStreamErrorKind::EmptyStreamName
                | CreateStreamErrorKind::InvalidStreamName
                | CreateStreamErrorKind::DomainAndExternalSet
                | CreateStreamErrorKind::ResponseParse => true,
            };
            Error::local(anyhow::Error::new(error).context(format!("stream {}", self.stream)), is_permanent)
        })
    }

    /// The sequence number of the last event in the stream.
    pub async fn last_sequence(&self, stream: &Stream) -> Result<Option<u64>> {
        let subjects = format!("{}.>", message::prefix(&stream.cached_info().config));
        Ok(found(stream.get_last_raw_message_by_subject(&subjects).await)?.map(|message| message.sequence))
    }

    /// The label of a message; `None` if it was removed, or is no event.
    pub async fn label(&self, stream: &Stream, sequence: u64) -> Result<Option<Label>> {
        let Some(message) = found(stream.get_raw_message(sequence).await)? else { return Ok(None) };
        let label = Label::read(&message.headers);
        let label = label.with_context(|| format!("cannot resume from message {sequence} of stream {}", self.stream));
        label.map_err(|error| Error::local(error, true))
    }

    /// The log position of a message's event; `None` if it was removed, or is no event.
    pub async fn position(&self, stream: &Stream, sequence: u64) -> Result<Option<u64>> {
        Ok(found(stream.get_raw_message(sequence).await)?.and_then(|message| message::position(&message.headers)))
    }

    /// Sends messages, given as subject, headers and body, in order. Then waits for all responses.
    pub async fn publish(&self, messages: Vec<(String, HeaderMap, String)>) -> Result<Vec<Result<Ack>>> {
        let (_, jetstream) = self.connected();
        let mut in_flight = Vec::with_capacity(messages.len());
        for (subject, headers, body) in messages {
            let sent = jetstream.publish_with_headers(subject, headers, body.into()).await;
            in_flight.push(sent.map_err(publish_failed)?.into_future());
        }
        let acks = join_all(in_flight).await.into_iter().map(|ack| match ack {
            Ok(ack) if ack.duplicate => Ok(Ack::Duplicate),
            Ok(_) => Ok(Ack::Stored),
            Err(error) if is_conflict(&error) => Ok(Ack::Conflict),
            Err(error) => Err(publish_failed(error)),
        });
        Ok(acks.collect())
    }

    /// Names the server, without the credentials in its URL, and a missing permission if that is the cause.
    pub fn explain(&self, error: Error) -> Error {
        let error = self.violation.get().map_or(error, |violation| Error::local(anyhow!("{violation}"), true));
        error.context(&format!("--nats: {}", self.url.rsplit_once('@').map_or(self.url.as_str(), |(_, host)| host)))
    }

    fn connected(&self) -> &(Client, Context) {
        self.connected.as_ref().expect("every request follows `stream`, which connects")
    }

    async fn connect(&self) -> Result<Client> {
        let options = match &self.credentials {
            Some(file) => ConnectOptions::with_credentials_file(file).await.with_context(|| file.display().to_string()),
            None => Ok(options_from(&self.url)),
        };
        let violation = Arc::clone(&self.violation);
        let options = options.map_err(|error| Error::local(error, true))?.name("tidegate").event_callback(move |event| {
            if let Event::ServerError(ServerError::Other(text)) = event
                && text.to_ascii_lowercase().contains("permissions violation")
            {
                violation.get_or_init(|| text);
            }
            std::future::ready(())
        });
        options.connect(&self.url).await.map_err(|error| {
            let is_permanent = match error.kind() {
                ConnectErrorKind::Dns | ConnectErrorKind::TimedOut | ConnectErrorKind::MaxReconnects => false,
                // A failed TLS handshake is an I/O error.
                ConnectErrorKind::Io => error.to_string().to_ascii_lowercase().contains("certificate"),
                ConnectErrorKind::ServerParse
                | ConnectErrorKind::Authentication
                | ConnectErrorKind::AuthorizationViolation
                | ConnectErrorKind::Tls
                | ConnectErrorKind::Configuration => true,
            };
            Error::local(error.into(), is_permanent)
        })
    }
}

/// Applies the `USER:PASSWORD@` or `TOKEN@` of a URL, which the client library ignores.
fn options_from(url: &str) -> ConnectOptions {
    let address = url.parse::<ServerAddr>().ok();
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    match address.as_ref().map_or((None, None), |address| (address.username(), address.password())) {
        (Some(user), Some(password)) => ConnectOptions::with_user_and_password(decode(user), decode(password)),
        (Some(token), None) => ConnectOptions::with_token(decode(token)),
        (None, _) => ConnectOptions::new(),
    }
}

fn found(response: std::result::Result<StreamMessage, RawMessageError>) -> Result<Option<StreamMessage>> {
    response.map(Some).or_else(|error| match error.kind() {
        RawMessageErrorKind::NoMessageFound => Ok(None),
        RawMessageErrorKind::JetStream(cause) => Err(Error::local(error.into(), is_permanent(&cause))),
        RawMessageErrorKind::InvalidSubject => Err(Error::local(error.into(), true)),
        RawMessageErrorKind::Other => Err(Error::local(error.into(), false)),
    })
}

fn publish_failed(error: PublishError) -> Error {
    let is_permanent = error.kind() == PublishErrorKind::MaxPayloadExceeded || response(&error).is_some_and(is_permanent);
    Error::local(anyhow::Error::new(error).context("cannot publish"), is_permanent)
}

/// The server's error response, if there was one.
fn response(error: &PublishError) -> Option<&jetstream::Error> {
    error.source()?.downcast_ref()
}

fn is_conflict(error: &PublishError) -> bool {
    let conflicts = [
        ErrorCode::STREAM_WRONG_LAST_SEQUENCE,
        ErrorCode::STREAM_WRONG_LAST_SEQUENCE_CONSTANT,
        ErrorCode::STREAM_WRONG_LAST_MESSAGE_ID,
        ErrorCode::STREAM_DUPLICATE_MESSAGE_CONFLICT,
    ];
    response(error).is_some_and(|error| conflicts.contains(&error.error_code()))
}

fn is_overlap(error: &CreateStreamError) -> bool {
    matches!(error.kind(), CreateStreamErrorKind::JetStream(error) if error.error_code() == ErrorCode::STREAM_SUBJECT_OVERLAP)
}

/// Whether the request is wrong, as opposed to the server being unavailable or full.
fn is_permanent(error: &jetstream::Error) -> bool {
    match error.error_code() {
        ErrorCode::JETSTREAM_NOT_ENABLED | ErrorCode::JETSTREAM_NOT_ENABLED_FOR_ACCOUNT => true,
        ErrorCode::ACCOUNT_RESOURCES_EXCEEDED | ErrorCode::CLUSTER_NO_PEERS => false,
        _ => error.code() == 400,
    }
}
