//! Log replication as one pipelined stream, with a bounded window and responses in order.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::base::BoxStream;
use openraft::errors::{NetworkError, RPCError};
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use tidegate_proto::peer::v1 as wire;
use tokio::sync::{Semaphore, watch};

use super::commit_notice::{Urgency, coalesce_commits};
use super::link::CallError;
use super::peers::{Peer, malformed, unreachable};
use crate::codec::{CodecError, entry_out, log_id_in, log_id_out, vote_in, vote_out};
use crate::limits::{APPEND_STALL_MAX, APPENDS_IN_FLIGHT_MAX};
use crate::node::types::{LogId, Types};
use crate::runtime::Runtime;

type Item<Rt> = Result<StreamAppendResult<Types<Rt>>, RPCError<Types<Rt>>>;

/// The requests in flight on one stream.
struct Window {
    permits: Semaphore,
    /// The last log id of each request in flight, oldest first.
    in_flight: Mutex<VecDeque<Option<LogId>>>,
}

impl Window {
    fn in_flight(&self) -> MutexGuard<'_, VecDeque<Option<LogId>>> {
        self.in_flight.lock().expect("no panic happens under this lock")
    }

    /// Whether openraft would attribute an acknowledgement of `matched` to a request that is still in flight.
    ///
    /// openraft pairs the two by log id, and a commit notice ends at the same id as the request before it. A delayed
    /// acknowledgement would count as contact at the notice's later send time, with which a deposed leader could confirm a read
    /// (ADR 0002). Requests are made on the consensus thread too, so none can be added before openraft sees the result.
    fn is_ambiguous(&self, matched: Option<LogId>) -> bool {
        self.in_flight().front().is_some_and(|last| *last <= matched)
    }
}

/// Opens the stream and returns its responses. It ends after the first conflict, higher ballot or error.
pub(crate) async fn stream<'s, Rt: Runtime, S>(
    peer: Arc<Peer>,
    route: Option<wire::Route>,
    input: S,
    (urgency, appended): (Arc<Urgency>, watch::Receiver<u64>),
) -> Result<BoxStream<'s, Item<Rt>>, RPCError<Types<Rt>>>
where
    S: Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + Unpin + 'static,
{
    use wire::stream_append_request::Message;
    let window = Arc::new(Window { permits: Semaphore::new(APPENDS_IN_FLIGHT_MAX), in_flight: Mutex::default() });
    let open = wire::StreamAppendRequest { message: route.map(Message::Open) };
    let input = super::stuck_stream::until_stuck::<Rt>(input, appended.clone());
    let mut requests = Box::pin(bounded(coalesce_commits::<Rt, _>(input, urgency, appended), Arc::clone(&window)));
    // openraft applies its backoff inside `input`, so await the first request before connecting. Otherwise a peer that refuses
    // connections would be retried in a busy loop.
    let Some(first) = requests.next().await else { return Ok(Box::pin(stream::empty())) };
    let appends = stream::iter([first])
        .chain(requests)
        .map(|request| wire::StreamAppendRequest { message: Some(Message::Append(append_out(&request))) });
    let outgoing = stream::iter([open]).chain(appends);
    let call = |mut client: super::link::Client| async move { client.stream_append(outgoing).await };
    let incoming = peer.replication.call(APPEND_STALL_MAX, call).await.map_err(|error| unreachable(&error))?;
    Ok(responses(peer, incoming, window))
}

/// Forwards requests while the window has capacity.
fn bounded<Rt: Runtime, S>(input: S, window: Arc<Window>) -> impl Stream<Item = S::Item> + Send + 'static
where
    S: Stream<Item = AppendEntriesRequest<Types<Rt>>> + Send + Unpin + 'static,
{
    stream::unfold((input, window), |(mut input, window)| async move {
        window.permits.acquire().await.ok()?.forget();
        let request = input.next().await?;
        window.in_flight().push_back(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id));
        Some((request, (input, window)))
    })
}

fn responses<'s, Rt: Runtime>(
    peer: Arc<Peer>,
    incoming: tonic::Streaming<wire::StreamAppendResponse>,
    window: Arc<Window>,
) -> BoxStream<'s, Item<Rt>> {
    Box::pin(stream::unfold(Some((peer, incoming, window)), |state| async move {
        let (peer, mut incoming, window) = state?;
        let item = loop {
            let response = match next_response(&mut incoming, &window).await {
                Ok(response) => response?,
                Err(error) => {
                    peer.replication.invalidate();
                    break Err(RPCError::Network(NetworkError::new(&error)));
                }
            };
            window.in_flight().pop_front();
            window.permits.add_permits(1);
            match result_in::<Rt>(response) {
                // The next response acknowledges the same entries.
                Ok(Ok(matched)) if window.is_ambiguous(matched) => {}
                result => break result.map_err(|error| malformed(&error)),
            }
        };
        let continues = matches!(item, Ok(Ok(_)));
        Some((item, continues.then_some((peer, incoming, window))))
    }))
}

/// The next response. Times out only while requests are in flight.
async fn next_response(
    incoming: &mut tonic::Streaming<wire::StreamAppendResponse>,
    window: &Window,
) -> Result<Option<wire::StreamAppendResponse>, CallError> {
    let mut silent = Duration::ZERO;
    let interval = APPEND_STALL_MAX / 4;
    loop {
        match tokio::time::timeout(interval, incoming.message()).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(status)) => return Err(CallError::Broken(status)),
            Err(_) if window.in_flight().is_empty() => silent = Duration::ZERO,
            Err(_) => {
                silent += interval;
                if silent >= APPEND_STALL_MAX {
                    return Err(CallError::TimedOut(silent));
                }
            }
        }
    }
}

pub(crate) fn result_in<Rt: Runtime>(response: wire::StreamAppendResponse) -> Result<StreamAppendResult<Types<Rt>>, CodecError> {
    use wire::stream_append_response::Result as Outcome;
    match response.result.ok_or(CodecError::Missing { field: "stream_append.result" })? {
        Outcome::Matched(matched) => Ok(Ok(matched.log_id.map(log_id_in))),
        Outcome::Conflict(log_id) => Ok(Err(StreamAppendError::Conflict(log_id_in(log_id)))),
        Outcome::Higher(ballot) => Ok(Err(StreamAppendError::HigherVote(vote_in(Some(ballot))?))),
    }
}

pub(crate) fn result_out<Rt: Runtime>(result: &StreamAppendResult<Types<Rt>>) -> wire::StreamAppendResponse {
    use wire::stream_append_response::Result as Outcome;
    let outcome = match result {
        Ok(matched) => Outcome::Matched(wire::Matched { log_id: matched.as_ref().map(log_id_out) }),
        Err(StreamAppendError::Conflict(log_id)) => Outcome::Conflict(log_id_out(log_id)),
        Err(StreamAppendError::HigherVote(vote)) => Outcome::Higher(vote_out(vote)),
    };
    wire::StreamAppendResponse { result: Some(outcome) }
}

pub(crate) fn append_out<Rt: Runtime>(request: &AppendEntriesRequest<Types<Rt>>) -> wire::Append {
    wire::Append {
        ballot: Some(vote_out(&request.vote)),
        previous: request.prev_log_id.as_ref().map(log_id_out),
        entries: request.entries.iter().map(entry_out).collect(),
        leader_commit: request.leader_commit.as_ref().map(log_id_out),
    }
}
