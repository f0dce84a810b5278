//! Serves files to peers of the site, which verify them by SHA-256. A file is served while it is still being downloaded.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::stream;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, RANGE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tidegate_platform::{Accepted, OpenMode, Platform, Spawner, VfsFile};
use tokio::sync::{Semaphore, watch};

use crate::data_dir::DataDir;
use crate::limits::{PEER_HOLD_TIMEOUT, SHARED_AT_ONCE_MAX, SHARED_READ_BYTES, SHARED_RETENTION};
use crate::machine::is_digest;
use crate::settings::Sharing;

type Body = BoxBody<Bytes, io::Error>;

/// The files that peers can fetch.
#[derive(Clone)]
pub struct SharedFiles {
    sources: Arc<Mutex<Sources>>,
    spawner: Arc<dyn Spawner>,
}

#[derive(Default)]
struct Sources {
    dirs: BTreeMap<PathBuf, DataDir>,
    /// Running and recent downloads, by SHA-256.
    downloads: BTreeMap<String, OpenFile>,
}

#[derive(Clone)]
struct OpenFile {
    file: Arc<dyn VfsFile>,
    size: u64,
    /// The bytes that can be read so far.
    written: watch::Receiver<u64>,
}

impl SharedFiles {
    /// No files.
    pub fn new(spawner: Arc<dyn Spawner>) -> Self {
        Self { sources: Arc::default(), spawner }
    }

    /// Serves the verified files of a service.
    pub fn add_dir(&self, dir: &DataDir) {
        self.sources().dirs.insert(dir.path().to_owned(), dir.clone());
    }

    /// Serves a download, as far as the returned sender says. `file` must be read-only, or it could not be executed meanwhile.
    pub fn add_download(&self, sha256: &str, file: Arc<dyn VfsFile>, size: u64, written: u64) -> watch::Sender<u64> {
        let (progress, mut written) = watch::channel(written);
        self.sources().downloads.insert(sha256.to_owned(), OpenFile { file, size, written: written.clone() });
        let files = self.clone();
        let expire = async move {
            if written.wait_for(|written| *written == size).await.is_ok() {
                tokio::time::sleep(SHARED_RETENTION).await;
            }
            files.sources().downloads.retain(|_, open| !open.written.same_channel(&written));
        };
        self.spawner.spawn("share", Box::pin(expire));
        progress
    }

    fn open(&self, sha256: &str) -> Option<OpenFile> {
        let sources = self.sources();
        let verified = sources.dirs.values().find_map(|dir| {
            let file = dir.vfs().open(&dir.file(sha256), OpenMode::Read).ok()?;
            let size = file.len().ok()?;
            Some(OpenFile { file, size, written: watch::channel(size).1 })
        });
        verified.or_else(|| sources.downloads.get(sha256).cloned())
    }

    fn sources(&self) -> MutexGuard<'_, Sources> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Serves until the sender of `running` is dropped.
pub async fn serve(platform: Platform, files: SharedFiles, sharing: Sharing, mut running: watch::Receiver<()>) {
    let mut listener = match platform.network.listen(sharing.address).await {
        Ok(listener) => listener,
        Err(error) => {
            return tracing::error!(address = %sharing.address, %error, "cannot listen for peers: file sharing is disabled");
        }
    };
    tracing::info!(address = %sharing.address, site = sharing.site, "sharing files with peers");
    if !matches!(sharing.address.ip(), IpAddr::V4(ip) if ip.is_private())
        && !matches!(sharing.address.ip(), IpAddr::V6(ip) if ip.is_unique_local())
    {
        tracing::warn!(
            "the upstream names no peers, because --share is not in 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 or fc00::/7"
        );
    }
    let permits = Arc::new(Semaphore::new(SHARED_AT_ONCE_MAX));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = running.changed() => return,
        };
        // At the limit the connection is closed, and the peer tries another source.
        let (Ok(Accepted { io, .. }), Ok(permit)) = (accepted, Arc::clone(&permits).try_acquire_owned()) else { continue };
        let files = files.clone();
        let service = service_fn(move |request| {
            let files = files.clone();
            async move { Ok::<_, Infallible>(respond(&files, request).await) }
        });
        let mut exited = running.clone();
        let task = async move {
            let _permit = permit;
            tokio::select! {
                // The peer handles connection errors.
                _ = http1::Builder::new().serve_connection(TokioIo::new(io), service) => {}
                _ = exited.changed() => {}
            }
        };
        platform.spawner.spawn("share", Box::pin(task));
    }
}

fn empty_response(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Empty::new().map_err(|never| match never {}).boxed());
    *response.status_mut() = status;
    response
}

async fn respond(files: &SharedFiles, request: Request<Incoming>) -> Response<Body> {
    let sha256 = request.uri().path().strip_prefix("/v1/payloads/").filter(|sha256| is_digest(sha256));
    let (Some(sha256), &Method::GET) = (sha256, request.method()) else { return empty_response(StatusCode::NOT_FOUND) };
    let Some(OpenFile { file, size, mut written }) = files.open(sha256) else { return empty_response(StatusCode::NOT_FOUND) };
    let range = request.headers().get(RANGE).and_then(|range| range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-'));
    let range = range.and_then(|(first, last)| Some((first.parse::<u64>().ok()?, last.parse::<u64>().ok()?)));
    let Some((first, last)) = range.filter(|(first, last)| first <= last && *last < size) else {
        return empty_response(StatusCode::RANGE_NOT_SATISFIABLE);
    };
    match tokio::time::timeout(PEER_HOLD_TIMEOUT, written.wait_for(|written| *written > last)).await {
        Ok(Ok(_)) => {}
        // The download has failed.
        Ok(Err(_)) => return empty_response(StatusCode::NOT_FOUND),
        Err(_) => return empty_response(StatusCode::SERVICE_UNAVAILABLE),
    }
    let parts = stream::unfold((file, first), move |(file, at)| async move {
        let length = usize::try_from(last + 1 - at).unwrap_or(usize::MAX).min(SHARED_READ_BYTES);
        (length > 0).then(|| (read(&*file, at, length), (file, at + length as u64)))
    });
    let mut response = Response::new(BodyExt::boxed(StreamBody::new(parts)));
    *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    response.headers_mut().insert(CONTENT_LENGTH, (last + 1 - first).into());
    if let Ok(range) = format!("bytes {first}-{last}/{size}").parse() {
        response.headers_mut().insert(CONTENT_RANGE, range);
    }
    response
}

fn read(file: &dyn VfsFile, at: u64, length: usize) -> io::Result<Frame<Bytes>> {
    let mut bytes = vec![0; length];
    file.read_at(at, &mut bytes)?;
    Ok(Frame::data(bytes.into()))
}
