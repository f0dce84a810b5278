//! Protocols of other updaters, over the one decision that the product makes: what a device asks in one of them becomes a check
//! request, and what was decided becomes an answer that its client reads.
//!
//! What a protocol cannot say (a hold, a stage, a node that is too far behind) becomes what its clients take for "nothing now, ask
//! again", never an error that makes them give up or start over. Whatever a client sends is read as far as it can be.
//!
//! Pure: it opens nothing, reads no clock and decides nothing. A response can name software only through an [`Offer`], which this crate
//! cannot create. Start with [`Route`]; each protocol has a file.

mod artifact;
pub mod cincinnati;
pub mod ddi;
pub mod electron;
pub mod fleet_lock;
pub mod omaha;
pub mod openfeature;
mod path;
mod platform;
mod route;
pub mod tauri;
mod version;

pub use artifact::select_artifact;
pub use path::segments;
pub use route::Route;
pub use tidegate_check::{BadRequest, CheckRequest, Offer};
pub use version::version_of;
