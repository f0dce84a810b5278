//! Signing in with an API token.

use askama::Template;
use http::StatusCode;
use tidegate_admin::{Action, Caller};
use tidegate_replica::RequestError;

use crate::options::Console;
use crate::params::Params;
use crate::response::{Page, Reply};

#[derive(Template)]
#[template(path = "sign_in.html")]
struct SignIn<'a> {
    csrf: &'a str,
    next: &'a str,
    error: &'a str,
    has_tokens: bool,
}

/// The holder of a session. A cluster without tokens is open only if the operator chose that.
pub fn identify(console: &Console, session: &str) -> Option<Caller> {
    console
        .admin
        .resume_session(session)
        .ok()
        .or_else(|| console.admin.authenticate(None).ok().filter(|_| console.options.is_anonymous))
}

/// The form, which leads to `next`.
pub fn page(console: &Console, csrf: &str, next: &str, error: &str) -> Reply {
    let body = SignIn { csrf, next, error, has_tokens: console.admin.authenticate(None).is_err() };
    Reply::Page(Page { status: StatusCode::UNAUTHORIZED, is_live: false, ..Page::new("Sign in", "", &body, "") })
}

pub fn submit(console: &Console, csrf: &str, params: &Params) -> Reply {
    let admin = &console.admin;
    let session = admin.begin_session(params.get("token").trim_start_matches('\u{feff}')).and_then(|session| {
        admin.permit(&admin.resume_session(&session)?, Action::ReadCatalog)?;
        Ok(session)
    });
    let error = match session {
        Ok(session) => {
            return Reply::Redirect { to: params.get("next").to_owned(), notice: String::new(), session: Some(session) };
        }
        Err(RequestError::Unauthenticated(_)) => {
            "This token is unknown or was revoked. Enter its secret, not its name.".to_owned()
        }
        Err(error) => format!("Token {error}."),
    };
    page(console, csrf, params.get("next"), &error)
}
