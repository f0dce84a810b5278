//! The stamp of a catalog on the wire.

use bytes::Bytes;
use tidegate_eligibility::Stamp;
use tidegate_proto::edge::v1 as edge;

pub(crate) fn encode_stamp(cluster_id: u128, stamp: Stamp) -> edge::Stamp {
    edge::Stamp {
        epoch: stamp.epoch,
        config_version: stamp.config_version,
        applied_index: stamp.applied_index,
        cluster_id: Bytes::copy_from_slice(&cluster_id.to_be_bytes()),
    }
}
