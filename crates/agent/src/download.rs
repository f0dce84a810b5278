//! Downloads the file of a release and prepares it for installation.
//!
//! An interrupted download resumes after its last durable byte, if the server still has the same file. A complete file is
//! verified by size and SHA-256.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG, IF_RANGE, LAST_MODIFIED, RANGE};
use http::{HeaderMap, Method, StatusCode};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tidegate_http::{Client, ErrorKind, Request, Response, Timeouts, Url};
use tidegate_platform::{OpenMode, Spawner, VfsFile, causes};
use tokio::sync::watch;

use crate::data_dir::DataDir;
use crate::limits::{DOWNLOAD_SYNC_BYTES, REDIRECTS_MAX, RESPONSE_TIMEOUT, STALL_TIMEOUT};
use crate::machine::{FailureKind, FetchFailure};
use crate::messages::Artifact;
use crate::peers::Site;
use crate::settings::Payload;
use crate::{patch, unpack};

/// Buffer size for hashing a partial download.
const READ_BYTES: usize = 256 * 1024;

/// Downloads files into the data directory.
#[derive(Clone)]
pub struct Downloads {
    /// The HTTP client.
    pub client: Client,
    /// The data directory.
    pub dir: DataDir,
    /// Runs unpacking and patching off the event loop.
    pub spawner: Arc<dyn Spawner>,
    /// How files are prepared.
    pub payload: Payload,
    /// Whether an unpacked archive is retained as the base for the next delta.
    pub keeps_archive: bool,
    /// Peer-to-peer sharing, if enabled.
    pub site: Option<Site>,
    /// Sent with requests to the upstream.
    pub token: Option<http::HeaderValue>,
}

/// The resume point, stored beside a partial file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Bytes that survive a power loss.
    pub durable: u64,
    /// `ETag` or `Last-Modified`, for `If-Range`.
    pub validator: Option<String>,
}

fn failure(code: &'static str, kind: FailureKind, message: impl Into<String>) -> FetchFailure {
    FetchFailure { code, message: message.into(), kind, has_progressed: false }
}

fn disk_failure(error: &io::Error) -> FetchFailure {
    let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge);
    failure(if is_full { "DISK_FULL" } else { "DISK_FAILED" }, FailureKind::Retryable, error.to_string())
}

/// A partial download.
struct Part {
    path: PathBuf,
    progress_path: PathBuf,
    file: Arc<dyn VfsFile>,
    written: u64,
    progress: Progress,
    digest: Sha256,
    /// Tells peers how much they can read.
    shared: Option<watch::Sender<u64>>,
}

impl Downloads {
    /// Whether the file is already downloaded and prepared.
    #[must_use]
    pub fn is_ready(&self, sha256: &str) -> bool {
        let path = match self.payload {
            Payload::File | Payload::Executable => self.dir.file(sha256),
            Payload::Archive(_) => self.dir.app(sha256),
        };
        self.dir.vfs().exists(&path).unwrap_or(false)
    }

    /// Downloads and prepares a file that `upstream` offered, unless it is ready. Tries `delta` first.
    ///
    /// # Errors
    /// The failure says whether to retry. An invalid file is removed.
    pub async fn fetch(&self, artifact: &Artifact, delta: Option<&Artifact>, upstream: &Url) -> Result<(), FetchFailure> {
        if self.is_ready(&artifact.sha256) {
            return Ok(());
        }
        if !self.dir.vfs().exists(&self.dir.file(&artifact.sha256)).unwrap_or(false) {
            let is_patched = match delta {
                Some(delta) => self.apply_delta(artifact, delta, upstream).await?,
                None => false,
            };
            if !is_patched {
                self.download(artifact, upstream).await?;
            }
        }
        self.prepare(&artifact.sha256).await
    }

    /// Builds the file from a local base and a delta. Returns `false` if a full download is needed.
    ///
    /// # Errors
    /// The download of the delta was interrupted and can be resumed.
    async fn apply_delta(&self, artifact: &Artifact, delta: &Artifact, upstream: &Url) -> Result<bool, FetchFailure> {
        let vfs = self.dir.vfs();
        let Some(old) = delta.base_sha256.as_ref().map(|sha256| self.dir.file(sha256)) else { return Ok(false) };
        // A partial full download means that the delta has already failed.
        let has_begun = vfs.exists(&self.dir.file(&artifact.sha256).with_extension("part")).unwrap_or(false);
        if has_begun || !vfs.exists(&old).unwrap_or(false) {
            return Ok(false);
        }
        let file = self.dir.file(&delta.sha256);
        if !vfs.exists(&file).unwrap_or(false) {
            match self.download(delta, upstream).await {
                Ok(()) => {}
                Err(failure) if failure.kind == FailureKind::Transient => return Err(failure),
                Err(failure) => {
                    tracing::info!(error = failure.to_string(), "delta unavailable: downloading the full file");
                    return Ok(false);
                }
            }
        }
        let (into, sha256, size) = (self.dir.file(&artifact.sha256), artifact.sha256.clone(), artifact.size);
        let delta = file.clone();
        let result = self.spawner.run_blocking("patch", move || patch::apply(&old, &delta, &into, &sha256, size)).await;
        let result = result.unwrap_or_else(|_| Err(io::Error::other("patching panicked").into()));
        drop(vfs.remove_file(&file));
        if let Err(error) = &result {
            tracing::info!(error = causes(error), "cannot apply the delta: downloading the full file");
        }
        Ok(result.is_ok())
    }

    /// Makes a program executable, or unpacks an archive.
    async fn prepare(&self, sha256: &str) -> Result<(), FetchFailure> {
        let (file, app, payload) = (self.dir.file(sha256), self.dir.app(sha256), self.payload.clone());
        let work = move || match payload {
            Payload::File => Ok(()),
            Payload::Executable => unpack::make_executable(&file).map_err(unpack::Error::from),
            Payload::Archive(entry) => unpack::unpack(&file, &app, &entry),
        };
        match self.spawner.run_blocking("unpack", work).await {
            Ok(Ok(())) => {}
            Ok(Err(unpack::Error::Io(error))) => return Err(disk_failure(&error)),
            Ok(Err(error)) => {
                drop(self.dir.vfs().remove_file(&self.dir.file(sha256)));
                return Err(failure("BAD_ARCHIVE", FailureKind::Permanent, causes(&error)));
            }
            Err(_) => return Err(failure("BAD_ARCHIVE", FailureKind::Permanent, "unpacking panicked")),
        }
        if matches!(self.payload, Payload::Archive(_)) && !self.keeps_archive {
            // Free the disk space.
            drop(self.dir.vfs().remove_file(&self.dir.file(sha256)));
        }
        Ok(())
    }

    async fn download(&self, artifact: &Artifact, upstream: &Url) -> Result<(), FetchFailure> {
        let mut part = self.open(artifact).await.map_err(|error| self.discard(artifact, disk_failure(&error)))?;
        let before = part.written;
        let site = self.site.as_ref().filter(|site| site.shares(artifact));
        if let Some(site) = site {
            let filled = self.fill_from_peers(&mut part, artifact, site).await;
            filled.map_err(|error| self.discard(artifact, disk_failure(&error)))?;
        }
        let result = self.fill(&mut part, artifact, upstream).await;
        let result = result.and_then(|()| self.finish(&mut part, artifact, before > 0));
        if let Some(site) = site.filter(|_| result.is_ok()) {
            site.announce(artifact, self.token.as_ref()).await;
        }
        result.map_err(|error| match error.code {
            "DOWNLOAD_FAILED" => {
                let synced = part.make_durable(&self.dir);
                FetchFailure { has_progressed: synced.is_ok() && part.progress.durable > before, ..error }
            }
            _ => self.discard(artifact, error), // The data is invalid, or the disk is full.
        })
    }

    /// Removes a partial download.
    fn discard(&self, artifact: &Artifact, error: FetchFailure) -> FetchFailure {
        for ending in ["part", "from"] {
            drop(self.dir.vfs().remove_file(&self.dir.file(&artifact.sha256).with_extension(ending)));
        }
        error
    }

    /// Opens or creates the partial file, and hashes its durable bytes.
    async fn open(&self, artifact: &Artifact) -> io::Result<Part> {
        let vfs = self.dir.vfs();
        let path = self.dir.file(&artifact.sha256).with_extension("part");
        let progress_path = path.with_extension("from");
        let (file, progress) = match vfs.open(&path, OpenMode::Write) {
            Ok(file) => (file, self.dir.read_json(&progress_path).unwrap_or_default()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => (vfs.open(&path, OpenMode::CreateNew)?, Progress::default()),
            Err(error) => return Err(error),
        };
        // Detect a full disk now, not at the end of a long download.
        file.allocate(artifact.size)?;
        let durable = progress.durable.min(artifact.size);
        let mut part = Part { path, progress_path, file, written: 0, progress, digest: Sha256::new(), shared: None };
        let mut bytes = vec![0; READ_BYTES];
        while part.written < durable {
            let count = usize::try_from(durable - part.written).unwrap_or(usize::MAX).min(READ_BYTES);
            part.file.read_at(part.written, &mut bytes[..count])?;
            part.digest.update(&bytes[..count]);
            part.written += count as u64;
            tokio::task::yield_now().await;
        }
        Ok(part)
    }

    /// Downloads as much as the site's peers can provide, and serves the file to later ones from now on.
    async fn fill_from_peers(&self, part: &mut Part, artifact: &Artifact, site: &Site) -> io::Result<()> {
        let readable = self.dir.vfs().open(&part.path, OpenMode::Read)?;
        part.shared = Some(site.files.add_download(&artifact.sha256, readable, artifact.size, part.written));
        let Some(mut peers) = site.join(artifact, self.token.as_ref()).await else { return Ok(()) };
        while part.written < artifact.size
            && let Some(bytes) = peers.read(part.written).await
        {
            part.write(&bytes, &self.dir)?;
        }
        Ok(())
    }

    /// Downloads the remaining bytes.
    async fn fill(&self, part: &mut Part, artifact: &Artifact, upstream: &Url) -> Result<(), FetchFailure> {
        if part.written == artifact.size {
            return Ok(());
        }
        let mut response = self.request_remainder(part, artifact, upstream).await?;
        if response.status() == StatusCode::PARTIAL_CONTENT {
            let (start, total) = content_range(response.headers());
            if start != Some(part.written) || total.is_some_and(|total| total != artifact.size) {
                return Err(failure("WRONG_SIZE", FailureKind::Retryable, "the server sent the wrong byte range"));
            }
        } else {
            part.restart();
            let length = response.header(CONTENT_LENGTH).and_then(|value| value.parse::<u64>().ok());
            if let Some(length) = length.filter(|length| *length != artifact.size) {
                return Err(wrong_size(length, artifact));
            }
        }
        let validator = response.header(ETAG).filter(|tag| !tag.starts_with("W/")).or(response.header(LAST_MODIFIED));
        part.progress.validator = validator.map(str::to_owned);
        loop {
            let data = match response.chunk().await {
                Ok(Some(data)) => data,
                Ok(None) if part.written == artifact.size => return Ok(()),
                Ok(None) => return Err(wrong_size(part.written, artifact)),
                Err(error) => {
                    let message = format!("interrupted at {} of {} bytes: {error}", part.written, artifact.size);
                    return Err(failure("DOWNLOAD_FAILED", FailureKind::Transient, message));
                }
            };
            if part.written + data.len() as u64 > artifact.size {
                return Err(failure(
                    "WRONG_SIZE",
                    FailureKind::Retryable,
                    format!("the file exceeds the expected {} bytes", artifact.size),
                ));
            }
            part.write(&data, &self.dir).map_err(|error| disk_failure(&error))?;
        }
    }

    /// Requests the remaining range, or the entire file if the server rejects the range.
    async fn request_remainder(&self, part: &mut Part, artifact: &Artifact, upstream: &Url) -> Result<Response, FetchFailure> {
        let failed = |error: tidegate_http::Error| {
            let (code, kind) = match error.kind {
                ErrorKind::Url => ("BAD_URL", FailureKind::Retryable),
                ErrorKind::Redirect => ("DOWNLOAD_FAILED", FailureKind::Retryable),
                _ => ("DOWNLOAD_FAILED", FailureKind::Transient),
            };
            failure(code, kind, error.to_string())
        };
        let offered = upstream.join(artifact.url.as_deref().unwrap_or_default()).map_err(failed)?;
        // Behind a proxy, the server knows neither the path prefix nor always the host by which this device reaches it.
        let mut url = if artifact.is_hosted() { upstream.append(&artifact.hosted_path()) } else { offered.clone() };
        let timeouts = Timeouts { headers: RESPONSE_TIMEOUT, stall: STALL_TIMEOUT, total: None };
        loop {
            let mut request = Request { redirects_max: REDIRECTS_MAX, ..Request::new(Method::GET, url.clone(), timeouts) };
            let is_upstream = url == upstream.append(&artifact.hosted_path());
            request.headers.extend(self.token.clone().filter(|_| is_upstream).map(|token| (http::header::AUTHORIZATION, token)));
            if part.written > 0 {
                let headers = [(RANGE, Some(format!("bytes={}-", part.written))), (IF_RANGE, part.progress.validator.clone())];
                request.headers.extend(headers.into_iter().filter_map(|(name, value)| Some((name, value?.parse().ok()?))));
            }
            let response = self.client.send(request).await.map_err(failed)?;
            match response.status() {
                StatusCode::OK | StatusCode::PARTIAL_CONTENT => return Ok(response),
                StatusCode::RANGE_NOT_SATISFIABLE if part.written > 0 => part.restart(),
                // The URL names another cluster.
                StatusCode::NOT_FOUND if url != offered => url = offered.clone(),
                status => {
                    let is_busy = matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
                    let kind = if status.is_server_error() || is_busy { FailureKind::Transient } else { FailureKind::Retryable };
                    return Err(failure("DOWNLOAD_FAILED", kind, format!("{} returned {status}", response.url)));
                }
            }
        }
    }

    /// Verifies the digest, and gives the file its final name.
    fn finish(&self, part: &mut Part, artifact: &Artifact, was_resumed: bool) -> Result<(), FetchFailure> {
        let digest = hex::encode(part.digest.finalize_reset());
        if digest != artifact.sha256 {
            // The resumed prefix may be stale, so a fresh download can succeed.
            let kind = if was_resumed { FailureKind::Transient } else { FailureKind::Retryable };
            return Err(failure("WRONG_DIGEST", kind, format!("the file has SHA-256 {digest}, expected {}", artifact.sha256)));
        }
        let vfs = self.dir.vfs();
        let path = self.dir.file(&artifact.sha256);
        let dir = path.parent().unwrap_or(self.dir.path());
        let synced = part.file.sync_data().and_then(|()| vfs.rename(&part.path, &path)).and_then(|()| vfs.sync_dir(dir));
        synced.map_err(|error| disk_failure(&error))?;
        drop(vfs.remove_file(&part.progress_path));
        Ok(())
    }
}

impl Part {
    fn restart(&mut self) {
        self.written = 0;
        self.progress = Progress::default();
        self.digest = Sha256::new();
    }

    fn write(&mut self, data: &[u8], dir: &DataDir) -> io::Result<()> {
        self.file.write_at(self.written, data)?;
        self.digest.update(data);
        self.written += data.len() as u64;
        if let Some(shared) = &self.shared {
            shared.send_replace(self.written);
        }
        if self.written - self.progress.durable.min(self.written) >= DOWNLOAD_SYNC_BYTES {
            self.make_durable(dir)
        } else {
            Ok(())
        }
    }

    /// Syncs the file, then records the resume point.
    fn make_durable(&mut self, dir: &DataDir) -> io::Result<()> {
        self.file.sync_data()?;
        self.progress.durable = self.written;
        dir.write_json(&self.progress_path, &self.progress)
    }
}

fn wrong_size(found: u64, artifact: &Artifact) -> FetchFailure {
    failure("WRONG_SIZE", FailureKind::Retryable, format!("the file has {found} bytes, expected {}", artifact.size))
}

/// First byte and total length of `bytes 5-9/10`.
fn content_range(headers: &HeaderMap) -> (Option<u64>, Option<u64>) {
    let range = headers.get(CONTENT_RANGE).and_then(|value| value.to_str().ok()?.trim().strip_prefix("bytes "));
    let Some((part, total)) = range.and_then(|range| range.split_once('/')) else { return (None, None) };
    (part.split_once('-').and_then(|(start, _)| start.parse().ok()), total.parse().ok())
}
