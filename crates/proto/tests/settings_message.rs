//! The settings message also carries trust changes and cascading deletions. Every combination is in stored logs.

use tidegate_model::{CascadeDelete, Command, FleetLimitsChange, ProductId, TrustChange};
use tidegate_proto::types::v1 as wire;

fn combinations() -> impl Iterator<Item = wire::SettingsChange> {
    (0..16).map(|fields| {
        let has = |bit: u8| fields & (1 << bit) != 0;
        let delete = CascadeDelete { product: ProductId::new("os").unwrap(), expected_version: Some(3) };
        wire::SettingsChange {
            audit_records_max: has(0).then_some(5),
            fleet_limits: has(1).then(|| (&FleetLimitsChange::default()).into()),
            cascade_delete: has(2).then(|| (&delete).into()),
            trust: has(3).then(|| (&TrustChange::Approve(7)).into()),
            ..Default::default()
        }
    })
}

#[test]
fn every_combination_survives_a_round_trip() {
    for message in combinations() {
        let command = Command::try_from(message).unwrap();
        assert_eq!(Command::try_from(wire::Command::from(&command)), Ok(command));
    }
}

#[test]
fn every_combination_keeps_the_digest_of_982a3aa7() {
    let digests: Vec<u8> = combinations().flat_map(|message| Command::try_from(message).unwrap().digest().0).collect();
    assert_eq!(
        tidegate_model::Digest::of("all", &digests).to_string(),
        "811a9786a2930de419eb7259c8ce2c3c10a8f98a04e880a9ea5fd4b531d3dcbc"
    );
}
