//! The decoding helpers, for formats that follow the conventions of manifests, such as rollout tests.

pub use crate::decode::context::{Context, Errors};
pub use crate::decode::document::field_names;
pub use crate::decode::fields::{Fields, Read, suggestion};
pub use crate::decode::values;
