//! Generated protobuf types, and their conversions to and from the model.
//!
//! `cargo xtask codegen` writes `gen/`, which is committed. Conversions only reject what the model cannot represent, such as a
//! malformed id, an unknown enum value or a missing field. They do no I/O and never panic.
//!
//! Start with [`convert`] and [`decode_entry`]. The messages and their compatibility guarantees are documented in `proto/`.

pub mod convert;
mod entry;
mod error;
mod event_kind;
pub mod limits;
mod record;

pub use entry::{EntryError, FORMAT, LogEntry, decode_entry, decode_log_entry, encode_entry, encode_operation};
pub use error::{Malformed, Problem};
pub use record::{RecordError, RecordReader, write_record};

macro_rules! generated {
    ($(#[$doc:meta])* $package:ident, $file:literal) => {
        $(#[$doc])*
        pub mod $package {
            /// Version 1.
            #[allow(missing_docs, clippy::all, rustdoc::all, reason = "generated; the comments in proto/ are the documentation")]
            pub mod v1 {
                include!(concat!("gen/", $file));
            }
        }
    };
}

generated!(
    /// The admin API (`proto/tidegate/admin/v1`).
    admin, "tidegate.admin.v1.rs"
);
generated!(
    /// The device API (`proto/tidegate/device/v1`).
    device, "tidegate.device.v1.rs"
);
generated!(
    /// Catalog distribution to edges and SDKs (`proto/tidegate/edge/v1`).
    edge, "tidegate.edge.v1.rs"
);
generated!(
    /// The protocol between nodes (`proto/tidegate/peer/v1`).
    peer, "tidegate.peer.v1.rs"
);
generated!(
    /// On-disk formats (`proto/tidegate/storage/v1`).
    storage, "tidegate.storage.v1.rs"
);
generated!(
    /// The objects and commands that the other packages share (`proto/tidegate/types/v1`).
    types, "tidegate.types.v1.rs"
);

/// The descriptors of all packages, encoded, for the reflection service.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("gen/descriptors.bin");
