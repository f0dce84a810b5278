//! Translates the protocols of other updaters: their requests into check requests, and decisions into their responses.
//!
//! What a protocol cannot express (a hold, a stage, a stale node) becomes its "no update" response, never an error that makes
//! clients give up or start over. Parsers are lenient.
//!
//! Pure: it opens nothing, reads no clock and decides nothing. A response can name software only through an [`Offer`], which this crate
//! cannot create. Start with [`Route`]; each protocol has a file.

mod artifact;
pub mod cincinnati;
pub mod ddi;
pub mod electron;
mod endpoint;
pub mod fleet_lock;
pub mod lineageos;
pub mod mender;
pub mod omaha;
pub mod openfeature;
mod path;
pub mod question;
mod route;
pub mod tauri;
mod version;

pub use artifact::usable;
pub use endpoint::Endpoint;
pub use path::segments;
pub use route::Route;
pub use tidegate_check::{BadRequest, CheckRequest, Offer};
pub use version::version_of;
