//! Downloads a file piece by piece from peers of the site. Each piece is verified against the upstream's SHA-256; a peer that
//! sends a wrong piece or times out is dropped.

use std::net::SocketAddr;

use bytes::Bytes;
use http::header::RANGE;
use http::{HeaderName, Method, StatusCode};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use tidegate_http::{Client, Request, Response, Timeouts, Url};

use crate::limits::{PEER_PIECE_BYTES_MAX, PEER_TIMEOUT, RESPONSE_BYTES_MAX};
use crate::messages::Artifact;
use crate::settings::Sharing;

const SHARES: HeaderName = HeaderName::from_static("tidegate-shares");
const PEERS: HeaderName = HeaderName::from_static("tidegate-neighbours");

/// The piece list of a file.
#[derive(Debug, Deserialize)]
struct PieceList {
    size: u64,
    piece_bytes: u64,
    pieces: Vec<String>,
}

/// The peers that have a file.
pub struct Peers<'a> {
    client: &'a Client,
    sha256: &'a str,
    list: PieceList,
    devices: Vec<SocketAddr>,
}

/// Sends a request with this device's site and address to the upstream.
async fn query(client: &Client, method: Method, url: Url, sharing: &Sharing) -> Option<Response> {
    let mut request = Request::new(method, url, Timeouts::total(PEER_TIMEOUT));
    request.headers.insert(SHARES, format!("{} {}", sharing.site, sharing.address).parse().ok()?);
    let response = client.send(request).await.ok()?;
    (response.status() == StatusCode::OK).then_some(response)
}

/// The URL of a file, if the cluster hosts it.
fn url_of(artifact: &Artifact, upstream: &Url) -> Option<Url> {
    let url = upstream.join(artifact.url.as_deref()?).ok()?;
    url.path().ends_with(&format!("/v1/payloads/{}", artifact.sha256)).then_some(url)
}

/// Announces to the upstream that this device has a file.
pub async fn announce(client: &Client, artifact: &Artifact, upstream: &Url, sharing: &Sharing) {
    if let Some(url) = url_of(artifact, upstream) {
        // Best effort: otherwise the upstream names other peers.
        let _is_announced = query(client, Method::HEAD, url, sharing).await.is_some();
    }
}

impl<'a> Peers<'a> {
    /// Fetches the peers and the piece list; `None` if there are no peers.
    pub async fn find(client: &'a Client, artifact: &'a Artifact, upstream: &Url, sharing: &Sharing) -> Option<Self> {
        let url = url_of(artifact, upstream)?.append("/pieces");
        let mut response = query(client, Method::GET, url, sharing).await?;
        let named = response.header(PEERS)?;
        let devices: Vec<SocketAddr> = named.split(',').filter_map(|address| address.trim().parse().ok()).collect();
        let body = response.bytes(RESPONSE_BYTES_MAX).await.ok()?;
        let list: PieceList = serde_json::from_slice(&body).ok()?;
        let is_valid = list.size == artifact.size
            && (1..=PEER_PIECE_BYTES_MAX).contains(&list.piece_bytes)
            && list.size.div_ceil(list.piece_bytes) == list.pieces.len() as u64;
        (is_valid && !devices.is_empty()).then_some(Self { client, sha256: &artifact.sha256, list, devices })
    }

    /// The bytes from `position` to the end of its piece; `None` if no peer has them.
    pub async fn read(&mut self, position: u64) -> Option<Bytes> {
        let number = position / self.list.piece_bytes;
        let start = number * self.list.piece_bytes;
        let length = self.list.piece_bytes.min(self.list.size.checked_sub(start)?);
        let wanted = self.list.pieces.get(usize::try_from(number).ok()?)?.clone();
        while !self.devices.is_empty() {
            // Round robin spreads the load.
            let device = usize::try_from(number).unwrap_or(0) % self.devices.len();
            let address = self.devices[device];
            let piece = self.fetch(address, start, length).await;
            match piece.filter(|piece| piece.len() as u64 == length && hex::encode(Sha256::digest(piece)) == wanted) {
                Some(piece) => return Some(piece.slice(usize::try_from(position - start).ok()?..)),
                None => {
                    tracing::info!(%address, "dropping a peer: piece missing or corrupt");
                    self.devices.swap_remove(device);
                }
            }
        }
        None
    }

    async fn fetch(&self, address: SocketAddr, start: u64, length: u64) -> Option<Bytes> {
        let url = format!("http://{address}/v1/payloads/{}", self.sha256);
        let mut request = Request::new(Method::GET, url.parse().ok()?, Timeouts::total(PEER_TIMEOUT));
        // Peers are on the LAN.
        request.is_direct = true;
        request.headers.insert(RANGE, format!("bytes={start}-{}", start + length - 1).parse().ok()?);
        let mut response = self.client.send(request).await.ok()?;
        if response.status() != StatusCode::PARTIAL_CONTENT {
            return None;
        }
        response.bytes(usize::try_from(length).ok()?).await.ok()
    }
}
