//! Watches catalog changes in order and without gaps, reconnecting when a node fails.

use tidegate_model::{CatalogChange, ObjectKind, ProductId};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::watch_service_client::WatchServiceClient;
use tidegate_proto::types::v1 as types;
use tonic::Code;

use crate::client::{Client, rpc};
use crate::error::Error;
use crate::limits;
use crate::reconnect::Reconnecting;

/// A cursor in the change stream. Persist it to resume after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct WatchPosition {
    /// Generation of the cluster; 0 stands for the current one.
    pub epoch: u64,
    /// Config version already known; 0 stands for whatever is current.
    pub config_version: u64,
}

/// All changes of one config version.
#[derive(Clone, Debug, PartialEq)]
pub struct Changes {
    /// The cursor after these changes.
    pub place: WatchPosition,
    /// The changes, in the order of the log. Empty if the filter left none.
    pub changes: Vec<CatalogChange>,
}

/// Which changes to receive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Only these kinds; none: all.
    pub kinds: Vec<ObjectKind>,
    /// Only of this product.
    pub product: Option<ProductId>,
}

/// Why a watch ends.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    /// The changes are no longer retained, or the watcher overflowed its buffer. List the objects again and watch from that
    /// config version.
    #[error("changes after config version {} are no longer kept", .place.config_version)]
    Compacted {
        /// The last cursor.
        place: WatchPosition,
        /// Changes after this config version are retained, if known.
        floor: Option<u64>,
    },
    /// Refused, or unreachable for too long.
    #[error(transparent)]
    Call(#[from] Error),
}

/// A running watch.
pub struct Watch {
    filter: Filter,
    place: WatchPosition,
    stream: Reconnecting<admin::WatchResponse>,
    /// Changes of a config version that is still incomplete.
    partial: Vec<CatalogChange>,
}

impl Client {
    /// Watches changes after `from`. Nothing is connected before the first [`Watch::next`].
    #[must_use]
    pub fn watch(&self, from: WatchPosition, filter: Filter) -> Watch {
        Watch { filter, place: from, stream: Reconnecting::new(self.clone(), "watch"), partial: Vec::new() }
    }
}

impl Watch {
    /// The cursor to resume from: all changes up to it were delivered.
    #[must_use]
    pub fn place(&self) -> WatchPosition {
        self.place
    }

    /// Waits for all changes of the next config version, reconnecting as needed. A watch from version 0 first yields the current
    /// position without changes. Cancel-safe.
    ///
    /// # Errors
    /// [`WatchError::Compacted`], or [`WatchError::Call`] after too many reconnects.
    pub async fn next(&mut self) -> Result<Changes, WatchError> {
        loop {
            let request = self.request();
            match self.stream.next(&request, rpc!(WatchServiceClient::watch)).await {
                Ok(Some(message)) => {
                    if let Some(changes) = self.take(message)? {
                        return Ok(changes);
                    }
                }
                // A new stream repeats the incomplete config version.
                Ok(None) => self.partial.clear(),
                Err(Error::Refused(refusal)) if refusal.code == "COMPACTED" || refusal.status == Code::OutOfRange => {
                    return Err(WatchError::Compacted { place: self.place, floor: refusal.floor });
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn request(&self) -> admin::WatchRequest {
        admin::WatchRequest {
            from_config_version: self.place.config_version,
            epoch: self.place.epoch,
            kinds: self.filter.kinds.iter().map(|kind| types::ObjectKind::from(*kind) as i32).collect(),
            product: self.filter.product.as_ref().map(ToString::to_string),
        }
    }

    /// Buffers a message, and returns the config version once it is complete.
    fn take(&mut self, message: admin::WatchResponse) -> Result<Option<Changes>, WatchError> {
        let place = WatchPosition { epoch: message.epoch, config_version: message.config_version };
        if place < self.place {
            return Err(WatchError::Call(Error::bad_response("the watch position went backwards")));
        }
        for change in message.changes {
            if self.partial.len() == limits::WATCH_CHANGES_MAX {
                return Err(WatchError::Call(Error::bad_response("too many changes in one config version")));
            }
            self.partial.push(CatalogChange::try_from(change).map_err(Error::bad_response)?);
        }
        if message.is_partial {
            return Ok(None);
        }
        // A stream's first message only carries its start, which a resumed watch has already delivered.
        let has_advanced = place != self.place || !self.partial.is_empty();
        self.place = place;
        let changes = std::mem::take(&mut self.partial);
        Ok(has_advanced.then_some(Changes { place, changes }))
    }
}
