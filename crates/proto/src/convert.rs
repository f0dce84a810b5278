//! Conversions between the model and protobuf messages.
//!
//! `From` encodes and writes every field. `TryFrom` decodes, and names the field that the model cannot represent. Sets may be
//! unordered and contain duplicates. Defaults are those of manifests, as the `.proto` files state.

mod check;
mod command;
mod controller_step;
mod extension;
mod fields;
mod fleet_limits;
mod manifest;
mod message;
mod object;
mod oneof;
mod rollout;
mod selector;
mod status;
mod trust;

pub use command::role;
pub use extension::{WireCommand, command_in, command_out};
pub(crate) use fields::{array, text};
pub use object::object_kind;
