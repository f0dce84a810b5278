//! NATS JetStream sink. The message ID `PRODUCT/EVENT_ID` lets the stream deduplicate; a header carries the log position.

use async_nats::jetstream::context::{Context, PublishAckFuture};
use async_nats::jetstream::stream::{Config, LastRawMessageErrorKind, Stream};
use async_nats::{ConnectOptions, HeaderMap, jetstream};
use tidegate_client::admin::v1::RecordedEvent;

use crate::event_format::view;

/// Subject prefix; the product is appended.
const SUBJECT: &str = "tidegate.events";
/// Header with the position of an event.
const POSITION: &str = "Tidegate-Position";
/// Unacknowledged messages at a time.
const IN_FLIGHT_MAX: usize = 256;

/// A connection to the target stream.
pub struct Sink {
    jetstream: Context,
    stream: Stream,
}

impl Sink {
    /// Connects, and creates the stream if needed.
    pub async fn open(url: &str, name: &str, credentials: Option<&std::path::Path>) -> anyhow::Result<Self> {
        let options = match credentials {
            Some(file) => ConnectOptions::with_credentials_file(file).await?,
            None => ConnectOptions::new(),
        };
        let client = options.name("tidegate").connect(url).await?;
        let jetstream = jetstream::new(client);
        let config = Config { name: name.to_owned(), subjects: vec![format!("{SUBJECT}.>")], ..Config::default() };
        let stream = jetstream.get_or_create_stream(config).await?;
        Ok(Self { jetstream, stream })
    }

    /// Position of the last exported event; `None` if the stream is empty.
    pub async fn last_position(&self) -> anyhow::Result<Option<u64>> {
        match self.stream.get_last_raw_message_by_subject(&format!("{SUBJECT}.>")).await {
            Ok(message) => Ok(message.headers.get(POSITION).and_then(|position| position.as_str().parse().ok())),
            Err(error) if error.kind() == LastRawMessageErrorKind::NoMessageFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Publishes events in order and waits for all acknowledgements. Safe to retry.
    pub async fn publish(&self, events: Vec<RecordedEvent>) -> anyhow::Result<()> {
        let mut events = events.into_iter().peekable();
        while events.peek().is_some() {
            let mut in_flight: Vec<PublishAckFuture> = Vec::with_capacity(IN_FLIGHT_MAX);
            for recorded in events.by_ref().take(IN_FLIGHT_MAX) {
                let event = recorded.event.clone().unwrap_or_default();
                let mut headers = HeaderMap::new();
                headers.insert("Nats-Msg-Id", format!("{}/{}", event.product, event.event_id).as_str());
                headers.insert(POSITION, recorded.position.to_string().as_str());
                let subject = format!("{SUBJECT}.{}", event.product);
                let body = view(recorded).to_json();
                in_flight.push(self.jetstream.publish_with_headers(subject, headers, body.into()).await?);
            }
            for acknowledged in in_flight {
                acknowledged.await?;
            }
        }
        Ok(())
    }
}
