//! The destination of an import.

use tidegate_model::{CohortId, ProductId};

/// Where a feed goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Product that takes it; created if it does not exist.
    pub product: ProductId,
    /// Cohort of the default channel; created if it does not exist.
    pub cohort: CohortId,
    /// Cohorts of further channels, by the channel's name; a channel may have several. One that is not listed goes to the
    /// cohort of its own name.
    pub channels: Vec<(String, CohortId)>,
    /// Where the feed lies, for the relative addresses in it.
    pub feed_url: Option<String>,
}
