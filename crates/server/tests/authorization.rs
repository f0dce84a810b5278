//! Every path of the admin listener, with every role, against a running node.

mod scope;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use http::{Method, Request, Response};
use prost::Message as _;
use tidegate_proto::types::v1::Role;
use tidegate_server::Node;
use tonic::Code;
use tonic::body::Body;
use tower::ServiceExt as _;

use crate::nodes::{Clients, DEADLINE, config, free_port, ready, start};
use crate::tokens::{grant, with_token};

/// Each token's secret is its name.
const TOKENS: [(&str, Role); 4] =
    [("admin", Role::Admin), ("operate", Role::Operate), ("read", Role::Read), ("backup", Role::Backup)];
const STATUS: &str = "/tidegate.admin.v1.ClusterService/GetStatus";

const ADMIN: &str =
    "Init Join AddLearner Promote Remove TransferLeader Drain UpdateSettings PutToken RevokeToken ListTokens AdoptBucket";
const OPERATE: &str = "Apply Batch DeleteObject PutBundle DeleteBundle PutAttestation PutCohort DeleteCohort UploadNewPayloads
    RequestDeployPayloadToTargets ReportRunningVersion PutDevice DeleteDevice RecordInstallEvent PutExclusion
    DeleteExclusion SetRebootSlots ReleaseReboot PutHold DeleteHold PutOverride DeleteOverride BeginUpload PutPiece
    FinishUpload PutProduct DeleteProduct PutReleaseConfig DeleteRelease TransitionRolloutState PutRolloutPolicy
    DeleteRolloutPolicy ForgetDevices PushMetadata Deploy Pause Rollback PruneReleases apply";
const READ: &str =
    "GetObject ListObjects GetHistory Export ListAudit TailAudit GetBundle ListBundles ListAttestations GetStatus GetSettings
    ListWebhooks Verify GetCohort ListCohorts GetDevice ListDevices CheckForUpdate ListEvents TailEvents GetExclusion
    ListExclusions ListKnownDevices GetKnownDevice CountVersions CountOutcomes ListReboots GetHold ListHolds GetOverride
    ListOverrides GetStorageStatus GetPayload GetProduct ListProducts GetRelease ListReleases GetRolloutPolicy
    ListRolloutPolicies ListRollouts GetRolloutStatus CheckFleet GetFleetUsage Watch FetchSnapshot Follow Report Relay
    GetTrust ChangeTrust GetRollbackProgress GetRollbackSettings GetRetention ListTaskFailures
    GetAuthority RenewEdgeCertificate ListClones DescribeDevice GetFleetStatus GetFleetReport
    ListProposals GetProposal ServerReflectionInfo objects events openapi.json";

/// The tokens that may call `path`. These roles are a released interface.
fn allowed(path: &str) -> &'static [&'static str] {
    let table: [(&str, &[&str]); 6] = [
        (ADMIN, &["admin"]),
        ("SetRollbackSettings SetRetention RotateKeys", &["admin"]),
        (OPERATE, &["admin", "operate"]),
        (READ, &["admin", "operate", "read"]),
        ("Backup ExportKeys", &["admin", "backup"]),
        ("FetchPieceList FetchPiece", &["admin", "operate", "read", "backup"]),
    ];
    let row =
        table.into_iter().find(|(methods, _)| methods.split_whitespace().any(|method| path.rsplit('/').next() == Some(method)));
    row.unwrap_or_else(|| panic!("add {path} to the roles of this test")).1
}

async fn open_node(more: &[(&str, &str)]) -> (tempfile::TempDir, Node, Clients) {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let own = format!("127.0.0.1:{port}");
    let node = start(config(1, dir.path(), port, &[more, &[("cluster.bootstrap", &own)]].concat())).await;
    ready(&node).await;
    let clients = Clients::to(&node).await;
    (dir, node, clients)
}

async fn create_tokens(clients: &Clients) {
    for (name, role) in TOKENS {
        clients.cluster().put_token(with_token(grant(name, role, name), "admin")).await.unwrap();
    }
}

/// Sends one empty gRPC message.
async fn send(clients: &Clients, method: Method, path: &str, authorization: Option<&str>) -> Response<Body> {
    let mut request = Request::builder().method(method).uri(path).header("content-type", "application/grpc");
    if let Some(authorization) = authorization {
        request = request.header("authorization", authorization);
    }
    clients.channel.clone().oneshot(request.body(Body::new("\0".repeat(5))).unwrap()).await.unwrap()
}

async fn code(clients: &Clients, path: &str, authorization: Option<&str>) -> Code {
    let response = send(clients, Method::POST, path, authorization).await;
    match (response.headers().get("grpc-status"), response.status().as_u16()) {
        (Some(status), _) => Code::from_bytes(status.as_bytes()),
        (None, 401) => Code::Unauthenticated,
        (None, 403) => Code::PermissionDenied,
        (None, _) => Code::Ok,
    }
}

fn openapi_paths() -> serde_json::Map<String, serde_json::Value> {
    let document: serde_json::Value = serde_json::from_str(include_str!("../../api/assets/openapi.json")).unwrap();
    document["paths"].as_object().unwrap().clone()
}

/// All paths that need a token.
fn paths() -> Vec<String> {
    let mut paths: Vec<String> = openapi_paths().keys().cloned().collect();
    paths.extend(["v1", "v1alpha"].map(|version| format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo")));
    let files = prost_types::FileDescriptorSet::decode(tidegate_proto::FILE_DESCRIPTOR_SET).unwrap().file;
    for file in files.iter().filter(|file| ["tidegate.admin.v1", "tidegate.edge.v1"].contains(&file.package())) {
        for service in &file.service {
            paths.extend(service.method.iter().map(|method| format!("/{}.{}/{}", file.package(), service.name(), method.name())));
        }
    }
    let public = ["/Login", "/login", "/ListProviders", "/ForwardDeviceFlow", "/JoinNode", "/JoinEdge"];
    paths.retain(|path| !public.iter().any(|public| path.ends_with(public)));
    paths
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_path_admits_exactly_its_roles_and_everybody_before_the_first_token() {
    let (_dir, node, clients) = open_node(&[]).await;
    let denial = async |path: &str, authorization: Option<&str>| {
        Some(code(&clients, path, authorization).await)
            .filter(|code| [Code::Unauthenticated, Code::PermissionDenied, Code::Unimplemented].contains(code))
    };
    for path in paths() {
        assert_eq!(denial(&path, None).await, None, "{path} without tokens");
    }
    create_tokens(&clients).await;
    for path in paths() {
        assert_eq!(denial(&path, None).await, Some(Code::Unauthenticated), "{path}");
        for (name, _) in TOKENS {
            let expected = (!allowed(&path).contains(&name)).then_some(Code::PermissionDenied);
            assert_eq!(denial(&path, Some(&format!("Bearer {name}"))).await, expected, "{name} at {path}");
        }
    }
    assert_eq!(code(&clients, "/grpc.health.v1.Health/Check", None).await, Code::Ok);
    assert_eq!(code(&clients, "/no.Such/Method", None).await, Code::Unauthenticated);
    assert_eq!(code(&clients, "/no.Such/Method", Some("Bearer admin")).await, Code::Unimplemented);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_credentials_are_unauthenticated() {
    let (_dir, node, clients) = open_node(&[]).await;
    create_tokens(&clients).await;
    let long = format!("Bearer {}", "x".repeat(5_000));
    for bad in ["", "Bearer", "Basic read", "read", "Bearer Read", "Bearer read2", &long] {
        assert_eq!(code(&clients, STATUS, Some(bad)).await, Code::Unauthenticated, "{bad:?}");
    }
    let admin = &node.services().admin;
    assert_eq!(admin.authenticate(Some(b"bearer  read ")).unwrap().principal().as_str(), "read");
    assert_eq!(admin.authenticate(Some(b"Bearer ")).unwrap_err().code(), "UNAUTHENTICATED");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_needs_the_role_of_its_commands_even_in_a_dry_run() {
    let (_dir, node, clients) = open_node(&[]).await;
    create_tokens(&clients).await;
    let commands = vec![(&tidegate_model::Command::Settings(Default::default())).into()];
    let request = tidegate_proto::admin::v1::BatchRequest { commands, dry_run: true, ..Default::default() };
    assert_eq!(clients.objects().batch(with_token(request, "operate")).await.unwrap_err().code(), Code::PermissionDenied);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http_endpoints_accept_exactly_the_methods_of_the_openapi_document() {
    let (_dir, node, clients) = open_node(&[]).await;
    let mistyped = Request::post("/v1/aply").body(Body::empty()).unwrap();
    assert_eq!(clients.channel.clone().oneshot(mistyped).await.unwrap().status(), 404);
    for (path, item) in openapi_paths() {
        for method in [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE] {
            let is_described = item.get(method.as_str().to_lowercase()).is_some();
            assert_eq!(send(&clients, method.clone(), &path, None).await.status() != 405, is_described, "{method} {path}");
        }
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_beyond_the_limit_are_refused_and_not_queued() {
    let (_dir, node, clients) = open_node(&[("limits.admin_in_flight", "1")]).await;
    // An upload that sends nothing occupies the only slot, so the other one is refused.
    let upload = async || {
        let mut client =
            tidegate_proto::admin::v1::deployment_service_client::DeploymentServiceClient::new(clients.channel.clone());
        client.upload_new_payloads(futures_util::stream::pending()).await.unwrap_err().code()
    };
    let scenario = async {
        assert_eq!(tokio::select! { code = upload() => code, code = upload() => code }, Code::ResourceExhausted);
        while code(&clients, STATUS, None).await != Code::Ok {}
    };
    tokio::time::timeout(DEADLINE, scenario).await.unwrap();
    node.shutdown().await;
}

/// curl drops a response that is followed by a stream reset, so the node must read the body of a refused request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_http2_request_can_send_its_entire_body() {
    const CHUNKS: usize = 64;
    let (_dir, node, clients) = open_node(&[]).await;
    create_tokens(&clients).await;
    for (path, token, status) in [("/v1/apply", "read", 403), ("/v1/apply", "wrong", 401), ("/v1/aply", "admin", 404)] {
        let sent = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&sent);
        // More than the flow control window.
        let chunks = (0..CHUNKS).map(move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
            Ok::<_, std::io::Error>(vec![b' '; 1 << 16])
        });
        let body = Body::new(axum::body::Body::from_stream(futures_util::stream::iter(chunks)));
        let request = Request::post(path).header("authorization", format!("Bearer {token}")).body(body).unwrap();
        let response = clients.channel.clone().oneshot(request).await.unwrap();
        assert_eq!((response.status().as_u16(), sent.load(Ordering::Relaxed)), (status, CHUNKS), "{path} with {token}");
    }
    node.shutdown().await;
}
