//! Watches catalog changes in order and without gaps, reconnecting when a node fails.

use tidegate_model::{CatalogChange, ObjectKind, ProductId};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::watch_service_client::WatchServiceClient;
use tidegate_proto::types::v1 as types;
use tonic::{Code, Streaming};

use crate::client::{Client, jittered};
use crate::error::{Attempt, Error, Refusal, Verdict, judge};
use crate::limits;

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
    client: Client,
    filter: Filter,
    place: WatchPosition,
    stream: Option<Streaming<admin::WatchResponse>>,
    /// Changes of a config version that is still incomplete.
    partial: Vec<CatalogChange>,
    failures: Vec<Attempt>,
}

impl Client {
    /// Watches changes after `from`. Nothing is connected before the first [`Watch::next`].
    #[must_use]
    pub fn watch(&self, from: WatchPosition, filter: Filter) -> Watch {
        Watch { client: self.clone(), filter, place: from, stream: None, partial: Vec::new(), failures: Vec::new() }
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
            let Some(stream) = &mut self.stream else {
                self.open().await?;
                continue;
            };
            match stream.message().await {
                Ok(Some(message)) => {
                    self.failures.clear();
                    if let Some(changes) = self.take(message)? {
                        return Ok(changes);
                    }
                }
                Ok(None) => self.broken("the stream ended".to_owned()).await?,
                Err(status) => match judge(&status) {
                    Verdict::Refused(refusal) => return Err(self.refused(refusal)),
                    Verdict::Later(reason) | Verdict::Unknown(reason) => self.broken(reason).await?,
                },
            }
        }
    }

    async fn open(&mut self) -> Result<(), WatchError> {
        let message = admin::WatchRequest {
            from_config_version: self.place.config_version,
            epoch: self.place.epoch,
            kinds: self.filter.kinds.iter().map(|kind| types::ObjectKind::from(*kind) as i32).collect(),
            product: self.filter.product.as_ref().map(ToString::to_string),
        };
        let opened = self
            .client
            .open(&message, |channel, request| async move {
                WatchServiceClient::new(channel).max_decoding_message_size(limits::MESSAGE_BYTES_MAX).watch(request).await
            })
            .await;
        self.partial.clear();
        match opened {
            Ok(stream) => self.stream = Some(stream),
            Err(Error::Refused(refusal)) => return Err(self.refused(refusal)),
            Err(error) => self.broken(error.to_string()).await?,
        }
        Ok(())
    }

    /// Notes a broken stream and pauses before the next one.
    async fn broken(&mut self, reason: String) -> Result<(), WatchError> {
        self.stream = None;
        self.failures.push(Attempt { endpoint: "watch".to_owned(), reason });
        self.client.avoid_preferred();
        let failed = u32::try_from(self.failures.len()).unwrap_or(u32::MAX);
        if failed > limits::WATCH_RECONNECTS_MAX {
            return Err(WatchError::Call(Error::Unreachable(std::mem::take(&mut self.failures))));
        }
        let pause = (limits::PAUSE_FIRST * 2_u32.saturating_pow(failed.min(10))).min(limits::PAUSE_MAX);
        tokio::time::sleep(jittered(pause, self.client.random().u64())).await;
        Ok(())
    }

    fn refused(&mut self, refusal: Box<Refusal>) -> WatchError {
        self.stream = None;
        if refusal.code == "COMPACTED" || refusal.status == Code::OutOfRange {
            return WatchError::Compacted { place: self.place, floor: refusal.floor };
        }
        WatchError::Call(Error::Refused(refusal))
    }

    /// Buffers a message, and returns the config version once it is complete.
    fn take(&mut self, message: admin::WatchResponse) -> Result<Option<Changes>, WatchError> {
        let place = WatchPosition { epoch: message.epoch, config_version: message.config_version };
        if place < self.place {
            return Err(WatchError::Call(Error::answer("a watch must not go back")));
        }
        for change in message.changes {
            if self.partial.len() == limits::WATCH_CHANGES_MAX {
                return Err(WatchError::Call(Error::answer("too many changes in one config version")));
            }
            self.partial.push(CatalogChange::try_from(change).map_err(Error::answer)?);
        }
        if message.is_partial {
            return Ok(None);
        }
        // A stream's first message only carries its start, which a resumed watch has already delivered.
        let is_news = place != self.place || !self.partial.is_empty();
        self.place = place;
        let changes = std::mem::take(&mut self.partial);
        Ok(is_news.then_some(Changes { place, changes }))
    }
}
