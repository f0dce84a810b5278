//! Handlers of Mender's device API. Each device's state is in a replicated register.

mod authentication;

use http::header::AUTHORIZATION;
use http::{Method, Response, StatusCode};
use tidegate_check::{CheckRequest, Verdict};
use tidegate_dialects::ddi::DdiDevice;
use tidegate_dialects::mender::state::{self, Reply, Status};
use tidegate_dialects::mender::{self, Resource, Session};
use tidegate_model::{DeviceKey, Digest, Product, ProductId, Updater};
use tidegate_proto::device::v1::InstallEvent;
use tidegate_signing::secret_hash;

use super::register::{self, ATTEMPTS_MAX, BUSY, Register};
use super::{ProtocolHandler, ProtocolRequest};
use crate::admission::{self, DeviceToken, Discard, Sender};
use crate::body::Body;
use crate::device_state::{DeviceStateView, ReadConsistency};
use crate::problem::{HttpResult, Refusal};
use crate::request_origin::TokenSource;
use crate::response::{JSON, header, respond};
use crate::snapshot_view::SnapshotView;

/// The code of the event that carries a deployment's log.
const LOG: &str = "mender-log";

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let (_, resource) = mender::resource(http.path).ok_or(Refusal::NotFound)?;
    if resource == Resource::Authentication {
        return authentication::handle(handler, http).await;
    }
    let session = header(http.headers, AUTHORIZATION.as_str()).and_then(Session::parse);
    let ids = session.as_ref().and_then(|it| ProductId::new(&it.product).ok().zip(DeviceKey::new(&it.device).ok()));
    let Some((session, (product, key))) = session.zip(ids) else { return Ok(refused(NO_SESSION)) };
    let http = &ProtocolRequest { token: TokenSource::Secret(&session.secret), ..*http };
    let (register, proof_hash) = (Register::new(handler, &product, &key, false), secret_hash(session.proof.as_bytes()));
    Device { handler, http, register, product, key, token: http.origin(handler).device_token(), proof_hash }
        .handle(resource)
        .await
}

/// A status and message.
type Error = (StatusCode, &'static str);

/// The client then authenticates again.
const NO_SESSION: Error = (StatusCode::UNAUTHORIZED, "the token is not that of the device's session");

fn refused((status, message): (StatusCode, &str)) -> Response<Body> {
    respond(status, JSON, mender::error(message))
}

fn empty(status: StatusCode) -> Response<Body> {
    respond(status, JSON, "")
}

/// Why the product does not serve the device, if it does not.
fn admit(view: &SnapshotView<'_>, product: &Product, key: &DeviceKey, token: &DeviceToken) -> Result<(), String> {
    admission::admit(view.rules(), product.id.as_str(), key.as_str(), Sender::Device(token)).map(drop).map_err(
        |cause| match cause {
            Discard::Unauthenticated(cause) => format!("device {key}: {cause}; TenantToken must be {}/TOKEN", product.id),
            Discard::Decommissioned => format!("device {key} is decommissioned"),
            Discard::UnknownDevice => format!("device {key} is not registered for product {}", product.id),
        },
    )
}

/// One request of one device.
struct Device<'r, 's> {
    handler: &'r ProtocolHandler<'s>,
    http: &'r ProtocolRequest<'r>,
    register: Register<'r, 's>,
    product: ProductId,
    key: DeviceKey,
    token: DeviceToken,
    proof_hash: Digest,
}

/// The response to a request, and the event to record before it.
type Step = Result<(Response<Body>, Option<InstallEvent>), Refusal>;

/// What a request is decided on.
struct Basis<'a, 'v> {
    view: &'a SnapshotView<'v>,
    product: &'a Product,
    state: &'a dyn DeviceStateView,
}

impl Device<'_, '_> {
    async fn handle(&self, resource: Resource) -> HttpResult {
        let ProtocolRequest { body, query, method, .. } = *self.http;
        let recent = ReadConsistency::Recent;
        let (latest, malformed) = (ReadConsistency::Linearizable, |rule: String| Ok(refused((StatusCode::BAD_REQUEST, &rule))));
        match resource {
            Resource::Next => match mender::read_provides(body, query) {
                Ok(provides) => self.update(recent, |basis, device| self.poll(basis, device, &provides)).await,
                Err(rule) => malformed(rule),
            },
            Resource::Inventory => match mender::read_inventory(body) {
                Ok(pairs) => {
                    let store = |_: &Basis<'_, '_>, device: &mut DdiDevice| {
                        state::set_attributes(device, &pairs, method == Method::PUT);
                        Ok((empty(StatusCode::OK), None))
                    };
                    self.update(recent, store).await
                }
                Err(rule) => malformed(rule),
            },
            Resource::Status(id) => match Status::read(body) {
                Ok(status) => self.update(latest, |basis, it| self.status(basis, it, id, &status)).await,
                Err(rule) => malformed(rule),
            },
            Resource::Log(id) => match mender::read_log(body) {
                Ok(log) => self.update(latest, |_, device| self.log(device, id, &log)).await,
                Err(rule) => malformed(rule),
            },
            Resource::Authentication => Err(Refusal::NotFound),
        }
    }

    /// Checks the session, lets `work` change the device's state, and stores that with compare-and-set.
    async fn update(
        &self,
        mut consistency: ReadConsistency,
        work: impl Fn(&Basis<'_, '_>, &mut DdiDevice) -> Step + Send + Sync,
    ) -> HttpResult {
        for _ in 0..ATTEMPTS_MAX {
            let is_recent = std::mem::replace(&mut consistency, ReadConsistency::Linearizable) == ReadConsistency::Recent;
            let read = self.register.load_encoded(if is_recent { ReadConsistency::Recent } else { consistency }).await;
            // Another node may just have started the session.
            let (mut device, stored, state) = match read.and_then(|(stored, state)| Ok((stored.decode()?, stored, state))) {
                Ok(read) if state::has_session(&read.0, &self.proof_hash) => read,
                _ if is_recent => continue,
                Ok(_) => return Ok(refused(NO_SESSION)),
                Err(refusal) => return Err(refusal),
            };
            let decided = self.handler.with_snapshot(self.http, |view| {
                let product = self.handler.product(view.catalog(), self.product.as_str(), Updater::Mender);
                match product.map(|product| admit(view, product, &self.key, &self.token).map(|()| product)) {
                    Some(Ok(product)) => work(&Basis { view, product, state: &*state }, &mut device),
                    Some(Err(cause)) => Ok((refused((StatusCode::UNAUTHORIZED, &cause)), None)),
                    None => Ok((refused(NO_SESSION), None)),
                }
            });
            let (response, event) = decided.await??;
            // Record the event first: a retry is deduplicated.
            if let Some(event) = event {
                self.handler.events.record(vec![event], self.token.clone()).await?;
            }
            if stored.is(&device) || self.register.write(stored.revision, &device).await? {
                return Ok(response);
            }
        }
        Err(BUSY)
    }

    fn decide<'v>(&self, view: &'v SnapshotView<'_>, device: &DdiDevice) -> Result<(CheckRequest, Verdict<'v>), Refusal> {
        let request = state::check_request(view.catalog(), self.product.as_str(), self.key.as_str(), device)?;
        let verdict = view.ask(Updater::Mender, &request, Updater::Mender.abilities());
        Ok((request, verdict))
    }

    fn poll(
        &self,
        Basis { view, product, state }: &Basis<'_, '_>,
        device: &mut DdiDevice,
        provides: &[mender::Attribute<'_>],
    ) -> Step {
        if !state::has_attributes(device, provides) {
            state::set_attributes(device, provides, false);
        }
        let (request, verdict) = self.decide(view, device)?;
        view.record(Updater::Mender, &request, &verdict);
        let offer = verdict.offer.map(|offer| view.with_token(self.product.as_str(), offer));
        let wanted = offer.as_ref().map(|offer| register::current_offer(*state, (product, &self.key, device), offer));
        let action = state::poll(device, wanted.as_ref());
        let device_type = request.attribute("device_type").unwrap_or_default();
        let body = action.zip(offer.as_ref()).and_then(|(action, offer)| mender::deployment(action, offer, device_type));
        Ok((body.map_or_else(|| empty(StatusCode::NO_CONTENT), |body| respond(StatusCode::OK, JSON, body)), None))
    }

    /// The client ignores other errors than an abort, so a node that cannot decide aborts too. The next poll starts again.
    fn status(&self, basis: &Basis<'_, '_>, device: &mut DdiDevice, id: u32, status: &Status) -> Step {
        let offer = if status.needs_offer(device) { self.decide(basis.view, device)?.1.offer } else { None };
        let (reply, kind) = status.apply(device, id, offer.as_ref());
        let response = match reply {
            Reply::Continue => empty(StatusCode::NO_CONTENT),
            Reply::Abort => refused((StatusCode::CONFLICT, "the update is no longer offered")),
        };
        let ids = (self.product.as_str(), self.key.as_str());
        Ok((
            response,
            kind.zip(device.action.as_ref()).map(|(kind, action)| register::event("mender", ids, action, kind, &status.substate)),
        ))
    }

    /// The log follows the failure.
    fn log(&self, device: &mut DdiDevice, id: u32, log: &str) -> Step {
        let (kind, ids) = (state::apply_log(device, id, log), (self.product.as_str(), self.key.as_str()));
        let event = kind.zip(device.action.as_ref()).map(|(kind, action)| register::event(LOG, ids, action, kind, log));
        Ok((empty(StatusCode::NO_CONTENT), event.map(|event| InstallEvent { code: LOG.to_owned(), ..event })))
    }
}
