//! Nodes and edges that join with a token, and the certificates of those edges.

use bytes::Bytes;
use tidegate_keyring::{Error as KeyError, Usage, is_valid_name};
use tidegate_model::{Digest, Enrolment, JoinRole, Owner, Principal, Role, TokenGrant, TokenTerms, TrustChange};
use tidegate_platform::tls::host_of;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::storage::v1::RegisterWrite;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::fields::id;
use crate::join_refusal::JoinRefusal;
use crate::limits::{EDGE_NAMES_MAX, JOIN_ATTEMPTS_MAX};

/// Begins the name of the API token of an edge that has joined. The token's owner lists the names of its certificate.
const EDGE_PREFIX: &str = "edge:";
/// Claims that are remembered for each token. An older one counts as a new use.
const CLAIMS_MAX: usize = 16;

impl Admin {
    /// Gives a new node its id and the cluster's keys. Once it runs, makes it a voter.
    pub async fn join_node(&self, request: admin::JoinNodeRequest) -> Result<admin::JoinNodeResponse> {
        let (node, token) = self.authorize_join(JoinRole::Node, &request.secret).await?;
        let (replica, keys, host) = (&node.replica, node.replica.keys().await?, host_of(&request.peer_addr));
        keys.keyring.authority().ok_or(JoinRefusal::Keys(KeyError::NoAuthority))?;
        let members = replica.consensus.status().members;
        if request.is_query {
            let mut response = admin::JoinNodeResponse::default();
            response.node = members.iter().map(|it| it.member.id).find(|id| *id == request.node).unwrap_or_default();
            return Ok(response);
        }
        let holder = members.iter().map(|it| &it.member).find(|it| it.peer_addr == request.peer_addr && it.id != request.node);
        if let Some(holder) = holder.map(|it| format!("node {}", it.id)).or_else(|| node.edge_named(host)) {
            return Err(JoinRefusal::NameTaken(request.peer_addr, holder).into());
        }
        node.count_use(JoinRole::Node, &token, request.claim.as_bytes()).await?;
        let joiner = Caller::joining(&token, replica.published()?.state.auth_epoch());
        let mut response = admin::JoinNodeResponse::default();
        (response.cluster_name, response.epoch) = (replica.config.cluster_name.clone(), replica.published()?.state.epoch());
        if request.is_started {
            response.node = node.membership.join(&joiner, &request.peer_addr).await?;
            return Ok(response);
        }
        response.settings = node.shared_settings.iter().map(ToString::to_string).collect();
        let highest = members.iter().map(|it| it.member.id).max().unwrap_or_default();
        let action = format!("send the cluster's keys to the new node at {}", request.peer_addr);
        let assign = async { if request.node == 0 { node.node_id_for(&request.claim, highest).await } else { Ok(request.node) } };
        (response.node, response.keyring) = (replica.audited(&joiner.principal, &action, assign).await?, keys.keyring.to_json());
        Ok(response)
    }

    /// Creates the API token of a new edge.
    pub async fn join_edge(&self, request: admin::JoinEdgeRequest) -> Result<admin::JoinEdgeResponse> {
        let (node, token) = self.authorize_join(JoinRole::Edge, &request.secret).await?;
        node.replica.keys().await?.keyring.authority().ok_or(JoinRefusal::Keys(KeyError::NoAuthority))?;
        let names = request.names.join(",");
        if !(1..=EDGE_NAMES_MAX).contains(&request.names.len()) || !request.names.iter().all(|name| is_valid_name(name)) {
            return Err(RequestError::field("names", names, format!("must be 1 to {EDGE_NAMES_MAX} IP addresses or DNS names")));
        }
        node.refuse_names_of_members(&request.names)?;
        let hash =
            request.token_sha256[..].try_into().map_err(|_| RequestError::field("token_sha256", "", "must be 32 bytes"))?;
        let grant = TokenGrant {
            name: id("names", &format!("{EDGE_PREFIX}{}", request.names[0]), Principal::new)?,
            hash: Some(Digest(hash)),
            role: Role::Read,
            terms: TokenTerms { owner: Some(Owner { name: names, is_person: false }), is_edge: true, ..TokenTerms::default() },
        };
        node.count_use(JoinRole::Edge, &token, &hash).await?;
        let (joiner, action) = (Caller::joining(&token, 0), format!("join edge {}", request.names[0]));
        node.replica.audited(&joiner.principal, &action, node.replica.write_as_node(TrustChange::Token(grant))).await?;
        let mut response = admin::JoinEdgeResponse::default();
        response.upstreams = node.replica.consensus.status().members.into_iter().map(|it| it.member.admin_addr).collect();
        Ok(response)
    }

    /// Issues a server certificate for the names with which the calling edge has joined.
    pub async fn renew_edge_certificate(
        &self,
        caller: &Caller,
        request: admin::RenewEdgeCertificateRequest,
    ) -> Result<admin::RenewEdgeCertificateResponse> {
        let node = self.authorize(caller, Action::ActAsEdge)?;
        let names = edge_names(&caller.principal, &caller.terms).ok_or_else(|| {
            RequestError::field("token", caller.principal.as_str(), "must be one that `tidegate join` has created for an edge")
        })?;
        node.refuse_names_of_members(&names)?;
        let (keys, mut response) = (node.replica.keys().await?, admin::RenewEdgeCertificateResponse::default());
        let chain = keys.keyring.issue(&request.public_key, &names, Usage::Edge, node.replica.decision_time());
        response.chain = chain.map_err(JoinRefusal::Keys)?;
        Ok(response)
    }
}

fn edge_names(token: &Principal, terms: &TokenTerms) -> Option<Vec<String>> {
    let owner = terms.owner.as_ref().filter(|_| terms.is_edge && token.as_str().starts_with(EDGE_PREFIX))?;
    Some(owner.name.split(',').map(str::to_owned).collect())
}

/// Whether two names of hosts are the same to a TLS client.
fn is_same_host(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other) || one.parse::<std::net::IpAddr>().is_ok_and(|one| other.parse() == Ok(one))
}

impl Backends {
    /// With such a certificate, an edge could pose as that node's server.
    fn refuse_names_of_members(&self, names: &[String]) -> Result<()> {
        for member in self.replica.consensus.status().members.iter().map(|it| &it.member) {
            let hosts = [&member.peer_addr, &member.admin_addr].map(|address| host_of(address));
            if let Some(name) = names.iter().find(|name| hosts.iter().any(|host| is_same_host(name, host))) {
                return Err(JoinRefusal::NameTaken(name.clone(), format!("node {}", member.id)).into());
            }
        }
        Ok(())
    }

    fn edge_named(&self, host: &str) -> Option<String> {
        let published = self.replica.snapshots.peek();
        let has_name = |names: Vec<String>| names.iter().any(|name| is_same_host(name, host));
        let mut tokens = published.state.trust().terms.iter();
        tokens.find(|(token, terms)| edge_names(token, terms).is_some_and(has_name)).map(|(token, _)| format!("token {token}"))
    }

    /// Counts one use, unless this claim has one. The register has the count and then the latest claims, so that an interrupted request
    /// writes both or neither.
    async fn count_use(&self, role: JoinRole, token: &Enrolment, claim: &[u8]) -> Result<()> {
        let claim = Digest::of("join claim", claim).0;
        self.events.ensure_loaded().await?;
        let count = |value: &[u8]| {
            let (used, claims) = (Enrolment::used(value), value.get(size_of::<u64>()..).unwrap_or_default());
            if claims.chunks(claim.len()).any(|known| known == claim) {
                Ok(value.to_vec())
            } else if used < token.count {
                Ok([&(used + 1).to_be_bytes(), &claim[..], &claims[..claims.len().min(claim.len() * CLAIMS_MAX)]].concat())
            } else {
                Err(JoinRefusal::UsedUp(role, token.count).into())
            }
        };
        self.update_register(token.register(role.product_name()), count).await.map(drop)
    }

    /// An id above those of the members and of all earlier joins. The register has the last one and its claim, whose retry gets it again.
    async fn node_id_for(&self, claim: &str, highest: u64) -> Result<u64> {
        let key = format!("{}{}:last-id", Enrolment::REGISTERS, JoinRole::Node.product_name());
        let claim = Digest::of("join claim", claim.as_bytes()).0;
        let next = |value: &[u8]| {
            let last = Enrolment::used(value);
            let id = if last > highest && value.ends_with(&claim) { last } else { last.max(highest) + 1 };
            Ok([&id.to_be_bytes(), &claim[..]].concat())
        };
        Ok(Enrolment::used(&self.update_register(key, next).await?))
    }

    async fn update_register(&self, key: String, change: impl Fn(&[u8]) -> Result<Vec<u8>>) -> Result<Bytes> {
        for _ in 0..JOIN_ATTEMPTS_MAX {
            self.events.sync_registers().await?;
            let (expected_revision, stored) = self.events.read_registers(|registers| registers.get(&key))?;
            let value = Bytes::from(change(&stored)?);
            if value == stored
                || self.events.write_register(RegisterWrite { key: key.clone(), expected_revision, value: value.clone() }).await?
            {
                return Ok(value);
            }
        }
        Err(RequestError::Busy)
    }
}
