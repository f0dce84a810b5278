//! Members, status, settings, tokens, and the comparison of digests.

use bytes::Bytes;
use futures_util::future::join_all;
use tidegate_check::ceil_ms;
use tidegate_consensus::{Member, MemberKind, MemberStatus, NotDelivered, Presence, RpcError, RpcRejection, Target};
use tidegate_model::{Command, Digest, OperationStatus, Principal, Role, TokenChange};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::convert;
use tidegate_proto::peer::v1::{self as wire, change};
use tidegate_proto::types::v1 as types;
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::{RequestError, Result, codec};
use tokio::time::Instant;

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::fields::{id, required};
use crate::limits::VERIFY_RETRY_DELAY;

impl Admin {
    /// Forms a cluster of this node and the given peers.
    pub async fn init(&self, caller: &Caller, request: admin::InitRequest) -> Result<admin::InitResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        let members = node.membership.initialize(&request.peer_addrs).await?;
        let nodes: Vec<String> = members.iter().map(|member| member.id.to_string()).collect();
        node.replica
            .audit(&caller.principal, &format!("init cluster with nodes {}", nodes.join(", ")), OperationStatus::Done)
            .await;
        let members = members.iter().map(|member| member_out(member, admin::MemberKind::Voter)).collect();
        Ok(admin::InitResponse { members })
    }

    /// Adds a node, and promotes it once it has caught up.
    pub async fn join(&self, caller: &Caller, request: admin::JoinRequest) -> Result<admin::JoinResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        self.require_permit(caller, Role::Admin, None, format!("join node at {}", request.peer_addr)).await?;
        let id = node.membership.join(caller, &request.peer_addr).await?;
        Ok(admin::JoinResponse { member: node.member(id) })
    }

    /// Adds a node without a vote.
    pub async fn add_learner(&self, caller: &Caller, request: admin::AddLearnerRequest) -> Result<admin::AddLearnerResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        self.require_permit(caller, Role::Admin, None, format!("add learner at {}", request.peer_addr)).await?;
        let kind = change::Kind::AddLearner(request.peer_addr);
        let id = node.membership.change(caller, kind).await?;
        Ok(admin::AddLearnerResponse { member: node.member(id) })
    }

    /// Makes a learner a voter.
    pub async fn promote(&self, caller: &Caller, request: admin::PromoteRequest) -> Result<admin::PromoteResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        self.require_permit(caller, Role::Admin, None, format!("promote node {}", request.node)).await?;
        node.membership.change(caller, change::Kind::Promote(request.node)).await?;
        Ok(admin::PromoteResponse {})
    }

    /// Removes a member.
    pub async fn remove(&self, caller: &Caller, request: admin::RemoveRequest) -> Result<admin::RemoveResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        self.require_permit(caller, Role::Admin, None, format!("remove node {}", request.node)).await?;
        node.membership.change(caller, change::Kind::Remove(request.node)).await?;
        Ok(admin::RemoveResponse {})
    }

    /// Transfers leadership.
    pub async fn transfer_leader(
        &self,
        caller: &Caller,
        request: admin::TransferLeaderRequest,
    ) -> Result<admin::TransferLeaderResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        let to = request.to.unwrap_or(0);
        let leader = node.membership.change(caller, change::Kind::Transfer(to)).await?;
        Ok(admin::TransferLeaderResponse { leader })
    }

    /// This node's webhook receivers, with their delivery status.
    pub async fn list_webhooks(&self, caller: &Caller, _: admin::ListWebhooksRequest) -> Result<admin::ListWebhooksResponse> {
        let node = self.authorize(caller, Action::ReadCluster)?;
        let webhooks = node.webhooks.statuses().into_iter().filter(|webhook| caller.terms.covers(webhook.product.as_deref()));
        Ok(admin::ListWebhooksResponse { webhooks: webhooks.collect() })
    }

    /// The replicated settings.
    pub async fn get_settings(&self, caller: &Caller, request: admin::GetSettingsRequest) -> Result<admin::GetSettingsResponse> {
        let node = self.authorize(caller, Action::ReadCluster)?;
        let published = node.replica.read(request.consistency).await?;
        let settings = Some(codec::settings_out(published.state.settings()));
        Ok(admin::GetSettingsResponse { settings, config_version: published.state.config_version() })
    }

    /// Changes replicated settings.
    pub async fn update_settings(
        &self,
        caller: &Caller,
        request: admin::UpdateSettingsRequest,
    ) -> Result<admin::UpdateSettingsResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        let change = required("change", request.change)?;
        let command = Command::try_from(change).map_err(codec::malformed)?;
        let outcome = self.execute(caller, &request.request_id, command).await?;
        let version = node.replica.read_linearizable().await?.state.settings().version;
        Ok(admin::UpdateSettingsResponse { version, config_version: outcome.config_version, warnings: outcome.warnings })
    }

    /// Creates or replaces a token.
    pub async fn put_token(&self, caller: &Caller, request: admin::PutTokenRequest) -> Result<admin::PutTokenResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        let name = id("name", &request.name, Principal::new)?;
        let role = convert::role(request.role).map_err(codec::malformed)?;
        let hash = digest(&request.sha256)?;
        let change = TokenChange { name: name.clone(), grant: Some((hash, role)) };
        let outcome = self.execute(caller, &request.request_id, Command::Token(change)).await?;
        let published = node.replica.read_linearizable().await?;
        Ok(admin::PutTokenResponse {
            version: published.state.tokens().get(&name).map_or(0, |token| token.version),
            config_version: outcome.config_version,
            warnings: outcome.warnings,
        })
    }

    /// Revokes a token.
    pub async fn revoke_token(&self, caller: &Caller, request: admin::RevokeTokenRequest) -> Result<admin::RevokeTokenResponse> {
        self.authorize(caller, Action::ManageCluster)?;
        let name = id("name", &request.name, Principal::new)?;
        let change = TokenChange { name, grant: None };
        let outcome = self.execute(caller, &request.request_id, Command::Token(change)).await?;
        Ok(admin::RevokeTokenResponse { config_version: outcome.config_version, warnings: outcome.warnings })
    }

    /// The names and roles of all tokens.
    pub async fn list_tokens(&self, caller: &Caller, request: admin::ListTokensRequest) -> Result<admin::ListTokensResponse> {
        let node = self.authorize(caller, Action::ManageCluster)?;
        let published = node.replica.read(request.consistency).await?;
        let tokens = published.state.tokens().iter().map(|(name, token)| admin::TokenInfo {
            name: name.to_string(),
            role: types::Role::from(token.role).into(),
            version: token.version,
            terms: published.state.trust().terms.get(name).map(|terms| (&**terms).into()),
        });
        Ok(admin::ListTokensResponse { tokens: tokens.collect(), config_version: published.state.config_version() })
    }

    /// Compares the digests of all members: of the catalog at one config version, and of the fleet state at one log index.
    pub async fn verify(&self, caller: &Caller, _: admin::VerifyRequest) -> Result<admin::VerifyResponse> {
        let node = self.authorize(caller, Action::ReadCluster)?;
        // Other nodes have this config version, had it recently, or will have it soon.
        let published = node.replica.read_linearizable().await?;
        let config_version = published.state.config_version();
        let handle = &node.replica.consensus;
        let members = handle.status().members;
        // Concurrently, because each unreachable node takes the full timeout.
        let nodes = join_all(members.iter().map(async |member| {
            let (backends, node) = (node, member.member.id);
            let mut digest = backends.digest_of(node, config_version).await;
            // A rolling upgrade waits for this: a loading node does not count for the quorum of the event log.
            if digest.is_ok() && !backends.events.is_loaded_on(&member.member).await {
                digest = Err("has not loaded its fleet state".to_owned());
            }
            match digest {
                Ok(answer) => admin::NodeDigest {
                    node,
                    epoch: answer.epoch,
                    config_version: answer.config_version,
                    digest: hex::encode(&answer.digest),
                    error: if answer.digest.is_empty() {
                        "has no digest of that config version".to_owned()
                    } else {
                        String::new()
                    },
                    ..admin::NodeDigest::default()
                },
                Err(error) => admin::NodeDigest { node, error, ..admin::NodeDigest::default() },
            }
        }));
        let mut nodes = nodes.await;
        let fleet_agrees = node.compare_fleet_digests(&mut nodes).await;
        let own = published.snapshot.digest().to_string();
        let agree = nodes.iter().all(|node| node.error.is_empty() && node.digest == own && node.epoch == published.state.epoch());
        Ok(admin::VerifyResponse { agree: agree && fleet_agrees, nodes })
    }
}

impl Backends {
    /// A follower may not know a new member yet.
    fn member(&self, node: u64) -> Option<admin::Member> {
        let status = self.replica.consensus.status();
        status.members.iter().find(|member| member.member.id == node).map(member_status_out)
    }

    async fn digest_of(&self, node: u64, config_version: u64) -> Result<wire::DigestAnswer, String> {
        let deadline = Instant::now() + PEER_TIMEOUT;
        let handle = &self.replica.consensus;
        let mut has_broken = false;
        // A lagging node has until the deadline to reach the version.
        loop {
            let question = wire::DigestQuestion { config_version };
            let request = codec::encode_request(wire::question::Kind::Digest(question));
            let answer = match handle.call(Target::Node(node), request, deadline).await {
                // A broken connection may be an old one: retry once on a new one.
                Err(RpcError::Unknown { .. }) if !has_broken && Instant::now() < deadline => {
                    has_broken = true;
                    continue;
                }
                answer => answer.map_err(|error| describe_failure(&error))?,
            };
            let Some(wire::answer::Kind::Digest(answer)) = codec::decode_response(&answer) else {
                return Err("sent an unexpected response".to_owned());
            };
            if !answer.digest.is_empty() || Instant::now() + VERIFY_RETRY_DELAY >= deadline {
                return Ok(answer);
            }
            tokio::time::sleep(VERIFY_RETRY_DELAY).await;
        }
    }
}

/// Describes a failed read-only request, for which an unknown outcome is just a missing response.
fn describe_failure(error: &RpcError) -> String {
    match error {
        RpcError::Unknown { .. } => "does not respond".to_owned(),
        RpcError::NotDelivered { reason: NotDelivered::Unreachable { .. } } => "cannot be reached".to_owned(),
        // Any node serves digests, so this refusal means that its services are not running.
        RpcError::Refused { refused: RpcRejection::NotLeader { .. }, .. } => "is starting or stopping".to_owned(),
        RpcError::NotDelivered { .. } | RpcError::Refused { .. } => error.to_string(),
    }
}

fn digest(bytes: &Bytes) -> Result<Digest> {
    let array: Result<[u8; 32], _> = bytes.as_ref().try_into();
    array.map(Digest).map_err(|_| RequestError::field("sha256", format!("{} bytes", bytes.len()), "must be 32 bytes"))
}

fn member_out(member: &Member, kind: admin::MemberKind) -> admin::Member {
    admin::Member {
        id: member.id,
        store_uuid: format!("{:032x}", member.store_uuid),
        peer_addr: member.peer_addr.clone(),
        admin_addr: member.admin_addr.clone(),
        device_addr: member.device_addr.clone(),
        kind: kind.into(),
        ..admin::Member::default()
    }
}

pub(crate) fn member_status_out(status: &MemberStatus) -> admin::Member {
    let kind = match status.kind {
        MemberKind::Voter => admin::MemberKind::Voter,
        MemberKind::Learner => admin::MemberKind::Learner,
    };
    let (state, away_since_ms) = match status.presence {
        Presence::Up => (admin::MemberState::Up, None),
        Presence::Away { since_ms } => (admin::MemberState::Away, Some(since_ms)),
        Presence::Unknown => (admin::MemberState::Unspecified, None),
    };
    admin::Member {
        state: state.into(),
        away_since_ms,
        why: status.reason.clone().unwrap_or_default(),
        matched_index: status.matched_index,
        lag: status.lag,
        supported_version: status.supported_version,
        wall_offset_ms: status.wall_offset_ms,
        heard_ago_ms: status.last_contact_age.map(ceil_ms),
        ..member_out(&status.member, kind)
    }
}
