//! `--root`: verifies each offer against the product's TUF repository before the state machine sees it.
//!
//! An offer names a file by its SHA-256, and downloads, deltas and peers must all produce that digest. The check that precedes an
//! installation is verified too, so no other path needs a rule.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::header::AUTHORIZATION;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tidegate_http::{Client, Request, Timeouts, Url};
use tidegate_model::Timestamp;
use tidegate_platform::Vfs;
use tidegate_tuf::{Error, History, Root, Source, Targets};

use crate::data_dir::DataDir;
use crate::limits::{REDIRECTS_MAX, RESPONSE_TIMEOUT};
use crate::messages::{Artifact, CheckResponse};
use crate::upstreams::{Identity, Upstreams};

const FILE: &str = "trust.json";
const ROOT_BYTES_MAX: u64 = 512 * 1024;
const MEMORY_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// A signer may change the repository between two requests, and a balancer may choose a node that lags.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// `trust.json`, format 1. It is apart from `state.json`, so that resetting that forgets no rotation and no version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Memory {
    format: u32,
    metadata: BTreeMap<String, String>,
    history: History,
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
        let (mut memory, mut errors) = (Memory { format: 1, ..stored.clone() }, Vec::new());
        for url in self.upstreams.urls.iter().cycle().skip(first).take(self.upstreams.urls.len().max(2)) {
            tokio::time::sleep(if errors.len() == 1 { RETRY_DELAY } else { Duration::ZERO }).await;
            let source = Repository { client: self.upstreams.client.clone(), url: url.clone(), identity: self.identity.clone() };
            let targets = tidegate_tuf::refresh(
                source,
                (&self.identity.product, &root),
                &mut memory.metadata,
                Timestamp::from_millis(now_ms),
            )
            .await;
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
}

fn verify_offer(response: &CheckResponse, targets: &Targets, history: &mut History) -> Result<(), Error> {
    let Some(target) = response.target() else { return Ok(()) };
    let version = target.version.unwrap_or_default();
    for Artifact { name, size, sha256, .. } in response.artifacts.iter().filter(|artifact| artifact.base_sha256.is_none()) {
        let signed =
            targets.files.get(&(version.clone(), name.clone())).filter(|file| (file.size, &file.sha256) == (*size, sha256));
        let message = format!(
            "file {name} with SHA-256 {sha256} is not signed as version {version}; if it is yours, run `tidegate bundle sign`"
        );
        history.allow(&signed.ok_or(Error { code: "UNSIGNED", message })?.statement)?;
    }
    Ok(())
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
            status => Err(format!("{} returned {status}", response.url)),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_sample_is_read_completely() {
        let sample =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/compat/agent-trust-1.json")).unwrap();
        let memory: Memory = serde_json::from_str(&sample).unwrap();
        assert_eq!(serde_json::to_value(memory).unwrap(), sample.parse::<serde_json::Value>().unwrap());
    }
}
