//! Takes a request through the guards to its handler, and frames the result.

use std::sync::Arc;

use askama::Template;
use http::header::LOCATION;
use http::request::Parts;
use http::{HeaderValue, Method, Request, StatusCode};
use hyper::body::Incoming;
use tidegate_admin::{Action, Caller, Demand};
use tidegate_planning::local_time::Zone;
use tidegate_replica::{RequestError, Result};

use crate::clock::Clock;
use crate::context::Context;
use crate::guards::{self, Cookie, header};
use crate::limits::{FORM_BYTES_MAX, SIGN_IN_BYTES_MAX};
use crate::options::{Console, Options};
use crate::params::{Params, body_parts, collect};
use crate::response::{ASSETS_VERSION, HTML, Page, Reply, Response, TEXT, asset, explain, plain, status_of};
use crate::widgets::Html;
use crate::{actions, pages, sign_in};

/// Our script sets this header to `refresh` or `submit`.
const SCRIPT: &str = "tidegate-request";

const SECTIONS: [(&str, &str); 8] = [
    ("/", "Overview"),
    ("/releases", "Products"),
    ("/rollouts", "Rollouts"),
    ("/devices", "Devices"),
    ("/holds", "Holds"),
    ("/changes", "Changes"),
    ("/audit", "Audit"),
    ("/cluster", "Cluster"),
];

#[derive(Template)]
#[template(path = "layout.html")]
struct Layout<'a> {
    page: &'a Page,
    exchange: &'a Exchange<'a>,
    options: &'a Options,
    notice: &'a str,
    assets: &'a str,
}

/// One request, and what is learned about it on the way.
struct Exchange<'a> {
    console: &'a Console,
    head: Parts,
    caller: Option<Caller>,
    has_session: bool,
    csrf: String,
    demand: Demand,
    params: Params,
    zone: Zone,
    /// Why the page may not show the current state.
    warnings: Vec<String>,
}

pub async fn respond(console: Arc<Console>, request: Request<Incoming>) -> Response {
    let is_read = [Method::GET, Method::HEAD].contains(request.method());
    let (options, headers) = (&console.options, request.headers());
    let checked =
        guards::check_host(options, headers).and_then(|()| if is_read { Ok(()) } else { guards::check_origin(options, headers) });
    let mut response = match (checked, asset(request.uri())) {
        (Err(message), _) => plain(StatusCode::FORBIDDEN, TEXT, message),
        _ if !is_read && request.method() != Method::POST => plain(StatusCode::METHOD_NOT_ALLOWED, TEXT, "Use GET or POST."),
        (Ok(()), Some(asset)) => asset,
        (Ok(()), None) => exchange(&console, request).await,
    };
    for (name, value) in guards::HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

async fn exchange(console: &Console, request: Request<Incoming>) -> Response {
    let ((head, body), random) = (request.into_parts(), &console.platform.random);
    let [browser, session] = [Cookie::Browser, Cookie::Session].map(|cookie| cookie.get(&console.options, &head.headers));
    let new_browser = browser.is_empty().then(|| format!("{:016x}{:016x}", random.u64(), random.u64()));
    let mut exchange = Exchange {
        console,
        caller: sign_in::identify(console, &session).await,
        has_session: !session.is_empty(),
        csrf: guards::csrf_token(new_browser.as_ref().unwrap_or(&browser), &session),
        demand: if header(&head.headers, SCRIPT) == "refresh" { Demand::Refresh } else { Demand::User },
        zone: Zone::named(&Cookie::Zone.get(&console.options, &head.headers)).unwrap_or_default(),
        head,
        params: Params::default(),
        warnings: Vec::new(),
    };
    let reply = exchange.handle(body).await.unwrap_or_else(|error| exchange.error(status_of(&error), &explain(&error)));
    let mut response = exchange.frame(reply);
    new_browser.iter().for_each(|value| Cookie::Browser.set(&console.options, response.headers_mut(), value));
    response
}

impl Exchange<'_> {
    async fn handle(&mut self, body: Incoming) -> Result<Reply> {
        let (console, is_post) = (self.console, self.head.method == Method::POST);
        if !is_post {
            self.params.parse(self.head.uri.query().unwrap_or_default().as_bytes())?;
        } else if let Some(refusal) = self.read_form(body).await? {
            return Ok(refusal);
        }
        let (path, params, csrf) = (self.head.uri.path(), &self.params, self.csrf.as_str());
        let home = |session| Reply::Redirect { to: "/".to_owned(), notice: String::new(), session };
        let caller = match (is_post, path, &self.caller) {
            (true, "/sign-in", _) => return Ok(sign_in::submit(console, csrf, params)),
            (true, "/sign-out", caller) => {
                sign_in::end_login(console, caller.as_ref()).await;
                return Ok(home(Some(String::new())));
            }
            (false, "/login", _) => return Ok(sign_in::begin_login(console, csrf, params, &self.head.headers).await),
            (false, sign_in::CALLBACK, _) => return Ok(sign_in::finish_login(console, csrf, params, &self.head.headers).await),
            (false, "/sign-in" | "/sign-out" | "/pause", _) => return Ok(home(None)),
            (false, _, None) => return Ok(sign_in::page(console, csrf, &params.link(path, &[]), "")),
            (true, _, None) => return Ok(self.signed_out()),
            // A pause reads nothing first, so that only the write itself can fail.
            (true, "/pause", Some(caller)) => return actions::pause(&console.admin, caller, params).await,
            (_, _, Some(caller)) => caller,
        };
        let view = console.admin.view(caller, self.demand).await?;
        let clock = &Clock { now: view.now, zone: self.zone.clone() };
        let cx = Context { console, admin: &console.admin, caller, path, params, csrf, demand: self.demand, view: &view, clock };
        self.warnings.extend(view.stale_since.map(|since| {
            format!("This node cannot reach a majority. You see the last known state, from {}. Changes fail, and it offers devices no updates.", cx.when(since))
        }));
        self.warnings.extend(view.fleet_error.as_ref().map(|error| format!("Device data is incomplete: {error}.")));
        route(&cx, is_post).await
    }

    /// Reads a form, and refuses it unless it has the CSRF token.
    async fn read_form(&mut self, body: Incoming) -> Result<Option<Reply>> {
        let is_genuine = |params: &Params| guards::is_same_token(params.get("csrf"), &self.csrf);
        match (multer::parse_boundary(header(&self.head.headers, "content-type")), &self.caller) {
            (Ok(_), None) => return Ok(Some(self.signed_out())),
            (Ok(boundary), Some(caller)) => {
                self.console.admin.permit(caller, Action::UploadFiles)?;
                let form = multer::Multipart::new(body_parts(body), boundary);
                actions::read_upload(&self.console.admin, caller, form, &mut self.params, &is_genuine).await?;
            }
            (Err(_), caller) => {
                let bytes_max = if caller.is_some() { FORM_BYTES_MAX } else { SIGN_IN_BYTES_MAX };
                self.params.parse(&collect(body_parts(body), bytes_max).await?)?;
            }
        }
        let message = "The form's CSRF token belongs to another sign-in, or cookies are blocked. Nothing was changed. Try again.";
        Ok((!is_genuine(&self.params)).then(|| self.error(StatusCode::FORBIDDEN, message)))
    }

    fn signed_out(&self) -> Reply {
        self.error(
            StatusCode::UNAUTHORIZED,
            "Your sign-in has ended, so nothing was changed. Sign in in another tab, then try again.",
        )
    }

    fn error(&self, status: StatusCode, message: &str) -> Reply {
        Reply::Page(Page::error(
            status,
            message,
            &if self.head.method == Method::POST { self.params.clone() } else { Params::default() },
        ))
    }

    fn frame(&self, reply: Reply) -> Response {
        let options = &self.console.options;
        match reply {
            Reply::Raw(response) => response,
            Reply::Redirect { to, notice, session } => {
                // The script navigates by itself. A redirect would use up the notice.
                let is_script = self.head.headers.contains_key(SCRIPT);
                let mut response = plain(if is_script { StatusCode::NO_CONTENT } else { StatusCode::SEE_OTHER }, TEXT, "");
                let is_local = to.starts_with('/')
                    && !to.starts_with("//")
                    && to.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
                let location = HeaderValue::try_from(if is_local { to.as_str() } else { "/" }).expect("it is printable ASCII");
                response.headers_mut().insert(LOCATION, location);
                Cookie::Notice.set(options, response.headers_mut(), &notice.chars().take(300).collect::<String>());
                session.iter().for_each(|session| Cookie::Session.set(options, response.headers_mut(), session));
                response
            }
            Reply::Page(page) => {
                let notice =
                    if self.demand == Demand::User { Cookie::Notice.get(options, &self.head.headers) } else { String::new() };
                let layout = Layout { page: &page, exchange: self, options, notice: &notice, assets: &ASSETS_VERSION };
                let mut response = plain(page.status, HTML, Html::of(&layout).to_string());
                if !notice.is_empty() {
                    Cookie::Notice.set(options, response.headers_mut(), "");
                }
                response
            }
        }
    }
}

async fn route(cx: &Context<'_>, is_post: bool) -> Result<Reply> {
    // Some clients encode the `+`, `@` or `:` of an id.
    let decoded: String = form_urlencoded::parse(cx.path.replace('+', "%2B").as_bytes()).map(|(path, _)| path).collect();
    let segments: Vec<&str> = decoded.split('/').filter(|segment| !segment.is_empty()).collect();
    Ok(Reply::Page(match (is_post, segments.as_slice()) {
        (_, ["actions", name] | [name @ "edit"]) => return actions::handle(cx, name, is_post).await,
        (true, ["impact"]) => return actions::impact_fragment(cx).await,
        (false, []) => pages::home::page(cx).await?,
        (false, ["search"]) => return Ok(pages::search::redirect(cx)),
        (false, ["rollouts"]) => pages::rollouts::page(cx),
        (false, ["rollouts", id]) => pages::rollout::page(cx, id).await?,
        (false, ["devices"]) => pages::devices::page(cx).await?,
        (false, ["devices.csv"]) => return pages::devices::export(cx).await,
        (false, ["report"]) => pages::report::page(cx).await?,
        (false, ["report.csv"]) => return pages::report::export(cx).await,
        (false, ["device"]) => pages::device::page(cx).await?,
        (false, ["releases"]) => pages::releases::products(cx),
        (false, ["releases", product]) => pages::releases::page(cx, product).await?,
        (false, ["holds"]) => pages::holds::page(cx),
        (false, ["changes"]) => pages::changes::list(cx)?,
        (false, ["changes", id]) => pages::changes::page(cx, id).await?,
        (true, ["changes", id, verb @ ("approve" | "reject")]) => {
            return pages::changes::decide(cx, id, *verb == "approve").await;
        }
        (false, ["audit"]) => pages::audit::page(cx).await?,
        (false, ["audit.csv"]) => return pages::audit::export(cx),
        (false, ["audit", index]) => pages::audit::record(cx, index).await?,
        (false, ["cluster"]) => pages::cluster::page(cx).await?,
        _ => return Err(RequestError::NotFound("this page".to_owned(), None)),
    }))
}
