//! Creates an admin token when root on a majority of the voters has written the same [`AdminRequest`]. It needs no token and no review.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tidegate_consensus::Target;
use tidegate_keyring::AdminRequest;
use tidegate_model::{Digest, OperationStatus, Owner, Principal, Role, TokenGrant, TokenTerms, TrustChange};
use tidegate_proto::peer::v1::{answer, question};
use tidegate_replica::limits::PEER_TIMEOUT;
use tidegate_replica::peer::{self, Router};
use tidegate_replica::{Replica, Result, TaskGroup};
use tokio::time::Instant;

use crate::fields::id;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const FILE_BYTES_MAX: u64 = 4_096;
/// The principal in the audit log.
const PRINCIPAL: &str = "root";

pub(crate) fn start(replica: &Arc<Replica>, peers: &Router, tasks: &TaskGroup) {
    peers.add(replica, |replica: Arc<Replica>, request| async move {
        let question::Kind::AdminRequest(digest) = request else { return Err(request.into()) };
        let own = read(&replica).ok().flatten().filter(|own| own.hash(replica.now()).is_some());
        Ok(answer::Kind::Agrees(own.is_some_and(|own| own.digest().0 == digest[..])))
    });
    let replica = Arc::clone(replica);
    tasks.spawn("admin requests", async move {
        loop {
            replica.report_task("grant the requested admin token", step(&replica).await.map_err(|error| error.to_string()));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
}

fn read(replica: &Replica) -> io::Result<Option<AdminRequest>> {
    let (vfs, path) = (&replica.platform.vfs, replica.config.data_dir.join(AdminRequest::FILE));
    if !vfs.exists(&path).unwrap_or(false) {
        return Ok(None);
    }
    AdminRequest::from_json(&vfs.read_bounded(&path, FILE_BYTES_MAX)?).map(Some).map_err(io::Error::other)
}

async fn step(replica: &Replica) -> io::Result<()> {
    let Some(request) = read(replica)? else { return Ok(()) };
    let is_granted = |hash: &Digest| {
        let state = &replica.snapshots.peek().state;
        state.trust().token_name(hash).is_some_and(|name| {
            let terms = state.trust().terms_of(name);
            state.role_of(name) == Some(Role::Admin) && terms.covers(None) && terms.expires_at.is_none()
        })
    };
    match request.hash(replica.now()).filter(|hash| !is_granted(hash)) {
        None => replica.platform.vfs.remove_file(&replica.config.data_dir.join(AdminRequest::FILE)),
        Some(_) if !replica.is_fresh() => Ok(()),
        Some(hash) => grant(replica, &request, hash).await.map_err(io::Error::other),
    }
}

async fn grant(replica: &Replica, request: &AdminRequest, hash: Digest) -> Result<()> {
    let (status, digest) = (replica.consensus.status(), request.digest());
    let voters = Vec::from_iter(status.voters());
    let ask = |node: u64| async move {
        let (question, deadline) = (question::Kind::AdminRequest(digest.0.to_vec().into()), Instant::now() + PEER_TIMEOUT);
        let response = peer::request(&replica.consensus, Target::Node(node), question, deadline).await;
        matches!(response, Some(answer::Kind::Agrees(true))).then_some(node)
    };
    let asking = Vec::from_iter(voters.iter().copied().map(ask));
    let agreeing = Vec::from_iter(join_all(asking).await.into_iter().flatten());
    // Only one of them proposes it.
    if agreeing.len() * 2 <= voters.len() || agreeing.iter().min() != Some(&status.node) {
        return Ok(());
    }
    let terms = TokenTerms { owner: Some(Owner { name: request.name.clone(), is_person: true }), ..TokenTerms::default() };
    let name = id("name", &request.name, Principal::new)?;
    replica.write_as_node(TrustChange::Token(TokenGrant { name, hash: Some(hash), role: Role::Admin, terms })).await?;
    let nodes = Vec::from_iter(agreeing.iter().map(u64::to_string)).join(", ");
    let action = format!("grant admin token {} by request on nodes {nodes} of {} voters", request.name, voters.len());
    replica.audit(&Principal::new(PRINCIPAL).expect("it has only letters"), &action, OperationStatus::Done).await;
    Ok(())
}
