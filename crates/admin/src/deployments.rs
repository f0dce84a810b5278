//! Upload, deploy and report: shortcuts for service owners, built from ordinary objects.

use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use tidegate_gateway::admission::Sender;
use tidegate_model::{BundleId, Command, DeviceKey, Document, PAYLOADS, ProductId, VersionText};
use tidegate_planning::machines;
use tidegate_planning::release::{Target, containers};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind};
use tidegate_proto::edge::v1::Sighting;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result, codec};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::id;

fn bundle_id(service: &str, version: &str) -> Result<String> {
    id("service", service, ProductId::new)?;
    Ok(id("version", &format!("{service}-{version}"), BundleId::new)?.to_string())
}

impl Admin {
    /// Creates the service's product and cohort unless the product exists.
    async fn ensure_product(&self, caller: &Caller, service: &str) -> Result<()> {
        let product = id("service", service, ProductId::new)?;
        let published = self.authorize(caller, Action::ReadCatalog)?.replica.read_linearizable().await?;
        if published.state.catalog().products().contains_key(&product) {
            return Ok(());
        }
        let specs = containers(&Target::new_product(product, None)).into_iter();
        self.execute(caller, "", Command::Apply(specs.map(|spec| Document { spec, expected_version: None }).collect()))
            .await
            .map(drop)
    }

    /// Uploads a file as a new version of a service. The first part names both.
    pub async fn upload_new_payloads(
        &self,
        caller: &Caller,
        mut parts: BoxStream<'static, Result<admin::UploadNewPayloadsRequest>>,
    ) -> Result<admin::UploadNewPayloadsResponse> {
        let node = self.authorize(caller, Action::UploadFiles)?;
        let first =
            parts.try_next().await?.ok_or_else(|| RequestError::field("service", "", "must be set in the first message"))?;
        let admin::UploadNewPayloadsRequest { service, version, name, data } = first;
        caller.require(Some(&service))?;
        let bundle = bundle_id(&service, &version)?;
        let mut upload = node.payloads.begin_streamed_upload().await?;
        upload.append(data).await?;
        while let Some(part) = parts.try_next().await? {
            upload.append(part.data).await?;
        }
        let list = upload.finish().await?;
        node.uploaded.record(caller, &list.ids());
        let (size, sha256) = (list.size(), list.file().to_string());
        self.ensure_product(caller, &service).await?;
        let artifact = types::Artifact {
            name: if name.is_empty() { service.clone() } else { name },
            size,
            sha256: sha256.clone(),
            url: Some(format!("{PAYLOADS}{sha256}")),
            ..types::Artifact::default()
        };
        let spec = types::Bundle {
            id: bundle.clone(),
            product: service,
            version: Some(version),
            artifacts: vec![artifact],
            ..types::Bundle::default()
        };
        let document = types::Document { expected_version: None, spec: Some(types::document::Spec::Bundle(spec)) };
        self.execute(caller, "", Command::Apply(codec::documents_in(vec![document])?)).await?;
        Ok(admin::UploadNewPayloadsResponse { bundle, sha256, size })
    }

    /// Offers an uploaded version to the named machines. The warnings are separate, because the released response cannot gain a field.
    pub async fn request_deploy_payload_to_targets(
        &self,
        caller: &Caller,
        request: admin::RequestDeployPayloadToTargetsRequest,
    ) -> Result<(admin::RequestDeployPayloadToTargetsResponse, Vec<types::Warning>)> {
        let node = self.authorize(caller, Action::WriteCatalog)?;
        let admin::RequestDeployPayloadToTargetsRequest { service, version, targets, request_id } = request;
        caller.require(Some(&service))?;
        if targets.is_empty() {
            return Err(RequestError::field("targets", "", "must name a machine"));
        }
        let bundle = id("version", &bundle_id(&service, &version)?, BundleId::new)?;
        let targets = targets.iter().map(|key| id("targets", key, DeviceKey::new)).collect::<Result<_>>()?;
        let (product, version) = (id("service", &service, ProductId::new)?, id("version", &version, VersionText::new)?);
        let published = node.replica.read_linearizable().await?;
        let catalog = published.state.catalog();
        let existing = catalog.products().get(&product).and_then(|stored| Target::existing(&stored.body, None));
        let target = existing.unwrap_or_else(|| Target::new_product(product, None));
        let version = target.scheme.normalize(&version).unwrap_or(version);
        let plan = machines::plan(catalog, &target, &bundle, &version, &targets)
            .map_err(|invalid| RequestError::field("version", &invalid.value, invalid.rule))?;
        let mut warnings: Vec<types::Warning> = plan.warning.iter().map(Into::into).collect();
        if !plan.commands.is_empty() {
            warnings.extend(self.execute(caller, &request_id, Command::Batch(plan.commands)).await?.warnings);
        }
        let release = plan.release.map(|id| id.to_string()).unwrap_or_default();
        Ok((admin::RequestDeployPayloadToTargetsResponse { release }, warnings))
    }

    /// Records the version that a machine runs.
    pub async fn report_running_version(
        &self,
        caller: &Caller,
        request: admin::ReportRunningVersionRequest,
    ) -> Result<admin::ReportRunningVersionResponse> {
        let node = self.authorize(caller, Action::WriteFleet)?;
        let admin::ReportRunningVersionRequest { machine, service, version } = request;
        self.require_reporter(caller, &service)?;
        let event = InstallEvent {
            event_id: node.replica.generate_request_id().to_string(),
            product: service.clone(),
            device: machine.clone(),
            bundle: Some(bundle_id(&service, &version)?),
            version: Some(version.clone()),
            kind: InstallEventKind::Running.into(),
            ..InstallEvent::default()
        };
        node.events.ensure_loaded().await?;
        node.events.record_events(vec![event], |_| Sender::Operator).await?;
        let checked_at_ms = Some(node.replica.decision_time().as_millis());
        let seen = Sighting { product: service, device: machine, version, checked_at_ms, ..Sighting::default() };
        node.events.record_operator_sighting(seen).await?;
        Ok(admin::ReportRunningVersionResponse {})
    }
}
