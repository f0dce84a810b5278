//! Update check requests and responses of `tidegate.device.v1`.

use tidegate_check::{BadRequest, CheckRequest, CheckResponse, Mode, TraceLine};
use tidegate_model::{Artifact, Timestamp};

use crate::device::v1 as wire;

impl TryFrom<wire::CheckRequest> for CheckRequest {
    type Error = BadRequest;

    /// Applies the same limits as to JSON requests.
    fn try_from(request: wire::CheckRequest) -> Result<Self, BadRequest> {
        let mode = match wire::Mode::try_from(request.mode) {
            Ok(wire::Mode::Unspecified | wire::Mode::Background) => Mode::Background,
            Ok(wire::Mode::Interactive) => Mode::Interactive,
            Err(_) => return Err(BadRequest::of("mode", "must be background or interactive")),
        };
        let group = request.group.map(u8::try_from).transpose().map_err(|_| BadRequest::of("group", "must be 0 to 6"))?;
        let request = Self {
            product: request.product,
            device: request.device,
            release: request.release,
            bundle: request.bundle,
            version: request.version,
            attributes: request.attributes.into_iter().collect(),
            tags: request.tags,
            mode,
            group,
            security_epoch: request.security_epoch,
            min_config_version: request.min_config_version,
            pending: request.pending,
            nonce: request.nonce,
            explain: request.explain,
        };
        request.finish()
    }
}

impl From<&CheckResponse<'_>> for wire::CheckResponse {
    fn from(answer: &CheckResponse<'_>) -> Self {
        let text = |text: Option<&str>| text.map(str::to_owned);
        Self {
            eligible: answer.eligible,
            reason: answer.reason.as_str().to_owned(),
            target_release: text(answer.target_release),
            target_bundle: text(answer.target_bundle),
            version: text(answer.version),
            artifacts: answer.artifacts.iter().map(wire::Artifact::from).collect(),
            urgency: answer.urgency.unwrap_or_default().to_owned(),
            install_mode: answer.install_mode.unwrap_or_default().to_owned(),
            source: answer.source.unwrap_or_default().to_owned(),
            config_version: answer.config_version,
            epoch: answer.epoch,
            staleness_ms: answer.staleness_ms,
            node: answer.node.to_owned(),
            retry_after_s: u32::try_from(answer.retry_after_s).unwrap_or(u32::MAX),
            next_eligible_at_ms: answer.next_eligible_at.map(Timestamp::as_millis),
            expires_at_ms: answer.expires_at.map(Timestamp::as_millis),
            nonce: text(answer.nonce),
            trace: answer.trace.iter().map(wire::TraceStep::from).collect(),
        }
    }
}

impl From<&Artifact> for wire::Artifact {
    fn from(artifact: &Artifact) -> Self {
        Self {
            name: artifact.name.clone(),
            size: artifact.size,
            sha256: artifact.sha256.clone(),
            base_sha256: artifact.base_sha256.clone(),
            url: artifact.url.clone(),
        }
    }
}

impl From<&TraceLine> for wire::TraceStep {
    fn from(line: &TraceLine) -> Self {
        Self {
            step: line.step.to_owned(),
            subject: line.subject.clone(),
            code: line.code.to_owned(),
            detail: line.detail.clone(),
        }
    }
}
