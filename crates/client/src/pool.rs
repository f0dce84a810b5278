//! One connection per endpoint, made when it is first needed and again when it is lost.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use hyper_util::rt::TokioIo;
use tidegate_platform::{Network, causes};
use tonic::transport::Channel;

use crate::heard::{Heard, HeardProtocol};
use crate::limits;
use crate::options::Endpoint;

/// The connections, and the endpoint that last responded.
pub(crate) struct Pool {
    network: Arc<dyn Network>,
    endpoints: Vec<PooledEndpoint>,
    preferred: AtomicUsize,
}

struct PooledEndpoint {
    endpoint: Endpoint,
    channel: Mutex<Option<Channel>>,
    heard: Heard,
}

impl Pool {
    pub(crate) fn new(network: Arc<dyn Network>, endpoints: &[Endpoint]) -> Self {
        let pooled = |endpoint: &Endpoint| PooledEndpoint {
            endpoint: endpoint.clone(),
            channel: Mutex::new(None),
            heard: Heard::default(),
        };
        Self { network, endpoints: endpoints.iter().map(pooled).collect(), preferred: AtomicUsize::new(0) }
    }

    pub(crate) fn len(&self) -> usize {
        self.endpoints.len()
    }

    pub(crate) fn preferred(&self) -> usize {
        self.preferred.load(Ordering::Relaxed)
    }

    pub(crate) fn prefer(&self, pooled: usize) {
        self.preferred.store(pooled, Ordering::Relaxed);
    }

    pub(crate) fn endpoint(&self, pooled: usize) -> &Endpoint {
        &self.endpoints[pooled].endpoint
    }

    /// Returns the connection, connecting if needed; an error means that nothing was sent. If two callers connect at once, each
    /// uses its own connection and the later one is cached.
    pub(crate) async fn channel(&self, pooled: usize) -> Result<Channel, String> {
        let pooled = &self.endpoints[pooled];
        if let Some(channel) = pooled.channel.lock().expect("no panic happens under this lock").clone() {
            return Ok(channel);
        }
        let connected = tokio::time::timeout(limits::CONNECT_WAIT_MAX, self.connect(pooled)).await;
        let channel = connected
            .map_err(|_| format!("no connection within {:?}", limits::CONNECT_WAIT_MAX))?
            .map_err(|error| pooled.endpoint.not_connected(&causes(&error)))?;
        *pooled.channel.lock().expect("no panic happens under this lock") = Some(channel.clone());
        Ok(channel)
    }

    /// An explanation if the server uses another protocol, and so cannot have executed a call.
    pub(crate) fn misheard(&self, pooled: usize) -> Option<String> {
        let PooledEndpoint { endpoint, heard, .. } = &self.endpoints[pooled];
        match heard.speech() {
            HeardProtocol::Nothing | HeardProtocol::Http2 => None,
            HeardProtocol::Tls => Some(format!("it speaks TLS: write https://{}", endpoint.authority())),
            HeardProtocol::Http1 => {
                Some("it speaks HTTP/1, which no node does to operators: is another program there?".to_owned())
            }
            HeardProtocol::Other => Some("it does not speak HTTP/2: is another program there?".to_owned()),
        }
    }

    /// Drops the connection, so that the next call reconnects.
    pub(crate) fn forget(&self, pooled: usize) {
        *self.endpoints[pooled].channel.lock().expect("no panic happens under this lock") = None;
    }

    async fn connect(&self, pooled: &PooledEndpoint) -> Result<Channel, tonic::transport::Error> {
        let (network, endpoint, heard) = (Arc::clone(&self.network), &pooled.endpoint, pooled.heard.clone());
        let authority = endpoint.authority().to_owned();
        // `network` handles TLS, so gRPC always sees a plain stream.
        let connector = tower::service_fn(move |_uri: http::Uri| {
            let (network, authority, heard) = (Arc::clone(&network), authority.clone(), heard.clone());
            async move { network.connect(&authority).await.map(|io| TokioIo::new(heard.listen(io))) }
        });
        tonic::transport::Endpoint::from_shared(format!("http://{}", endpoint.authority()))?
            .connect_timeout(limits::CONNECT_WAIT_MAX)
            .http2_keep_alive_interval(limits::PING_INTERVAL)
            .keep_alive_timeout(limits::PING_WAIT_MAX)
            .connect_with_connector(connector)
            .await
    }
}
