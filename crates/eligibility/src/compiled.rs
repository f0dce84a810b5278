//! The compiled form of a product: its objects parsed, checked and indexed.
//!
//! Unchanged parts are shared between snapshots. Views hold the model objects, so that decisions can borrow from them; all other
//! fields are derived.

mod bundle;
mod graph;
mod hold;
mod overrides;
mod pages;
mod product;
mod release;
mod rule;
mod version_names;

pub use self::release::counts_as_required;
pub(crate) use bundle::BundleView;
pub use bundle::deadline;
pub(crate) use graph::{Graph, Node, SearchNext};
pub(crate) use hold::{HoldIndex, HoldView};
pub(crate) use product::{CohortView, ProductView};
pub(crate) use release::{FromVersion, Install, Reached, ReleaseView, UrgencyView};
pub(crate) use rule::RuleView;
pub(crate) use version_names::{VersionNames, edit_set};
