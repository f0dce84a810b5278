//! `--root`: verifies each offer against the product's TUF repository before the state machine sees it.
//!
//! An offer names a file by its SHA-256, and downloads, deltas and peers must all produce that digest. The check that precedes an
//! installation is verified too, so no other path needs a rule.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tidegate_http::{Client, Request, Timeouts, Url};
use tidegate_model::{Span, Timestamp};
use tidegate_platform::freshness::whole_ms;
use tidegate_platform::{BootTime, Clock, Vfs};
use tidegate_tuf::{Error, History, Root, Source, Targets, TimestampAge};

use crate::data_dir::DataDir;
use crate::limits::{REDIRECTS_MAX, RESPONSE_TIMEOUT, TIMESTAMP_AGE_STEP_MS};
use crate::messages::{Artifact, CheckResponse};
use crate::upstreams::{Identity, UpstreamError, Upstreams};

const FILE: &str = "trust.json";
const ROOT_BYTES_MAX: u64 = 512 * 1024;
const MEMORY_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// A signer may change the repository between two requests, and a balancer may choose a node that lags.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// `trust.json`, format 2, which adds `timestamp_age`. It is apart from `state.json`, so that resetting that forgets no rotation and no version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Memory {
    format: u32,
    metadata: BTreeMap<String, String>,
    history: History,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    timestamp_age: Option<TimestampAge>,
}

/// What a verification needs.
#[derive(Clone)]
pub struct Verifier {
    /// The pinned root. It is read each time, so that an idle agent holds no metadata.
    pub root: PathBuf,
    /// The agent's directory.
    pub dir: DataDir,
    /// Where the metadata is.
    pub upstreams: Upstreams,
    /// The device.
    pub identity: Identity,
    /// Its clocks.
    pub clock: Arc<dyn Clock>,
    /// Up to when the age of the timestamp is recorded.
    pub aged_until: Arc<Mutex<BootTime>>,
}

/// Reads and verifies a pinned root.
///
/// # Errors
/// It is unreadable, malformed or not signed by its own keys.
pub fn read_root(vfs: &dyn Vfs, path: &Path, product: &str) -> Result<String, Error> {
    let invalid =
        |cause: String| Error { code: "METADATA_INVALID", message: format!("cannot use --root {}: {cause}", path.display()) };
    let root = vfs.read_text(path, ROOT_BYTES_MAX).map_err(|error| invalid(error.to_string()))?;
    match Root::verify(std::slice::from_ref(&root)).map_err(|error| invalid(error.message))?.product() {
        Some(other) if other != product => Err(invalid(format!("it is the root of product {other}, not {product}"))),
        Some(_) | None => Ok(root),
    }
}

impl Verifier {
    /// Refreshes the metadata, beginning at upstream `first`, and verifies the offer in `response` if it has one.
    ///
    /// # Errors
    /// The metadata or the offer is not to be trusted.
    pub async fn verify(&self, response: &CheckResponse, running: Option<&str>, first: usize, now_ms: i64) -> Result<(), Error> {
        let (vfs, path) = (self.dir.vfs(), self.dir.path().join(FILE));
        let root = read_root(vfs, &self.root, &self.identity.product)?;
        // Without the file, verification starts again from the pinned root.
        let stored: Memory = vfs
            .read_bounded(&path, MEMORY_BYTES_MAX)
            .ok()
            .and_then(|bytes| serde_json::from_slice(&bytes).ok())
            .unwrap_or_default();
        let (mut memory, mut errors) = (Memory { format: 2, ..stored.clone() }, Vec::new());
        memory.timestamp_age.get_or_insert_default().advance(self.take_elapsed());
        let urls = self.upstreams.urls();
        for url in urls.iter().cycle().skip(first).take(urls.len().max(2)) {
            tokio::time::sleep(if errors.len() == 1 { RETRY_DELAY } else { Duration::ZERO }).await;
            let source = Repository { client: self.upstreams.client.clone(), url: url.clone(), identity: self.identity.clone() };
            let targets = tidegate_tuf::refresh(
                source,
                (&self.identity.product, &root),
                &mut memory.metadata,
                Timestamp::from_millis(now_ms),
            )
            .await;
            let targets =
                targets.and_then(|it| memory.timestamp_age.get_or_insert_default().check(&memory.metadata).map(|()| it));
            memory.history.record(running, targets.as_ref().unwrap_or(&Targets::default()));
            let Err(error) = targets.and_then(|targets| verify_offer(response, &targets, &mut memory.history)) else {
                errors.clear();
                break;
            };
            errors.push(error);
        }
        if memory != stored {
            let unsaved = |error| Error { code: "DISK_FAILED", message: format!("cannot write {}: {error}", path.display()) };
            self.dir.write_json(&path, &memory).map_err(unsaved)?;
        }
        errors.into_iter().min_by_key(|error| error.code == Error::UNAVAILABLE).map_or(Ok(()), Err)
    }

    /// The running time that the timestamp's age lacks, once that is worth a write.
    fn take_elapsed(&self) -> Span {
        let (mut until, now) = (self.aged_until.lock().unwrap_or_else(PoisonError::into_inner), self.clock.boot());
        let elapsed_ms = whole_ms(now.since(*until));
        if elapsed_ms < TIMESTAMP_AGE_STEP_MS {
            return Span::ZERO;
        }
        *until = now;
        Span::from_millis(elapsed_ms.unsigned_abs())
    }
}

fn verify_offer(response: &CheckResponse, targets: &Targets, history: &mut History) -> Result<(), Error> {
    let Some(target) = response.target() else { return Ok(()) };
    let version = target.version.unwrap_or_default();
    for Artifact { name, size, sha256, platform, .. } in
        response.artifacts.iter().filter(|artifact| artifact.base_sha256.is_none())
    {
        let signed =
            targets.files.get(&(version.clone(), name.clone())).filter(|file| (file.size, &file.sha256) == (*size, sha256));
        let message = format!(
            "file {name} with SHA-256 {sha256} is not signed as version {version}; if it is yours, run `tidegate bundle sign`"
        );
        let signed = signed.ok_or(Error { code: Error::UNSIGNED, message })?;
        let offered = platform.as_deref().unwrap_or_default();
        if let Some(built_for) = signed.platform.as_deref().filter(|built_for| *built_for != offered) {
            let message = format!("file {name} is signed for platform {built_for:?}, and offered for {offered:?}");
            return Err(Error { code: Error::UNSIGNED, message });
        }
        history.allow(&signed.statement)?;
    }
    Ok(())
}

/// The product's current root, unverified; `None` if the product is not signed.
///
/// # Errors
/// No upstream has responded.
pub async fn fetch_root(upstreams: &Upstreams, identity: Identity) -> Result<Option<String>, String> {
    let mut failure = String::new();
    for url in &upstreams.urls() {
        let source = Repository { client: upstreams.client.clone(), url: url.clone(), identity: identity.clone() };
        match source.fetch("1.root.json", ROOT_BYTES_MAX).await {
            Ok(None) => return Ok(None),
            Ok(Some(_)) => {
                return Ok(source.fetch("root.json", ROOT_BYTES_MAX).await?.map(|it| String::from_utf8_lossy(&it).into()));
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

struct Repository {
    client: Client,
    url: Url,
    identity: Identity,
}

impl Source for Repository {
    async fn fetch(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>, String> {
        let url = self.url.append(&format!("/v1/tuf/{}/{name}", self.identity.product));
        let mut request =
            Request { redirects_max: REDIRECTS_MAX, ..Request::new(Method::GET, url, Timeouts::total(4 * RESPONSE_TIMEOUT)) };
        request.headers.extend(self.identity.token.clone().map(|token| (AUTHORIZATION, token)));
        let mut response = self.client.send(request).await.map_err(|error| error.to_string())?;
        let body = response.bytes(usize::try_from(bytes_max).unwrap_or(usize::MAX)).await.map_err(|error| error.to_string())?;
        match response.status() {
            StatusCode::OK => Ok(Some(body.into())),
            StatusCode::NOT_FOUND if name.ends_with(".root.json") => Ok(None),
            StatusCode::NOT_FOUND => {
                Err(format!("{} does not exist; run `tidegate trust init`, and upgrade the edges", response.url))
            }
            status => {
                let problem = serde_json::from_slice(&body).unwrap_or_default();
                Err(UpstreamError::of_problem(&format!("{} returned {status}", response.url), &problem).message)
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_samples_are_read_completely() {
        for sample in
            [include_str!("../../../tests/compat/agent-trust-1.json"), include_str!("../../../tests/compat/agent-trust-2.json")]
        {
            let memory: Memory = serde_json::from_str(sample).unwrap();
            assert_eq!(serde_json::to_value(memory).unwrap(), sample.parse::<serde_json::Value>().unwrap());
        }
    }
}
