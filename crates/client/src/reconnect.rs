//! A server stream that is reopened on another node when it breaks.

use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use crate::client::Client;
use crate::error::{Attempt, Error, FailureKind, classify};

pub(crate) struct Reconnecting<M> {
    client: Client,
    /// For errors.
    name: &'static str,
    stream: Option<Streaming<M>>,
    /// Failures since the last message.
    failures: Vec<Attempt>,
}

impl<M> Reconnecting<M> {
    pub(crate) fn new(client: Client, name: &'static str) -> Self {
        Self { client, name, stream: None, failures: Vec::new() }
    }

    /// The next message, or `None` if the stream broke or was opened with `request`. Fails on a refusal, and after too many
    /// reconnects. Cancel-safe.
    pub(crate) async fn next<Q, F, W>(&mut self, request: &Q, send: F) -> Result<Option<M>, Error>
    where
        Q: Clone,
        F: Fn(Channel, Request<Q>) -> W,
        W: Future<Output = Result<Response<Streaming<M>>, Status>>,
    {
        let Some(stream) = &mut self.stream else {
            match self.client.open(request, send).await {
                Ok(stream) => self.stream = Some(stream),
                Err(refused @ Error::Refused(_)) => return Err(refused),
                Err(error) => self.client.fail_over(&mut self.failures, self.name, error.to_string()).await?,
            }
            return Ok(None);
        };
        let failure = match stream.message().await {
            Ok(Some(message)) => {
                self.failures.clear();
                return Ok(Some(message));
            }
            Ok(None) => FailureKind::Retryable("the stream ended".to_owned()),
            Err(status) => classify(&status),
        };
        self.stream = None;
        match failure {
            FailureKind::Refused(refusal) => Err(Error::Refused(refusal)),
            FailureKind::Retryable(reason) | FailureKind::Unknown(reason) => {
                self.client.fail_over(&mut self.failures, self.name, reason).await.map(|()| None)
            }
        }
    }
}
