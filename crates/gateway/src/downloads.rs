//! `GET` and `HEAD /v1/payloads/SHA256[/NAME]`: downloads of hosted files, with range requests.
//!
//! Files are content-addressed, so a client can resume at any node. `/pieces` lists the hashes of a file's pieces, with which a
//! client verifies what it downloads from peers.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use http::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, HeaderName, IF_RANGE,
    RANGE,
};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use tidegate_check::SnapshotGuard;
use tidegate_dialects::segments;
use tokio::sync::Semaphore;

use crate::admission::{DeviceToken, Rules};
use crate::body::Body;
use crate::check_service::CheckService;
use crate::hosted_files::{HostedFile, HostedFiles};
use crate::limits::DOWNLOADS_MAX;
use crate::payload::{Download, Payload, PayloadUnavailable};
use crate::peers::{DOWNLOADING_HEADER, PEERS_HEADER, Peer, PeerTracker};
use crate::problem::{HttpResult, Refusal};
use crate::ranges::{self, ByteRange, parse_range};
use crate::response::{JSON, if_none_match, respond};

/// The content of a URL never changes. The time only bounds how long a cache serves a file after its recall.
const CACHEABLE: &str = "public, max-age=3600, must-revalidate";

/// Devices retry after a 503. After a 404 for a delta they download the full file.
fn missing(file: &HostedFile, checks: &CheckService) -> Refusal {
    if file.artifact().base_sha256.is_some() {
        Refusal::NotFound
    } else {
        unavailable(checks, "the file is missing from the storage")
    }
}

fn unavailable(checks: &CheckService, why: &str) -> Refusal {
    Refusal::Unavailable { why: why.to_owned(), retry_after_s: checks.retry_soon_s() }
}

/// The details may name the bucket, so they only go to the log.
fn unreadable(checks: &CheckService, error: &PayloadUnavailable) -> Refusal {
    tracing::warn!(%error, "cannot read a file for a download");
    unavailable(checks, "the file storage is unavailable")
}

/// Serves hosted files.
pub(crate) struct Downloads {
    permits: Arc<Semaphore>,
    /// Cached for one epoch and config version.
    names: Mutex<(u64, u64, Arc<HostedFiles>)>,
    peers: PeerTracker,
}

impl Default for Downloads {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(DOWNLOADS_MAX)), names: Mutex::default(), peers: PeerTracker::default() }
    }
}

impl Downloads {
    /// Looks up a downloadable file.
    fn find(
        &self,
        checks: &CheckService,
        sha256: &str,
        name: Option<&str>,
        token: &DeviceToken,
    ) -> Result<Option<HostedFile>, Refusal> {
        let guard = checks.source().current().ok_or_else(|| checks.not_ready())?;
        let (names, rules) = (self.names(&*guard), Rules::of(&*guard, checks.source().decision_now()));
        let found = names.find(sha256, name, |product| names.admit(rules, product.as_str(), token))?;
        Ok(found.map(|file| file.public_if(|product| rules.is_public(product.as_str()))))
    }

    /// Serves `PRODUCT/FILE` of a TUF repository.
    pub(crate) fn metadata(&self, checks: &CheckService, path: &str, headers: &HeaderMap) -> HttpResult {
        let ([product, name], guard) =
            (segments::<2>(path).ok_or(Refusal::NotFound)?, checks.source().current().ok_or_else(|| checks.not_ready())?);
        let (rules, token) = (Rules::of(&*guard, checks.source().decision_now()), DeviceToken::from_headers(headers));
        self.names(&*guard).admit(rules, &product, &token)?;
        let repository = guard.trust().get(product.as_str()).and_then(|trust| trust.repository.as_ref());
        // Keys may precede their product, which is not public until it says so.
        if repository.is_some() && !rules.catalog.products().contains_key(product.as_str()) {
            rules.prove(&product, None, &token)?;
        }
        let file = repository.and_then(|repository| repository.file(&name));
        Ok(respond(StatusCode::OK, JSON, file.ok_or(Refusal::NotFound)?.clone()))
    }

    fn names(&self, guard: &dyn SnapshotGuard) -> Arc<HostedFiles> {
        let stamp = guard.snapshot().stamp();
        let known = self.names.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if (known.0, known.1) == (stamp.epoch, stamp.config_version) {
            known.2
        } else {
            let names = Arc::new(HostedFiles::of(guard.snapshot().catalog()));
            *self.names.lock().unwrap_or_else(PoisonError::into_inner) = (stamp.epoch, stamp.config_version, Arc::clone(&names));
            names
        }
    }

    async fn open(
        &self,
        checks: &CheckService,
        path: &str,
        token: &DeviceToken,
    ) -> Result<(HostedFile, Arc<dyn Payload>), Refusal> {
        let (sha256, name) = match path.split_once('/') {
            // Directories are only there for clients that look for their architecture in the URL.
            Some((sha256, rest)) => (sha256, Some(rest.rsplit('/').next().and_then(segments::<1>).ok_or(Refusal::NotFound)?)),
            None => (path, None),
        };
        let file = self.find(checks, sha256, name.as_ref().map(|[name]| name.as_str()), token)?.ok_or(Refusal::NotFound)?;
        if file.is_held && file.artifact().base_sha256.is_none() {
            return Err(missing(&file, checks));
        }
        let payload = checks.source().payload(&file.artifact().sha256).await.map_err(|error| unreadable(checks, &error))?;
        let payload = payload.ok_or_else(|| missing(&file, checks))?;
        Ok((file, payload))
    }

    pub(crate) async fn handle(
        &self,
        checks: &CheckService,
        path: &str,
        method: &Method,
        headers: &HeaderMap,
        token: &DeviceToken,
    ) -> HttpResult {
        let (path, is_list) = path.strip_suffix("/pieces").map_or((path, false), |path| (path, true));
        let (file, payload) = self.open(checks, path, token).await?;
        let sha256 = file.artifact().sha256.as_str();
        let peer = Peer::of(headers);
        if is_list {
            let complete = peer.as_ref().map(|peer| self.peers.others(sha256, peer));
            let downloading =
                peer.filter(|_| headers.contains_key(DOWNLOADING_HEADER)).map(|peer| self.peers.join(sha256, &peer));
            return Ok(pieces(&*payload, [(PEERS_HEADER, complete), (DOWNLOADING_HEADER, downloading)]));
        }
        let is_announcement = peer.is_some() && *method == Method::HEAD;
        let is_cacheable = file.is_public && !is_announcement;
        if let Some(peer) = peer.filter(|_| is_announcement) {
            self.peers.add(sha256, &peer);
        }
        let (size, tag) = (payload.size(), format!("\"{sha256}\""));
        let build = |status, length: u64, body| {
            let mut response = Response::new(body);
            *response.status_mut() = status;
            let headers = response.headers_mut();
            headers.insert(ETAG, text(&tag));
            headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
            let is_cacheable = is_cacheable && status != StatusCode::RANGE_NOT_SATISFIABLE;
            headers.insert(CACHE_CONTROL, HeaderValue::from_static(if is_cacheable { CACHEABLE } else { "private, no-store" }));
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
            headers.insert(HeaderName::from_static("x-content-type-options"), HeaderValue::from_static("nosniff"));
            headers.insert(
                CONTENT_DISPOSITION,
                text(&format!("attachment; filename*=UTF-8''{}", encoded(file.artifact().file_name()))),
            );
            if status != StatusCode::NOT_MODIFIED {
                headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
            }
            response
        };
        let header = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok()).map(str::trim);
        if if_none_match(headers).any(|cached| cached == tag) {
            return Ok(build(StatusCode::NOT_MODIFIED, 0, Body::default()));
        }
        let is_same = header(IF_RANGE).is_none_or(|known| known == tag);
        let range =
            header(RANGE).filter(|_| is_same && *method == Method::GET).map_or(ByteRange::Full, |range| parse_range(range, size));
        let (described, segments) = match range {
            ByteRange::Full => (None, vec![(Bytes::new(), 0..size)]),
            ByteRange::Part(part) => (Some((CONTENT_RANGE, ranges::content_range(&part, size))), vec![(Bytes::new(), part)]),
            // A file does not contain its own digest, so that is a safe boundary.
            ByteRange::Parts(parts) => {
                (Some((CONTENT_TYPE, format!("multipart/byteranges; boundary={sha256}"))), ranges::multipart(parts, size, sha256))
            }
            ByteRange::Unsatisfiable => {
                let mut response = build(StatusCode::RANGE_NOT_SATISFIABLE, 0, Body::default());
                response.headers_mut().insert(CONTENT_RANGE, text(&format!("bytes */{size}")));
                return Ok(response);
            }
        };
        let status = if described.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
        if *method == Method::HEAD {
            return Ok(build(status, size, Body::default()));
        }
        let permit = Arc::clone(&self.permits).try_acquire_owned();
        let permit = permit.map_err(|_| unavailable(checks, &format!("{DOWNLOADS_MAX} downloads are already in progress")))?;
        let download = Download::new(payload, segments, permit).start().await;
        let download = download.map_err(|error| unreadable(checks, &error))?.ok_or_else(|| missing(&file, checks))?;
        let mut response = build(status, download.remaining(), Body::Download(Box::new(download)));
        if let Some((name, value)) = described {
            response.headers_mut().insert(name, text(&value));
        }
        Ok(response)
    }
}

/// The piece list of a file, and headers that list peers.
fn pieces(payload: &dyn Payload, peers: [(HeaderName, Option<Vec<SocketAddr>>); 2]) -> Response<Body> {
    let (piece_bytes, pieces) = payload.pieces();
    let list = serde_json::json!({"size": payload.size(), "piece_bytes": piece_bytes, "pieces": pieces});
    let mut response = respond(StatusCode::OK, JSON, list.to_string());
    for (header, peers) in peers {
        let addresses: Vec<String> = peers.iter().flatten().map(ToString::to_string).collect();
        if !addresses.is_empty() {
            response.headers_mut().insert(header, text(&addresses.join(", ")));
        }
    }
    response
}

fn text(value: &str) -> HeaderValue {
    HeaderValue::from_str(value).expect("made of digits, plain words and percent signs")
}

/// Percent-encodes a file name for `Content-Disposition`.
fn encoded(name: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$&+-.^_`|~".contains(&byte);
    name.bytes().map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_fits_a_header() {
        assert_eq!(encoded("thermo-1.2.bin"), "thermo-1.2.bin");
        assert_eq!(encoded("a b\"\r\nset-cookie: x;ü"), "a%20b%22%0D%0Aset-cookie%3A%20x%3B%C3%BC");
    }
}
