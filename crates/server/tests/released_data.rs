//! The data directory of a released build opens with all its fleet state. `tests/compat/node` describes the sample.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_platform::Platform;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::admin::v1::event_service_client::EventServiceClient;
use tidegate_proto::admin::v1::fleet_service_client::FleetServiceClient;
use tidegate_server::Node;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::nodes::{DEADLINE, channel, config, free_port, ready};
use crate::released::{platform_at, request};

const SAMPLE: &[u8] = include_bytes!("../../../tests/compat/node/data-411c108.tar.gz");
/// Just after the sample's last write.
const SAMPLE_TIME_MS: i64 = 1_798_291_020_000;
/// The sample has one fleet in its snapshot, and one in its log.
const FLEETS: [&str; 2] = ["log", "snapshot"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_fleet_state_of_a_released_build_survives_the_upgrade() {
    let dir = tempfile::tempdir().unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(SAMPLE)).unpack(dir.path()).unwrap();
    let platform = platform_at(SAMPLE_TIME_MS);

    let node = start(dir.path(), &platform).await;
    assert_fleet_state(&node).await;
    node.shutdown().await;

    let node = start(dir.path(), &platform).await;
    assert_fleet_state(&node).await;
    for name in FLEETS {
        let closed = json!({"status": {"execution": "closed", "result": {"finished": "success"}}});
        let path = format!("/thermo/controller/v1/{name}-busy/deploymentBase/1/feedback");
        assert_eq!(request(&node, &path, Some(closed)).await.0, 200);
        assert_eq!(reboot(&node, "steady-state", name, &format!("{name}-1")).await, 200);
        assert_eq!(reboot(&node, "pre-reboot", name, "other").await, 200);
    }
    assert_eq!(outcomes(&channel(node.admin_addr()).await, "thermo-2.0.0").await.0, [0, 0, 4, 0]);
    node.shutdown().await;
}

/// Starts a node, and waits until it has loaded its fleet state.
async fn start(dir: &Path, platform: &Platform) -> Node {
    let node = Node::start(config(1, dir, free_port(), &[("cluster.name", "test")]), platform.clone()).await.unwrap();
    ready(&node).await;
    let mut fleet = FleetServiceClient::new(channel(node.admin_addr()).await);
    let (deadline, mut polls) = (Instant::now() + DEADLINE, tokio::time::interval(Duration::from_millis(20)));
    while let Err(status) = fleet.list_reboots(admin::ListRebootsRequest {}).await {
        assert!(Instant::now() < deadline, "the fleet state was not loaded within {DEADLINE:?}: {status}");
        polls.tick().await;
    }
    node
}

/// Asserts what the released build reported about the sample. Changes nothing.
async fn assert_fleet_state(node: &Node) {
    let admin = channel(node.admin_addr()).await;
    let fleet = |name| {
        [(1, "2.0.0", "eu"), (2, "1.0.0", "eu"), (3, "1.0.0", "us"), (4, "1.0.0", "us")]
            .map(|(number, runs, region)| format!("{name}-{number} os-{runs} region={region} serial=sn-{name}-{number}"))
    };
    assert_eq!(devices(&admin).await, FLEETS.map(fleet).concat());

    for name in FLEETS {
        let device = format!("{name}-2");
        let event = json!({"event_id": format!("{device}-1"), "product": "os", "device": device, "release": "os-2.0.0", "kind": "failed"});
        let (status, body) = request(node, "/v1/events", Some(json!({"events": [event]}))).await;
        assert_eq!((status, &body["accepted"], &body["duplicates"]), (202, &json!(0), &json!(1)), "{name}");

        assert_eq!(reboot(node, "pre-reboot", name, "other").await, 409, "{name}");
        for holder in [1, 2] {
            assert_eq!(reboot(node, "pre-reboot", name, &format!("{name}-{holder}")).await, 200, "{name}");
        }

        // Without its state, a device would be asked for its attributes, and then be sent to the completed release 1.0.0.
        assert_eq!(links(node, &format!("{name}-done")).await, ["installedBase/1"]);
        assert_eq!(links(node, &format!("{name}-busy")).await, ["deploymentBase/1"]);
    }

    assert_eq!(outcomes(&admin, "os-2.0.0").await, ([2, 2, 2, 2], vec![("wifi".to_owned(), 4)]));
    assert_eq!(outcomes(&admin, "thermo-2.0.0").await, ([0, 2, 2, 0], Vec::new()));
    let archive = EventServiceClient::new(admin).list_events(admin::ListEventsRequest::default()).await.unwrap().into_inner();
    assert_eq!(archive.events.iter().map(|event| event.position).collect::<Vec<_>>(), Vec::from_iter(1..=18));
}

/// Key, release and attributes of each device of `os`.
async fn devices(admin: &Channel) -> Vec<String> {
    let request = admin::ListKnownDevicesRequest { product: "os".to_owned(), ..admin::ListKnownDevicesRequest::default() };
    let listed = FleetServiceClient::new(admin.clone()).list_known_devices(request).await.unwrap().into_inner();
    let describe = |device: admin::KnownDevice| {
        let attributes: String = device.attributes.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        format!("{} {}{attributes}", device.key, device.runs)
    };
    listed.devices.into_iter().map(describe).collect()
}

/// The numbers of devices that were only offered the release, install it, succeeded and failed; and the failure codes.
async fn outcomes(admin: &Channel, release: &str) -> ([u64; 4], Vec<(String, u64)>) {
    let request = admin::CountOutcomesRequest { release: release.to_owned(), ..admin::CountOutcomesRequest::default() };
    let counted = FleetServiceClient::new(admin.clone()).count_outcomes(request).await.unwrap().into_inner();
    let sum = |count: fn(&admin::OutcomeCounts) -> u64| counted.outcomes.iter().map(count).sum();
    let counts = [sum(|row| row.offered), sum(|row| row.installing), sum(|row| row.succeeded), sum(|row| row.failed)];
    (counts, counted.codes.into_iter().map(|code| (code.code, code.count)).collect())
}

/// The resources that a hawkBit poll links.
async fn links(node: &Node, device: &str) -> Vec<String> {
    let root = format!("/thermo/controller/v1/{device}");
    let resource = |link: &Value| Some(link["href"].as_str()?.split_once(&root)?.1[1..].split('?').next()?.to_owned());
    request(node, &root, None).await.1["_links"]
        .as_object()
        .into_iter()
        .flat_map(|links| links.values())
        .filter_map(resource)
        .collect()
}

/// The status of a FleetLock request.
async fn reboot(node: &Node, verb: &str, group: &str, id: &str) -> u16 {
    request(node, &format!("/v1/{verb}"), Some(json!({"client_params": {"group": group, "id": id}}))).await.0
}
