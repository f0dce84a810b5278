//! A small HTTP/1.1 client with one keep-alive connection per node.

use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::HeaderValue;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// A connection to one node's device listener; reconnects when it was closed.
pub struct Device {
    address: String,
    /// Sent with every request.
    pub authorization: Option<String>,
    sender: Option<SendRequest<Full<Bytes>>>,
}

/// Status and body of a response.
pub struct Answer {
    /// HTTP status.
    pub status: StatusCode,
    /// The parsed body, or a string if it is not JSON.
    pub body: serde_json::Value,
}

impl Device {
    /// A client of the listener at `address`; connects on first use.
    pub fn new(address: impl Into<String>) -> Self {
        Self { address: address.into(), authorization: None, sender: None }
    }

    /// `host:port` of the listener.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// `POST /v1/check`.
    pub async fn check(&mut self, request: &serde_json::Value, timeout: Duration) -> anyhow::Result<Answer> {
        self.post("/v1/check", &[], request, timeout).await
    }

    /// `POST /v1/events`.
    pub async fn report(&mut self, events: &serde_json::Value, timeout: Duration) -> anyhow::Result<Answer> {
        self.post("/v1/events", &[], &serde_json::json!({ "events": events }), timeout).await
    }

    /// `POST path` with extra headers.
    pub async fn post(
        &mut self,
        path: &str,
        headers: &[(&str, &str)],
        body: &serde_json::Value,
        timeout: Duration,
    ) -> anyhow::Result<Answer> {
        self.send(Method::POST, path, headers, body.to_string(), timeout).await
    }

    /// Any request.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: String,
        timeout: Duration,
    ) -> anyhow::Result<Answer> {
        let request = Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        self.call(path, request.body(Full::new(body.into()))?, timeout).await
    }

    /// `GET path`.
    pub async fn get(&mut self, path: &str, timeout: Duration) -> anyhow::Result<Answer> {
        self.call(path, Request::get(path).body(Full::default())?, timeout).await
    }

    async fn call(&mut self, path: &str, request: Request<Full<Bytes>>, timeout: Duration) -> anyhow::Result<Answer> {
        match tokio::time::timeout(timeout, self.call_once(request)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => {
                self.sender = None;
                Err(error)
            }
            Err(_) => {
                self.sender = None;
                bail!("{} did not answer {path} within {timeout:?}", self.address)
            }
        }
    }

    async fn call_once(&mut self, mut request: Request<Full<Bytes>>) -> anyhow::Result<Answer> {
        if self.sender.as_ref().is_none_or(SendRequest::is_closed) {
            let stream = TcpStream::connect(&self.address).await.context("cannot connect")?;
            stream.set_nodelay(true)?;
            let (sender, connection) = handshake(TokioIo::new(stream)).await?;
            tokio::spawn(connection);
            self.sender = Some(sender);
        }
        let sender = self.sender.as_mut().expect("connected just above");
        request.headers_mut().insert("host", self.address.parse()?);
        request.headers_mut().insert("content-type", HeaderValue::from_static("application/json"));
        if let Some(value) = &self.authorization {
            request.headers_mut().insert("authorization", value.parse()?);
        }
        // The connection may still be finishing the previous request.
        sender.ready().await?;
        let response = sender.send_request(request).await?;
        let status = response.status();
        let bytes = response.into_body().collect().await?.to_bytes();
        let body = if bytes.is_empty() {
            serde_json::Value::Null
        } else {
            serde_json::from_slice(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned().into())
        };
        Ok(Answer { status, body })
    }
}

/// `GET path` on a new connection, with extra headers. The body is not parsed.
pub async fn fetch(address: &str, path: &str, headers: &[(&str, &str)], timeout: Duration) -> anyhow::Result<Response<Bytes>> {
    let fetched = async {
        let stream = TcpStream::connect(address).await.context("cannot connect")?;
        let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let request = Request::get(path).header("host", address);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let (head, body) = sender.send_request(request.body(Full::<Bytes>::default())?).await?.into_parts();
        Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
    };
    tokio::time::timeout(timeout, fetched).await.with_context(|| format!("{address} did not send {path} within {timeout:?}"))?
}
