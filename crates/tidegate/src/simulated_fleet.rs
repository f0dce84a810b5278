//! Simulated devices that use the device API of a live cluster.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_client::device::v1::{CheckRequest, CheckResponse, InstallEvent, InstallEventKind};
use tidegate_client::{Client, Error, Token};
use tidegate_eligibility::Reason;
use tidegate_model::ProductId;
use tidegate_signing::{Claims, SigningKey};
use tidegate_simulator::Group;
use tokio::time::Instant;

use crate::cli::Global;
use crate::connect;
use crate::exit::Outcome;

/// Resolution of the simulation.
pub const TICK: Duration = Duration::from_millis(50);
/// Events per report request.
const EVENTS_MAX: usize = 500;
const REPORTS_IN_FLIGHT_MAX: usize = 64;

pub struct Device {
    key: String,
    /// Sent with each check.
    facts: Group,
    pub runs: Option<String>,
    /// The version of that release, which locates the device in another cohort.
    pub version: Option<String>,
    /// The bundle that it has from an override.
    pinned: Option<String>,
    fault: Option<Fault>,
    pub has_failed: bool,
    /// Whether it has finished any installation.
    pub has_tried: bool,
    /// Why its last check brought no offer.
    pub reason: Option<String>,
    next_check_at: Instant,
    installs: Option<(String, Option<String>, Instant)>,
    reports: u64,
    credential: Option<Token>,
}

/// How a device fails.
pub struct Fault {
    /// The release that it cannot install; `None` for all.
    pub release: Option<String>,
    pub code: &'static str,
    pub message: &'static str,
}

/// Settings shared by all devices.
pub struct Behaviour {
    pub product: ProductId,
    pub ask_every: Duration,
    pub install_in: Duration,
    /// Makes event IDs unique across runs.
    pub run: String,
}

/// A client for `endpoints`, or else for the device listeners of all members.
pub async fn listeners(global: &Global, client: &Client, endpoints: Option<Vec<String>>) -> Outcome<Client> {
    let addresses =
        client.cluster_status().await?.members.into_iter().map(|member| connect::endpoint_of(global, &member.device_addr));
    connect::client(&Global { endpoint: endpoints.unwrap_or_else(|| addresses.collect()), token_file: None, ..global.clone() })
}

/// Finishes due installations, sends due checks and reports the resulting events.
pub async fn tick(client: &Client, behaviour: &Behaviour, devices: &mut [Device]) -> Outcome {
    let now = Instant::now();
    // A credential proves one device, so such a device reports in a request of its own.
    let (mut anonymous, mut requests) = (Vec::new(), Vec::new());
    for device in devices.iter_mut() {
        let own = device.credential.clone().map(|credential| client.with_token(credential));
        let events = device.step(own.as_ref().unwrap_or(client), behaviour, now).await?;
        match own {
            Some(own) => requests.extend((!events.is_empty()).then_some((own, events))),
            None => anonymous.extend(events),
        }
    }
    requests.extend(anonymous.chunks(EVENTS_MAX).map(|batch| (client.clone(), batch.to_vec())));
    let report = |(client, events): (Client, _)| async move { client.report_as_device(events).await.map(drop) };
    Ok(stream::iter(requests).map(Ok).try_for_each_concurrent(REPORTS_IN_FLIGHT_MAX, report).await?)
}

impl Device {
    /// A device whose first check comes after `delay`.
    pub fn new(key: String, facts: Group, runs: Option<String>, fault: Option<Fault>, delay: Duration) -> Self {
        Self {
            key,
            facts,
            runs,
            version: None,
            pinned: None,
            fault,
            has_failed: false,
            has_tried: false,
            reason: None,
            next_check_at: Instant::now() + delay,
            installs: None,
            reports: 0,
            credential: None,
        }
    }

    /// Makes it report this board, unless it has one.
    pub fn assume_board(&mut self, name: &str) {
        self.facts.attributes.entry("board".to_owned()).or_insert_with(|| name.to_owned());
    }

    /// Gives it a credential of the batch `simulated`.
    pub fn issue_credential(&mut self, product: &ProductId, issuer: &SigningKey) {
        let claims = Claims { product: product.as_str(), batch: "simulated", issued_at: crate::time::now(), device: &self.key };
        self.credential = Some(Token::new(&claims.sign(issuer)).expect("a credential is printable ASCII"));
    }

    /// Finishes its installation and checks, if those are due. Returns the events to report.
    async fn step(&mut self, client: &Client, behaviour: &Behaviour, now: Instant) -> Outcome<Vec<InstallEvent>> {
        let finished = self.installs.take_if(|(.., done_at)| *done_at <= now);
        let mut events = Vec::from_iter(finished.map(|(release, version, _)| self.finish(behaviour, release, version)));
        if self.next_check_at > now || self.installs.is_some() {
            return Ok(events);
        }
        self.next_check_at = now + behaviour.ask_every;
        self.reason = None;
        match client.check_as_device(&self.check_request(behaviour)).await {
            Ok(CheckResponse { eligible: true, target_release: Some(release), version, .. })
                if self.runs.as_ref() != Some(&release) =>
            {
                events.push(self.event(behaviour, &release, InstallEventKind::Installing));
                self.installs = Some((release, version, now + behaviour.install_in));
            }
            // An override has no release, so no gate awaits its report.
            Ok(CheckResponse { eligible: true, target_release: None, target_bundle: bundle @ Some(_), version, .. }) => {
                (self.runs, self.pinned, self.version) = (None, bundle, version);
            }
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            Ok(CheckResponse { reason, .. }) => {
                // Like an agent that has installed nothing, it then reports the oldest version.
                if Reason::parse(&reason) == Some(Reason::PositionUnknown) && self.runs.is_none() {
                    self.version.get_or_insert_with(|| "0".to_owned());
                }
                self.reason = Some(reason);
            }
            Err(_) => {} // It retries at its next check.
        }
        Ok(events)
    }

    fn check_request(&self, behaviour: &Behaviour) -> CheckRequest {
        CheckRequest {
            product: behaviour.product.to_string(),
            device: Some(self.key.clone()),
            release: self.runs.clone(),
            version: self.version.clone(),
            bundle: self.pinned.clone(),
            attributes: self.facts.attributes.clone(),
            tags: self.facts.tags.iter().cloned().collect(),
            ..CheckRequest::default()
        }
    }

    fn finish(&mut self, behaviour: &Behaviour, release: String, version: Option<String>) -> InstallEvent {
        let mut event = self.event(behaviour, &release, InstallEventKind::Succeeded);
        let fault = self.fault.as_ref().filter(|fault| fault.release.as_ref().is_none_or(|bad| *bad == release));
        (self.has_failed, self.has_tried) = (fault.is_some(), true);
        match fault {
            Some(fault) => {
                (event.kind, event.code, event.message) =
                    (InstallEventKind::Failed.into(), fault.code.to_owned(), fault.message.to_owned())
            }
            None => (self.runs, self.version, self.pinned) = (Some(release), version, None),
        }
        event
    }

    fn event(&mut self, behaviour: &Behaviour, release: &str, kind: InstallEventKind) -> InstallEvent {
        self.reports += 1;
        InstallEvent {
            event_id: format!("{}/{}/{}", behaviour.run, self.key, self.reports),
            product: behaviour.product.to_string(),
            device: self.key.clone(),
            release: Some(release.to_owned()),
            kind: kind.into(),
            ..InstallEvent::default()
        }
    }
}
