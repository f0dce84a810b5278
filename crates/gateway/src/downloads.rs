//! `GET` and `HEAD /v1/payloads/SHA256`: unauthenticated downloads of hosted files, with range requests.
//!
//! Files are content-addressed, so a client can resume at any node. `/pieces` lists the hashes of a file's pieces, with which a
//! client verifies what it downloads from peers.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use http::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, HeaderName, IF_RANGE,
    RANGE,
};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use tidegate_model::{BundleState, Catalog, missing_files};
use tokio::sync::Semaphore;

use crate::body::Body;
use crate::check_service::CheckService;
use crate::limits::DOWNLOADS_MAX;
use crate::payload::{Download, Payload, PayloadUnavailable};
use crate::peers::{DOWNLOADING_HEADER, PEERS_HEADER, Peer, PeerTracker};
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, if_none_match, of_type};

/// Files that bundles reference, by SHA-256.
type Names = HashMap<String, NamedFile>;

/// A file's metadata from the catalog.
#[derive(Clone)]
struct NamedFile {
    name: String,
    is_delta: bool,
    /// Every bundle with this file is held because of missing files.
    is_held: bool,
}

impl NamedFile {
    /// Devices retry after a 503. After a 404 for a delta they download the full file.
    fn missing(&self, checks: &CheckService) -> Refusal {
        if self.is_delta { Refusal::NotFound } else { unavailable(checks, "the file is missing from the storage") }
    }
}

fn unavailable(checks: &CheckService, why: &str) -> Refusal {
    Refusal::NotReady { why: Some(why.to_owned()), retry_after_s: checks.retry_soon_s() }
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
    names: Mutex<(u64, u64, Arc<Names>)>,
    peers: PeerTracker,
}

impl Default for Downloads {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(DOWNLOADS_MAX)), names: Mutex::default(), peers: PeerTracker::default() }
    }
}

fn names(catalog: &Catalog) -> Names {
    let bundles = catalog.bundles().values().map(|bundle| &bundle.body).filter(|bundle| bundle.state != BundleState::Recalled);
    let mut names = Names::new();
    for bundle in bundles {
        for artifact in bundle.artifacts.iter().filter(|artifact| artifact.is_hosted()) {
            let is_held =
                missing_files::is_held(catalog, &bundle.id) && names.get(&artifact.sha256).is_none_or(|file| file.is_held);
            let file = NamedFile { name: artifact.name.clone(), is_delta: artifact.base_sha256.is_some(), is_held };
            names.insert(artifact.sha256.clone(), file);
        }
    }
    names
}

impl Downloads {
    /// Looks up a downloadable file.
    fn name(&self, checks: &CheckService, sha256: &str) -> Result<Option<NamedFile>, Refusal> {
        let guard = checks.source().current().ok_or_else(|| checks.not_ready())?;
        let stamp = guard.snapshot().stamp();
        let known = self.names.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let names = if (known.0, known.1) == (stamp.epoch, stamp.config_version) {
            known.2
        } else {
            let names = Arc::new(names(guard.snapshot().catalog()));
            *self.names.lock().unwrap_or_else(PoisonError::into_inner) = (stamp.epoch, stamp.config_version, Arc::clone(&names));
            names
        };
        Ok(names.get(sha256).cloned())
    }

    async fn open(&self, checks: &CheckService, sha256: &str) -> Result<(NamedFile, Arc<dyn Payload>), Refusal> {
        let file = self.name(checks, sha256)?.ok_or(Refusal::NotFound)?;
        if file.is_held && !file.is_delta {
            return Err(file.missing(checks));
        }
        let payload = checks.source().payload(sha256).await.map_err(|error| unreadable(checks, &error))?;
        let payload = payload.ok_or_else(|| file.missing(checks))?;
        Ok((file, payload))
    }

    pub(crate) async fn handle(&self, checks: &CheckService, path: &str, method: &Method, headers: &HeaderMap) -> HttpResult {
        let (sha256, is_list) = path.strip_suffix("/pieces").map_or((path, false), |sha256| (sha256, true));
        let (file, payload) = self.open(checks, sha256).await?;
        let peer = Peer::of(headers);
        if is_list {
            let complete = peer.as_ref().map(|peer| self.peers.others(sha256, peer));
            let downloading =
                peer.filter(|_| headers.contains_key(DOWNLOADING_HEADER)).map(|peer| self.peers.join(sha256, &peer));
            return Ok(pieces(&*payload, [(PEERS_HEADER, complete), (DOWNLOADING_HEADER, downloading)]));
        }
        if let Some(peer) = peer.filter(|_| *method == Method::HEAD) {
            self.peers.add(sha256, &peer);
        }
        let (size, tag) = (payload.size(), format!("\"{sha256}\""));
        let build = |status, length: u64, body| {
            let mut response = Response::new(body);
            *response.status_mut() = status;
            let headers = response.headers_mut();
            headers.insert(ETAG, text(&tag));
            headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
            // A bundle may be recalled at any time, so caches must revalidate.
            headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
            headers.insert(HeaderName::from_static("x-content-type-options"), HeaderValue::from_static("nosniff"));
            headers.insert(CONTENT_DISPOSITION, text(&format!("attachment; filename*=UTF-8''{}", encoded(&file.name))));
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
        let (status, part) = match range {
            ByteRange::Full => (StatusCode::OK, 0..size),
            ByteRange::Part(part) => (StatusCode::PARTIAL_CONTENT, part),
            ByteRange::Unsatisfiable => {
                let mut response = build(StatusCode::RANGE_NOT_SATISFIABLE, 0, Body::default());
                response.headers_mut().insert(CONTENT_RANGE, text(&format!("bytes */{size}")));
                return Ok(response);
            }
        };
        if *method == Method::HEAD {
            return Ok(build(status, size, Body::default()));
        }
        let permit = Arc::clone(&self.permits).try_acquire_owned();
        let permit = permit.map_err(|_| unavailable(checks, &format!("{DOWNLOADS_MAX} downloads are already in progress")))?;
        let length = part.end - part.start;
        let download = Download::new(payload, part.start, part.end, permit).start().await;
        let download = download.map_err(|error| unreadable(checks, &error))?.ok_or_else(|| file.missing(checks))?;
        let mut response = build(status, length, Body::Download(Box::new(download)));
        if status == StatusCode::PARTIAL_CONTENT {
            let range = format!("bytes {}-{}/{size}", part.start, part.end - 1);
            response.headers_mut().insert(CONTENT_RANGE, text(&range));
        }
        Ok(response)
    }
}

/// The piece list of a file, and headers that list peers.
fn pieces(payload: &dyn Payload, peers: [(HeaderName, Option<Vec<SocketAddr>>); 2]) -> Response<Body> {
    let (piece_bytes, pieces) = payload.pieces();
    let list = serde_json::json!({"size": payload.size(), "piece_bytes": piece_bytes, "pieces": pieces});
    let mut response = of_type(JSON, list.to_string());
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

/// A parsed `Range` header.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ByteRange {
    /// Also for malformed or multiple ranges, which RFC 9110 lets a server ignore.
    Full,
    Part(Range<u64>),
    /// The range starts past the end.
    Unsatisfiable,
}

fn parse_range(range: &str, size: u64) -> ByteRange {
    let Some((unit, range)) = range.split_once('=') else { return ByteRange::Full };
    let Some((first, last)) = range.trim().split_once('-') else { return ByteRange::Full };
    let number = |text: &str| {
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        // A number that overflows is past the end of any file.
        is_number.then(|| text.parse::<u64>().unwrap_or(u64::MAX))
    };
    if !unit.trim().eq_ignore_ascii_case("bytes") {
        return ByteRange::Full;
    }
    match (number(first), number(last), last.is_empty()) {
        (Some(first), None, true) if first < size => ByteRange::Part(first..size),
        (Some(first), Some(last), _) if first > last => ByteRange::Full,
        (Some(first), Some(last), _) if first < size => ByteRange::Part(first..last.saturating_add(1).min(size)),
        (Some(_), Some(_), _) | (Some(_), None, true) => ByteRange::Unsatisfiable,
        (None, Some(0), _) if first.is_empty() => ByteRange::Unsatisfiable,
        (None, Some(last), _) if first.is_empty() => ByteRange::Part(size.saturating_sub(last)..size),
        _ => ByteRange::Full,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_follow_rfc_9110() {
        let part = |range| ByteRange::Part(range);
        for (range, expected) in [
            ("bytes=0-", part(0..100)),
            ("bytes=10-19", part(10..20)),
            ("Bytes = 10-19", part(10..20)),
            ("bytes=99-", part(99..100)),
            ("bytes=0-1000000000000000000000000", part(0..100)),
            ("bytes=-10", part(90..100)),
            ("bytes=-1000", part(0..100)),
            ("bytes=100-", ByteRange::Unsatisfiable),
            ("bytes=100-200", ByteRange::Unsatisfiable),
            ("bytes=-0", ByteRange::Unsatisfiable),
            ("bytes=20-10", ByteRange::Full),
            ("bytes=0-1,5-6", ByteRange::Full),
            ("bytes=-", ByteRange::Full),
            ("bytes=+1-2", ByteRange::Full),
            ("items=0-1", ByteRange::Full),
            ("bytes", ByteRange::Full),
        ] {
            assert_eq!(parse_range(range, 100), expected, "{range}");
        }
    }

    #[test]
    fn any_name_fits_a_header() {
        assert_eq!(encoded("thermo-1.2.bin"), "thermo-1.2.bin");
        assert_eq!(encoded("a b\"\r\nset-cookie: x;ü"), "a%20b%22%0D%0Aset-cookie%3A%20x%3B%C3%BC");
    }
}
