//! Finds the nodes that store a file, and rejects a ready bundle whose files are not durable.

use futures_util::future::{BoxFuture, join_all};
use tidegate_controller::FilePresence;
use tidegate_model::{BundleState, Command, PAYLOADS, Spec};
use tidegate_proto::peer::v1::{PayloadQuestion, answer, question};
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::{Precondition, RequestError, Result};
use tidegate_store::ContentId;
use tokio::time::Instant;

use crate::payloads::{Payloads, file_request, parse_id};

/// The nodes that store a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holders {
    /// Voters that have the complete file.
    pub(crate) nodes: Vec<u64>,
    /// The size of a majority.
    pub(crate) needed: usize,
    /// Voters that responded.
    responded: usize,
}

impl Holders {
    pub(crate) fn is_majority(&self) -> bool {
        self.nodes.len() >= self.needed
    }

    /// An uploaded file is on a majority, so it is missing only if a majority responds and none of them has it. Between that and
    /// a majority of holders there is no result, so unreachable nodes cannot make a hold flap.
    pub(crate) fn presence(&self) -> Option<FilePresence> {
        if self.is_majority() {
            return Some(FilePresence::Present);
        }
        (self.nodes.is_empty() && self.responded >= self.needed).then_some(FilePresence::Missing)
    }
}

impl Precondition for Payloads {
    fn check<'a>(&'a self, command: &'a Command) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.check_payloads(command))
    }
}

impl Payloads {
    /// The holders of a file that every voter can serve.
    pub(crate) fn all_voters(&self) -> Holders {
        let nodes: Vec<u64> = self.replica.consensus.status().voters().collect();
        Holders { needed: nodes.len() / 2 + 1, responded: nodes.len(), nodes }
    }

    /// Finds the voters that have the complete file. If the request includes the piece list, the others start fetching it.
    pub(crate) async fn holders(&self, request: PayloadQuestion) -> Result<Holders> {
        let voters = self.all_voters();
        if let Some((bucket, file)) = self.bucket.as_ref().zip(parse_id(&request.file)) {
            return Ok(if bucket.is_complete(file).await? { voters } else { Holders { nodes: Vec::new(), ..voters } });
        }
        let deadline = Instant::now() + PEER_TIMEOUT;
        let query = async |node: u64| {
            let response = if node == self.replica.config.node {
                self.handle_file_request(request.clone()).await
            } else {
                match self.transport.request(node, question::Kind::Payload(request.clone()), deadline).await? {
                    answer::Kind::Payload(response) => response,
                    _ => return None,
                }
            };
            Some((!response.list.is_empty()).then_some(node))
        };
        let responses: Vec<Option<u64>> =
            join_all(voters.nodes.iter().map(|node| query(*node))).await.into_iter().flatten().collect();
        Ok(Holders { responded: responses.len(), nodes: responses.into_iter().flatten().collect(), ..voters })
    }

    /// Fails unless a majority stores every hosted file of the bundles that `command` makes ready.
    async fn check_payloads(&self, command: &Command) -> Result<()> {
        for (bundle, sha256) in self.files_made_ready(command)? {
            let file = ContentId::parse(&sha256)
                .ok_or_else(|| RequestError::field("sha256", &*sha256, "must be 64 hexadecimal digits"))?;
            if let Some(bucket) = self.bucket.as_ref() {
                bucket.retain(file, self.fresh_ms(2)).await?;
            }
            let Holders { nodes, needed, .. } = self.holders(file_request(file)).await?;
            if nodes.len() < needed {
                return Err(RequestError::NotAvailable { bundle, file: sha256, nodes, needed });
            }
        }
        Ok(())
    }

    /// The bundle id and SHA-256 of each file to check. Bundles that are ready already were checked before.
    fn files_made_ready(&self, command: &Command) -> Result<Vec<(String, String)>> {
        let mut files = Vec::new();
        match command {
            Command::Batch(commands) => {
                for command in commands {
                    files.extend(self.files_made_ready(command)?);
                }
            }
            Command::Apply(_) | Command::Merge(_) => {
                for document in command.documents() {
                    let Spec::Bundle(bundle) = &document.spec else { continue };
                    let is_ready = || {
                        let published = self.replica.snapshots.peek();
                        let known = published.state.catalog().bundles().get(&bundle.id).map(|known| known.body.state);
                        known == Some(BundleState::Ready)
                    };
                    for (number, artifact) in bundle.artifacts.iter().enumerate() {
                        let url = artifact.url.as_deref().filter(|url| url.starts_with(PAYLOADS));
                        if let Some(url) = url.filter(|_| !artifact.is_hosted()) {
                            let rule = format!("must be {PAYLOADS}{}, the artifact's own sha256", artifact.sha256);
                            return Err(RequestError::field(format!("artifacts[{number}].url"), url, rule));
                        }
                        if url.is_some() && bundle.state == BundleState::Ready && !is_ready() {
                            files.push((bundle.id.to_string(), artifact.sha256.clone()));
                        }
                    }
                }
            }
            _ => {} // No other command makes a file needed.
        }
        Ok(files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_nodes_neither_lose_a_file_nor_bring_it_back() {
        let presence = |nodes: &[u64], responded| Holders { nodes: nodes.to_vec(), needed: 2, responded }.presence();
        assert_eq!(presence(&[1, 2], 2), Some(FilePresence::Present));
        assert_eq!([presence(&[1], 1), presence(&[1], 2), presence(&[1], 3), presence(&[], 1)], [None; 4]);
        assert_eq!([presence(&[], 2), presence(&[], 3)], [Some(FilePresence::Missing); 2]);
    }
}
