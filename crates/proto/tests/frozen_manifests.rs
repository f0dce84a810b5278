//! Merges and the record of applied fields must stay readable.

use prost::Message as _;
use tidegate_model::{AppliedFields, Command, Document, Field, Manager, Manifest, ObjectRef, OnCreate, Product, ProductId, Spec};
use tidegate_proto::storage::v1 as storage;
use tidegate_proto::storage::v1::state_record::Kind;
use tidegate_proto::types::v1 as wire;

use crate::frozen_samples::frozen;

#[test]
fn a_merge_and_its_applied_fields_are_read() {
    let (id, fields) = (ProductId::new("os").unwrap(), [Field::VersionScheme, Field::Placement, Field::Evidence]);
    let manifest = |manager| Manifest {
        document: Document { spec: Spec::Product(Product::new(id.clone())), expected_version: Some(3) },
        fields: fields.into(),
        on_create: OnCreate { disabled: Some(true), required: Some(false), version_identifies_release: None },
        manager,
    };
    let command = Command::Merge([Manager::Apply, Manager::Editor].map(manifest).into());
    let row = (ObjectRef::Product(id.clone()), AppliedFields { fields: fields.into(), attributes: ["env".to_owned()].into() });
    let record = storage::StateRecord { kind: Some(Kind::AppliedFields(storage::AppliedFields::new(&row.0, &row.1))) };
    let messages = frozen("manifests-v1", || vec![wire::Command::from(&command).encode_to_vec(), record.encode_to_vec()]);
    assert_eq!(Command::try_from(wire::Command::decode(messages[0].as_slice()).unwrap()), Ok(command));
    let Some(Kind::AppliedFields(read)) = storage::StateRecord::decode(messages[1].as_slice()).unwrap().kind else {
        panic!("the record is of another kind")
    };
    assert_eq!(read.try_into(), Ok(row));
}

#[test]
fn every_field_has_the_same_name_on_the_wire() {
    for field in Field::ALL {
        assert_eq!(wire::Field::from(field).as_str_name(), format!("FIELD_{}", field.as_str().to_uppercase()));
    }
}
