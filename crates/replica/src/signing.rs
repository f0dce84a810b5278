//! Signs device credentials and TUF timestamps with the keys of the keyring, or through a peer that has the wanted one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tidegate_consensus::Target;
use tidegate_model::PublicKey;
use tidegate_proto::peer::v1::{SignAnswer, SignQuestion, answer, question};
use tokio::time::Instant;

use crate::error::Result;
use crate::peer;
use crate::replica::Replica;

const SIGN_TIMEOUT: Duration = Duration::from_secs(2);

impl Replica {
    /// Signs with the newest of `keys` that this node has, or else through a peer. `None` if no reachable node has one.
    pub async fn sign(&self, keys: impl Iterator<Item = PublicKey>, message: &[u8]) -> Option<(PublicKey, Bytes)> {
        let keys = keys.map(|key| Bytes::copy_from_slice(&key.0)).collect();
        let request = SignQuestion { keys, message: Bytes::copy_from_slice(message) };
        let signed =
            |SignAnswer { key, signature }| Some((PublicKey::from_bytes(key)?, signature)).filter(|signed| !signed.1.is_empty());
        match self.sign_locally(&request).await.ok().and_then(signed) {
            Some(signed) => Some(signed),
            None => self.ask_members(&request).await.into_values().find_map(signed),
        }
    }

    /// Each member's current public key; empty if it does not respond.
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
        let keys = self.keys_with_signer().await?;
        let public = |key: &tidegate_signing::SigningKey| Bytes::copy_from_slice(&key.public().0);
        Ok(match keys.signing.iter().find(|key| request.keys.contains(&public(key))) {
            Some(key) => SignAnswer { key: public(key), signature: key.sign(&request.message).into() },
            None => SignAnswer { key: keys.signing.first().map(public).unwrap_or_default(), signature: Bytes::new() },
        })
    }
}
