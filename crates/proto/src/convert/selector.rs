//! `selector.proto`: selectors and requirements.

use std::collections::BTreeSet;

use super::message::message;
use crate::types::v1 as wire;

message! {
    Selector { attributes, tags_any_of, tags_all_of, tags_none_of, devices }
    Requirement { attributes, os_min, os_max, frameworks }
    Framework { name, min }
}

impl From<&BTreeSet<String>> for wire::StringSet {
    fn from(values: &BTreeSet<String>) -> Self {
        Self { values: values.iter().cloned().collect() }
    }
}
