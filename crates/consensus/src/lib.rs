//! Consensus: replicates an [`Application`] over a few nodes with Raft, and proves how fresh each node's copy is.
//!
//! It must not know what the replicated bytes mean, nor the admin API. openraft appears in no public signature. Start with
//! [`Handle`] and [`Service::start`]; then `node` (openraft adapters), `peer` (transport) and [`freshness`].

pub mod application;
mod cluster_members;
mod codec;
mod contacts;
mod fault;
pub mod freshness;
pub mod handle;
pub mod limits;
mod loading;
mod node;
pub mod offline;
mod peer;
mod recovery;
pub mod rpc;
mod runtime;
pub mod service;
pub mod settings;
pub mod status;

pub use application::{Application, Frozen, InstallError, RecordSink};
pub use fault::Fault;
pub use handle::slot::Slot;
pub use handle::{ChangeError, Handle, Priority, ProposeError, Proposed, ReadError, ScrubError};
pub use loading::Loading;
pub use peer::identify::DiscoverError;
pub use recovery::Recovering;
pub use rpc::{NotDelivered, RpcError, RpcHandler, RpcRejection, Target};
pub use service::{Service, StartError, Starting};
pub use settings::{Retention, Settings, SettingsError, Timing};
pub use status::{Counters, Leadership, Member, MemberKind, MemberStatus, Presence, Role, SnapshotStatus, Status};
