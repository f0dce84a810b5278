//! Every path of the admin listener. A path that is not listed here reaches no handler.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::routing::{MethodRouter, get};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::StatusCode;
use tidegate_admin::{Action, Admin};

use crate::grpc::{Rpc, decode, encode, with_warnings};
use crate::http_response::uncached;
use crate::limits::{ADMIN_MESSAGE_BYTES_MAX, UPLOAD_MESSAGE_BYTES_MAX};
use crate::login::{self, LoginRpc};
use crate::{http_events, http_manifests};

/// The description of the HTTP endpoints.
const OPEN_API: &str = include_str!("../assets/openapi.json");

/// How a path is served and authorized.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    /// An operation, which authorizes its caller itself. It runs to its end: a caller that revokes its own token gets the response.
    Operation(Rpc),
    /// A streaming operation. It ends when its token no longer permits the action.
    Stream(Rpc, Action<'static>),
    /// A unary method of a generated gRPC server.
    Service(Action<'static>),
    /// A streaming method of such a server.
    ServiceStream(Action<'static>),
    /// An HTTP endpoint. The action is checked before the body is read.
    Http(Action<'static>),
    /// A method of logging in or joining, which has no caller yet.
    Login(LoginRpc),
    /// `/v1/login`, and health checks: load balancers have no credentials, and learn only whether the node serves.
    Public,
}

/// Streams without an end of their own, which end at shutdown. Those of edges are ended by their origin.
pub(crate) const ENDLESS: &[&str] = &[
    "/tidegate.admin.v1.WatchService/Watch",
    "/tidegate.admin.v1.AuditService/TailAudit",
    "/tidegate.admin.v1.EventService/TailEvents",
    "/grpc.health.v1.Health/Watch",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

/// The HTTP endpoints.
pub(crate) fn endpoints() -> [(&'static str, Action<'static>, MethodRouter<Arc<Admin>>); 4] {
    [
        ("/v1/apply", Action::WriteCatalog, http_manifests::apply_route()),
        ("/v1/objects", Action::ReadCatalog, http_manifests::objects_route()),
        ("/v1/events", Action::ReadFleet, http_events::route()),
        ("/openapi.json", Action::ReadCluster, get(async || uncached(StatusCode::OK, "application/json", OPEN_API.to_owned()))),
    ]
}

/// All routes, by path.
pub(crate) fn table() -> BTreeMap<String, Route> {
    let others = [
        ("/tidegate.edge.v1.SnapshotService/FetchSnapshot", Route::ServiceStream(Action::FollowCatalog)),
        ("/tidegate.edge.v1.SnapshotService/Follow", Route::ServiceStream(Action::ActAsEdge)),
        ("/tidegate.edge.v1.SnapshotService/Report", Route::Service(Action::ActAsEdge)),
        ("/tidegate.edge.v1.SnapshotService/Relay", Route::Service(Action::ActAsEdge)),
        ("/tidegate.edge.v1.SnapshotService/FetchPieceList", Route::Service(Action::FetchFiles)),
        ("/tidegate.edge.v1.SnapshotService/FetchPiece", Route::Service(Action::FetchFiles)),
        ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Route::ServiceStream(Action::ReadCluster)),
        ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Route::ServiceStream(Action::ReadCluster)),
        (login::PATH, Route::Public),
        ("/tidegate.admin.v1.TrustService/Login", Route::Login(LoginRpc::Login)),
        ("/tidegate.admin.v1.TrustService/ListProviders", Route::Login(LoginRpc::ListProviders)),
        ("/tidegate.admin.v1.AccessService/ForwardDeviceFlow", Route::Login(LoginRpc::ForwardDeviceFlow)),
        ("/tidegate.admin.v1.AccessService/JoinNode", Route::Login(LoginRpc::JoinNode)),
        ("/tidegate.admin.v1.AccessService/JoinEdge", Route::Login(LoginRpc::JoinEdge)),
        ("/grpc.health.v1.Health/Check", Route::Public),
        ("/grpc.health.v1.Health/Watch", Route::Public),
        ("/grpc.health.v1.Health/List", Route::Public),
    ];
    let endpoints = endpoints().map(|(path, action, _)| (path, Route::Http(action)));
    let others = others.into_iter().chain(endpoints).map(|(path, route)| (path.to_owned(), route));
    others.chain(unary_operations()).chain([deploy_to_targets()]).chain(streaming_operations()).collect()
}

/// The largest request message at `path`.
pub(crate) fn message_bytes_max(path: &str) -> usize {
    let is_upload = path.contains(".PayloadService/") || path.contains(".DeploymentService/");
    if is_upload { UPLOAD_MESSAGE_BYTES_MAX } else { ADMIN_MESSAGE_BYTES_MAX }
}

fn unary_operations() -> Vec<(String, Route)> {
    macro_rules! routes {
        ($($service:ident: $($method:ident),*;)*) => { vec![$($({
            let rpc = Rpc::Unary(|admin, caller, request| {
                Box::pin(async move { admin.$method(&caller, decode(request)?).await.map(encode).map(tonic::Response::new) })
            });
            (path(stringify!($service), stringify!($method)), Route::Operation(rpc))
        },)*)*] };
    }
    routes! {
        AccessService: get_authority, renew_edge_certificate, rotate_keys, export_keys, list_clones;
        ApplyService: apply, batch, get_object, list_objects, delete_object, get_history;
        AuditService: list_audit;
        BundleService: put_bundle, get_bundle, list_bundles, delete_bundle, put_attestation, list_attestations;
        ClusterService: init, join, add_learner, promote, remove, transfer_leader, drain, get_status, get_settings, update_settings,
            put_token, revoke_token, list_tokens, list_webhooks, verify;
        CohortService: put_cohort, get_cohort, list_cohorts, delete_cohort;
        DeployService: deploy;
        DeploymentService: report_running_version;
        DeviceService: put_device, get_device, list_devices, delete_device, check_for_update, record_install_event;
        EventService: list_events;
        ExclusionService: put_exclusion, get_exclusion, list_exclusions, delete_exclusion;
        FleetService: list_known_devices, get_known_device, describe_device, get_fleet_status, get_fleet_report,
            count_versions, count_outcomes, list_reboots, set_reboot_slots,
            release_reboot, get_fleet_usage, forget_devices;
        HoldService: put_hold, get_hold, list_holds, delete_hold;
        OverrideService: put_override, get_override, list_overrides, delete_override;
        PayloadService: begin_upload, put_piece, finish_upload, get_storage_status, adopt_bucket, get_payload;
        ProductService: put_product, get_product, list_products, delete_product;
        ReleaseService: put_release_config, get_release, list_releases, delete_release;
        RetentionService: prune_releases, get_retention, set_retention;
        RollbackService: pause, rollback, get_rollback_progress, get_rollback_settings, set_rollback_settings;
        RolloutService: transition_rollout_state, put_rollout_policy, get_rollout_policy, list_rollout_policies,
            delete_rollout_policy, get_rollout_status, check_fleet;
        StatusService: list_rollouts, list_task_failures;
        TrustService: get_trust, change_trust, push_metadata, list_proposals, get_proposal;
    }
}

fn deploy_to_targets() -> (String, Route) {
    let rpc = Rpc::Unary(|admin, caller, request| {
        Box::pin(async move { admin.request_deploy_payload_to_targets(&caller, decode(request)?).await.map(with_warnings) })
    });
    (path("DeploymentService", "request_deploy_payload_to_targets"), Route::Operation(rpc))
}

fn streaming_operations() -> Vec<(String, Route)> {
    macro_rules! route {
        ($service:literal, $method:ident, $action:expr) => {{
            let rpc = Rpc::ServerStreaming(|admin, caller, request| {
                Box::pin(async move { Ok(admin.$method(&caller, decode(request)?).await?.map_ok(encode).boxed()) })
            });
            (path($service, stringify!($method)), Route::Stream(rpc, $action))
        }};
    }
    let upload = Rpc::ClientStreaming(|admin, caller, parts| {
        let parts = parts.map(|part| decode(part?)).boxed();
        Box::pin(async move { admin.upload_new_payloads(&caller, parts).await.map(encode) })
    });
    vec![
        route!("ApplyService", export, Action::ReadCatalog),
        route!("AuditService", tail_audit, Action::ReadAudit),
        route!("ClusterService", backup, Action::Backup),
        route!("EventService", tail_events, Action::ReadFleet),
        route!("WatchService", watch, Action::ReadCatalog),
        (path("DeploymentService", "upload_new_payloads"), Route::Stream(upload, Action::UploadFiles)),
    ]
}

/// An operation is named after its RPC: `put_token` serves `PutToken`.
fn path(service: &str, operation: &str) -> String {
    let method: String = operation.split('_').map(|word| word[..1].to_ascii_uppercase() + &word[1..]).collect();
    format!("/tidegate.admin.v1.{service}/{method}")
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use prost::Message as _;

    use super::*;

    #[test]
    fn the_table_has_exactly_the_methods_of_the_proto_files() {
        let files = prost_types::FileDescriptorSet::decode(tidegate_proto::FILE_DESCRIPTOR_SET).unwrap().file;
        let mut table = table();
        for file in files.iter().filter(|file| ["tidegate.admin.v1", "tidegate.edge.v1"].contains(&file.package())) {
            for (service, method) in
                file.service.iter().flat_map(|service| service.method.iter().map(move |method| (service, method)))
            {
                let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                let fits = match (table.remove(&path), method.client_streaming(), method.server_streaming()) {
                    (Some(Route::Operation(Rpc::Unary(_)) | Route::Service(_) | Route::Login(_)), false, false)
                    | (Some(Route::Stream(Rpc::ServerStreaming(_), _)), false, true)
                    | (Some(Route::Stream(Rpc::ClientStreaming(_), _)), true, false) => true,
                    (route, _, is_streaming) => is_streaming && matches!(route, Some(Route::ServiceStream(_))),
                };
                assert!(fits, "{path} has no route of its kind");
            }
        }
        assert_eq!(table.keys().find(|path| path.starts_with("/tidegate.")), None);
    }

    #[test]
    fn the_openapi_document_has_exactly_the_http_endpoints() {
        let document: serde_json::Value = serde_json::from_str(OPEN_API).unwrap();
        let described = document["paths"].as_object().unwrap().keys().map(String::as_str);
        assert_eq!(
            std::collections::BTreeSet::from_iter(described),
            endpoints().map(|(path, ..)| path).into_iter().chain([login::PATH]).collect()
        );
    }
}
