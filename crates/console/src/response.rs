//! What handlers return, and how it becomes HTTP.

use std::sync::LazyLock;

use askama::Template;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE};
use http::{HeaderValue, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::Frame;
use tidegate_model::Digest;
use tidegate_replica::{ErrorClass, RequestError, Result};

use crate::params::Params;
use crate::text;
use crate::widgets::Html;

pub type Response = http::Response<UnsyncBoxBody<Bytes, RequestError>>;

pub const HTML: &str = "text/html; charset=utf-8";
pub const TEXT: &str = "text/plain; charset=utf-8";

const ASSETS: [(&str, &str, &str); 3] = [
    ("/assets/console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("/assets/console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("/assets/icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// The query string of the assets, which changes with their content.
pub static ASSETS_VERSION: LazyLock<String> =
    LazyLock::new(|| Digest::of("assets", ASSETS.map(|(.., content)| content).concat().as_bytes()).to_string()[..12].to_owned());

/// The result of a handler.
pub enum Reply {
    Page(Page),
    /// Leads to a path of the console, which shows `notice` once. `session` replaces the sign-in.
    Redirect {
        to: String,
        notice: String,
        session: Option<String>,
    },
    Raw(Response),
}

/// The content of a page.
pub struct Page {
    pub status: StatusCode,
    pub title: String,
    /// The path of its entry in the navigation.
    pub section: &'static str,
    pub body: Html,
    /// The equivalent command.
    pub command: String,
    /// Whether it refreshes itself.
    pub is_live: bool,
}

#[derive(Template)]
#[template(path = "error.html")]
struct ErrorPage<'a> {
    title: &'a str,
    message: &'a str,
    typed: Vec<&'a (String, String)>,
}

impl Page {
    pub fn new(title: impl Into<String>, section: &'static str, body: &impl Template, command: impl Into<String>) -> Self {
        Self {
            status: StatusCode::OK,
            title: title.into(),
            section,
            body: Html::of(body),
            command: command.into(),
            is_live: true,
        }
    }

    /// An error, with what the user had typed into `form`.
    pub fn error(status: StatusCode, message: &str, form: &Params) -> Self {
        let title = match status {
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::FORBIDDEN => "Not allowed",
            StatusCode::UNAUTHORIZED => "Signed out",
            StatusCode::SERVICE_UNAVAILABLE => "Temporarily unavailable",
            _ => "The request was refused",
        };
        let is_typed = |(name, value): &&(String, String)| {
            !value.is_empty() && !["csrf", "token", "ticket", "uploaded"].contains(&name.as_str())
        };
        let body = ErrorPage { title, message, typed: form.0.iter().filter(is_typed).collect() };
        Self { status, is_live: false, ..Self::new(title, "", &body, "") }
    }
}

/// An error in sentences, without its code.
pub fn explain(error: &RequestError) -> String {
    let message = text::sentence(&error.to_string());
    match error.code() {
        _ if matches!(error, RequestError::Forbidden { .. }) => format!("Token {error}."),
        "REQUEST_ID_REUSED" => "This form was already submitted, so nothing more was done.".to_owned(),
        "ILLEGAL_TRANSITION" => format!("This is not possible in the current state, or is already done. {message}"),
        "CONFLICT" => format!("The state has changed since this page was loaded. {message}"),
        _ => message,
    }
}

pub fn status_of(error: &RequestError) -> StatusCode {
    match error.class() {
        ErrorClass::InvalidArgument | ErrorClass::OutOfRange => StatusCode::BAD_REQUEST,
        ErrorClass::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorClass::PermissionDenied => StatusCode::FORBIDDEN,
        ErrorClass::NotFound => StatusCode::NOT_FOUND,
        ErrorClass::AlreadyExists | ErrorClass::Aborted | ErrorClass::FailedPrecondition => StatusCode::CONFLICT,
        ErrorClass::Unknown | ErrorClass::ResourceExhausted | ErrorClass::Internal | ErrorClass::Unavailable => {
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}

pub fn plain(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Full::new(body.into()).map_err(|never| match never {}).boxed_unsync());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// A CSV download. An error aborts the connection, so that a partial file is not taken for a whole one.
pub fn download(name: &'static str, parts: BoxStream<'static, Result<String>>) -> Reply {
    let mut response = plain(StatusCode::OK, "text/csv; charset=utf-8", "");
    *response.body_mut() = StreamBody::new(parts.map_ok(|part| Frame::data(Bytes::from(part)))).boxed_unsync();
    let disposition = HeaderValue::try_from(format!("attachment; filename=\"{name}\"")).expect("the name is a constant");
    response.headers_mut().insert(CONTENT_DISPOSITION, disposition);
    Reply::Raw(response)
}

/// During an upgrade, a page of another node may ask for another version. That response must not be cached.
pub fn asset(uri: &http::Uri) -> Option<Response> {
    let (_, content_type, content) = ASSETS.into_iter().find(|(path, ..)| *path == uri.path())?;
    let mut response = plain(StatusCode::OK, content_type, content);
    if uri.query() == Some(&ASSETS_VERSION) {
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("max-age=31536000, immutable"));
    }
    Some(response)
}
