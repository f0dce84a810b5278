//! Downloads a file piece by piece from peers of the site. Each piece is verified against the upstream's SHA-256; a peer that
//! sends a wrong piece or times out is dropped.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::header::RANGE;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use tidegate_http::{Client, Request, Response, Timeouts, Url};
use tokio::time::Instant;

use crate::limits::{PEER_HOLD_TIMEOUT, PEER_PIECE_BYTES_MAX, PEER_TIMEOUT, PEER_WAIT_MAX, RESPONSE_BYTES_MAX};
use crate::messages::Artifact;
use crate::settings::Sharing;
use crate::share::SharedFiles;

const SHARES: HeaderName = HeaderName::from_static("tidegate-shares");
const PEERS: HeaderName = HeaderName::from_static("tidegate-neighbours");
const DOWNLOADING: HeaderName = HeaderName::from_static("tidegate-downloading");

/// The piece list of a file.
#[derive(Debug, Deserialize)]
struct PieceList {
    size: u64,
    piece_bytes: u64,
    pieces: Vec<String>,
}

/// This device as a member of its site.
#[derive(Clone)]
pub struct Site {
    client: Client,
    sharing: Sharing,
    /// The upstreams, sorted: each tracks peers separately, so all devices must ask the same one first.
    trackers: Arc<[Url]>,
    /// What this device serves.
    pub files: SharedFiles,
}

/// The peers from which a file can be fetched.
pub struct Peers<'a> {
    client: &'a Client,
    sha256: &'a str,
    list: PieceList,
    /// Peers that have the file.
    complete: Vec<SocketAddr>,
    /// Peers that began to download it earlier, best first.
    downloading: Vec<SocketAddr>,
}

impl Site {
    /// A member that serves `files`.
    pub fn new(client: Client, sharing: Sharing, upstreams: &[Url], files: SharedFiles) -> Self {
        let mut trackers = upstreams.to_vec();
        trackers.sort_by_key(ToString::to_string);
        Self { client, sharing, trackers: trackers.into(), files }
    }

    /// Whether peers exchange this file.
    pub fn shares(&self, artifact: &Artifact) -> bool {
        artifact.size >= self.sharing.bytes_min && artifact.is_hosted()
    }

    /// Announces that this device has a file.
    pub async fn announce(&self, artifact: &Artifact, token: Option<&HeaderValue>) {
        // Best effort: otherwise the upstream names other peers.
        let _is_announced = self.query(Method::HEAD, &artifact.hosted_path(), token).await.is_some();
    }

    /// Announces that this device downloads a file, and fetches its peers and piece list.
    pub async fn join<'a>(&'a self, artifact: &'a Artifact, token: Option<&HeaderValue>) -> Option<Peers<'a>> {
        let mut response = self.query(Method::GET, &format!("{}/pieces", artifact.hosted_path()), token).await?;
        let [complete, downloading] = [PEERS, DOWNLOADING].map(|header| {
            response.header(header).unwrap_or_default().split(',').filter_map(|address| address.trim().parse().ok()).collect()
        });
        let list: PieceList = serde_json::from_slice(&response.bytes(RESPONSE_BYTES_MAX).await.ok()?).ok()?;
        let is_valid = list.size == artifact.size
            && (1..=PEER_PIECE_BYTES_MAX).contains(&list.piece_bytes)
            && list.size.div_ceil(list.piece_bytes) == list.pieces.len() as u64;
        is_valid.then_some(Peers { client: &self.client, sha256: &artifact.sha256, list, complete, downloading })
    }

    /// Sends a request with this device's site and address to the first tracker that responds.
    async fn query(&self, method: Method, path: &str, token: Option<&HeaderValue>) -> Option<Response> {
        for tracker in self.trackers.iter() {
            let mut request = Request::new(method.clone(), tracker.append(path), Timeouts::total(PEER_TIMEOUT));
            request.headers.insert(SHARES, format!("{} {}", self.sharing.site, self.sharing.address).parse().ok()?);
            request.headers.extend(token.map(|token| (http::header::AUTHORIZATION, token.clone())));
            request.headers.insert(DOWNLOADING, HeaderValue::from_static("1"));
            if let Some(response) = self.client.send(request).await.ok().filter(|response| response.status() == StatusCode::OK) {
                return Some(response);
            }
        }
        None
    }
}

impl Peers<'_> {
    /// The bytes from `position` to the end of its piece; `None` if no peer has them.
    pub async fn read(&mut self, position: u64) -> Option<Bytes> {
        let number = position / self.list.piece_bytes;
        let start = number * self.list.piece_bytes;
        let length = self.list.piece_bytes.min(self.list.size.checked_sub(start)?);
        let wanted = self.list.pieces.get(usize::try_from(number).ok()?)?.clone();
        loop {
            // Round robin spreads the load.
            let turn = usize::try_from(number).ok()?.checked_rem(self.complete.len());
            let address = turn.map_or(self.downloading.first(), |turn| self.complete.get(turn)).copied()?;
            let piece = self.fetch(address, start, length).await;
            if let Some(piece) =
                piece.filter(|piece| piece.len() as u64 == length && hex::encode(Sha256::digest(piece)) == wanted)
            {
                return Some(piece.slice(usize::try_from(position - start).ok()?..));
            }
            tracing::info!(%address, "dropping a peer: piece missing or corrupt");
            self.complete.retain(|other| *other != address);
            self.downloading.retain(|other| *other != address);
        }
    }

    async fn fetch(&self, address: SocketAddr, start: u64, length: u64) -> Option<Bytes> {
        let url = format!("http://{address}/v1/payloads/{}", self.sha256);
        let mut request = Request::new(Method::GET, url.parse().ok()?, Timeouts::total(PEER_TIMEOUT));
        // Peers are on the LAN.
        request.is_direct = true;
        request.headers.insert(RANGE, format!("bytes={start}-{}", start + length - 1).parse().ok()?);
        let deadline = Instant::now() + PEER_WAIT_MAX;
        loop {
            let sent_at = Instant::now();
            let mut response = self.client.send(request.clone()).await.ok()?;
            match response.status() {
                StatusCode::PARTIAL_CONTENT => return response.bytes(usize::try_from(length).ok()?).await.ok(),
                // The peer is still downloading the piece, and has held the request meanwhile.
                StatusCode::SERVICE_UNAVAILABLE if sent_at < deadline => {
                    tokio::time::sleep_until(sent_at + PEER_HOLD_TIMEOUT).await
                }
                _ => return None,
            }
        }
    }
}
