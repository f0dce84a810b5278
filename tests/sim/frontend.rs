//! Serves the simulated clients, with the same calls that the admin and device listeners make in production.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use tidegate_eligibility::{Request as Check, Snapshot};
use tidegate_gateway::SnapshotSource;
use tidegate_model::Timestamp;
use tidegate_platform::Io;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, codec};
use tidegate_server::{Services, Source};
use tidegate_store::ContentId;
use tokio::time::Instant;

use crate::app::result_digest;
use crate::arguments::Defect;
use crate::oracle::Claim;
use crate::protocol::{Method, Request, Response, message, receive, send};
use crate::script::{self, PRODUCT};
use crate::trace::Kind;
use crate::world::World;

/// The client-facing server of one node.
#[derive(Clone)]
pub struct Frontend {
    pub node: u64,
    pub world: Arc<World>,
    pub services: Arc<Services>,
    pub source: Arc<Source>,
    pub defect: Option<Defect>,
}

/// An owned copy of a decision, independent of its snapshot.
struct Decided {
    reason: String,
    offered: Option<String>,
    config_version: u64,
}

impl Frontend {
    /// Serves one connection until it ends.
    pub async fn serve(self, mut io: Box<dyn Io>) {
        while let Ok(request) = receive(&mut io).await {
            let response = self.respond(request).await;
            if send(&mut io, &response.encode()).await.is_err() {
                return;
            }
        }
    }

    async fn respond(&self, request: Vec<u8>) -> Response {
        match Request::decode(&request) {
            Request::Write { request_id, command } => self.write(&request_id, &command).await,
            Request::Read => self.read().await,
            Request::Call(method, body) => match self.call(method, &body).await {
                Ok(body) => Response::Message(body),
                Err(error) => {
                    self.world.trace(Kind::Client, &format!("node-{}", self.node), &format!("{method:?}: {error}"), &[]);
                    Response::Unknown
                }
            },
            Request::Check { client, device, release, stopped_ms } => self.check(client, device, release, stopped_ms).await,
        }
    }

    async fn call(&self, method: Method, body: &[u8]) -> Result<Vec<u8>, RequestError> {
        let admin = &self.services.admin;
        let caller = &admin.authenticate(None)?;
        Ok(match method {
            Method::RecordEvents => admin.record_install_event(caller, message(body)).await?.encode_to_vec(),
            Method::ListEvents => admin.list_events(caller, message(body)).await?.encode_to_vec(),
            Method::BeginUpload => admin.begin_upload(caller, message(body)).await?.encode_to_vec(),
            Method::PutPiece => admin.put_piece(caller, message(body)).await?.encode_to_vec(),
            Method::FinishUpload => admin.finish_upload(caller, message(body)).await?.encode_to_vec(),
            Method::Download => self.download(&message::<String>(body)).await?.encode_to_vec(),
        })
    }

    async fn download(&self, sha256: &str) -> Result<Vec<u8>, RequestError> {
        let file = ContentId::parse(sha256).expect("clients send valid ids");
        let payload = self.services.payloads.pieces.open(file).await?.ok_or(RequestError::NotReady)?;
        let mut data = Vec::new();
        while (data.len() as u64) < payload.size() {
            let part = payload.read(data.len() as u64, 1_500).await?;
            data.extend_from_slice(&part);
        }
        data[0] ^= u8::from(self.defect == Some(Defect::DownloadsCorrupted));
        Ok(data)
    }

    async fn write(&self, request_id: &str, command: &[u8]) -> Response {
        let caller = self.services.admin.authenticate(None).expect("a run has no tokens");
        let command = types::Command::decode(command).ok().and_then(|command| codec::command_in(command).ok());
        let command = command.expect("both ends of the connection are the same program");
        let request = format!("{}/{request_id}", caller.principal());
        match self.services.admin.execute(&caller, request_id, command).await {
            Ok(mut outcome) => {
                // The node adds warnings of its own, which are no part of the replicated result.
                outcome.warnings.retain(|warning| tidegate_machine::WarningCode::parse(&warning.code).is_some());
                self.world.responded(&request, result_digest(Ok(&outcome)), Some(outcome.config_version));
                Response::Done { config_version: outcome.config_version }
            }
            Err(RequestError::Rejected(rejection)) => {
                self.world.responded(&request, result_digest(Err(&rejection)), None);
                Response::Rejected
            }
            Err(RequestError::UnknownOutcome { .. }) => {
                self.world.count(|counts| counts.unknown += 1);
                Response::Unknown
            }
            Err(_) => Response::Refused,
        }
    }

    async fn read(&self) -> Response {
        match self.services.replica.read_linearizable().await {
            Ok(published) => {
                let state = &published.state;
                Response::State { config_version: state.config_version(), catalog: state.catalog().digest().0 }
            }
            Err(_) => Response::Refused,
        }
    }

    /// The gateway's order: proof, snapshot, decision, and only then the clock.
    async fn check(&self, client: u64, device: u64, release: u64, stopped_ms: u64) -> Response {
        let max_staleness = self.source.max_staleness();
        for is_second_try in [false, true] {
            if is_second_try {
                self.source.ensure_fresh(max_staleness).await;
            }
            let Some(view) = self.source.current() else { continue };
            self.world.answers_from(self.node, view.snapshot().stamp().config_version);
            let now = self.source.decision_now();
            let decided = self.decide(view.snapshot(), client, device, release, now);
            if stopped_ms > 0 && !is_second_try {
                let resumes_at = Instant::now() + Duration::from_millis(stopped_ms);
                tokio::time::interval_at(resumes_at, max_staleness).tick().await;
            }
            let Some(staleness) = view.staleness().filter(|age| *age <= max_staleness) else { continue };
            let (answered_at, decided_on) = (self.world.now(), decided.config_version);
            let (node, offered) = (self.node, decided.offered);
            if let Some(release) = &offered {
                self.world.offered(script::device(client, device), release.clone());
            }
            self.world.claimed(&Claim { node, answered_at, staleness, max_staleness, decided_on, offered });
            return Response::Checked { reason: decided.reason };
        }
        self.world.count(|counts| counts.stale_checks += 1);
        Response::Checked { reason: String::new() }
    }

    fn decide(&self, snapshot: &Snapshot, client: u64, device: u64, release: u64, now: Timestamp) -> Decided {
        let (cohort, device) = (script::cohort(client), script::device(client, device));
        let (release, attributes) = (script::release(client, release), [("cohort", cohort.as_str())]);
        let request = Check {
            product: PRODUCT,
            device: Some(&device),
            release: Some(&release),
            attributes: &attributes,
            security_epoch: Some(0),
            ..Check::default()
        };
        let decision = tidegate_eligibility::decide(snapshot, &request, now);
        self.source.record_sighting(
            snapshot.catalog(),
            (&request, None),
            tidegate_gateway::CheckOutcome::Idle,
            &Default::default(),
            now,
        );
        let offered = decision.target.filter(|_| decision.is_offer()).and_then(|target| target.release);
        Decided {
            reason: decision.reason.as_str().to_owned(),
            offered: offered.map(ToString::to_string),
            config_version: decision.config_version,
        }
    }
}
