//! The workload of hosted files: a pipeline uploads files, makes bundles of them, and downloads them again.

use bytes::Bytes;
use tidegate_proto::admin::v1 as admin;
use tidegate_store::ContentId;
use tokio::time::sleep;

use crate::connection::Connection;
use crate::protocol::{Method, Request};
use crate::script;
use crate::world::CLIENTS_END;

const ATTEMPTS_MAX: usize = 4;

/// Uploads files of one piece. It also applies bundles whose upload failed or was skipped, which only the cluster can prevent from
/// becoming ready, and leaves some files to garbage collection.
pub async fn publish(mut connection: Connection) {
    let (world, rng) = (connection.world.clone(), connection.rng.clone());
    while world.now() < CLIENTS_END {
        sleep(rng.between_ms(50, 1_000)).await;
        let data: Bytes = (0..=rng.below(500)).flat_map(|_| rng.u64().to_le_bytes()).collect();
        let attempts = if rng.below(8) == 0 { 0 } else { ATTEMPTS_MAX };
        for _ in 0..attempts {
            if upload(&mut connection, &data).await == Some(true) {
                break;
            }
            sleep(rng.between_ms(20, 200)).await;
        }
        if rng.below(8) > 0 {
            let id = format!("hosted-{:016x}", rng.u64());
            connection.send(&Request::Write { command: script::hosted_bundle(&id, &data), request_id: id }).await;
        }
        let ready = world.ready_files();
        if !ready.is_empty() {
            download(&mut connection, *rng.pick(&ready)).await;
        }
    }
}

/// Returns whether the file is ready. Each request may go to a different node.
async fn upload(connection: &mut Connection, data: &Bytes) -> Option<bool> {
    let sha256 = Bytes::copy_from_slice(&ContentId::of(data).0);
    let list = Some(admin::PieceList { sha256: sha256.clone(), size: data.len() as u64, pieces: sha256.clone() });
    let begun: admin::BeginUploadResponse =
        connection.call(Method::BeginUpload, &admin::BeginUploadRequest { list: list.clone() }).await?;
    if !begun.missing.is_empty() {
        let _: admin::PutPieceResponse =
            connection.call(Method::PutPiece, &admin::PutPieceRequest { sha256, data: data.clone() }).await?;
    }
    let finished: admin::FinishUploadResponse =
        connection.call(Method::FinishUpload, &admin::FinishUploadRequest { list }).await?;
    Some(finished.ready)
}

/// Downloads a file and checks its content; `None` if the request failed.
pub async fn download(connection: &mut Connection, file: ContentId) -> Option<()> {
    let data: Vec<u8> = connection.call(Method::Download, &file.to_string()).await?;
    if ContentId::of(&data) != file {
        connection.world.violated(format!("node {} served corrupt bytes for file {file}", connection.node));
    }
    Some(())
}
