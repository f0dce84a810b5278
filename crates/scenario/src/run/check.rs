//! Executes `check` steps through the same code as device requests.

use std::collections::BTreeMap;

use serde_json::Value;
use tidegate_check::{BadRequest, BorrowedRequest, CheckRequest, Query, apply_update_slots, request_from_json};
use tidegate_eligibility::{Decision, Entry, InstallMode, Reason, Request, Urgency, decide, decide_traced};
use tidegate_fleet::{CheckTiming, ReportedRelease, Sighting};
use tidegate_model::{CohortId, DeviceKey, ProductId, Span, Timestamp, update_slots};

use crate::report::Mismatch;
use crate::response::{Expectation, Response, trace_has};
use crate::script::{CheckFields, Expected};
use crate::world::World;

impl CheckFields {
    /// Builds the request. `product` is optional if there is only one.
    pub(super) fn request(&self, world: &World) -> Result<CheckRequest, BadRequest> {
        let mut body = self.fields.clone();
        let products = world.catalog().products();
        if !body.contains_key("product")
            && let (1, Some(only)) = (products.len(), products.keys().next())
        {
            body.insert("product".to_owned(), Value::String(only.as_str().to_owned()));
        }
        request_from_json(Value::Object(body).to_string().as_bytes())
    }

    /// A short description for reports.
    pub(super) fn named(&self) -> String {
        let named = ["device", "release", "bundle", "version", "tags", "attributes", "mode"].iter();
        let named = named.filter_map(|name| self.fields.get(*name).map(|value| format!("{name} {}", plain(value))));
        named.collect::<Vec<_>>().join(", ")
    }
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// A request in the form that `decide` takes.
pub(super) struct PreparedCheck<'r> {
    pub request: &'r CheckRequest,
    borrowed: BorrowedRequest<'r>,
}

impl<'r> PreparedCheck<'r> {
    pub(super) fn new(request: &'r CheckRequest) -> Self {
        Self { request, borrowed: request.into() }
    }

    fn borrowed<'q>(&'q self, device: Option<&'q str>) -> Request<'q> {
        Request { device, ..self.borrowed.as_request() }
    }

    pub(super) fn decide<'s>(&'s self, world: &'s World, device: Option<&str>) -> Response<'s> {
        Response { decision: self.decision(world, device).0.public(), now: world.now(), nonce: self.request.nonce.as_deref() }
    }

    /// With the cohort whose update slot the device lacks.
    fn decision<'s>(&self, world: &'s World, device: Option<&str>) -> (Decision<'s>, Option<&'s CohortId>) {
        let (snapshot, request) = (world.snapshot(), self.borrowed(device));
        let decision = decide(snapshot, &request, world.now());
        if world.has_live_checks { apply_update_slots(snapshot, &request, Query::Update, decision) } else { (decision, None) }
    }

    /// The decision trace.
    pub(super) fn explain<'s>(&self, world: &'s World, device: Option<&str>) -> Vec<Entry<'s>> {
        let mut trace = Vec::new();
        let _decision: Decision<'s> = decide_traced(world.snapshot(), &self.borrowed(device), world.now(), &mut trace);
        trace
    }

    /// Records a sighting, if the device has a key.
    pub(super) fn sight(&self, world: &mut World, device: Option<&str>) {
        let sighted = device.and_then(|key| DeviceKey::new(key).ok()).zip(ProductId::new(&self.request.product).ok());
        let Some((device, product)) = sighted else { return };
        let attributes: BTreeMap<_, _> = self.request.attributes.iter().cloned().collect();
        let mut sighting = Sighting {
            report: None,
            product,
            device,
            attributes,
            tags: self.request.tags.iter().cloned().collect(),
            runs: None,
            offered: None,
            timing: None,
        };
        if !world.has_live_checks {
            return world.sight(&sighting);
        }
        let (decision, queued_in) = self.decision(world, Some(sighting.device.as_str()));
        sighting.offered = decision.target.filter(|_| decision.is_offer()).and_then(|target| target.release.cloned());
        sighting.attributes.extend(queued_in.map(|cohort| (update_slots::QUEUED_ATTRIBUTE.to_owned(), cohort.to_string())));
        sighting.timing = Some(CheckTiming { at: world.now(), interval: None });
        let CheckRequest { release, bundle, version, .. } = self.request;
        let [release, bundle, version] = [release, bundle, version].map(|name| name.as_deref().unwrap_or_default());
        world.sight_live(sighting, ReportedRelease { release, bundle, version });
    }
}

pub(super) fn is_error(reason: Reason) -> bool {
    matches!(reason, Reason::InvalidRequest | Reason::UnknownProduct)
}

/// `check`.
pub(super) fn check(world: &mut World, fields: &CheckFields, expected: &Expected) -> Result<String, Mismatch> {
    let request = match fields.request(world) {
        Ok(request) => request,
        Err(bad) => return verify_error(expected, Reason::InvalidRequest, &bad.to_string(), world.now()),
    };
    let prepared = PreparedCheck::new(&request);
    let device = request.device.as_deref();
    let response = prepared.decide(world, device);
    if is_error(response.decision.reason) {
        let detail = format!("product {:?}", request.product);
        return verify_error(expected, response.decision.reason, &detail, world.now());
    }
    let actual = verify(expected, &response, &prepared.explain(world, device))?;
    prepared.sight(world, device);
    Ok(actual)
}

fn verify(expected: &Expected, response: &Response<'_>, trace: &[Entry<'_>]) -> Result<String, Mismatch> {
    match expected {
        Expected::Nothing => Ok(response.to_string()),
        Expected::Error(code) => Err(wrong(format!("error {code}"), response.to_string(), trace)),
        Expected::Response(expectation) if response.matches(expectation) && trace_has(trace, &expectation.trace_has) => {
            Ok(response.to_string())
        }
        Expected::Response(expectation) => Err(wrong(expectation.to_string(), actual(response, expectation), trace)),
    }
}

/// Formats the asserted fields and the response.
pub(super) fn actual(response: &Response<'_>, expectation: &Expectation) -> String {
    format!("{} ({response})", response.named(expectation))
}

pub(super) fn wrong(expected: String, actual: String, trace: &[Entry<'_>]) -> Mismatch {
    Mismatch { expected, actual, trace: trace.iter().map(ToString::to_string).collect() }
}

/// Verifies a rejected request. An `expect` must name the code, because any error would match its other fields.
fn verify_error(expected: &Expected, reason: Reason, detail: &str, now: Timestamp) -> Result<String, Mismatch> {
    let decision = Decision {
        reason,
        target: None,
        urgency: Urgency::Normal,
        install_mode: InstallMode::Auto,
        source: None,
        next_eligible_at: None,
        config_version: 0,
        retry_after: Span::ZERO,
        flatten: false,
    };
    let response = Response { decision, now, nonce: None };
    let summary = format!("error {}: {detail}", reason.as_str());
    match expected {
        Expected::Error(code) if code == reason.as_str() => Ok(summary),
        Expected::Error(code) => Err(Mismatch::new(format!("error {code}"), summary)),
        Expected::Response(expectation) if expectation.names_reason() && response.matches(expectation) => Ok(summary),
        Expected::Response(expectation) => Err(Mismatch::new(expectation.to_string(), summary)),
        Expected::Nothing => Err(Mismatch::new("a response", summary)),
    }
}

impl Expectation {
    fn names_reason(&self) -> bool {
        self.fields.iter().any(|(field, _)| *field == crate::response::ResponseField::Reason) && self.trace_has.is_empty()
    }
}
