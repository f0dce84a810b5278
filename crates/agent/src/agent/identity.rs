//! The agent's credential, and the verification of its checks.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use http::HeaderValue;

use super::{Agent, Exchange, Work};
use crate::data_dir::DataDir;
use crate::limits::{RENEWAL_INTERVAL_MS, RENEWAL_RETRY_MS};
use crate::machine::CheckContext;
use crate::messages::CheckResponse;
use crate::settings::Settings;
use crate::token::{self, TokenError};
use crate::trust::Verifier;
use crate::upstreams::{UpstreamError, UpstreamResult};

/// The token of `--device-token-file`, or the credential of an earlier enrolment.
pub(super) fn read_token(settings: &Settings, dir: &DataDir) -> Result<Option<HeaderValue>, TokenError> {
    // A machine that has joined again has a new device key, which replaces that of its services.
    let device_in = |path: &Path| token::device(&token::read(dir.vfs(), path).ok()?);
    let machine = settings.enrol_token_file.as_deref().and_then(device_in);
    let is_current = |path: &PathBuf| machine.is_none() || device_in(path) == machine;
    let enrolled = Some(credential_path(dir)).filter(|path| dir.vfs().exists(path).unwrap_or(true) && is_current(path));
    match settings.device_token_file.clone().or(enrolled) {
        Some(path) => token::read(dir.vfs(), &path).map(Some),
        // A wrong path fails now, and not at each attempt.
        None => settings.enrol_token_file.iter().try_for_each(|path| token::read(dir.vfs(), path).map(drop)).map(|()| None),
    }
}

fn credential_path(dir: &DataDir) -> PathBuf {
    dir.path().join("credential")
}

impl Agent {
    /// The agent neither checks nor reports before its first attempt to enrol, which changes its device key. After a failure it goes
    /// on without a credential, which the product may not require yet.
    pub(super) fn must_enrol(&self) -> bool {
        self.identity.token.is_none() && self.settings.enrol_token_file.is_some() && self.enrol_failure.is_none()
    }

    /// Whether the next check must wait for another attempt to enrol. Without a credential, it would be sent under another device key.
    pub(super) fn check_awaits_enrolment(&self) -> bool {
        let due_ms = self.machine.state().checks.due_ms;
        self.must_enrol() || self.enrol_failure.as_ref().is_some_and(|(_, failed_for)| *failed_for != Some(due_ms))
    }

    /// Enrols, or trades the enrolled credential for one of a current node, if that is due.
    pub(super) fn enrolment(&self, now: i64) -> Option<Work<Exchange>> {
        let token = match (&self.identity.token, &self.settings.enrol_token_file) {
            (None, Some(path))
                if self.renewal_due_ms <= now || self.machine.due_check(now).is_some() && self.check_awaits_enrolment() =>
            {
                token::read(self.dir.vfs(), path).map_err(UpstreamError::new)
            }
            (Some(token), _) if self.settings.device_token_file.is_none() && self.renewal_due_ms <= now => Ok(token.clone()),
            _ => return None,
        };
        let (upstreams, product, first) = (self.host.upstreams.clone(), Arc::clone(&self.identity.product), self.upstream);
        Some(Box::pin(async move {
            Exchange::Enrolment(async { upstreams.enrol(&product, None, &token?, first).await.map(|it| it.credential) }.await)
        }))
    }

    pub(super) fn enrolled(&mut self, result: Result<String, UpstreamError>, now: i64) {
        let result = result.and_then(|credential| self.store_credential(&credential, now).map_err(UpstreamError::new));
        self.renewal_due_ms = now + if result.is_ok() { RENEWAL_INTERVAL_MS } else { RENEWAL_RETRY_MS };
        let error = result.err().inspect(|error| tracing::warn!(error = error.message, "cannot obtain a device credential"));
        let due_check_ms = Some(self.machine.state().checks.due_ms).filter(|due_ms| *due_ms <= now);
        self.enrol_failure = error.filter(|_| self.identity.token.is_none()).map(|error| (error, due_check_ms));
    }

    fn store_credential(&mut self, credential: &str, now: i64) -> io::Result<()> {
        let token = token::parse(credential.as_bytes());
        let device = token
            .as_ref()
            .and_then(token::device)
            .filter(|device| self.identity.token.is_none() || **device == *self.identity.device);
        let device = device.ok_or_else(|| io::Error::other("the response has no credential for this device"))?;
        if token != self.identity.token {
            self.dir.vfs().replace(&credential_path(&self.dir), credential.as_bytes())?;
            tracing::info!(device, previous_device = &*self.identity.device, "stored a device credential");
        }
        self.machine.set_device(&device, now);
        (self.identity.device, self.identity.token) = (device.into(), token);
        Ok(())
    }

    /// A check, followed by a verification if it has an offer, the running version is new, or the metadata is a day old.
    pub(super) fn verified(
        &self,
        context: CheckContext,
        check: impl Future<Output = UpstreamResult<CheckResponse>> + Send + 'static,
    ) -> Work<Exchange> {
        let verifier = self.settings.root.clone().map(|root| {
            Box::new(Verifier {
                root,
                dir: self.dir.clone(),
                upstreams: self.host.upstreams.clone(),
                identity: self.identity.clone(),
                clock: Arc::clone(&self.host.platform.clock),
                aged_until: Arc::clone(&self.aged_until),
            })
        });
        let running = context.runs.as_ref().unwrap_or(&self.settings.runs).version.clone();
        let (clock, due_ms) =
            (Arc::clone(&self.host.platform.clock), if self.refreshed.0 == context.runs { self.refreshed.1 } else { 0 });
        Box::pin(async move {
            let (result, now) = (check.await, clock.wall_ms());
            let verdict = match (verifier, &result) {
                (Some(verifier), Ok((response, upstream)))
                    if response.target().is_some() || response.download.is_some() || due_ms <= now =>
                {
                    let response = &response.early().unwrap_or_else(|| response.clone());
                    Some(Box::pin(verifier.verify(response, running.as_deref(), *upstream, now)).await)
                }
                _ => None,
            };
            Exchange::Check(context, Box::new(result), verdict)
        })
    }
}
