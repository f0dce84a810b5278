//! The status of single nodes, and draining them.

use futures_util::future::join_all;
use tidegate_check::ceil_ms;
use tidegate_consensus::{Role, Target};
use tidegate_planning::diagnosis::NodeProbe;
use tidegate_platform::access;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::peer::v1::{answer, change, question};
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer::{self, Handled};
use tidegate_replica::{RequestError, Result};
use tokio::time::Instant;

use crate::access::{Action, Admin, Backends};
use crate::caller::Caller;
use crate::cluster::member_status_out;
use crate::endpoints;
use crate::limits::VIEW_TIMEOUT;

impl Admin {
    /// This node's view of the cluster. It needs no quorum.
    pub async fn get_status(&self, caller: &Caller, _: admin::GetStatusRequest) -> Result<admin::GetStatusResponse> {
        let mut status = self.authorize(caller, Action::ReadCluster)?.status();
        restrict(&mut status, caller);
        Ok(admin::GetStatusResponse { principal: tidegate_model::identity::author(caller.principal()).to_string(), ..status })
    }

    /// The background tasks of this node that fail.
    pub async fn list_task_failures(
        &self,
        caller: &Caller,
        _: admin::ListTaskFailuresRequest,
    ) -> Result<admin::ListTaskFailuresResponse> {
        let mut response = admin::ListTaskFailuresResponse::default();
        let node = self.authorize(caller, Action::ReadCluster)?;
        response.failures = node.replica.task_failures.list();
        if let Ok(published) = node.replica.published() {
            response.failures.extend(endpoints::failures(&node.analysis, published.state.catalog()));
        }
        response.failures.extend(outdated_edges(&node.replica.followers.outdated()));
        response.failures.retain(|_| caller.terms.covers(None));
        Ok(response)
    }

    /// The status of every member, over the peer connections. It needs no quorum.
    pub async fn probe_nodes(&self, caller: &Caller) -> Result<Vec<NodeProbe>> {
        let mut probes = self.authorize(caller, Action::ReadCluster)?.probe_nodes().await;
        probes.iter_mut().flat_map(|probe| &mut probe.status).for_each(|status| restrict(status, caller));
        Ok(probes)
    }

    /// Fails if [`Self::drain`] would refuse the node as the last in service.
    pub async fn preview_drain(&self, caller: &Caller, node: u64) -> Result<()> {
        successor(&self.probe_nodes(caller).await?, node).map(drop)
    }

    /// Takes a node out of load balancing, or puts it back. The last node in service is refused.
    pub async fn drain(&self, caller: &Caller, request: admin::DrainRequest) -> Result<admin::DrainResponse> {
        let (backends, admin::DrainRequest { node, undo }) = (self.authorize(caller, Action::ManageCluster)?, request);
        let refuse = |code, message| Err(RequestError::Membership { code, message });
        let probes = backends.probe_nodes().await;
        let Some(probe) = probes.iter().find(|probe| probe.member.id == node) else {
            return refuse("NO_MEMBER", format!("node {node} is not a member"));
        };
        let successor = (!undo).then(|| successor(&probes, node)).transpose()?;
        let work = async {
            if let Some(successor) = successor.filter(|_| probe.status.as_ref().is_ok_and(|status| status.leader == Some(node))) {
                backends.membership.change(caller, change::Kind::Transfer(successor.member.id)).await?;
            }
            let deadline = Instant::now() + PEER_TIMEOUT;
            match peer::request(&backends.replica.consensus, Target::Node(node), question::Kind::Drain(!undo), deadline).await {
                Some(_) => Ok(admin::DrainResponse {}),
                None => refuse("UNREACHABLE", format!("node {node} {NO_RESPONSE}")),
            }
        };
        backends
            .replica
            .audited(&caller.principal, &format!("{} node {node}", if undo { "undrain" } else { "drain" }), work)
            .await
    }
}

/// An older edge would decide by other rules, so it is refused.
fn outdated_edges(names: &[String]) -> Option<admin::TaskFailure> {
    let first = if names.first()?.is_empty() { "without a name" } else { &names[0] };
    let others = if names.len() > 1 { format!(" and {} more", names.len() - 1) } else { String::new() };
    let mut failure = admin::TaskFailure::default();
    failure.task = format!("serve edge {first}{others}");
    failure.error = "it runs an older build, and offers no updates until you upgrade it".to_owned();
    Some(failure)
}

fn restrict(status: &mut admin::GetStatusResponse, caller: &Caller) {
    status.discarded_reports.retain(|total| caller.terms.covers(Some(&total.product)));
}

/// Another voter that is in service.
fn successor(probes: &[NodeProbe], node: u64) -> Result<&NodeProbe> {
    let in_service = |other: &&NodeProbe| other.status.as_ref().is_ok_and(|status| status.ready && !status.is_drained);
    let is_other_voter = |other: &&NodeProbe| other.member.id != node && other.member.kind() == admin::MemberKind::Voter;
    let message = format!("cannot drain node {node}: no other voter is in service");
    probes.iter().filter(in_service).find(is_other_voter).ok_or(RequestError::Membership { code: "MAJORITY_AT_RISK", message })
}

const NO_RESPONSE: &str = "does not respond, or runs an older version";

impl Backends {
    pub(crate) fn handle_peer(&self, request: question::Kind) -> Handled {
        match request {
            question::Kind::Status(_) => Ok(answer::Kind::Status(self.status())),
            question::Kind::Drain(is_drained) => {
                self.replica.set_drained(is_drained);
                Ok(answer::Kind::Changed(self.replica.config.node))
            }
            other => Err(other.into()),
        }
    }

    async fn probe_nodes(&self) -> Vec<NodeProbe> {
        let (consensus, deadline) = (&self.replica.consensus, Instant::now() + VIEW_TIMEOUT);
        let probe = |member: admin::Member| async move {
            let request = question::Kind::Status(admin::GetStatusRequest {});
            let status = match peer::request(consensus, Target::Node(member.id), request, deadline).await {
                Some(answer::Kind::Status(status)) => Ok(status),
                Some(_) | None => Err(NO_RESPONSE.to_owned()),
            };
            // Without a leader, nothing else marks a stopped node.
            let device_error = status.as_ref().err().filter(|_| !self.replica.is_fresh()).cloned();
            NodeProbe { member, status, device_error }
        };
        let members: Vec<_> = consensus.status().members.iter().map(member_status_out).collect();
        join_all(members.into_iter().map(probe)).await
    }

    fn status(&self) -> admin::GetStatusResponse {
        let status = self.replica.consensus.status();
        // An unhealthy node responds too: this is how operators find the cause.
        let published = self.replica.snapshots.load();
        let expiries = (self.certificates)();
        let disk = access::disk_space(&self.payloads.config.data_dir).ok();
        let role = match status.role {
            Role::Leader => admin::NodeRole::Leader,
            Role::Follower => admin::NodeRole::Follower,
            Role::Candidate => admin::NodeRole::Candidate,
            Role::Learner => admin::NodeRole::Learner,
            Role::Stopped => admin::NodeRole::Stopped,
        };
        admin::GetStatusResponse {
            node: status.node,
            store_uuid: format!("{:032x}", status.store_uuid),
            cluster_id: format!("{:032x}", status.cluster_id),
            epoch: status.epoch,
            term: status.term,
            leader: status.leader,
            role: role.into(),
            last_index: status.last_index,
            committed_index: status.committed_index,
            applied_index: status.applied_index,
            snapshot_index: status.snapshot_index,
            purged_index: status.purged_index,
            members: status.members.iter().map(member_status_out).collect(),
            is_disk_low: status.is_disk_low,
            clock_ahead_ms: status.clock_alarm_ms,
            config_version: published.state.config_version(),
            digest: published.snapshot.digest().to_string(),
            staleness_ms: self.replica.staleness().map(ceil_ms),
            ready: self.replica.is_ready(),
            build: tidegate_platform::build::get().to_owned(),
            has_diverged: self.replica.snapshots.has_diverged(),
            poison: self.replica.snapshots.poison_reason().unwrap_or_default().to_owned(),
            unready: self.replica.not_ready_reason().unwrap_or_default(),
            certificates: expiries
                .into_iter()
                .map(|(listener, expires_at_ms)| admin::CertificateExpiry { listener: listener.to_owned(), expires_at_ms })
                .collect(),
            backup_sent_at_ms: self.backups.last_sent_ms(),
            disk_free_bytes: disk.map(|disk| disk.free),
            disk_bytes: disk.map(|disk| disk.total),
            fleet_state_unavailable: self.events.unavailable_reason().unwrap_or_default(),
            discarded_reports: self.events.recent_discards(),
            principal: String::new(),
            is_drained: self.replica.is_drained(),
            edges: self.replica.followers.statuses(),
            supported_version: self.replica.config.supported_version,
            cluster_version: published.state.settings().cluster_version,
        }
    }
}
