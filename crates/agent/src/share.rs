//! Serves downloaded files to peers of the site, which verify them by SHA-256.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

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
use tidegate_platform::{Accepted, OpenMode, Platform, VfsFile};
use tokio::sync::{Semaphore, watch};

use crate::data_dir::DataDir;
use crate::limits::{SHARED_AT_ONCE_MAX, SHARED_READ_BYTES};
use crate::machine::is_digest;
use crate::settings::Sharing;

type Body = BoxBody<Bytes, io::Error>;

/// Serves until the sender of `running` is dropped.
pub async fn serve(platform: Platform, dir: DataDir, sharing: Sharing, mut running: watch::Receiver<()>) {
    let mut listener = match platform.network.listen(sharing.address).await {
        Ok(listener) => listener,
        Err(error) => {
            return tracing::error!(address = %sharing.address, %error, "cannot listen for peers: file sharing is disabled");
        }
    };
    tracing::info!(address = %sharing.address, site = sharing.site, "sharing files with peers");
    let permits = Arc::new(Semaphore::new(SHARED_AT_ONCE_MAX));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = running.changed() => return,
        };
        // At the limit the connection is closed, and the peer tries another source.
        let (Ok(Accepted { io, .. }), Ok(permit)) = (accepted, Arc::clone(&permits).try_acquire_owned()) else { continue };
        let dir = dir.clone();
        let service = service_fn(move |request| {
            let response = respond(&dir, &request);
            async move { Ok::<_, Infallible>(response) }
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

fn respond(dir: &DataDir, request: &Request<Incoming>) -> Response<Body> {
    let sha256 = request.uri().path().strip_prefix("/v1/payloads/").filter(|sha256| is_digest(sha256));
    let (Some(sha256), &Method::GET) = (sha256, request.method()) else { return empty_response(StatusCode::NOT_FOUND) };
    // Only verified files have this name.
    let opened = dir.vfs().open(&dir.file(sha256), OpenMode::Read).and_then(|file| Ok((file.len()?, file)));
    let Ok((size, file)) = opened else { return empty_response(StatusCode::NOT_FOUND) };
    let range = request.headers().get(RANGE).and_then(|range| range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-'));
    let range = range.and_then(|(first, last)| Some((first.parse::<u64>().ok()?, last.parse::<u64>().ok()?)));
    let Some((first, last)) = range.filter(|(first, last)| first <= last && *last < size) else {
        return empty_response(StatusCode::RANGE_NOT_SATISFIABLE);
    };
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
