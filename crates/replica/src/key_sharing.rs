//! This node's copy of the [`Keyring`], and the task that sends it to the other members. It never enters the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tidegate_consensus::Target;
use tidegate_keyring::Keyring;
use tidegate_proto::peer::v1::{answer, question};
use tidegate_signing::SigningKey;
use tokio::time::Instant;

use crate::error::{ErrorClass, RequestError, Result};
use crate::keys::{Keys, NODE_KEY_FILE, read_keyring};
use crate::limits::PEER_TIMEOUT;
use crate::peer;
use crate::replica::Replica;

const SHARE_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_secs(2);

impl Replica {
    /// The keys. The `Arc` stays the same until they change.
    pub async fn keys(&self) -> Result<Arc<Keys>> {
        self.loaded_keys(&mut *self.keys.lock().await).await
    }

    /// The keys, if they have been read. It does not wait.
    #[must_use]
    pub fn peek_keys(&self) -> Option<Arc<Keys>> {
        self.keys.try_lock().ok()?.clone()
    }

    /// Changes the keyring durably. The other members get it in the background.
    pub async fn change_keys(&self, change: impl FnOnce(&mut Keyring) -> Result<()>) -> Result<Arc<Keys>> {
        let mut slot = self.keys.lock().await;
        let before = self.loaded_keys(&mut slot).await?;
        let mut keyring = before.keyring.clone();
        change(&mut keyring)?;
        if keyring == before.keyring {
            return Ok(before);
        }
        self.write_key_file(Keyring::FILE, keyring.to_json()).await?;
        Ok(Arc::clone(slot.insert(Keys::of(keyring))))
    }

    /// The keys, with at least one that signs.
    pub async fn keys_with_signer(&self) -> Result<Arc<Keys>> {
        let mut slot = self.keys.lock().await;
        let keys = self.loaded_keys(&mut slot).await?;
        if !keys.signing.is_empty() {
            return Ok(keys);
        }
        self.write_key_file(NODE_KEY_FILE, SigningKey::generate(|seed| self.platform.random.fill(seed)).1).await?;
        *slot = None;
        self.loaded_keys(&mut slot).await
    }

    async fn loaded_keys(&self, slot: &mut Option<Arc<Keys>>) -> Result<Arc<Keys>> {
        if let Some(keys) = slot {
            return Ok(Arc::clone(keys));
        }
        let (vfs, dir) = (Arc::clone(&self.platform.vfs), self.config.data_dir.clone());
        let keyring = self.blocking("keyring", move || read_keyring(&*vfs, &dir)).await?.map_err(unusable)?;
        Ok(Arc::clone(slot.insert(Keys::of(keyring))))
    }

    async fn write_key_file(&self, name: &str, content: String) -> Result<()> {
        let (vfs, path) = (Arc::clone(&self.platform.vfs), self.config.data_dir.join(name));
        self.blocking("keyring", move || vfs.replace(&path, content.as_bytes())).await?.map_err(unusable)
    }

    /// Merges a peer's keyring. Returns whether this node now has all of it.
    pub(crate) async fn receive_keys(&self, json: &[u8]) -> bool {
        let merge = |own: &mut Keyring| Keyring::from_json(json).map(|other| own.merge(other)).map_err(unusable);
        self.report_task("store the keys of the other nodes", self.change_keys(merge).await).is_some()
    }
}

fn unusable(error: impl ToString) -> RequestError {
    RequestError::Relayed { code: "NOT_READY".to_owned(), message: error.to_string(), class: ErrorClass::Unavailable }
}

/// Sends the keyring to each member that lacks it. It goes only to the addresses of members, and is never sent on request.
pub(crate) async fn run(replica: Arc<Replica>) {
    let mut sent = BTreeMap::new();
    loop {
        let result = share(&replica, &mut sent).await;
        let is_complete = replica.report_task("share the cluster's keys", result) == Some(true);
        tokio::time::sleep(if is_complete { SHARE_INTERVAL } else { RETRY_DELAY }).await;
    }
}

/// Returns whether every member has the keys. `sent` has the newest keys that each has confirmed.
async fn share(replica: &Replica, sent: &mut BTreeMap<u64, Arc<Keys>>) -> Result<bool> {
    let keys = replica.keys().await?;
    if keys.signing.is_empty() {
        return Ok(true);
    }
    let status = replica.consensus.status();
    let others = Vec::from_iter(status.peers());
    sent.retain(|node, confirmed| others.contains(node) && Arc::ptr_eq(confirmed, &keys));
    let keyring = &keys.keyring;
    let send = |node: u64| async move {
        let (request, deadline) = (question::Kind::Keyring(keyring.to_json().into()), Instant::now() + PEER_TIMEOUT);
        let response = peer::request(&replica.consensus, Target::Node(node), request, deadline).await;
        matches!(response, Some(answer::Kind::Agrees(true))).then_some(node)
    };
    let sending = Vec::from_iter(others.iter().copied().filter(|node| !sent.contains_key(node)).map(send));
    let confirmed = join_all(sending).await;
    sent.extend(confirmed.into_iter().flatten().map(|node| (node, Arc::clone(&keys))));
    let is_complete = sent.len() == others.len();
    // A stale node may not know all members.
    if is_complete && keyring.is_rotating() && replica.is_fresh() {
        let retire = |own: &mut Keyring| {
            own.trust_from(keyring.generation());
            Ok(())
        };
        replica.change_keys(retire).await?;
    }
    Ok(is_complete)
}
