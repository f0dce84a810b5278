//! Creating, replacing and revoking bearer tokens.

use sha2::{Digest, Sha256};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tonic::{Code, Request, Streaming};

use crate::nodes::{Clients, DEADLINE, config, free_port, product, ready, start};

pub fn with_token<T>(message: T, secret: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {secret}").parse().unwrap());
    request
}

pub fn grant(name: &str, role: types::Role, secret: &str) -> admin::PutTokenRequest {
    let sha256 = Sha256::digest(secret.as_bytes()).to_vec().into();
    admin::PutTokenRequest { name: name.into(), role: role.into(), sha256, request_id: String::new() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_token_enables_authentication() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let own = format!("127.0.0.1:{port}");
    let node = start(config(1, dir.path(), port, &[("cluster.bootstrap", &own)])).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    clients.apply(product(1), "").await.unwrap();

    let short = admin::PutTokenRequest { sha256: vec![1; 31].into(), ..grant("root", types::Role::Admin, "s1") };
    assert_eq!(clients.cluster().put_token(short).await.unwrap_err().code(), Code::InvalidArgument);
    let made = clients.cluster().put_token(grant("root", types::Role::Admin, "s1")).await.unwrap().into_inner();
    assert_eq!(made.version, 1);
    let granted = with_token(grant("viewer", types::Role::Read, "s2"), "s1");
    clients.cluster().put_token(granted).await.unwrap();

    let nobody = clients.cluster().get_status(admin::GetStatusRequest {}).await.unwrap_err();
    assert_eq!(nobody.code(), Code::Unauthenticated);
    clients.cluster().get_status(with_token(admin::GetStatusRequest {}, "s2")).await.unwrap();
    let apply = admin::ApplyRequest::default();
    assert_eq!(clients.objects().apply(with_token(apply.clone(), "s2")).await.unwrap_err().code(), Code::PermissionDenied);
    let documents = product(1).into_iter().map(|spec| types::Document { expected_version: None, spec: Some(spec) });
    let apply = admin::ApplyRequest { documents: documents.collect(), ..apply };
    clients.objects().apply(with_token(apply, "s1")).await.unwrap();

    // Update checks need no token.
    assert_eq!(clients.check("r0").await.reason, "UP_TO_DATE");

    // A replaced secret is rejected immediately.
    clients.cluster().put_token(with_token(grant("viewer", types::Role::Read, "s3"), "s1")).await.unwrap();
    let old = clients.cluster().get_status(with_token(admin::GetStatusRequest {}, "s2")).await.unwrap_err();
    assert_eq!(old.code(), Code::Unauthenticated);
    let list = admin::ListTokensRequest::default();
    let tokens = clients.cluster().list_tokens(with_token(list, "s1")).await.unwrap().into_inner().tokens;
    assert_eq!(tokens.iter().map(|token| token.name.as_str()).collect::<Vec<_>>(), ["root", "viewer"]);

    // The audit log records each principal and action.
    let mut audits = admin::audit_service_client::AuditServiceClient::new(clients.channel.clone());
    let request = admin::ListAuditRequest { principal: Some("root".into()), ..Default::default() };
    let rows = audits.list_audit(with_token(request, "s3")).await.unwrap().into_inner().rows;
    assert_eq!(rows.len(), 3, "{rows:?}");
    assert!(rows.windows(2).all(|pair| pair[0].index > pair[1].index));
    drop((audits, clients));
    node.shutdown().await;
}

/// The status code that a stream ends with.
async fn end_of<T>(mut stream: Streaming<T>) -> Code {
    loop {
        match tokio::time::timeout(DEADLINE, stream.message()).await.expect("the stream ends") {
            Ok(Some(_)) => {}
            Ok(None) => return Code::Ok,
            Err(status) => return status.code(),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_end_with_their_token_and_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let node = start(config(1, dir.path(), port, &[("cluster.bootstrap", &format!("127.0.0.1:{port}"))])).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    let put = async |name, role, secret| clients.cluster().put_token(with_token(grant(name, role, secret), "s1")).await.unwrap();
    let tail = async |secret| {
        let mut audits = admin::audit_service_client::AuditServiceClient::new(clients.channel.clone());
        audits.tail_audit(with_token(admin::TailAuditRequest::default(), secret)).await.unwrap().into_inner()
    };

    let anonymous = tail("none").await;
    put("root", types::Role::Admin, "s1").await;
    assert_eq!(end_of(anonymous).await, Code::Unauthenticated);
    let mut unaffected = tail("s1").await;

    for (role, secret, code) in
        [(types::Role::Read, "s3", Code::Unauthenticated), (types::Role::Backup, "s2", Code::PermissionDenied)]
    {
        put("viewer", types::Role::Read, "s2").await;
        let stream = tail("s2").await;
        put("viewer", role, secret).await;
        assert_eq!(end_of(stream).await, code);
    }

    put("second", types::Role::Admin, "s4").await;
    let mut watches = admin::watch_service_client::WatchServiceClient::new(clients.channel.clone());
    let watch = watches.watch(with_token(admin::WatchRequest::default(), "s4")).await.unwrap().into_inner();
    let revoke = admin::RevokeTokenRequest { name: "second".into(), request_id: String::new() };
    clients.cluster().revoke_token(with_token(revoke, "s4")).await.expect("a token can revoke itself");
    assert_eq!(end_of(watch).await, Code::Unauthenticated);
    while unaffected.message().await.unwrap().unwrap().row.unwrap().action != "revoke token second" {}
    node.shutdown().await;
}
