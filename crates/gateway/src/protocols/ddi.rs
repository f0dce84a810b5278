//! Handlers of the hawkBit DDI resources. Each device's state is in a replicated register.

mod config_data;
mod reconcile;

use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Method, Response, StatusCode};
use tidegate_check::limited;
use tidegate_dialects::ddi::action::{self, FeedbackResult};
use tidegate_dialects::ddi::{self, Confirmation, DdiAction, DdiAutoConfirm, DdiDevice, Deployment, Feedback, Links, Resource};
use tidegate_dialects::version_of;
use tidegate_model::{DeviceKey, ProductId, Protocol};
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};

use self::reconcile::{Reconciled, Trigger};
use super::register::{self, ATTEMPTS_MAX, BUSY, Register};
use super::{OLD_EDGE, ProtocolHandler, ProtocolRequest};
use crate::admission::{self, DeviceToken, Discard, Sender};
use crate::body::Body;
use crate::device_state::ReadConsistency;
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, head_only, header, respond, tagged};
use crate::routes::require_method;

/// The default poll interval.
const SLEEP_S: u64 = 300;
/// The interval after a poll whose update waits for `configData`.
const DEFERRED_SLEEP_S: u64 = 30;
pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let Some(address) = ddi::address(http.path) else { return Ok(not_found("no such resource")) };
    require_method(Some(address.endpoint), http.method)?;
    let is_cbor = http.headers.get(CONTENT_TYPE).is_some_and(|media| media.as_bytes().starts_with(b"application/cbor"));
    if is_cbor {
        return Ok(respond(StatusCode::UNSUPPORTED_MEDIA_TYPE, JSON, ddi::error("rest.mediaType", "the body must be JSON")));
    }
    let (Ok(product), Ok(key)) = (ProductId::new(&address.product), DeviceKey::new(&address.device)) else {
        return Ok(not_found("no such device"));
    };
    let found = handler.with_snapshot(http, |view| {
        let product = handler.product(view.catalog(), product.as_str(), Protocol::Ddi)?;
        let token = DeviceToken::from_headers(http.headers);
        let admission = admission::admit(view.rules(), product.id.as_str(), key.as_str(), Sender::Device(&token));
        Some((product.id.clone(), product.poll_interval.map_or(SLEEP_S, |interval| interval.as_millis() / 1_000), admission))
    });
    let Some((product, sleep_s, admission)) = found.await.map_err(|_| BUSY)? else {
        return Ok(not_found("no such product, or its `protocols` lack ddi"));
    };
    if let Err(Discard::Unauthenticated(cause)) = admission {
        // DDI clients expect an empty 401 body.
        let mut response = respond(StatusCode::UNAUTHORIZED, JSON, "");
        let challenge = format!("TargetToken error_description=\"{cause}\"").parse().ok();
        response.headers_mut().extend(challenge.map(|value| (http::header::WWW_AUTHENTICATE, value)));
        return Ok(response);
    }
    let register = Register::new(handler, &product, &key, admission == Err(Discard::UnknownDevice));
    // DDI clients need absolute links.
    let base = [&http.origin(handler).base_url(), address.base].concat();
    let device = Device { handler, http, product, key, register, base, sleep_s };
    let response = device.handle(address.resource).await?;
    Ok(if http.method == Method::HEAD { head_only(response) } else { response })
}

fn not_found(what: &str) -> Response<Body> {
    respond(StatusCode::NOT_FOUND, JSON, ddi::error("repo.entityNotFound", what))
}

/// One request of one device.
struct Device<'r, 's> {
    handler: &'r ProtocolHandler<'s>,
    http: &'r ProtocolRequest<'r>,
    product: ProductId,
    key: DeviceKey,
    register: Register<'r, 's>,
    base: String,
    sleep_s: u64,
}

impl Device<'_, '_> {
    async fn handle(&self, resource: Resource) -> HttpResult {
        match resource {
            Resource::Root => self.poll().await,
            Resource::Deployment(id) => {
                let deployment = self.reconcile(Trigger::Retrieve(id)).await?.deployment;
                Ok(self.describe(deployment.filter(|deployment| !deployment.needs_confirmation())))
            }
            Resource::Confirmation(id) => {
                Ok(self.describe(self.reconcile(Trigger::Read(id)).await?.deployment.filter(Deployment::needs_confirmation)))
            }
            Resource::Installed(id) => {
                let found = self.reconcile(Trigger::Read(id)).await?;
                let is_installed = found.device.installed.is_some_and(|action| action.id == id);
                Ok(self.describe(found.deployment.filter(|_| is_installed)))
            }
            Resource::Cancel(id) => {
                let device = self.register.load(ReadConsistency::Linearizable).await?.1;
                let is_open = action::open(&device).is_some_and(|action| action.id == id);
                Ok(if is_open { self.tagged(ddi::cancel(id)) } else { not_found("no such action") })
            }
            Resource::DeploymentFeedback(id) => {
                // The last chance to stop: SWUpdate downloads nothing if this report is refused, and cancels at its next poll.
                if Feedback::read(self.http.body).is_ok_and(|feedback| feedback.is_start) {
                    let found = self.reconcile(Trigger::Start(id)).await?;
                    if let Some(action) =
                        action::open(&found.device).filter(|action| action.id == id && found.deployment.is_none())
                    {
                        self.record_refused_start(action).await;
                        return Ok(self.feedback_response(&FeedbackResult::Gone));
                    }
                }
                self.apply_feedback(id, action::apply_feedback).await
            }
            Resource::CancelFeedback(id) => self.apply_feedback(id, action::apply_cancel_feedback).await,
            Resource::ConfigData => self.set_attributes().await,
            Resource::InstalledByName => self.set_installed().await,
            Resource::Confirmations => {
                let device = self.register.load(ReadConsistency::Recent).await?.1;
                Ok(self.tagged(ddi::auto_confirm(&device, self.links())))
            }
            Resource::ConfirmationFeedback(id) => {
                let Confirmation { is_confirmed, details } = match Confirmation::read(self.http.body) {
                    Ok(confirmation) => confirmation,
                    Err(rule) => return Ok(malformed(&rule)),
                };
                let result = self.register.change(|device| action::confirm(device, id, is_confirmed, &details)).await?;
                Ok(self.feedback_response(&result))
            }
            Resource::AutoConfirm(is_on) => self.set_auto_confirm(is_on).await,
            Resource::Artifacts(id) => Ok(match self.reconcile(Trigger::Read(id)).await?.deployment {
                Some(deployment) => self.tagged(ddi::artifacts(&deployment, self.links()).to_string()),
                None => not_found("no such module"),
            }),
            Resource::Artifact(id, name) => self.artifact(id, &name).await,
        }
    }

    fn links(&self) -> Links<'_> {
        Links { base: &self.base, is_old_edge: self.http.headers.contains_key(OLD_EDGE) }
    }

    /// A response with an ETag, in the media type that the client accepts.
    fn tagged(&self, body: String) -> Response<Body> {
        let wants_hal = header(self.http.headers, ACCEPT.as_str()).is_some_and(|accept| accept.contains("application/hal+json"));
        tagged(self.http.headers, if wants_hal { "application/hal+json" } else { JSON }, body)
    }

    /// A node that cannot decide responds with 429. After a poll without a link, SWUpdate would discard an outcome that it has yet to report.
    async fn poll(&self) -> HttpResult {
        let (device, sleep_s) = match self.reconcile(Trigger::Poll).await {
            Ok(Reconciled { device, deployment, is_deferred, needs_attributes, check_within }) => {
                let has_told = device.has_told && (is_deferred || !needs_attributes);
                let action = deployment.map(Deployment::into_action).or(device.action);
                let sleep_s = if is_deferred { DEFERRED_SLEEP_S } else { limited(self.sleep_s, check_within) };
                (DdiDevice { has_told, action, ..device }, sleep_s)
            }
            // Only a new action or device needs room, so no outcome is pending.
            Err(Refusal::QuotaFull { .. }) => (DdiDevice { has_told: true, ..DdiDevice::default() }, self.sleep_s),
            Err(refusal) => {
                tracing::debug!(%refusal, "cannot decide a DDI poll");
                return Err(BUSY);
            }
        };
        Ok(self.tagged(ddi::poll(&device, self.links(), sleep_s)))
    }

    fn describe(&self, deployment: Option<Deployment>) -> Response<Body> {
        let Some(deployment) = deployment else { return not_found("no such action") };
        let wanted = self.http.query.split('&').find_map(|pair| pair.strip_prefix("actionHistory="));
        let messages =
            wanted.and_then(|count| count.parse::<i64>().ok()).map_or(0, |count| usize::try_from(count).unwrap_or(100));
        self.tagged(ddi::action_body(&deployment, self.links(), messages))
    }

    async fn apply_feedback(&self, id: u32, apply_feedback: fn(&mut DdiDevice, u32, &Feedback) -> FeedbackResult) -> HttpResult {
        let feedback = match Feedback::read(self.http.body) {
            Ok(feedback) => feedback,
            Err(rule) => return Ok(malformed(&rule)),
        };
        let mut consistency = ReadConsistency::Recent;
        for _ in 0..ATTEMPTS_MAX {
            let (revision, before, _) = self.register.load(consistency).await?;
            let mut device = before.clone();
            let result = apply_feedback(&mut device, id, &feedback);
            // A stale read may have missed the action.
            if consistency == ReadConsistency::Recent && matches!(result, FeedbackResult::Unknown | FeedbackResult::Gone) {
                consistency = ReadConsistency::Linearizable;
                continue;
            }
            if action::is_download_only(&device, id) {
                return Ok(self.feedback_response(&FeedbackResult::Applied { event: None }));
            }
            // Record the event first: a retry is deduplicated.
            if let (FeedbackResult::Applied { event: Some(kind) }, Some(action)) = (&result, &device.action) {
                let token = DeviceToken::from_headers(self.http.headers);
                match self.handler.events.record(vec![self.event(action, *kind, &feedback)], token).await {
                    Err(Refusal::EventsUnavailable { .. } | Refusal::NotReady { .. }) => return Err(BUSY),
                    result => result?,
                };
            }
            if device == before || self.register.write(revision, &device).await? {
                return Ok(self.feedback_response(&result));
            }
            consistency = ReadConsistency::Linearizable;
        }
        Err(BUSY)
    }

    /// An earlier start left the device as `installing`, and a gate would count it as silent until it confirms the cancellation.
    /// That confirmation repeats this event, so an error is only logged.
    async fn record_refused_start(&self, action: &DdiAction) {
        let event = self.event(action, InstallEventKind::Deferred, &Feedback::default());
        if let Err(refusal) = self.handler.events.record(vec![event], DeviceToken::from_headers(self.http.headers)).await {
            tracing::debug!(%refusal, "cannot record a canceled DDI action");
        }
    }

    fn event(&self, action: &DdiAction, kind: InstallEventKind, feedback: &Feedback) -> InstallEvent {
        let event =
            register::event("ddi", (self.product.as_str(), self.key.as_str()), action, kind, &feedback.details.join("; "));
        let code = feedback.code.filter(|_| kind == InstallEventKind::Failed).map(|code| format!("ddi-{code}"));
        InstallEvent { code: code.unwrap_or(event.code), ..event }
    }

    fn feedback_response(&self, result: &FeedbackResult) -> Response<Body> {
        match result {
            // Some clients treat 201 and 204 as errors.
            FeedbackResult::Applied { .. } => respond(StatusCode::OK, JSON, String::new()),
            FeedbackResult::Gone => respond(StatusCode::GONE, JSON, ddi::error("repo.actionClosed", "the action is closed")),
            FeedbackResult::Unknown => not_found("no such action"),
        }
    }

    /// Records a version that was installed outside an action.
    async fn set_installed(&self) -> HttpResult {
        let body = match ddi::read_json(self.http.body) {
            Ok(body) => body,
            Err(rule) => return Ok(malformed(&rule)),
        };
        let (name, version) = (body["name"].as_str().unwrap_or_default(), body["version"].as_str().unwrap_or_default());
        let found = self.handler.with_snapshot(self.http, |view| {
            let catalog = view.catalog();
            let own = catalog.releases().values().map(|release| &release.body).filter(|release| release.product == self.product);
            let fitting = own.filter(|release| version_of(catalog, release.id.as_str(), "").unwrap_or_default() == version);
            // Prefer the release with this name.
            let release = fitting.max_by_key(|release| release.id.as_str() == name)?;
            Some((release.id.to_string(), release.bundle.to_string()))
        });
        let Some((release, bundle)) = found.await? else { return Ok(not_found("no release has this name or version")) };
        let change = self.register.change(|device| {
            let installed = DdiAction { release: release.clone(), bundle: bundle.clone(), ..DdiAction::default() };
            let is_new = device.installed.as_ref().is_none_or(|known| known.release != release);
            if is_new {
                device.installed = Some(installed);
            }
        });
        change.await?;
        Ok(respond(StatusCode::OK, JSON, String::new()))
    }

    async fn set_auto_confirm(&self, is_on: bool) -> HttpResult {
        let body = ddi::read_json(self.http.body).unwrap_or_default();
        let text = |name: &str| body[name].as_str().unwrap_or_default().chars().take(256).collect::<String>();
        let since_ms = self.handler.checks.source().decision_now().as_millis();
        let auto = DdiAutoConfirm { initiator: text("initiator"), remark: text("remark"), since_ms };
        let was_on = self.register.change(|device| {
            let was_on = device.auto_confirm.is_some();
            if was_on != is_on {
                device.auto_confirm = is_on.then(|| auto.clone());
            }
            was_on
        });
        if was_on.await? && is_on {
            return Ok(respond(
                StatusCode::CONFLICT,
                JSON,
                ddi::error("repo.autoConfirmAlreadyActive", "auto-confirmation is already active"),
            ));
        }
        Ok(respond(StatusCode::OK, JSON, String::new()))
    }

    /// Redirects to a file, or returns its MD5 checksum.
    async fn artifact(&self, id: u32, name: &str) -> HttpResult {
        let Some(deployment) = self.reconcile(Trigger::Read(id)).await?.deployment else {
            return Ok(not_found("no such module"));
        };
        let sum = name.strip_suffix(".MD5SUM");
        let wanted = sum.unwrap_or(name);
        let Some(artifact) =
            deployment.artifacts().iter().find(|artifact| artifact.name == wanted || artifact.file_name() == wanted)
        else {
            return Ok(not_found("no such file"));
        };
        if let (Some(_), Some(md5)) = (sum, &artifact.digests.md5) {
            return Ok(respond(StatusCode::OK, "text/plain; charset=utf-8", format!("{md5}  {wanted}")));
        }
        let location = artifact.url.as_ref().and_then(|_| http::HeaderValue::try_from(self.links().download(artifact)).ok());
        let Some(location) = location.filter(|_| sum.is_none()) else { return Ok(not_found("no such file")) };
        let mut response = respond(StatusCode::TEMPORARY_REDIRECT, JSON, String::new());
        response.headers_mut().insert(http::header::LOCATION, location);
        Ok(response)
    }
}

fn malformed(rule: &str) -> Response<Body> {
    respond(StatusCode::BAD_REQUEST, JSON, ddi::error("rest.body.notReadable", rule))
}
