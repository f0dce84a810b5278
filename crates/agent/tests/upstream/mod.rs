//! A fake upstream on loopback: serves checks and files, and records requests.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{Request, Response, StatusCode};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tidegate_platform::{Accepted, Network, TcpNetwork};

/// Bytes of each piece of a file that is shared.
const PIECE_BYTES: usize = 100;

fn digest(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

type Responder = Box<dyn Fn(&Value) -> Value + Send>;

/// Configured responses and recorded requests.
pub struct Recorded {
    pub response: Responder,
    pub files: BTreeMap<String, Vec<u8>>,
    /// The next download is cut after this many bytes.
    pub cut_after: Option<usize>,
    pub authorizations: Vec<Option<http::HeaderValue>>,
    /// The path of each request.
    pub paths: Vec<String>,
    pub checks: Vec<Value>,
    pub events: Vec<Value>,
    /// The `Range` of each download.
    pub ranges: Vec<Option<String>>,
    /// The path of each download.
    pub sent: Vec<String>,
    /// Devices that share what they have.
    pub peers: Vec<String>,
    /// Devices that have begun to download a shared file.
    pub downloading: Vec<String>,
    /// The path below which everything is served.
    pub prefix: &'static str,
    /// Whether `/v1/checks` is served.
    pub has_batches: bool,
    /// The number of checks in each request.
    pub requests: Vec<usize>,
}

#[derive(Clone)]
pub struct Upstream {
    pub address: SocketAddr,
    pub recorded: Arc<Mutex<Recorded>>,
    /// Downloads of hosted files wait while this is locked.
    pub downloads: Arc<tokio::sync::Mutex<()>>,
}

/// An upstream that closes every connection.
pub async fn start_broken() -> SocketAddr {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    address
}

impl Upstream {
    pub async fn start() -> Self {
        Self::start_on(&TcpNetwork).await
    }

    pub async fn start_on(network: &dyn Network) -> Self {
        let response: Responder = Box::new(|_| nothing("UP_TO_DATE"));
        let recorded = Recorded {
            response,
            files: BTreeMap::new(),
            cut_after: None,
            authorizations: vec![],
            paths: vec![],
            checks: vec![],
            events: vec![],
            ranges: vec![],
            sent: vec![],
            peers: vec![],
            downloading: vec![],
            prefix: "",
            has_batches: true,
            requests: vec![],
        };
        let mut listener = network.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let upstream =
            Self { address: listener.local_addr().unwrap(), recorded: Arc::new(Mutex::new(recorded)), downloads: Arc::default() };
        let served = upstream.clone();
        tokio::spawn(async move {
            while let Ok(Accepted { io, .. }) = listener.accept().await {
                let served = served.clone();
                let service = service_fn(move |request| served.clone().serve(request));
                tokio::spawn(async move { drop(http1::Builder::new().serve_connection(TokioIo::new(io), service).await) });
            }
        });
        upstream
    }

    /// Offers a file from now on.
    pub fn offers(&self, version: &str, content: &[u8]) {
        let offer = self.offer(version, content);
        self.responds(move |_| offer.clone());
    }

    /// Hosts a file, and returns the response that offers it.
    pub fn offer(&self, version: &str, content: &[u8]) -> Value {
        let path = format!("/files/{version}");
        self.recorded.lock().unwrap().files.insert(path.clone(), content.to_vec());
        let sha256 = digest(content);
        json!({"eligible": true, "reason": "OFFER_LATEST", "target_release": format!("os-{version}"), "target_bundle": "b",
            "version": version, "install_mode": "auto", "retry_after_s": 1,
            "artifacts": [{"name": "../../app", "size": content.len(), "sha256": sha256, "url": format!("/moved/{version}")}]})
    }

    /// Offers a file under `/v1/payloads`.
    pub fn offers_hosted(&self, version: &str, content: &[u8]) {
        let mut offer = self.offer(version, content);
        let path = format!("/v1/payloads/{}", offer["artifacts"][0]["sha256"].as_str().unwrap());
        self.recorded.lock().unwrap().files.insert(path.clone(), content.to_vec());
        offer["artifacts"][0]["url"] = json!(path);
        self.responds(move |_| offer.clone());
    }

    /// Offers a file and a delta to it.
    pub fn offers_with(&self, version: &str, content: &[u8], delta: &[u8], base: &Value) {
        let from = self.offer(&format!("{version}-from"), delta)["artifacts"][0].clone();
        let mut offer = self.offer(version, content);
        let name = format!("{}.from-1", offer["artifacts"][0]["name"].as_str().unwrap());
        let artifact =
            json!({"name": name, "size": from["size"], "sha256": from["sha256"], "url": from["url"], "base_sha256": base});
        offer["artifacts"].as_array_mut().unwrap().push(artifact);
        self.responds(move |_| offer.clone());
    }

    pub fn responds(&self, response: impl Fn(&Value) -> Value + Send + 'static) {
        self.recorded.lock().unwrap().response = Box::new(response);
    }

    /// Events as `kind version code`.
    pub fn events(&self) -> Vec<String> {
        let text = |event: &Value, field: &str| event[field].as_str().unwrap_or_default().to_owned();
        let recorded = self.recorded.lock().unwrap();
        let words = recorded.events.iter().map(|event| ["kind", "version", "code"].map(|field| text(event, field)).join(" "));
        words.map(|words| words.trim_end().to_owned()).collect()
    }

    async fn serve(self, request: Request<Incoming>) -> Result<Response<BoxBody<Bytes, io::Error>>, Infallible> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        if head.uri.path().starts_with("/v1/payloads/") && !head.headers.contains_key("tidegate-shares") {
            drop(self.downloads.lock().await);
        }
        let mut recorded = self.recorded.lock().unwrap();
        recorded.paths.push(head.uri.path().to_owned());
        recorded.authorizations.push(head.headers.get("authorization").cloned());
        let json = |status: u16, value: &Value| {
            let body = Full::new(Bytes::from(value.to_string())).map_err(|never| match never {}).boxed();
            Response::builder().status(status).body(body).unwrap()
        };
        let payload: Value = serde_json::from_slice(&body).unwrap_or_default();
        Ok(match head.uri.path().strip_prefix(recorded.prefix).unwrap_or("/outside") {
            "/v1/checks" if recorded.has_batches => {
                let checks = payload["checks"].as_array().unwrap();
                recorded.requests.push(checks.len());
                let results: Vec<Value> = checks.iter().map(|check| json!({"response": (recorded.response)(check)})).collect();
                json(200, &json!({"results": results}))
            }
            "/v1/check" => {
                recorded.requests.push(1);
                recorded.checks.push(payload.clone());
                json(200, &(recorded.response)(&payload))
            }
            "/v1/events" => {
                let events = payload["events"].as_array().unwrap().clone();
                let accepted = events.len();
                recorded.events.extend(events);
                json(202, &json!({"accepted": accepted, "duplicates": 0}))
            }
            path if path.starts_with("/moved/") => {
                let mut response = json(302, &Value::Null);
                let found = format!("../files/{}", &path["/moved/".len()..]);
                response.headers_mut().insert("location", found.parse().unwrap());
                response
            }
            path if head.method == "HEAD" => {
                assert!(recorded.files.contains_key(path));
                let shares = head.headers["tidegate-shares"].to_str().unwrap();
                recorded.peers.push(shares.strip_prefix("shop 12 ").unwrap().to_owned());
                json(200, &Value::Null)
            }
            path if path.ends_with("/pieces") => {
                let file = &recorded.files[path.trim_end_matches("/pieces")];
                let pieces = file.chunks(PIECE_BYTES).map(digest).collect::<Vec<_>>();
                let mut response = json(200, &json!({"size": file.len(), "piece_bytes": PIECE_BYTES, "pieces": pieces}));
                response.headers_mut().insert("tidegate-neighbours", recorded.peers.join(", ").parse().unwrap());
                // A chain: each device gets the one before it.
                let previous = recorded.downloading.last().cloned().unwrap_or_default();
                response.headers_mut().insert("tidegate-downloading", previous.parse().unwrap());
                recorded.downloading.push(head.headers["tidegate-shares"].to_str().unwrap().replace("shop 12 ", ""));
                response
            }
            path => match recorded.files.get(path).cloned() {
                None => json(404, &json!({"code": "NOT_FOUND"})),
                Some(file) => {
                    recorded.sent.push(path.to_owned());
                    recorded.file(&head, file)
                }
            },
        })
    }
}

impl Recorded {
    fn file(&mut self, head: &http::request::Parts, file: Vec<u8>) -> Response<BoxBody<Bytes, io::Error>> {
        let header = |name: &str| head.headers.get(name).map(|value| value.to_str().unwrap().to_owned());
        let range = header("range");
        let is_same = header("if-range").is_none_or(|tag| tag == "\"tag\"");
        self.ranges.push(range.clone());
        let start =
            range.filter(|_| is_same).map(|range| range["bytes=".len()..].trim_end_matches('-').parse::<usize>().unwrap());
        let rest = file[start.unwrap_or(0)..].to_vec();
        let mut response = Response::builder().header("etag", "\"tag\"").header("content-length", rest.len());
        if let Some(start) = start {
            let range = format!("bytes {start}-{}/{}", file.len() - 1, file.len());
            response = response.status(StatusCode::PARTIAL_CONTENT).header("content-range", range);
        }
        let frames = match self.cut_after.take() {
            None => vec![Ok(Frame::data(Bytes::from(rest)))],
            Some(at) => vec![Ok(Frame::data(Bytes::from(rest[..at].to_vec()))), Err(io::Error::other("cut"))],
        };
        // Yield so that the data is flushed before the error.
        let frames = stream::iter(frames).then(async |frame| {
            if frame.is_err() {
                tokio::task::yield_now().await;
            }
            frame
        });
        response.body(BodyExt::boxed(StreamBody::new(Box::pin(frames)))).unwrap()
    }
}

pub fn nothing(reason: &str) -> Value {
    json!({"eligible": false, "reason": reason, "retry_after_s": 1})
}
