//! Why a request failed.

/// A failed request. The message names at most host and port: the rest of a URL may be secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The class of failure, for deciding whether to retry.
    pub kind: ErrorKind,
    message: String,
}

/// The class of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The URL is invalid.
    Url,
    /// A redirect must not be followed, or there are too many.
    Redirect,
    /// No connection was established, so the request was not sent.
    Connect,
    /// A timeout expired.
    Timeout,
    /// The connection broke, or the response is malformed.
    Interrupted,
    /// The response body exceeds the caller's limit.
    TooLarge,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    /// Keeps only the root cause: the outer errors quote the URL and name reqwest's layers.
    pub(crate) fn transport(peer: &str, error: reqwest::Error) -> Self {
        let kind = if error.is_connect() { ErrorKind::Connect } else { ErrorKind::Interrupted };
        if error.is_timeout() {
            return Self::new(kind, format!("{peer}: connection timed out"));
        }
        let mut cause: &dyn std::error::Error = &error.without_url();
        while let Some(source) = cause.source() {
            cause = source;
        }
        // The HTTP library discards the status code of a refused CONNECT.
        let is_refused = cause.to_string() == "tunnel error: unsuccessful";
        let hint = if is_refused { "; the proxy denies this host or port, or cannot reach it: see the proxy's log" } else { "" };
        Self::new(kind, format!("{peer}: {cause}{hint}"))
    }
}
