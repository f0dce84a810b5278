//! Adapts hosted files to the gateway's download interface.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tidegate_gateway::{Payload, PayloadUnavailable};
use tidegate_pieces::{PieceCache, Unavailable};
use tidegate_store::ContentId;

struct Hosted(tidegate_pieces::Payload);

impl Payload for Hosted {
    fn size(&self) -> u64 {
        self.0.size()
    }

    fn pieces(&self) -> (u32, Vec<String>) {
        let list = self.0.list();
        (list.piece_bytes(), list.pieces().iter().map(ToString::to_string).collect())
    }

    fn read(&self, from: u64, bytes_max: usize) -> BoxFuture<'static, Result<Option<Bytes>, PayloadUnavailable>> {
        let payload = self.0.clone();
        Box::pin(async move {
            match payload.read(from, bytes_max).await {
                Ok(bytes) => Ok(Some(bytes)),
                Err(Unavailable::Missing(_) | Unavailable::Corrupt(_)) => Ok(None),
                Err(error) => Err(PayloadUnavailable(error.to_string())),
            }
        })
    }
}

/// Opens a hosted file; `None` if it does not exist.
///
/// # Errors
/// Its source is unavailable.
pub fn open_payload<'a>(
    cache: &'a Arc<PieceCache>,
    sha256: &str,
) -> BoxFuture<'a, Result<Option<Arc<dyn Payload>>, PayloadUnavailable>> {
    let file = ContentId::parse(sha256);
    Box::pin(async move {
        let Some(file) = file else { return Ok(None) };
        let payload = cache.open(file).await.map_err(|error| PayloadUnavailable(error.to_string()))?;
        Ok(payload.map(|payload| Arc::new(Hosted(payload)) as Arc<dyn Payload>))
    })
}
