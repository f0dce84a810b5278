//! One connection per endpoint, made when it is first needed and again when it is lost.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use hyper_util::rt::TokioIo;
use tidegate_platform::{Network, causes};
use tonic::transport::Channel;

use crate::limits;
use crate::options::Endpoint;
use crate::sniff::Sniffer;

/// The connections, and the endpoint that last responded.
pub(crate) struct Pool {
    network: Arc<dyn Network>,
    endpoints: Vec<PooledEndpoint>,
    preferred: AtomicUsize,
}

struct PooledEndpoint {
    endpoint: Endpoint,
    channel: Mutex<Option<Channel>>,
    sniffer: Sniffer,
}

impl Pool {
    pub(crate) fn new(network: Arc<dyn Network>, endpoints: &[Endpoint]) -> Self {
        let pooled = |endpoint: &Endpoint| PooledEndpoint {
            endpoint: endpoint.clone(),
            channel: Mutex::new(None),
            sniffer: Sniffer::default(),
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
            .map_err(|_| format!("connection timed out after {:?}", limits::CONNECT_WAIT_MAX))?
            .map_err(|error| pooled.endpoint.explain_connect_error(&causes(&error)))?;
        *pooled.channel.lock().expect("no panic happens under this lock") = Some(channel.clone());
        Ok(channel)
    }

    /// An explanation if the server uses another protocol, and so cannot have executed a call.
    pub(crate) fn protocol_mismatch(&self, pooled: usize) -> Option<String> {
        let PooledEndpoint { endpoint, sniffer, .. } = &self.endpoints[pooled];
        match (*sniffer.first_byte())? {
            // An HTTP/2 frame. The first one is short, so its length starts with 0.
            0 => None,
            // A TLS alert.
            0x15 => Some(format!("the server requires TLS: use https://{}", endpoint.authority())),
            b'H' => Some("the server responded with HTTP/1, not gRPC: check the port".to_owned()),
            _ => Some("the server did not respond with HTTP/2: check the port".to_owned()),
        }
    }

    /// Drops the connection, so that the next call reconnects.
    pub(crate) fn disconnect(&self, pooled: usize) {
        *self.endpoints[pooled].channel.lock().expect("no panic happens under this lock") = None;
    }

    async fn connect(&self, pooled: &PooledEndpoint) -> Result<Channel, tonic::transport::Error> {
        let (network, endpoint, sniffer) = (Arc::clone(&self.network), &pooled.endpoint, pooled.sniffer.clone());
        let authority = endpoint.authority().to_owned();
        // `network` handles TLS, so gRPC always sees a plain stream.
        let connector = tower::service_fn(move |_uri: http::Uri| {
            let (network, authority, sniffer) = (Arc::clone(&network), authority.clone(), sniffer.clone());
            async move { network.connect(&authority).await.map(|io| TokioIo::new(sniffer.wrap(io))) }
        });
        tonic::transport::Endpoint::from_shared(format!("http://{}", endpoint.authority()))?
            .connect_timeout(limits::CONNECT_WAIT_MAX)
            .http2_keep_alive_interval(limits::PING_INTERVAL)
            .keep_alive_timeout(limits::PING_WAIT_MAX)
            .connect_with_connector(connector)
            .await
    }
}
