//! A released command and the core's command are the same request, with the same stored bytes.

use proptest::prelude::*;
use tidegate_model::{CascadeDelete, Command, FleetLimitsChange, ProductId, TrustChange, released};
use tidegate_proto::types::v1 as wire;

use crate::generators::commands;

fn check(old: &released::Command) {
    let (new, message) = (Command::from(old.clone()), wire::Command::from(old));
    assert_eq!(new.digest(), old.digest(), "{old:?}");
    assert_eq!(released::Command::try_from(message.clone()).as_ref(), Ok(old));
    assert_eq!(Command::try_from(message), Ok(new));
}

#[test]
fn every_combination_of_settings_fields_keeps_its_digest() {
    for fields in 0..16 {
        let has = |bit: u8| fields & (1 << bit) != 0;
        check(&released::Command::Settings(released::SettingsChange {
            audit_records_max: has(0).then_some(5),
            fleet_limits: has(1).then(FleetLimitsChange::default),
            cascade_delete: has(2).then(|| CascadeDelete { product: ProductId::new("os").unwrap(), expected_version: Some(3) }),
            trust: has(3).then(|| Box::new(TrustChange::Approve(7))),
            ..Default::default()
        }));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_command_keeps_its_digest(entry in commands::entry()) {
        check(&wire::Command::from(&entry.command).try_into().unwrap());
    }
}
