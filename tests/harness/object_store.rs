//! An in-memory S3 server on a loopback port, with one bucket.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;

/// A running server. It stops with the test's runtime.
#[derive(Clone)]
pub struct ObjectStore {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

/// What a test can inspect and change.
#[derive(Default)]
pub struct State {
    /// The objects, by key.
    pub objects: BTreeMap<String, Bytes>,
    /// Method and URI of each request so far.
    pub requests: Vec<String>,
    /// Answers every request with 403.
    pub denies_access: bool,
}

impl ObjectStore {
    /// Starts a server with an empty bucket.
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("there is a free port");
        let store = Self { address: listener.local_addr().expect("it is bound"), state: Arc::default() };
        let served = store.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let store = served.clone();
                let service = service_fn(move |request| store.clone().serve(request));
                tokio::spawn(async move { drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await) });
            }
        });
        store
    }

    /// A launcher that makes a node store its files here.
    #[must_use]
    pub fn launcher(&self) -> Vec<String> {
        let words = format!(
            "env -u AWS_ENDPOINT_URL -u AWS_ENDPOINT_URL_S3 AWS_ENDPOINT=http://{} AWS_ALLOW_HTTP=true AWS_ACCESS_KEY_ID=key \
             AWS_SECRET_ACCESS_KEY=secret AWS_REGION=here TIDEGATE_PAYLOADS_BUCKET=s3://files/of/tidegate",
            self.address
        );
        words.split(' ').map(str::to_owned).collect()
    }

    /// Locks the server's state.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    async fn serve(self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, hyper::Error> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        Ok(self.state().handle(&head, body))
    }
}

impl State {
    fn handle(&mut self, head: &Parts, body: Bytes) -> Response<Full<Bytes>> {
        self.requests.push(format!("{} {}", head.method, head.uri));
        if self.denies_access || !head.headers.contains_key("authorization") {
            return response(403, "<Error><Code>InvalidAccessKeyId</Code></Error>");
        }
        let key = head.uri.path().trim_start_matches("/files/");
        let prefix = head.uri.query().and_then(|query| query.split('&').find_map(|pair| pair.strip_prefix("prefix=")));
        match (&head.method, prefix) {
            (&Method::PUT, _) => {
                self.objects.insert(key.to_owned(), body);
                response(200, "")
            }
            (&Method::DELETE, _) => {
                self.objects.remove(key);
                response(204, "")
            }
            // Like some real stores, it lacks the multi-object delete call.
            (&Method::POST, _) => response(501, "<Error><Code>NotImplemented</Code></Error>"),
            (_, Some(prefix)) => self.list(&prefix.replace("%2F", "/")),
            (_, None) => self.objects.get(key).map_or_else(|| response(404, ""), |object| get(object, head)),
        }
    }

    fn list(&self, prefix: &str) -> Response<Full<Bytes>> {
        let modified = "<LastModified>2099-12-24T00:00:00.000Z</LastModified>";
        let entry = |(key, bytes): (&String, &Bytes)| {
            format!("<Contents><Key>{key}</Key>{modified}<Size>{}</Size></Contents>", bytes.len())
        };
        let entries: String = self.objects.iter().filter(|(key, _)| key.starts_with(prefix)).map(entry).collect();
        response(200, format!("<ListBucketResult>{entries}</ListBucketResult>"))
    }
}

fn get(object: &Bytes, head: &Parts) -> Response<Full<Bytes>> {
    let range = head.headers.get("range").and_then(|range| range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-'));
    let Some((first, last)) = range else { return response(200, object.clone()) };
    let first: usize = first.parse().expect("a number");
    let last = last.parse().unwrap_or(usize::MAX).min(object.len() - 1);
    let mut part = response(206, object.slice(first..=last));
    let range = format!("bytes {first}-{last}/{}", object.len());
    part.headers_mut().insert("content-range", range.parse().expect("it is text"));
    part
}

fn response(status: u16, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let body = body.into();
    let head = Response::builder().status(status).header("etag", "\"1\"").header("content-length", body.len());
    head.header("last-modified", "Thu, 24 Dec 2099 00:00:00 GMT").body(Full::new(body)).expect("the headers are valid")
}
