//! Assembles the admin listener and runs its accept loop.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tidegate_admin::Admin;
use tidegate_distribution::incoming::{self, Protocols};
use tidegate_distribution::{AdminCalls, Snapshots, end_at_shutdown};
use tidegate_platform::{Listener, Spawner};
use tidegate_proto::FILE_DESCRIPTOR_SET;
use tidegate_proto::edge::v1::snapshot_service_server::SnapshotServiceServer;
use tidegate_replica::RequestError;
use tokio::sync::{Semaphore, watch};
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};

use crate::dispatch::Dispatch;
use crate::edge::EdgeOrigin;
use crate::metrics::ApiMetrics;
use crate::routes::ENDLESS;
use crate::status::to_status;
use crate::{login, routes};

/// What the admin listener serves.
pub struct Api {
    /// For operators.
    pub admin: Arc<Admin>,
    /// For edges.
    pub origin: EdgeOrigin,
    /// For load balancers.
    pub health: HealthReporter,
    /// Counts the requests.
    pub metrics: ApiMetrics,
    /// Requests in flight. Further ones get `BUSY`.
    pub requests_max: usize,
    /// Open connections.
    pub connections_max: usize,
}

/// Serves until `stop` turns true and running requests have ended. Fails if the listener does.
pub fn serve(
    api: Api,
    listener: Box<dyn Listener>,
    spawner: Arc<dyn Spawner>,
    stop: watch::Receiver<bool>,
) -> BoxFuture<'static, std::io::Result<()>> {
    let Api { admin, origin, health, metrics, requests_max, connections_max } = api;
    let endpoints =
        routes::endpoints().into_iter().fold(axum::Router::new(), |router, (path, _, route)| router.route(path, route));
    let reflection = || tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET);
    let well_formed = "the descriptors come from the code generator";
    let services = Routes::from(endpoints.route(login::PATH, login::route(metrics.clone())).with_state(Arc::clone(&admin)))
        .add_service(SnapshotServiceServer::new(Snapshots(Arc::new(origin))))
        .add_service(reflection().build_v1().expect(well_formed))
        .add_service(reflection().build_v1alpha().expect(well_formed))
        .add_service(HealthServer::new(HealthService::from_health_reporter(health)))
        .prepare();
    let dispatch = Arc::new(Dispatch {
        admin,
        metrics,
        table: routes::table(),
        services,
        slots: Semaphore::new(requests_max),
        logins: Semaphore::new(crate::limits::LOGINS_MAX),
    });
    let service = tower::service_fn(move |request| Arc::clone(&dispatch).respond(request).map(Ok));
    let calls = end_at_shutdown(AdminCalls::new(service), ENDLESS, stop.clone(), || to_status(RequestError::NotReady));
    incoming::serve(listener, calls, Protocols::GrpcAndHttp1, connections_max, spawner, stop).boxed()
}
