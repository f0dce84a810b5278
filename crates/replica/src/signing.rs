//! The nodes' own keys, which sign device credentials and TUF timestamps. Each is a file of its node, and never in the log or a backup.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tidegate_consensus::Target;
use tidegate_model::PublicKey;
use tidegate_proto::peer::v1::{SignAnswer, SignQuestion, answer, question};
use tidegate_signing::SigningKey;
use tokio::time::Instant;

use crate::error::{RequestError, Result};
use crate::peer;
use crate::replica::Replica;

const KEY_FILE_BYTES_MAX: u64 = 4_096;
const SIGN_TIMEOUT: Duration = Duration::from_secs(2);

impl Replica {
    /// Signs with this node's key if it is one of `keys`, or else with that of a peer. `None` if no reachable node has one.
    pub async fn sign(&self, keys: impl Iterator<Item = PublicKey>, message: &[u8]) -> Option<(PublicKey, Bytes)> {
        let keys = keys.map(|key| Bytes::copy_from_slice(&key.0)).collect();
        let request = SignQuestion { keys, message: Bytes::copy_from_slice(message) };
        let signed = |SignAnswer { key, signature }| {
            Some((PublicKey(key[..].try_into().ok()?), signature)).filter(|signed| !signed.1.is_empty())
        };
        match self.sign_locally(&request).await.ok().and_then(signed) {
            Some(signed) => Some(signed),
            None => self.ask_members(&request).await.into_values().find_map(signed),
        }
    }

    /// Each member's public key; empty if it does not respond.
    pub async fn node_keys(&self) -> BTreeMap<u64, Bytes> {
        self.ask_members(&SignQuestion::default()).await.into_iter().map(|(node, response)| (node, response.key)).collect()
    }

    async fn ask_members(&self, request: &SignQuestion) -> BTreeMap<u64, SignAnswer> {
        let ask = |node| async move {
            match peer::request(
                &self.consensus,
                Target::Node(node),
                question::Kind::Sign(request.clone()),
                Instant::now() + SIGN_TIMEOUT,
            )
            .await
            {
                Some(answer::Kind::Signed(response)) => (node, response),
                Some(_) | None => (node, SignAnswer::default()),
            }
        };
        let nodes: Vec<u64> = self.consensus.status().members.iter().map(|status| status.member.id).collect();
        join_all(nodes.into_iter().map(ask)).await.into_iter().collect()
    }

    pub(crate) async fn sign_locally(&self, request: &SignQuestion) -> Result<SignAnswer> {
        let own = self.signing_key.get_or_try_init(|| self.load_key()).await?;
        let key = Bytes::copy_from_slice(&own.public().0);
        let signature = if request.keys.contains(&key) { own.sign(&request.message).into() } else { Bytes::new() };
        Ok(SignAnswer { key, signature })
    }

    /// Reads the key, or creates it at its first use.
    async fn load_key(&self) -> Result<SigningKey> {
        let (platform, path) = (self.platform.clone(), self.config.signing_key.clone());
        let load = move || {
            if !platform.vfs.exists(&path)? {
                platform.vfs.replace(&path, SigningKey::generate(|seed| platform.random.fill(seed)).1.as_bytes())?;
            }
            SigningKey::from_pem(&platform.vfs.read_text(&path, KEY_FILE_BYTES_MAX)?).map_err(io::Error::other)
        };
        self.blocking("signing key", load).await?.map_err(|error| {
            tracing::error!(file = %self.config.signing_key.display(), %error, "cannot use the node's signing key");
            RequestError::NotReady
        })
    }
}
