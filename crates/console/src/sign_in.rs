//! Signing in with an API token.

use askama::Template;
use http::header::LOCATION;
use http::{HeaderMap, StatusCode};
use tidegate_admin::{Action, Caller, CodeFlow};
use tidegate_model::TrustChange;
use tidegate_proto::admin::v1::ChangeTrustRequest;
use tidegate_replica::{RequestError, Unauthenticated};

use crate::guards::{Cookie, header};
use crate::options::Console;
use crate::params::{Params, link};
use crate::response::{Page, Reply, TEXT, plain};
use crate::text;

/// Where the identity provider sends the browser back to.
pub const CALLBACK: &str = "/login/callback";

#[derive(Template)]
#[template(path = "sign_in.html")]
struct SignIn<'a> {
    csrf: &'a str,
    next: &'a str,
    error: &'a str,
    has_tokens: bool,
    /// The name and link of each identity provider.
    providers: Vec<(String, String)>,
}

/// The holder of a session. A cluster without tokens is open only if the operator chose that.
pub async fn identify(console: &Console, session: &str) -> Option<Caller> {
    if !session.is_empty() && console.admin.resume_session(session).is_err() {
        console.admin.await_logins().await;
    }
    console
        .admin
        .resume_session(session)
        .ok()
        .or_else(|| console.admin.authenticate(None).ok().filter(|_| console.options.is_anonymous))
}

/// The form, which leads to `next`.
pub fn page(console: &Console, csrf: &str, next: &str, error: &str) -> Reply {
    let providers = console.admin.list_providers().providers.into_iter().map(|provider| {
        (
            provider.issuer.trim_start_matches("https://").to_owned(),
            link("/login", &[("issuer", &provider.issuer), ("next", next)]),
        )
    });
    let body =
        SignIn { providers: providers.collect(), csrf, next, error, has_tokens: console.admin.authenticate(None).is_err() };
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
        Err(RequestError::Unauthenticated(Unauthenticated::Expired(at))) => format!("This token expired at {at}."),
        Err(RequestError::Unauthenticated(_)) => {
            "This token is unknown or was revoked. Enter its secret, not its name.".to_owned()
        }
        Err(error) => format!("Token {error}."),
    };
    page(console, csrf, params.get("next"), &error)
}

/// Sends the browser to a provider. A cookie holds what the callback needs.
pub async fn begin_login(console: &Console, csrf: &str, params: &Params, headers: &HeaderMap) -> Reply {
    let secret: String = (0..4).map(|_| format!("{:016x}", console.platform.random.u64())).collect();
    let (issuer, next, redirect_uri) = (params.get("issuer"), params.get("next"), &redirect_uri(console, headers));
    match console.admin.begin_browser_login(CodeFlow { issuer, redirect_uri, secret: &secret }).await {
        Ok(url) => {
            let mut response = plain(StatusCode::SEE_OTHER, TEXT, "");
            response.headers_mut().extend(url.parse().ok().map(|url| (LOCATION, url)));
            Cookie::Login.set(&console.options, response.headers_mut(), &format!("{secret} {issuer} {next:.1000}"));
            Reply::Raw(response)
        }
        Err(error) => page(console, csrf, next, &text::sentence(&error.to_string())),
    }
}

pub async fn finish_login(console: &Console, csrf: &str, params: &Params, headers: &HeaderMap) -> Reply {
    let cookie = Cookie::Login.get(&console.options, headers);
    let mut parts = cookie.splitn(3, ' ');
    let [secret, issuer, next] = [(); 3].map(|()| parts.next().unwrap_or_default());
    if let Some(error) = params.optional("error") {
        return page(console, csrf, next, &format!("The identity provider refused the sign-in: {error:.40}."));
    }
    let flow = CodeFlow { issuer, redirect_uri: &redirect_uri(console, headers), secret };
    let login = console.admin.finish_browser_login(flow, (params.get("code"), params.get("state"))).await;
    match login.and_then(|login| console.admin.begin_session(&login.token)) {
        Ok(session) => Reply::Redirect { to: next.to_owned(), notice: String::new(), session: Some(session) },
        Err(error) => page(console, csrf, next, &text::sentence(&error.to_string())),
    }
}

/// Revokes the token of a login. If that fails, it still expires.
pub async fn end_login(console: &Console, caller: Option<&Caller>) {
    if let Some(caller) = caller.filter(|caller| caller.terms().rule.is_some()) {
        let request = ChangeTrustRequest { change: Some((&TrustChange::Logout).into()), request_id: String::new() };
        drop(console.admin.change_trust(caller, request).await);
    }
}

/// On the host that has the cookie. The host guard has accepted it.
fn redirect_uri(console: &Console, headers: &HeaderMap) -> String {
    match &console.options.url {
        Some(_) => format!("{}{CALLBACK}", console.options.link().trim_end_matches('/')),
        None => format!("{}://{}{CALLBACK}", console.options.scheme(), header(headers, "host")),
    }
}
