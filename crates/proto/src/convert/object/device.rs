//! Device records.

use crate::convert::fields::{Field, enumeration};
use crate::convert::message::{field, message};
use crate::error::Malformed;

enumeration! {
    DeviceState { Active = Active, Decommissioned = Decommissioned } unspecified Ok(Model::Active);
}

message! {
    Device { key, product, cohort, attributes, tags, state, security_epoch, token_sha256 }
}

field! {
    tidegate_model::Attributes: std::collections::BTreeMap<String, String> =>
    |attributes| attributes.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
    |_, attributes| Ok(attributes.into_iter().collect())
}
