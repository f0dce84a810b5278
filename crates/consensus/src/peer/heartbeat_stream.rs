//! Heartbeats on a long-lived stream. Unary calls would cost several times as much, and every linearizable read waits for a
//! round.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use tidegate_proto::peer::v1 as wire;
use tokio::sync::mpsc;
use tonic::Streaming;
use wire::stream_append_request::Message;

use super::link::{CallError, Client, Link};

/// A stream with at most one heartbeat in flight.
pub(crate) struct HeartbeatStream {
    beats: mpsc::Sender<wire::Append>,
    responses: Streaming<wire::StreamAppendResponse>,
}

/// Where a client keeps its stream.
#[derive(Default)]
pub(crate) struct HeartbeatStreams(Option<HeartbeatStream>);

impl HeartbeatStream {
    async fn open(link: &Link, route: Option<wire::Route>, limit: Duration) -> Result<Self, CallError> {
        let (beats, waiting) = mpsc::channel(1);
        let appends = stream::unfold(waiting, |mut waiting| async move { Some((waiting.recv().await?, waiting)) });
        let messages = stream::iter([route.map(Message::Open)]).chain(appends.map(|append| Some(Message::Append(append))));
        let outgoing = messages.map(|message| wire::StreamAppendRequest { message });
        let call = |mut client: Client| async move { client.stream_append(outgoing).await };
        Ok(Self { beats, responses: link.call(limit, call).await? })
    }

    /// `None`: the stream has ended.
    async fn beat(&mut self, append: wire::Append) -> Result<Option<wire::StreamAppendResponse>, CallError> {
        if self.beats.send(append).await.is_err() {
            return Ok(None);
        }
        self.responses.message().await.map_err(CallError::Broken)
    }
}

impl HeartbeatStreams {
    /// Sends one heartbeat and returns its response. Reopens a closed stream.
    pub(crate) async fn beat(
        &mut self,
        link: &Link,
        route: Option<wire::Route>,
        append: wire::Append,
        limit: Duration,
    ) -> Result<wire::StreamAppendResponse, CallError> {
        // Take the stream: after a cancellation or timeout, its late response must not be attributed to the next heartbeat.
        let mut kept = self.0.take();
        let exchange = async {
            if let Some(mut heartbeats) = kept.take()
                && let Ok(Some(response)) = heartbeats.beat(append.clone()).await
            {
                return Ok((heartbeats, response));
            }
            let mut heartbeats = HeartbeatStream::open(link, route, limit).await?;
            let response = heartbeats.beat(append).await?;
            let ended = || CallError::Remote(tonic::Status::unavailable("the stream ended without a response"));
            Ok((heartbeats, response.ok_or_else(ended)?))
        };
        let (heartbeats, response) = tokio::time::timeout(limit, exchange).await.unwrap_or(Err(CallError::TimedOut(limit)))?;
        // After any other response the peer closes the stream.
        let continues = matches!(response.result, Some(wire::stream_append_response::Result::Matched(_)));
        self.0 = continues.then_some(heartbeats);
        Ok(response)
    }
}
