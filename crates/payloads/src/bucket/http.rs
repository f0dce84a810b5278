//! Requests to the store over the network seam, so that it needs no second HTTP client.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream;
use http::header::HOST;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use tidegate_platform::{ConnectTls, Network, Platform, Spawner, TlsNetwork, system_authorities};
use tokio::time::Instant;

use crate::limits::{BUCKET_CONNECTIONS_IDLE_MAX, BUCKET_READ_TIMEOUT, BUCKET_REQUEST_TIMEOUT};

/// A connection that may be used again, and whose it is.
type Idle = (String, SendRequest<HttpRequestBody>);

/// Makes connections, and keeps some of them.
#[derive(Clone)]
pub(super) struct Connector {
    plain: Arc<dyn Network>,
    encrypted: Option<Arc<TlsNetwork>>,
    spawner: Arc<dyn Spawner>,
    idle: Arc<Mutex<Vec<Idle>>>,
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connector")
    }
}

impl Connector {
    /// Trusts the servers that the system trusts.
    pub(super) fn new(platform: &Platform) -> Self {
        let encrypted = system_authorities(&*platform.vfs).and_then(|authority| {
            let connect = ConnectTls { authority, identity: None, protocols: vec!["http/1.1".to_owned()] };
            let (network, vfs, clock) = (Arc::clone(&platform.network), Arc::clone(&platform.vfs), Arc::clone(&platform.clock));
            let network = TlsNetwork::new(network, vfs, clock, None, Some(connect));
            network.inspect_err(|error| tracing::warn!(%error, "the authorities of the system cannot be used")).ok()
        });
        let (plain, spawner) = (Arc::clone(&platform.network), Arc::clone(&platform.spawner));
        Self { plain, encrypted: encrypted.map(Arc::new), spawner, idle: Arc::default() }
    }

    async fn connection(&self, origin: &str, uri: &http::Uri) -> Result<SendRequest<HttpRequestBody>, HttpError> {
        {
            let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
            idle.retain(|(_, sender)| !sender.is_closed());
            if let Some(at) = idle.iter().position(|(known, sender)| known == origin && sender.is_ready()) {
                return Ok(idle.swap_remove(at).1);
            }
        }
        let connect = |error: std::io::Error| HttpError::new(HttpErrorKind::Connect, error);
        let (network, port): (&dyn Network, u16) = match (uri.scheme_str(), &self.encrypted) {
            (Some("http"), _) => (&*self.plain, 80),
            (_, Some(encrypted)) => (&**encrypted, 443),
            (_, None) => return Err(connect(std::io::Error::other("the system has no trusted authorities"))),
        };
        let authority = format!("{}:{}", uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(port));
        let io = network.connect(&authority).await.map_err(connect)?;
        let (sender, connection) =
            handshake(TokioIo::new(io)).await.map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?;
        // Whoever waits for an answer hears how it ended.
        self.spawner.spawn("bucket connection", Box::pin(async { drop(connection.await) }));
        Ok(sender)
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Client {
            connector: self.clone(),
            connect_timeout: timeout(options, ClientConfigKey::ConnectTimeout)?.unwrap_or(BUCKET_READ_TIMEOUT),
            read_timeout: timeout(options, ClientConfigKey::ReadTimeout)?.unwrap_or(BUCKET_READ_TIMEOUT),
            request_timeout: timeout(options, ClientConfigKey::Timeout)?.unwrap_or(BUCKET_REQUEST_TIMEOUT),
        }))
    }
}

fn timeout(options: &ClientOptions, key: ClientConfigKey) -> object_store::Result<Option<Duration>> {
    let Some(text) = options.get_config_value(&key) else { return Ok(None) };
    let parsed = text.parse::<jiff::SignedDuration>().ok().filter(|parsed| parsed.is_positive() && parsed.as_hours() < 24);
    parsed.map(|parsed| Some(parsed.unsigned_abs())).ok_or_else(|| {
        let rule = format!("AWS_{} {text:?} must be a duration below 24h, such as 30s", key.as_ref().to_uppercase());
        object_store::Error::Generic { store: "S3", source: rule.into() }
    })
}

/// Sends requests. Every wait has a deadline, including that for the response body.
#[derive(Debug)]
struct Client {
    connector: Connector,
    connect_timeout: Duration,
    read_timeout: Duration,
    request_timeout: Duration,
}

#[async_trait]
impl HttpService for Client {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let deadline = Instant::now() + self.request_timeout;
        let uri = request.uri().clone();
        let authority = uri.authority().map(ToString::to_string).unwrap_or_default();
        let origin = format!("{}://{authority}", uri.scheme_str().unwrap_or_default());
        let host = authority.parse().map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        request.headers_mut().insert(HOST, host);
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = path.parse().map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;

        let mut sender = within(self.connect_timeout, deadline, self.connector.connection(&origin, &uri)).await??;
        // The server is silent while it receives an upload.
        let wait_max = if request.body().is_empty() { self.read_timeout } else { self.request_timeout };
        let response = within(wait_max, deadline, sender.send_request(request)).await?.map_err(interrupted)?;
        let mut idle = self.connector.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if idle.len() < BUCKET_CONNECTIONS_IDLE_MAX {
            idle.push((origin, sender));
        }
        Ok(response.map(|body| timed_body(body, self.read_timeout, deadline)))
    }
}

fn timed_body(body: Incoming, read_timeout: Duration, deadline: Instant) -> HttpResponseBody {
    let frames = stream::try_unfold(body, move |mut body| async move {
        let frame = within(read_timeout, deadline, body.frame()).await?.transpose().map_err(interrupted)?;
        Ok::<_, HttpError>(frame.map(|frame| (frame, body)))
    });
    HttpResponseBody::new(StreamBody::new(frames))
}

async fn within<T>(wait_max: Duration, deadline: Instant, work: impl Future<Output = T>) -> Result<T, HttpError> {
    let result = tokio::time::timeout_at(deadline.min(Instant::now() + wait_max), work).await;
    result.map_err(|_| HttpError::new(HttpErrorKind::Timeout, std::io::Error::from(std::io::ErrorKind::TimedOut)))
}

fn interrupted(error: hyper::Error) -> HttpError {
    HttpError::new(HttpErrorKind::Interrupted, error)
}
