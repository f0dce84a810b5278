//! `tidegate.admin.v1.DeploymentService`: three calls for owners of services, made of the same objects as everything else.

use tidegate_gateway::admission::Sender;
use tidegate_model::{BundleId, Command, PAYLOADS, ProductId, ReleaseId, Transition, Verb};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::edge::v1::Sighting;
use tidegate_proto::types::v1 as types;
use tonic::{Request, Response, Status, Streaming};

use super::{AdminApi, id};
use crate::auth::caller;
use crate::caller::Caller;
use crate::codec;
use crate::refusal::AdminCallError;

/// The cohort of a service that is new.
const COHORT: &str = "stable";

/// Services on machines.
#[derive(Clone)]
pub struct Deployments(pub AdminApi);

fn bundle_id(service: &str, version: &str) -> Result<String, AdminCallError> {
    id("service", service, ProductId::new)?;
    Ok(id("version", &format!("{service}-{version}"), BundleId::new)?.to_string())
}

impl Deployments {
    /// The service as a product with one cohort, unless it is there.
    async fn ensure_product(&self, caller: &Caller, service: &str) -> Result<(), Status> {
        let product = id("service", service, ProductId::new)?;
        self.0.0.read_linearizable().await.map_err(Status::from)?;
        if self.0.0.published()?.state.catalog().products().contains_key(&product) {
            return Ok(());
        }
        let product = types::Product {
            id: service.to_owned(),
            version_scheme: types::VersionScheme::Semver.into(),
            allow_unregistered: true,
            default_cohort: Some(COHORT.to_owned()),
            ..types::Product::default()
        };
        let cohort = types::Cohort { id: COHORT.to_owned(), product: service.to_owned(), ..types::Cohort::default() };
        self.apply(caller, "", vec![types::document::Spec::Product(product), types::document::Spec::Cohort(cohort)]).await
    }

    async fn apply(&self, caller: &Caller, request_id: &str, specs: Vec<types::document::Spec>) -> Result<(), Status> {
        self.0.0.write(caller, request_id, Command::Apply(documents(specs)?)).await?;
        Ok(())
    }
}

fn documents(specs: Vec<types::document::Spec>) -> Result<Vec<tidegate_model::Document>, AdminCallError> {
    codec::documents_in(specs.into_iter().map(|spec| types::Document { expected_version: None, spec: Some(spec) }).collect())
}

#[tonic::async_trait]
impl admin::deployment_service_server::DeploymentService for Deployments {
    async fn upload_new_payloads(
        &self,
        request: Request<Streaming<admin::UploadNewPayloadsRequest>>,
    ) -> Result<Response<admin::UploadNewPayloadsResponse>, Status> {
        let caller = caller(&request)?;
        let mut parts = request.into_inner();
        let first = parts.message().await?.ok_or_else(|| AdminCallError::field("service", "", "must be said first"))?;
        let admin::UploadNewPayloadsRequest { service, version, name, data } = first;
        let bundle = bundle_id(&service, &version)?;
        let mut upload = self.0.0.receive().await?;
        upload.take(data).await?;
        while let Some(part) = parts.message().await? {
            upload.take(part.data).await?;
        }
        let list = upload.finish().await?;
        let (size, sha256) = (list.size(), list.file().to_string());
        self.ensure_product(&caller, &service).await?;
        let artifact = types::Artifact {
            name: if name.is_empty() { service.clone() } else { name },
            size,
            sha256: sha256.clone(),
            url: Some(format!("{PAYLOADS}{sha256}")),
            ..types::Artifact::default()
        };
        let made = types::Bundle {
            id: bundle.clone(),
            product: service,
            version: Some(version),
            artifacts: vec![artifact],
            ..types::Bundle::default()
        };
        self.apply(&caller, "", vec![types::document::Spec::Bundle(made)]).await?;
        Ok(Response::new(admin::UploadNewPayloadsResponse { bundle, sha256, size }))
    }

    async fn request_deploy_payload_to_targets(
        &self,
        request: Request<admin::RequestDeployPayloadToTargetsRequest>,
    ) -> Result<Response<admin::RequestDeployPayloadToTargetsResponse>, Status> {
        let caller = caller(&request)?;
        let admin::RequestDeployPayloadToTargetsRequest { service, version, targets, request_id } = request.into_inner();
        if targets.is_empty() {
            return Err(AdminCallError::field("targets", "", "must name a machine").into());
        }
        let release = bundle_id(&service, &version)?;
        let published = self.0.0.published()?;
        let product = id("service", &service, ProductId::new)?;
        let product = published.state.catalog().products().get(&product);
        let cohort = product.and_then(|product| product.body.default_cohort.as_ref()).map_or(COHORT, |cohort| cohort.as_str());
        let spec = types::ReleaseSpec {
            id: release.clone(),
            product: service,
            cohort: cohort.to_owned(),
            bundle: release.clone(),
            version_requirement: Some(format!("<{version}")),
            version: Some(version),
            ..types::ReleaseSpec::default()
        };
        let stage = types::Stage {
            name: "targets".to_owned(),
            selector: Some(types::Selector { devices: targets, ..types::Selector::default() }),
            ..types::Stage::default()
        };
        let policy = types::Policy { release: release.clone(), stages: vec![stage], ..types::Policy::default() };
        let make = documents(vec![types::document::Spec::Release(spec), types::document::Spec::Policy(policy)])?;
        let publish = Transition {
            release: id("version", &release, ReleaseId::new)?,
            expected_version: None,
            reason: None,
            // Whoever has the version before keeps it.
            verb: Verb::Publish { supersede: true, insert_unphased: false },
        };
        self.0.0.write(&caller, &request_id, Command::Batch(vec![Command::Apply(make), Command::Transition(publish)])).await?;
        Ok(Response::new(admin::RequestDeployPayloadToTargetsResponse { release }))
    }

    async fn report_running_version(
        &self,
        request: Request<admin::ReportRunningVersionRequest>,
    ) -> Result<Response<admin::ReportRunningVersionResponse>, Status> {
        let admin::ReportRunningVersionRequest { machine, service, version } = request.into_inner();
        let event = InstallEvent {
            event_id: self.0.0.draw_request_id().to_string(),
            product: service.clone(),
            device: machine.clone(),
            bundle: Some(bundle_id(&service, &version)?),
            version: Some(version.clone()),
            kind: InstallEventKind::Running.into(),
            ..InstallEvent::default()
        };
        self.0.0.record_events(vec![event], |_| Sender::Operator).await?;
        let seen = Sighting { product: service, device: machine, version, ..Sighting::default() };
        self.0.0.record_operator_sighting(seen).await;
        Ok(Response::new(admin::ReportRunningVersionResponse {}))
    }
}
