//! The workload of the event log: devices report on the releases that they were offered, and an exporter reads the events back.

use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::{InstallEvent, InstallEventKind as Kind};
use tokio::time::sleep;

use crate::connection::Connection;
use crate::protocol::Method;
use crate::script::PRODUCT;
use crate::world::CLIENTS_END;

/// Sends batches of events. Most failed batches are retried, and some acknowledged events are sent again.
pub async fn report(mut connection: Connection) {
    let (world, rng) = (connection.world.clone(), connection.rng.clone());
    let mut request = admin::RecordInstallEventRequest::default();
    let mut sent: Vec<InstallEvent> = Vec::new();
    while world.now() < CLIENTS_END {
        sleep(rng.between_ms(10, 500)).await;
        let Some((device, release)) = world.last_offer() else { continue };
        if request.events.is_empty() {
            for _ in 0..=rng.below(2) {
                let kind = *rng.pick(&[Kind::Downloading, Kind::Installing, Kind::Succeeded, Kind::Succeeded, Kind::Failed]);
                request.events.push(InstallEvent {
                    event_id: format!("e{:016x}", rng.u64()),
                    product: PRODUCT.into(),
                    device: device.clone(),
                    release: Some(release.clone()),
                    kind: kind.into(),
                    ..InstallEvent::default()
                });
            }
            sent.extend(request.events.clone());
            if rng.below(3) == 0 {
                request.events.push(rng.pick(&sent).clone());
            }
        }
        match connection.call::<admin::RecordInstallEventResponse>(Method::RecordEvents, &request).await {
            Some(response) => world.events_acknowledged(std::mem::take(&mut request.events), &response),
            None if rng.below(8) == 0 => request.events.clear(),
            None => {}
        }
    }
}

/// Follows the log. It rewinds before each read, so that different nodes return the same positions.
pub async fn export(mut connection: Connection) {
    let mut cursor = 0_u64;
    while connection.world.now() < CLIENTS_END {
        sleep(connection.rng.between_ms(100, 1_200)).await;
        let after = cursor.saturating_sub(connection.rng.below(20));
        cursor = read_to_end(&mut connection, after).await.unwrap_or(cursor);
    }
}

/// Reads and checks all events after a position, and returns the last position; `None` if a request failed.
pub async fn read_to_end(connection: &mut Connection, mut after: u64) -> Option<u64> {
    let acknowledged = connection.world.events_acknowledged_so_far();
    loop {
        let request = admin::ListEventsRequest { after: Some(after), page_size: 200, ..Default::default() };
        let page: admin::ListEventsResponse = connection.call(Method::ListEvents, &request).await?;
        connection.world.check_events(|oracle| oracle.listed(connection.node, after, &page.events));
        after += page.events.len() as u64;
        if page.next >= page.newest {
            connection.world.check_events(|oracle| oracle.reached_end(connection.node, acknowledged, after.min(page.newest)));
            return Some(after);
        }
    }
}
